-- ANALYZE must not sample objects, values or log entries: pg_statistic has no row security, and
-- pg_read_all_data can read it.  The planner needs the statistics of keys, labels and owners.

DO $$
DECLARE
	c record;
BEGIN
	FOR c IN SELECT attrelid::regclass AS relation, attname, attnum
		FROM pg_attribute JOIN pg_class ON oid = attrelid
		WHERE relnamespace = 'store'::regnamespace AND relkind = 'r'
			AND atttypid IN ('bytea'::regtype, 'jsonb'::regtype)
			AND attname NOT IN ('key', 'labels', 'owners')
			AND attrelid IN (SELECT objid FROM pg_depend JOIN pg_extension AS e ON e.oid = refobjid
				WHERE extname = 'store' AND classid = 'pg_class'::regclass AND deptype = 'e')
		ORDER BY attrelid
	LOOP
		-- This also waits for a running ANALYZE, so no sample can arrive after the deletion.
		EXECUTE format('ALTER TABLE ONLY %s ALTER %I SET STATISTICS 0', c.relation, c.attname);
		DELETE FROM pg_statistic WHERE starelid = c.relation AND staattnum = c.attnum;
	END LOOP;
END
$$;

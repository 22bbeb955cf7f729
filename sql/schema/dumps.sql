-- pg_dump keeps the privileges on an extension's tables, but omits policies and users' indexes.
-- These travel as rows of a table that is always empty: its dump condition adds them from the
-- catalog, and triggers recreate them.  It has no row security, which would make pg_dump fail for
-- members of pg_read_all_data; every role can read those catalogs anyway.

CREATE TABLE store.dumped_policies (LIKE pg_catalog.pg_policies);
COMMENT ON TABLE store.dumped_policies IS
	'empty; carries policies and users'' indexes on the other tables through pg_dump';

SELECT pg_extension_config_dump('store.dumped_policies', $$WHERE false
	UNION ALL SELECT * FROM pg_catalog.pg_policies WHERE schemaname = 'store'
	UNION ALL SELECT 'store', t.relname, i.relname, NULL, NULL, 'INDEX',
		pg_catalog.pg_get_indexdef(i.oid), NULL
	FROM pg_catalog.pg_index, pg_catalog.pg_class t, pg_catalog.pg_class i, pg_catalog.pg_depend
	WHERE t.oid = indrelid AND i.oid = indexrelid AND indisvalid
		AND t.relnamespace = 'store'::pg_catalog.regnamespace
		AND (classid, objid, deptype) = (t.tableoid, t.oid, 'e')
		AND pg_catalog.regexp_replace(i.relname,
			'_(pkey|key|labels|expiry|owners|lease|object|role|by_time)$', '') <> t.relname$$);

CREATE TRIGGER restore BEFORE INSERT ON store.dumped_policies
	FOR EACH ROW EXECUTE FUNCTION store_internal.restore_policy();
-- Triggers fire by name, so this one takes its rows away before "restore" sees them.
CREATE TRIGGER index_restore BEFORE INSERT ON store.dumped_policies
	FOR EACH ROW WHEN (NEW.cmd = 'INDEX') EXECUTE FUNCTION store_internal.restore_index();

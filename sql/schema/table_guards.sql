-- Only the workers write the tables, and privileges alone show no rows.
--
-- The triggers always fire: in replica mode and for superusers too.  pg_repack skips a table that
-- has a trigger named repack_trigger.  Otherwise it would fail to create its own, and stop before
-- the remaining tables.

CREATE OR REPLACE FUNCTION store_internal.guard()
RETURNS trigger
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_guard';
COMMENT ON FUNCTION store_internal.guard IS
	'refuses direct changes of the store''s tables';

DO $$
DECLARE
	tab regclass;
	is_staging boolean;
BEGIN
	FOR tab, is_staging IN SELECT oid, relpersistence = 'u' FROM pg_class
		WHERE relnamespace = 'store'::regnamespace AND relkind = 'r'
	LOOP
		EXECUTE format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', tab);
		EXECUTE format('CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON %s'
			' FOR EACH STATEMENT EXECUTE FUNCTION store_internal.guard()', tab);
		EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER guard', tab);
		CONTINUE WHEN is_staging;
		EXECUTE format('CREATE TRIGGER repack_trigger BEFORE INSERT OR UPDATE OR DELETE ON %s'
			' FOR EACH ROW EXECUTE FUNCTION store_internal.guard()', tab);
		EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER repack_trigger', tab);
	END LOOP;
END
$$;

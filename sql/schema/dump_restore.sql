-- The trigger functions that recreate policies and indexes from a dump; see dumps.sql.

-- A session that waits for these locks blocks all readers and workers behind it, so wait in short
-- turns.  Also, a restore runs while the workers start, and locks the tables in the order of its
-- rows.  Waiting for one while holding another could deadlock, which would discard all policies.
CREATE OR REPLACE FUNCTION store_internal.lock_policy_tables(
	tables text[] DEFAULT '{resources, events, keys, key_events, raft_state}',
	deadline timestamptz DEFAULT 'infinity')
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '50ms'
AS $$
BEGIN
	WHILE clock_timestamp() < deadline LOOP
		BEGIN
			EXECUTE (SELECT 'LOCK ' || string_agg(format('store.%I', tab), ', ')
				FROM unnest(tables) AS tab);
			RETURN true;
		EXCEPTION
			WHEN lock_not_available THEN
				PERFORM pg_sleep(0.1);
		END;
	END LOOP;
	RETURN false;
END
$$;
COMMENT ON FUNCTION store_internal.lock_policy_tables IS
	'lock tables that have the policies of grants, or none while waiting and after the deadline';

CREATE OR REPLACE FUNCTION store_internal.restore_policy()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_policies
		WHERE (schemaname, tablename, policyname) = ('store', NEW.tablename, NEW.policyname))
	THEN
		PERFORM store_internal.lock_policy_tables();
		EXECUTE format('CREATE POLICY %I ON store.%I AS %s FOR %s TO %s', NEW.policyname,
				NEW.tablename, NEW.permissive, NEW.cmd,
				(SELECT string_agg(quote_ident(role), ', ') FROM unnest(NEW.roles) AS role))
			|| coalesce(' USING (' || NEW.qual || ')', '')
			|| coalesce(' WITH CHECK (' || NEW.with_check || ')', '');
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION store_internal.restore_policy IS
	'makes a policy of a row of store.dumped_policies';

CREATE OR REPLACE FUNCTION store_internal.restore_index()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE regexp_replace(NEW.qual, ' INDEX ', ' INDEX IF NOT EXISTS ');
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION store_internal.restore_index IS
	'creates the index of a row of store.dumped_policies, with the privileges of the caller';

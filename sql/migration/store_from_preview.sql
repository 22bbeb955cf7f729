/*
 * sql/migration/store_from_preview.sql
 *
 * Converts a member from the preview release (commit 8613497) to release 0.1.  Do not run
 * this file yourself: ALTER EXTENSION store UPDATE loads it and calls migrate(), with
 * search_path pinned and allow_system_table_mods on (src/migration/preview.c).
 *
 * The old extension is renamed, release 0.1 is installed beside it, and everything is copied.
 * To Raft this is log compaction up to the applied index: the member keeps its identity, term
 * and vote, and no old command is ever replayed.  So each member migrates on its own, and one
 * that was behind receives a Raft snapshot afterwards.  The digests did not change.
 */

CREATE SCHEMA store_migration;

CREATE FUNCTION store_migration.owners(object jsonb)
RETURNS jsonb
LANGUAGE C IMMUTABLE STRICT
AS '$libdir/store', 'store_object_owners';

CREATE VIEW store_migration.members AS
	SELECT classid, objid FROM pg_depend JOIN pg_extension AS e ON e.oid = refobjid
	WHERE deptype = 'e' AND extname = 'store';

CREATE VIEW store_migration.log AS
	TABLE store.raft_log_0 UNION ALL TABLE store.raft_log_1
	UNION ALL TABLE store.raft_log_2 UNION ALL TABLE store.raft_log_3;

CREATE VIEW store_migration.applied AS
	TABLE store.raft_applied_0 UNION ALL TABLE store.raft_applied_1 ORDER BY index DESC LIMIT 1;

-- Objects of users that depend on the extension.
CREATE VIEW store_migration.dependents AS
	SELECT DISTINCT classid, objid FROM pg_depend
	WHERE (refclassid, refobjid) IN (TABLE store_migration.members) AND deptype IN ('a', 'n')
		AND (classid, objid) NOT IN (TABLE store_migration.members);

CREATE PROCEDURE store_migration.check_preconditions()
LANGUAGE plpgsql
AS $$
DECLARE
	-- Kind 0 is the empty entry of a new leader, which means the same in every release.
	unapplied bigint := (SELECT min(index) FROM store_migration.log
		WHERE kind <> 0 AND index > coalesce((SELECT index FROM store_migration.applied), 0));
	-- Dropping the old tables would silently take these along.
	attached text := (SELECT string_agg(pg_describe_object(classid, objid, 0), ', ')
		FROM store_migration.dependents
		WHERE classid = 'pg_publication_rel'::regclass OR (classid, objid) IN (
			SELECT tableoid, oid FROM pg_trigger WHERE tgname NOT IN ('guard', 'guard_row')
			UNION ALL SELECT tableoid, oid FROM pg_rewrite WHERE rulename <> '_RETURN'
			UNION ALL SELECT tableoid, oid FROM pg_constraint
				WHERE contype NOT IN ('p', 'n') AND conname <> 'raft_state_only_row_check'));
BEGIN
	IF unapplied IS NOT NULL THEN
		RAISE 'cannot migrate a member that has not applied its whole Raft log'
			USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = format('Only the previous library can apply entry %s.', unapplied),
			HINT = 'Start the members with the previous library, stop all clients, call'
				' store.barrier() on each member, and shut down cleanly. If a majority has'
				' migrated already, rebuild this member instead.';
	END IF;
	IF attached IS NOT NULL THEN
		RAISE 'cannot migrate while other objects are attached to the tables of the store'
			USING ERRCODE = 'dependent_objects_still_exist',
			DETAIL = format('Found %s.', attached),
			HINT = 'Drop these objects, then run the command again.';
	END IF;
END
$$;

-- Statements that restore users' indexes, statistics, views and functions.
CREATE FUNCTION store_migration.definitions()
RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT format('ALTER TABLE %s SET TABLESPACE %I', c.oid::regclass, spcname)
	FROM pg_class AS c JOIN pg_tablespace AS t ON t.oid = reltablespace
	WHERE (c.tableoid, c.oid) IN (TABLE store_migration.members)
	UNION ALL
	SELECT pg_get_indexdef(oid) FROM pg_class
	WHERE (tableoid, oid) IN (TABLE store_migration.dependents) AND relkind = 'i'
		AND relnamespace = 'store'::regnamespace
		AND relname !~ '^(resources_(key|labels|expiry)|events_[0-7]_key)$'
	UNION ALL
	SELECT format('DROP STATISTICS %s.%I; %s',
		coalesce(nullif(stxnamespace::regnamespace::text, 'store'), 'store_preview'), stxname,
		pg_get_statisticsobjdef(oid))
	FROM pg_statistic_ext WHERE (tableoid, oid) IN (TABLE store_migration.dependents)
	UNION ALL
	SELECT format('CREATE OR REPLACE VIEW %s %s AS %s', c.oid::regclass,
		'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(c.oid))
	FROM pg_rewrite AS r JOIN pg_class AS c ON c.oid = ev_class
	WHERE (r.tableoid, r.oid) IN (TABLE store_migration.dependents) AND relkind = 'v'
		AND relnamespace NOT IN ('store'::regnamespace, 'store_migration'::regnamespace)
	UNION ALL
	SELECT pg_get_functiondef(oid) FROM pg_proc
	WHERE (tableoid, oid) IN (TABLE store_migration.dependents) AND prosqlbody IS NOT NULL
$$;

-- The value that a condition of the old store.grant_policy() requires of a column.
CREATE FUNCTION store_migration.required(condition text, name text)
RETURNS text
LANGUAGE sql
RETURN CASE WHEN condition LIKE '%(' || name || ' IS NULL)%' THEN ''
	ELSE replace(substring(condition FROM '[(]' || name || $$ = '((?:[^']|'')*)'$$),
		$$''$$, $$'$$) END;

-- Statements that restore policies.  Those of store.grant_read() and store.grant_write() get
-- their new form, in which store.revoke_read() and store.revoke_write() find them.
CREATE FUNCTION store_migration.policies()
RETURNS SETOF text
LANGUAGE plpgsql
AS $$
DECLARE
	p record;
	granted CONSTANT text := 'SELECT store_internal.set_policy(true, %L, %L,'
		' store_internal.object_condition(%L, %L, %L))';
BEGIN
	FOR p IN SELECT *, pg_policies AS original, split_part(policyname, '_', 1) AS verb,
			to_regrole(quote_ident(roles[1])) AS role,
			store_migration.required(qual, 'api_group') AS api_group,
			store_migration.required(qual, 'kind') AS kind,
			store_migration.required(qual, 'namespace') AS namespace
		FROM pg_policies WHERE schemaname = 'store'
	LOOP
		IF p.policyname <> p.verb || '_' || left(md5(jsonb_build_array(p.role::oid::bigint,
				p.api_group, p.kind, p.namespace)::text), 16)
			-- or changed by ALTER POLICY since
			OR cardinality(p.roles) > 1 OR p.with_check IS NOT NULL
			OR regexp_replace(p.qual, $re$(api_group|kind|namespace) = '([^']|'')*'::text$re$
				|| '|namespace IS NULL|AND|true|[ ()]', '', 'g') <> ''
		THEN
			RETURN NEXT format('INSERT INTO store.dumped_policies SELECT (%L::pg_policies).*',
				p.original);
		ELSIF p.tablename = 'resources' THEN
			RETURN NEXT format(granted, p.verb, p.role, p.api_group, p.kind, p.namespace);
			CONTINUE WHEN p.kind IS NOT NULL;
			RETURN NEXT format(granted, p.verb, p.role, p.api_group, 'Secret', p.namespace);
			RAISE WARNING 'role % keeps its % access to Secrets as a separate grant', p.role, p.verb
				USING HINT = format('To remove it, call store.revoke_%s(%L, %L, %L, %L).',
					p.verb, p.role, p.api_group, 'Secret', p.namespace);
		END IF;
	END LOOP;
END
$$;

CREATE PROCEDURE store_migration.copy_rows()
LANGUAGE plpgsql
AS $$
DECLARE
	applied bigint := coalesce((SELECT index FROM store_migration.applied), 0);
BEGIN
	INSERT INTO store.resources
		SELECT *, store_migration.owners(object) FROM store_preview.resources;
	FOR i IN 0 .. 7 LOOP
		EXECUTE format('INSERT INTO store.events_%1$s SELECT resource_version, type, api_group,'
			' version, kind, namespace, name, object, reason, at, ordinal, previous_version,'
			' previous FROM store_preview.events_%1$s', i);
	END LOOP;
	INSERT INTO store.raft_applied_0 SELECT *, 0, 0 FROM store_migration.applied;
	INSERT INTO store.raft_starts TABLE store_preview.raft_starts;
	INSERT INTO store.raft_log_0 SELECT * FROM store_migration.log WHERE index > applied;

	-- Kind 2 is a membership.  Its byte 36 is the protocol version, which restarted at 1.
	DELETE FROM store.raft_state;
	INSERT INTO store.raft_state TABLE store_preview.raft_state;
	UPDATE store.raft_state SET base_index = applied,
		base_term = CASE WHEN applied = base_index THEN base_term
			ELSE (SELECT term FROM store_migration.log WHERE index = applied) END,
		base_membership = set_byte(coalesce((SELECT data FROM store_migration.log
			WHERE kind = 2 AND index > base_index ORDER BY index DESC LIMIT 1),
			base_membership), 36, 1);
END
$$;

-- The preview release had no garbage collector.  Do not let it delete objects unannounced.
CREATE PROCEDURE store_migration.check_garbage()
LANGUAGE plpgsql
AS $$
DECLARE
	garbage text := (SELECT string_agg(kind || ' ' || concat_ws('/', namespace, name), ', ')
		FROM store_internal.garbage(ARRAY(SELECT DISTINCT jsonb_array_elements_text(owners)
			FROM store.resources), 20));
BEGIN
	IF garbage IS NOT NULL
		AND nullif(current_setting('store_migration.collect_garbage', true), '')::bool IS NOT true
	THEN
		RAISE 'the garbage collector would change or delete objects whose owners were deleted'
			USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = format('This affects at least %s.', garbage),
			HINT = 'To accept this, SET store_migration.collect_garbage = on and run the command'
				' again. Otherwise, remove their ownerReferences using the previous library.';
	END IF;
END
$$;

CREATE PROCEDURE store_migration.copy_privileges()
LANGUAGE plpgsql
AS $$
DECLARE
	statement text;
	holder record;
BEGIN
	FOR statement IN
		WITH tables AS (
			SELECT oid, name, relowner, relacl FROM pg_class,
				unnest(CASE relname WHEN 'events' THEN '{events, states}' ELSE ARRAY[relname] END)
					AS name
			WHERE relnamespace = 'store_preview'::regnamespace
				AND to_regclass(format('store.%I', name)) IS NOT NULL)
		SELECT format('GRANT %s %s TO %s %s', privilege_type, target,
			coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
			CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
		FROM (SELECT 'ON SCHEMA store', nspowner, nspacl
				FROM pg_namespace WHERE nspname = 'store_preview'
			UNION ALL SELECT 'ON TYPE store.result', typowner, typacl
				FROM pg_type WHERE oid = 'store_preview.result'::regtype
			UNION ALL SELECT format('ON store.%I', name), relowner, relacl FROM tables
			UNION ALL SELECT format('(%I) ON store.%I', attname, name), relowner, attacl
				FROM tables JOIN pg_attribute ON attrelid = oid
				WHERE (name, attname) NOT IN (('events', 'previous'), ('states', 'object'))
			UNION ALL SELECT 'ON ROUTINE ' || successor.oid::regprocedure, p.proowner, p.proacl
				FROM pg_proc AS p JOIN pg_proc AS successor USING (proname)
				WHERE p.pronamespace = 'store_preview'::regnamespace
					AND (successor.tableoid, successor.oid) IN (TABLE store_migration.members)
			) AS object (target, owner, acl), aclexplode(acl)
		WHERE grantee <> owner
	LOOP
		EXECUTE statement;
	END LOOP;

	-- Peers and administrators now also need a policy.  A role that can execute the trigger
	-- function has its privileges from GRANT ON ALL FUNCTIONS, which no longer makes it either.
	FOR holder IN SELECT grantee::regrole AS role, array_agg(proname) AS functions
		FROM pg_proc, aclexplode(proacl)
		WHERE pronamespace = 'store_preview'::regnamespace AND grantee NOT IN (0, proowner)
		GROUP BY grantee HAVING NOT bool_or(proname = 'guard')
	LOOP
		IF 'raft_receive' = ANY (holder.functions) THEN
			PERFORM store.grant_peer(holder.role, (SELECT split_part(setting, '=', 2)::integer
				FROM pg_db_role_setting JOIN pg_database ON oid = setdatabase,
					unnest(setconfig) AS setting
				WHERE setrole = holder.role AND datname = current_database()
					AND setting LIKE 'store.peer_member=%'));
		END IF;
		IF 'remove_member' = ANY (holder.functions) THEN
			PERFORM store_internal.set_policy(true, 'admin', holder.role);
		END IF;
	END LOOP;
END
$$;

CREATE PROCEDURE store_migration.migrate()
LANGUAGE plpgsql
SET jit = off
SET client_min_messages = warning
AS $$
DECLARE
	statements text[];
	statement text;
	remaining text;
BEGIN
	LOCK TABLE store.resources, store.events;
	CALL store_migration.check_preconditions();
	statements := ARRAY(SELECT store_migration.definitions())
		|| ARRAY(SELECT store_migration.policies());

	-- There is no ALTER EXTENSION RENAME.
	UPDATE pg_extension SET extname = 'store_preview' WHERE extname = 'store';
	ALTER SCHEMA store RENAME TO store_preview;
	CREATE EXTENSION store VERSION '0.1';

	CALL store_migration.copy_rows();
	CALL store_migration.check_garbage();
	FOREACH statement IN ARRAY statements LOOP
		EXECUTE statement;
	END LOOP;
	CALL store_migration.copy_privileges();

	DROP SCHEMA store_migration CASCADE;
	BEGIN
		DROP EXTENSION store_preview;
		DROP SCHEMA store_preview;
	EXCEPTION
		WHEN dependent_objects_still_exist THEN
			GET STACKED DIAGNOSTICS remaining = PG_EXCEPTION_DETAIL;
			RAISE 'cannot migrate some objects that depend on extension "store"'
				USING ERRCODE = 'dependent_objects_still_exist',
				DETAIL = replace(remaining, 'store_preview', 'store'),
				HINT = 'Drop these objects, run the command again, and then recreate them.';
	END;
END
$$;

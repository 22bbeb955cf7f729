
------------------------------------------------------------------------------
-- Privileges
------------------------------------------------------------------------------

DO $$
BEGIN
	EXECUTE format('CREATE VIEW store_internal.added_privileges AS SELECT *'
			' FROM unnest(%L::text[], %L::text[]) AS added (profile, privilege)',
			array_agg(profile), array_agg(privilege))
		FROM store_internal.new_privileges;
END
$$;
DROP TABLE store_internal.new_privileges;
COMMENT ON VIEW store_internal.added_privileges IS
	'privileges on objects added after release 0.1, by the store.grant_*() that confers them';

CREATE FUNCTION store_internal.grant_added(profile text, role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	added record;
BEGIN
	FOR added IN SELECT * FROM store_internal.added_privileges AS a
		WHERE a.profile = grant_added.profile
			OR (a.profile, grant_added.profile) = ('read', 'write')
	LOOP
		EXECUTE format('GRANT %s TO %s', added.privilege, role);
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.grant_added IS
	'grant a role one profile of store_internal.added_privileges';

CREATE OR REPLACE FUNCTION store.grant_read
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql'
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'read', role,
		store_internal.object_condition(api_group, kind, namespace, origin),
		origin IS DISTINCT FROM 'sql');
	IF origin IS DISTINCT FROM 'sql' THEN
		EXECUTE format('GRANT SELECT ON store.keys, store.key_events, store.objects,'
			' store.object_events, store.object_states TO %s', role);
		EXECUTE format('GRANT EXECUTE ON FUNCTION store.decode TO %s', role);
	END IF;
	EXECUTE format('GRANT USAGE ON SCHEMA store TO %s', role);
	EXECUTE format('GRANT SELECT ON store.resources, store.events, store.states TO %s', role);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store.get, store.list, store.list_page,'
		' store.export, store.matches, store.barrier, store.wait_for, store.watch,'
		' store.diff TO %s', role);
	PERFORM store_internal.grant_added('read', role);
END
$$;

CREATE OR REPLACE FUNCTION store.grant_write
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'write', role,
		store_internal.object_condition(api_group, kind, namespace));
	EXECUTE format('GRANT USAGE ON SCHEMA store TO %s', role);
	EXECUTE format('GRANT SELECT ON store.resources, store.events, store.states TO %s', role);
	EXECUTE format('GRANT USAGE ON TYPE store.result TO %s', role);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store.get, store.list, store.list_page,'
		' store.export, store.matches, store.barrier, store.wait_for, store.watch, store.diff,'
		' store."create", store.put, store."update", store.patch, store.apply, store."delete",'
		' store.txn, store.import, store.register_schema, store.register TO %s', role);
	EXECUTE format('GRANT USAGE ON SCHEMA store_internal TO %s', role);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store.lead, store.resign,'
		' store_internal.take_lease TO %s', role);
	PERFORM store_internal.grant_added('write', role);
END
$$;

CREATE OR REPLACE FUNCTION store.grant_keys
(
	role regrole,
	access text,
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF access IS NULL OR access NOT IN ('read', 'write') THEN
		RAISE 'invalid access "%"', access USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Use "read", or "write" for both.';
	END IF;
	PERFORM store_internal.set_policy(true, access, role,
		store_internal.key_condition(key, range_end), true);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store_internal.etcd_calls TO %s', role);
	EXECUTE format('GRANT USAGE ON SCHEMA store, store_internal TO %s', role);
	EXECUTE format('GRANT SELECT ON store.keys, store.key_events, store.objects,'
		' store.object_events, store.object_states TO %s', role);
	IF access = 'write' THEN
		EXECUTE format('GRANT INSERT ON store.keys TO %s', role);
	END IF;
	EXECUTE format('GRANT EXECUTE ON FUNCTION store.barrier, store.decode,'
		' store_internal.etcd_call, store_internal.etcd_changes TO %s', role);
	PERFORM store_internal.grant_added('keys', role);
END
$$;

CREATE OR REPLACE FUNCTION store.grant_monitor(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('GRANT USAGE ON SCHEMA store TO %s', role);
	EXECUTE format('GRANT SELECT ON store.status, store.members, store.progress_copy,'
		' store.stat_raft, store.stat_peers, store.stat_apply, store.stat_requests,'
		' store.stat_latency, store.stat_watch, store.stat_disk, store.stat_refused,'
		' store.stat_etcd TO %s', role);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store.health,'
		' store_internal.node_status, store_internal.member_status, store_internal.copy_status,'
		' store_internal.stat_get_raft, store_internal.stat_get_peers,'
		' store_internal.stat_get_apply, store_internal.stat_get_requests,'
		' store_internal.stat_get_latency, store_internal.stat_get_watch,'
		' store_internal.stat_get_disk, store_internal.stat_get_refused,'
		' store_internal.stat_get_etcd TO %s', role);
	PERFORM store_internal.grant_added('monitor', role);
END
$$;

CREATE OR REPLACE FUNCTION store.grant_admin(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'admin', role);
	PERFORM store.grant_write(role);
	PERFORM store.grant_read(role, origin => NULL);
	PERFORM store.grant_monitor(role);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store.admit, store.compact, store.leave,'
		' store.remove_member, store.promote, store.transfer_leadership, store.stat_reset,'
		' store.verify TO %s', role);
	PERFORM store_internal.grant_added('admin', role);
END
$$;

CREATE OR REPLACE FUNCTION store.grant_peer(role regrole, member integer DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(member IS NULL, 'peer', role);
	PERFORM store_internal.set_policy(member IS NOT NULL, 'member', role);
	EXECUTE format('GRANT USAGE ON SCHEMA store, store_internal TO %s', role);
	EXECUTE format('GRANT SELECT ON store.raft_state, store.raft_resources, store.raft_events,'
		' store.raft_keys, store.raft_leases, store.raft_key_events TO %s', role);
	EXECUTE format('GRANT EXECUTE ON FUNCTION store_internal.raft_receive,'
		' store_internal.raft_identity, store_internal.raft_admit, store_internal.raft_steer,'
		' store_internal.raft_lease, store_internal.raft_secret, store_internal.raft_copy,'
		' store_internal.raft_digest, store_internal.raft_bytes,'
		' store_internal.raft_client_urls TO %s', role);
	EXECUTE format('GRANT EXECUTE ON PROCEDURE store_internal.raft_stream TO %s', role);
	-- A library that the database wants, and that is missing, would keep the members
	-- out.  This one is loaded already.
	EXECUTE format('ALTER ROLE %s IN DATABASE %I SET session_preload_libraries = store',
		role, current_database());
	IF member IS NULL THEN
		EXECUTE format('ALTER ROLE %s IN DATABASE %I RESET store.peer_member',
			role, current_database());
	ELSE
		EXECUTE format('ALTER ROLE %s IN DATABASE %I SET store.peer_member = %s',
			role, current_database(), member);
	END IF;
	PERFORM store_internal.grant_added('peer', role);
END
$$;

-- New objects grant nothing to PUBLIC or to roles named by default privileges.
DO $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		SELECT DISTINCT format('REVOKE ALL ON %s %s FROM %s', class,
			(pg_identify_object(classid, objid, 0)).identity,
			coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
		FROM (SELECT 'ROUTINE', tableoid, oid, proowner, coalesce(proacl, acldefault('f', proowner))
				FROM pg_proc
			UNION ALL
			SELECT 'TABLE', tableoid, oid, relowner, relacl FROM pg_class
			UNION ALL
			SELECT 'TYPE', tableoid, oid, typowner, coalesce(typacl, acldefault('T', typowner))
				FROM pg_type
				WHERE typelem = 0
					AND typrelid NOT IN (SELECT oid FROM pg_class WHERE relkind <> 'c')
			) AS object (class, classid, objid, owner, acl)
		JOIN pg_depend USING (classid, objid), aclexplode(acl)
		WHERE deptype = 'e' AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'store')
			AND (classid, objid) NOT IN (TABLE store_internal.old_objects) AND grantee <> owner
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
DROP TABLE store_internal.old_objects;

-- Extend earlier calls of store.grant_*() to the new objects.  Each profile is recognized
-- by a function that it grants.  Only the privileges of pg_monitor belong to the extension.
CREATE FUNCTION store_internal.execute_outside_extension(statement text)
RETURNS void
LANGUAGE C VOLATILE STRICT
AS 'MODULE_PATHNAME', 'store_execute_outside_extension';

SELECT store_internal.grant_added('monitor', 'pg_monitor')
WHERE has_function_privilege('pg_monitor', 'store_internal.stat_get_raft()', 'EXECUTE');

SELECT store_internal.execute_outside_extension(
	format('SELECT store_internal.grant_added(%L, %s)', profile, grantee))
FROM (VALUES ('read', 'store.export'), ('write', 'store.import'),
		('keys', 'store_internal.etcd_calls'), ('monitor', 'store_internal.stat_get_raft'),
		('admin', 'store.remove_member'), ('peer', 'store_internal.raft_receive')
	) AS marker (profile, function)
JOIN pg_proc ON oid = function::regproc, aclexplode(proacl)
WHERE grantee NOT IN (0, proowner);

-- The bare name stands for both overloads; see src/admin/old_signatures.c.
SELECT store_internal.execute_outside_extension(
	format('GRANT EXECUTE ON FUNCTION store.patch TO %s %s',
		coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
		CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END))
FROM pg_proc, aclexplode(proacl)
WHERE pronamespace = 'store'::regnamespace AND proname = 'patch' AND grantee <> proowner;

DROP FUNCTION store_internal.execute_outside_extension;

/* sql/store--0.1--0.2.sql */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION store UPDATE TO '0.2'" to load this file. \quit

SET LOCAL search_path = pg_catalog, pg_temp;

DO $$
BEGIN
	CREATE FUNCTION store_internal.begin_update()
	RETURNS void
	LANGUAGE C VOLATILE
	AS 'MODULE_PATHNAME', 'store_begin_update';
EXCEPTION
	WHEN undefined_function THEN
		RAISE 'the server is still running an older library of extension "store"'
			USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Restart the server, then run the command again.';
END
$$;
SELECT store_internal.begin_update();
DROP FUNCTION store_internal.begin_update();

-- The end of this script sets the privileges of new objects only, and drops this table.
CREATE TABLE store_internal.old_objects AS
	SELECT classid, objid FROM pg_depend
	WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
		AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'store');

-- Privileges on new objects, by the store.grant_*() function that confers them.  The end of
-- this script turns the rows into the view store_internal.added_privileges.
CREATE TABLE store_internal.new_privileges
(
	profile text NOT NULL CHECK (profile IN ('read', 'write', 'keys', 'monitor', 'admin', 'peer')),
	privilege text NOT NULL
);

------------------------------------------------------------------------------
-- A value that fits its row in store.keys is copied to the history as it is,
-- instead of being compressed again or moved to the TOAST table.
------------------------------------------------------------------------------

DO $$
BEGIN
	FOR i IN 0 .. 7 LOOP
		EXECUTE pg_catalog.format('ALTER TABLE store.key_events_%s SET (toast_tuple_target = 4200)',
								  i);
	END LOOP;
END
$$;

------------------------------------------------------------------------------
-- Replicated records that are neither resources nor keys.  They include
-- password verifiers, so row security hides them even from pg_read_all_data.
------------------------------------------------------------------------------

CREATE TABLE store.cluster_data
(
	section text COLLATE "C" NOT NULL,
	name bytea NOT NULL,
	value bytea NOT NULL,
	PRIMARY KEY (section, name)
);
COMMENT ON TABLE store.cluster_data IS
	'internal replicated records, such as etcd users, roles and alarms';
COMMENT ON COLUMN store.cluster_data.section IS 'type of the record';
COMMENT ON COLUMN store.cluster_data.name IS 'name of the record within its section';
COMMENT ON COLUMN store.cluster_data.value IS 'encoded record';

CREATE UNLOGGED TABLE store.raft_copied_cluster_data (LIKE store.cluster_data)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
COMMENT ON TABLE store.raft_copied_cluster_data IS
	'staging table for store.cluster_data of an incoming Raft snapshot';

CREATE VIEW store.raft_cluster_data WITH (security_barrier) AS
	SELECT * FROM store.cluster_data WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_cluster_data IS
	'store.cluster_data, as sent in a Raft snapshot';
INSERT INTO store_internal.new_privileges VALUES ('peer', 'SELECT ON store.raft_cluster_data');

CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON store.cluster_data
	FOR EACH STATEMENT EXECUTE FUNCTION store_internal.guard();
CREATE TRIGGER repack_trigger BEFORE INSERT OR UPDATE OR DELETE ON store.cluster_data
	FOR EACH ROW EXECUTE FUNCTION store_internal.guard();
ALTER TABLE store.cluster_data ENABLE ROW LEVEL SECURITY,
	ENABLE ALWAYS TRIGGER guard, ENABLE ALWAYS TRIGGER repack_trigger;

CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE
	ON store.raft_copied_cluster_data
	FOR EACH STATEMENT EXECUTE FUNCTION store_internal.guard();
ALTER TABLE store.raft_copied_cluster_data ENABLE ROW LEVEL SECURITY, ENABLE ALWAYS TRIGGER guard;

------------------------------------------------------------------------------
-- Declared clusters and rebuilding a member; see src/admin/bootstrap.c.
------------------------------------------------------------------------------

CREATE FUNCTION store.rejoin(conninfo text DEFAULT NULL)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_rejoin';
COMMENT ON FUNCTION store.rejoin IS
	'rebuild this member from the rest of its cluster, or from the cluster at conninfo,'
	' keeping grants, policies, indexes and views; returns when it is a voter';

CREATE FUNCTION store_internal.raft_probe
(
	OUT instance text,
	OUT cluster_id uuid,
	OUT unjoined boolean,
	OUT leader text,
	OUT ready boolean
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_probe';
COMMENT ON FUNCTION store_internal.raft_probe IS
	'the identity of this node, whether it is empty or ready, and the address of its leader';

CREATE FUNCTION store_internal.raft_pledge(name text, token uuid, cluster_id uuid, membership bytea)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_pledge';
COMMENT ON FUNCTION store_internal.raft_pledge IS
	'reserve this empty node as an initial member of a cluster that is being founded';

CREATE FUNCTION store_internal.raft_evict(cluster_id uuid, name text, conninfo text, instance text)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_evict';
COMMENT ON FUNCTION store_internal.raft_evict IS
	'on the leader: remove the member that the calling node is about to replace';

INSERT INTO store_internal.new_privileges VALUES
	('peer', 'EXECUTE ON FUNCTION store_internal.raft_probe'),
	('peer', 'EXECUTE ON FUNCTION store_internal.raft_pledge'),
	('peer', 'EXECUTE ON FUNCTION store_internal.raft_evict');

------------------------------------------------------------------------------
-- What will break next; see src/admin/member_check.c.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.certificates()
RETURNS TABLE (setting text, file text, subject text, not_after timestamptz)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_certificates';
COMMENT ON FUNCTION store_internal.certificates IS 'the rows of store.certificates';

CREATE VIEW store.certificates AS SELECT * FROM store_internal.certificates();
COMMENT ON VIEW store.certificates IS
	'the certificates in the files that this server uses; not_after is null for an unreadable file';

-- Grants are derived from the policies, because store.revoke_*() leaves privileges behind.
-- The name of a policy made by store.grant_*() is a hash of its condition.  Roles that are
-- bound to one member differ by design, and superusers need no grants.
CREATE VIEW store.member_config (kind, name, value) AS
	WITH RECURSIVE policy AS (
		SELECT polname, polrelid, polroles, polqual, relname, relnamespace
		FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			JOIN pg_namespace AS n ON n.oid = relnamespace
		WHERE nspname = 'store' AND relname IN ('resources', 'keys', 'raft_state')
	), granted (role, relation, policy) AS (
		SELECT unnest(polroles), polrelid, polname FROM policy
		WHERE NOT (relname = 'raft_state' AND polname ^@ 'member_')
		UNION
		SELECT member, relation, policy FROM granted JOIN pg_auth_members ON roleid = role
	), access (kind, role, value) AS (
		SELECT CASE WHEN relname = 'raft_state' THEN 'role'
				WHEN relname = 'keys' AND has_function_privilege(role, (SELECT min(p.oid)
					FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = pronamespace
					WHERE (nspname, proname) = ('store_internal', 'etcd_calls')), 'EXECUTE')
					THEN 'key grant'
				ELSE 'grant' END,
			role, format('policy %s on store.%s', polname, relname)
		FROM granted JOIN policy ON (polrelid, polname) = (relation, granted.policy)
		WHERE has_schema_privilege(role, relnamespace, 'USAGE')
			AND has_any_column_privilege(role, relation, 'SELECT')
		UNION ALL
		SELECT 'role', grantee, 'store.grant_monitor()'
		FROM pg_class, aclexplode(relacl) WHERE oid = 'store.status'::regclass
	)
	SELECT item.kind, rolname::text COLLATE "default", item.value COLLATE "default"
	FROM access JOIN pg_authid ON oid = role,
		LATERAL (VALUES (access.kind, access.value, true), (access.kind, 'LOGIN', rolcanlogin),
			('role', 'a password', rolpassword IS NOT NULL), ('role', 'BYPASSRLS', rolbypassrls),
			('role', 'NOINHERIT', NOT rolinherit),
			('role', 'CONNECTION LIMIT ' || rolconnlimit, rolconnlimit >= 0),
			('role', to_char(rolvaliduntil AT TIME ZONE 'UTC', '"VALID UNTIL" YYYY-MM-DD'),
				isfinite(rolvaliduntil))) AS item (kind, value, applies)
	WHERE applies AND NOT rolsuper
	UNION
	SELECT 'policy', format('%s on store.%s', polname, relname) COLLATE "default",
		coalesce(pg_get_expr(polqual, polrelid), '') COLLATE "default"
	FROM policy WHERE polname !~ '^[a-z]+_[0-9a-f]{16}$'
	UNION
	SELECT 'setting', name, translate(reset_val, ' ', '') || coalesce(unit, '') FROM pg_settings
	WHERE name IN ('store.election_timeout', 'store.etcd_anonymous_role',
		'store.etcd_client_cert_auth',
		'store.etcd_max_request_bytes', 'store.etcd_max_txn_ops', 'store.etcd_token_ttl',
		'store.heartbeat_interval', 'store.history_retention', 'store.history_size',
		'store.initial_cluster', 'store.leader_lease', 'store.max_object_size');
COMMENT ON VIEW store.member_config IS
	'the roles, grants, policies and settings of this server that should be equal on all members';

CREATE FUNCTION store_internal.ask_members()
RETURNS jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_ask_members';
COMMENT ON FUNCTION store_internal.ask_members IS
	'store.member_config of every other member, or why it could not be fetched';

-- A client grant is required if a majority has it, and on a new member also if an older
-- member has it.  Lacking one is CRITICAL only if a ready member has all that are required:
-- clients must have somewhere better to go.
CREATE FUNCTION store_internal.compare_members(members jsonb)
RETURNS TABLE (status text, member text, kind text, message text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
BEGIN ATOMIC
	WITH node AS (
		SELECT * FROM jsonb_to_recordset(members) AS (id bigint, member text, self boolean,
			new boolean, ready boolean, config jsonb, error text)
	), item AS (
		SELECT id, member, c.* FROM node, store.member_config AS c WHERE self
		UNION ALL
		SELECT id, member, c.*
		FROM node, jsonb_to_recordset(config) AS c (kind text, name text, value text)
	), held AS (
		SELECT kind, name, value, array_agg(id) AS holders, min(member) AS holder,
			kind IN ('grant', 'key grant') AND (2 * count(*) > jsonb_array_length(members)
				OR min(id) < (SELECT max(id) FROM node WHERE new)) AS required
		FROM item GROUP BY kind, name, value
	), lack AS (
		SELECT id, member, self, held.* FROM node JOIN held ON id <> ALL (holders)
		WHERE self OR config IS NOT NULL
	)
	SELECT CASE WHEN self AND bool_or(required) AND EXISTS (SELECT FROM node
				WHERE ready AND id NOT IN (SELECT id FROM lack WHERE required))
			THEN 'CRITICAL' ELSE 'WARNING' END,
		member, kind,
		format('role "%s" lacks %s on member "%s", unlike on member "%s"', name,
			string_agg(value, ', ' ORDER BY value COLLATE "C"), member, holder)
	FROM lack WHERE kind IN ('role', 'grant', 'key grant')
	GROUP BY member, self, kind, name, holder
	UNION ALL
	SELECT 'WARNING', NULL, kind, format('%s %s differs between members: %s', kind, name,
		string_agg(format('"%s" on "%s"', value, member), ', ' ORDER BY member))
	FROM item WHERE kind IN ('setting', 'policy') AND (kind, name) IN (SELECT kind, name FROM lack)
	GROUP BY kind, name
	UNION ALL
	SELECT 'WARNING', member, 'connection',
		format('a new connection to member "%s" failed: %s', member, error)
	FROM node WHERE error IS NOT NULL
	UNION ALL
	-- While a CA is being renewed, a file can have an old and a new certificate for it.
	SELECT 'WARNING', member, 'certificate',
		CASE WHEN max(not_after) IS NULL THEN format('could not read a certificate from "%s"', file)
		ELSE format('certificate "%s" in "%s" %s on %s', subject, file,
			CASE WHEN max(not_after) < now() THEN 'expired' ELSE 'expires' END,
			to_char(max(not_after) AT TIME ZONE 'UTC', 'YYYY-MM-DD')) END
	FROM node, store.certificates WHERE self
	GROUP BY member, file, subject
	HAVING coalesce(max(not_after) < now() + interval '30 days', true)
	ORDER BY 1, 3, 2, 4;
END;
COMMENT ON FUNCTION store_internal.compare_members IS
	'the rows of store.check_members(), given the result of store_internal.ask_members()';

CREATE FUNCTION store.check_members()
RETURNS TABLE (status text, member text, kind text, message text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
	SELECT * FROM store_internal.compare_members(store_internal.ask_members());
END;
COMMENT ON FUNCTION store.check_members IS
	'connect to every member and list differing roles, grants and settings, failing peer'
	' credentials, and certificates of this node that expire within 30 days';

INSERT INTO store_internal.new_privileges VALUES
	('peer', 'SELECT ON store.member_config'),
	('monitor', 'SELECT ON store.member_config, store.certificates'),
	('monitor', 'EXECUTE ON FUNCTION store.check_members, store_internal.certificates'),
	('monitor', 'EXECUTE ON FUNCTION store_internal.ask_members, store_internal.compare_members');

COMMENT ON COLUMN store.certificates.setting IS 'setting that names the file';
COMMENT ON COLUMN store.certificates.file IS 'path of the file';
COMMENT ON COLUMN store.certificates.subject IS 'subject of the certificate';
COMMENT ON COLUMN store.certificates.not_after IS 'expiry time of the certificate';
COMMENT ON COLUMN store.member_config.kind IS 'role, grant or setting';
COMMENT ON COLUMN store.member_config.name IS 'name of the role or setting';
COMMENT ON COLUMN store.member_config.value IS 'attribute, membership, privilege or value';

------------------------------------------------------------------------------
-- Copying roles and grants, which PostgreSQL keeps per server, to another member.
------------------------------------------------------------------------------

CREATE VIEW store_internal.granted_privileges AS
	SELECT grantee, privilege_type, is_grantable,
		format('%s %s', class, (pg_identify_object(classid, objid, 0)).identity) AS object
	FROM (SELECT 'SCHEMA', tableoid, oid, nspowner, nspacl FROM pg_namespace
		UNION ALL SELECT 'TABLE', tableoid, oid, relowner, relacl FROM pg_class
		UNION ALL SELECT 'ROUTINE', tableoid, oid, proowner, proacl FROM pg_proc
		UNION ALL SELECT 'TYPE', tableoid, oid, typowner, typacl FROM pg_type
		) AS object (class, classid, objid, owner, acl), aclexplode(acl), pg_extension AS e
	WHERE e.extname = 'store' AND grantee <> owner
		AND ((class, objid) = ('SCHEMA', e.extnamespace) OR (classid, objid, e.oid) IN
			(SELECT classid, objid, refobjid FROM pg_depend WHERE deptype = 'e'));
COMMENT ON VIEW store_internal.granted_privileges IS
	'privileges that were granted on objects of the extension';

-- An MD5 hash is enough to log in, unlike a SCRAM verifier, so only superusers see it.
CREATE VIEW store_internal.granted_roles WITH (security_barrier) AS
	WITH RECURSIVE granted (oid) AS (
		SELECT grantee FROM store_internal.granted_privileges
		UNION SELECT unnest(polroles) FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = 'store')
		UNION SELECT member FROM pg_auth_members JOIN granted ON roleid = granted.oid)
	SELECT oid, rolname,
		CASE WHEN starts_with(rolpassword, 'SCRAM-')
			OR (SELECT rolsuper FROM pg_authid WHERE rolname = current_user)
			THEN rolpassword END AS verifier
	FROM pg_authid JOIN granted USING (oid)
	WHERE NOT rolsuper AND EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store_internal.granted_roles IS
	'roles with access to the store, except superusers, to be copied to another member';

-- VOLATILE, because joining truncates store.raft_state, which an older snapshot then sees empty.
CREATE FUNCTION store.export_access(OUT kind text, OUT name text, OUT statement text, OUT undo text)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
SET timezone = 'UTC'
SET datestyle = 'ISO'
SET bytea_output = 'hex'
SET standard_conforming_strings = on
AS $$
DECLARE
	roles oid[] := ARRAY(SELECT oid FROM store_internal.granted_roles);
BEGIN
	IF NOT EXISTS (SELECT FROM store.raft_state) THEN
		RAISE 'permission denied to export roles and grants'
			USING ERRCODE = 'insufficient_privilege',
			DETAIL = 'Only superusers and roles given to store.grant_peer() may export them.';
	END IF;

	RETURN QUERY
	SELECT 'role', r.rolname::text, format('DO %L', format(
			'BEGIN IF to_regrole(%L) IS NULL THEN CREATE ROLE %2$I; END IF;'
			' ALTER ROLE %2$I %3$sLOGIN %4$sINHERIT %5$sBYPASSRLS CONNECTION LIMIT %6$s'
			' PASSWORD %7$L%8$s; END', quote_ident(r.rolname), r.rolname,
			CASE WHEN NOT rolcanlogin THEN 'NO' END, CASE WHEN NOT rolinherit THEN 'NO' END,
			CASE WHEN NOT rolbypassrls THEN 'NO' END, rolconnlimit, verifier,
			' VALID UNTIL ' || quote_literal(rolvaliduntil))), NULL
	FROM store_internal.granted_roles JOIN pg_roles AS r USING (oid)
	WHERE r.rolname !~ '^pg_' ORDER BY 2;

	-- Memberships have the options INHERIT and SET since PostgreSQL 16.
	RETURN QUERY
	SELECT DISTINCT 'membership', r.rolname::text,
		format('GRANT %s TO %I', roleid::regrole, r.rolname) || coalesce(' WITH ' || nullif(
			concat_ws(', ', CASE WHEN admin_option THEN 'ADMIN OPTION' END,
				'INHERIT ' || nullif(to_jsonb(m) ->> 'inherit_option', rolinherit::text),
				'SET ' || nullif(to_jsonb(m) ->> 'set_option', 'true')), ''), ''),
		format('REVOKE %s FROM %I', roleid::regrole, r.rolname)
	FROM pg_auth_members AS m JOIN pg_roles AS r ON r.oid = member
	WHERE ARRAY[roleid, member] <@ roles ORDER BY 2, 3;

	-- The database may have another name on the other member.
	RETURN QUERY
	SELECT 'setting', r.rolname::text,
		format('DO %L', format(template, head, format(' SET %I = %s', setting,
			CASE WHEN setting !~ '^(search_path|temp_tablespaces|\w+_preload_libraries)$'
				THEN quote_literal(value) WHEN value IN ('', '""') THEN '''''' ELSE value END))),
		format('DO %L', format(template, head, format(' RESET %I', setting)))
	FROM pg_db_role_setting JOIN pg_roles AS r ON r.oid = setrole, unnest(setconfig) AS entry,
		split_part(entry, '=', 1) AS setting, substr(entry, length(setting) + 2) AS value,
		format('ALTER ROLE %I', r.rolname) AS head,
		concat('BEGIN EXECUTE %L', CASE WHEN setdatabase <> 0 THEN
			' || '' IN DATABASE '' || quote_ident(current_database())' END,
			' || %L; END') AS template
	WHERE setrole = ANY (roles)
		AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
	ORDER BY 2, 3;

	RETURN QUERY
	SELECT DISTINCT 'privilege', role,
		format('GRANT %s ON %s TO %s%s', privilege_type, object, role,
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END),
		format('REVOKE %s ON %s FROM %s', privilege_type, object, role)
	FROM store_internal.granted_privileges,
		coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') AS role
	WHERE grantee = 0 OR grantee = ANY (roles) ORDER BY 2, 3;

	RETURN QUERY
	SELECT 'policy', grantees,
		format('%s; CREATE POLICY %I ON store.%I AS %s FOR %s TO %s%s%s', removal, policyname,
			tablename, permissive, cmd, grantees, ' USING (' || qual || ')',
			' WITH CHECK (' || with_check || ')'), removal
	FROM pg_policies AS p,
		format('DROP POLICY IF EXISTS %I ON store.%I', policyname, tablename) AS removal,
		LATERAL (SELECT string_agg(quote_ident(role), ', ' ORDER BY role) AS grantees
			FROM unnest(p.roles) AS role
			WHERE role NOT IN (SELECT rolname FROM pg_roles WHERE rolsuper)) AS list
	WHERE schemaname = 'store' AND grantees IS NOT NULL ORDER BY tablename DESC, policyname;
END
$$;
COMMENT ON FUNCTION store.export_access IS
	'SQL statements, in order, that give another member the roles and store grants of this one,'
	' with password verifiers and without superusers; undo reverses a statement';

INSERT INTO store_internal.new_privileges VALUES
	('peer', 'SELECT ON store_internal.granted_privileges, store_internal.granted_roles'),
	('peer', 'EXECUTE ON FUNCTION store.export_access');

------------------------------------------------------------------------------
-- Backup snapshots
------------------------------------------------------------------------------

CREATE FUNCTION store.snapshot()
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_snapshot';
COMMENT ON FUNCTION store.snapshot IS
	'a consistent backup of resources, keys, leases and etcd users, as the chunks of one file';

CREATE FUNCTION store_internal.etcd_snapshot(role text)
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_etcd_snapshot';
COMMENT ON FUNCTION store_internal.etcd_snapshot IS
	'the responses to an etcd client''s Snapshot request';

COMMENT ON FUNCTION store_internal.etcd_calls IS
	'executes a batch of etcd requests, each as its own role (null: the current one);'
	' a PostgreSQL error is byte 255, the SQLSTATE and the message;'
	' a long response has one row per megabyte, each beginning with byte 253';

CREATE FUNCTION store.restore_snapshot(path text, dry_run boolean DEFAULT false)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_restore_snapshot';
COMMENT ON FUNCTION store.restore_snapshot IS
	'found a new cluster on this empty node from a snapshot file; returns its revision';

INSERT INTO store_internal.new_privileges VALUES
	('read', 'EXECUTE ON FUNCTION store.snapshot'),
	('keys', 'EXECUTE ON FUNCTION store_internal.etcd_snapshot');

------------------------------------------------------------------------------
-- Field indexes; see src/api/field.c.
------------------------------------------------------------------------------

-- store.field() inherits this collation, so its indexes also serve comparisons with names.
CREATE DOMAIN store.field_path AS text[] COLLATE "C";
COMMENT ON DOMAIN store.field_path IS 'path to a field of an object, such as {spec,nodeName}';

-- From a cost of 10, a leakproof filter still runs after the row security policies.
CREATE FUNCTION store.field(object jsonb, path store.field_path)
RETURNS text
LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE COST 10
AS 'MODULE_PATHNAME', 'store_field';
COMMENT ON FUNCTION store.field IS
	'indexable text of a scalar field: empty if absent, null if not a scalar or over 1024 bytes';
INSERT INTO store_internal.new_privileges VALUES
	('read', 'EXECUTE ON FUNCTION store.field'), ('keys', 'EXECUTE ON FUNCTION store.field');

-- It reports a malformed value in its result, and raises no error about the content.
ALTER FUNCTION store.decode LEAKPROOF;

-- A function cannot build an index concurrently, and any other build blocks the apply worker.
CREATE FUNCTION store.field_index_ddl(kind text, path store.field_path, drop boolean DEFAULT false)
RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	label text := left(lower(regexp_replace(concat(kind, path), '\W+', '_', 'g')), 38)
		|| left(encode(sha256(convert_to(concat(kind, path), 'UTF8')), 'hex'), 8);
	table_name text;
	object text;
	index_name text;
	is_valid boolean;
BEGIN
	IF num_nulls(kind, path, drop) > 0 OR array_ndims(path) IS DISTINCT FROM 1
		OR num_nulls(VARIADIC path::text[]) > 0
	THEN
		RAISE 'a field index requires a kind and a path' USING ERRCODE = 'invalid_parameter_value',
			HINT = 'For example, use ''Pod'' and ''{spec,nodeName}''. No argument may be null.';
	ELSIF kind = 'Secret' THEN
		RAISE 'cannot index a field of Secrets' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'Roles without access to Secrets could infer the indexed values.';
	END IF;

	FOR table_name, object IN VALUES ('resources', 'object'), ('keys',
		'store.decode(value, mod_revision, api_group, kind_version, kind, namespace, name)')
	LOOP
		index_name := format('field_%s_%s', table_name, label);
		is_valid := (SELECT indisvalid FROM pg_index
			WHERE indexrelid = to_regclass('store.' || index_name));
		IF NOT is_valid OR (is_valid AND drop) THEN
			RETURN NEXT format('DROP INDEX CONCURRENTLY store.%I', index_name);
		END IF;
		CONTINUE WHEN is_valid OR drop;
		RETURN NEXT format('CREATE INDEX CONCURRENTLY %I ON store.%I (store.field(%s, %L))'
			' WHERE %s', index_name, table_name, object, path,
			store_internal.object_condition(NULL, kind, NULL));
	END LOOP;
END
$$;
COMMENT ON FUNCTION store.field_index_ddl IS
	'statements that create, repair or drop this member''s indexes on a field of a kind';

------------------------------------------------------------------------------
-- pg_dump omits indexes on an extension's tables.  Users' indexes are dumped with
-- the policies, so that a role which could dump release 0.1 needs no new privilege.
------------------------------------------------------------------------------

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
COMMENT ON TABLE store.dumped_policies IS
	'empty; carries policies and users'' indexes on the other tables through pg_dump';

CREATE FUNCTION store_internal.restore_index()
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

-- Triggers fire by name, so this one takes its rows away before "restore" sees them.
CREATE TRIGGER index_restore BEFORE INSERT ON store.dumped_policies
	FOR EACH ROW WHEN (NEW.cmd = 'INDEX') EXECUTE FUNCTION store_internal.restore_index();

CREATE FUNCTION store_internal.undelete(object jsonb)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_undelete';
COMMENT ON FUNCTION store_internal.undelete IS
	'create a resource from a past state, with its uid; fails if the resource exists';

INSERT INTO store_internal.new_privileges
VALUES ('admin', 'EXECUTE ON FUNCTION store_internal.undelete');

-- An import restores uids, so the history can have several deletions of one owner.
CREATE OR REPLACE FUNCTION store_internal.deletion_of(owner text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
DECLARE
	named record;
BEGIN
	SELECT namespace, reference ->> 'kind' AS kind, reference ->> 'name' AS name INTO named
	FROM store.resources, jsonb_path_query(object, '$.metadata.ownerReferences[*]') AS reference
	WHERE owners ? owner AND reference ->> 'uid' = owner LIMIT 1;
	-- "+ 0" keeps the planner from scanning the whole history backward for the maximum.
	RETURN coalesce(
		(SELECT max(resource_version + 0) FROM store.events AS e
			WHERE e.kind = named.kind AND e.namespace = named.namespace AND e.name = named.name
				AND type = 'DELETED' AND object #>> '{metadata,uid}' = owner),
		(SELECT max(resource_version + 0) FROM store.events AS e
			WHERE e.kind = named.kind AND e.namespace IS NULL AND e.name = named.name
				AND type = 'DELETED' AND object #>> '{metadata,uid}' = owner));
END
$$;

-- Supersedes store_internal.garbage(), which is used until the protocol version is 2.
CREATE FUNCTION store_internal.find_garbage
(
	suspects text[],
	most integer,
	imports_marked_since bigint,
	OUT api_group text,
	OUT version text,
	OUT kind text,
	OUT namespace text,
	OUT name text,
	OUT resource_version bigint,
	OUT patch jsonb,
	OUT foreground boolean,
	OUT size integer
)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
#variable_conflict use_column
DECLARE
	lost jsonb;			-- maps deleted and terminating owners to the version of their deletion
	waiting text[];		-- owners in foreground deletion
	leaving text[];		-- owners that orphan their dependents
BEGIN
	-- One index probe per suspect: ?| would compare each row found with all suspects.
	suspects := ARRAY(SELECT DISTINCT suspect FROM unnest(suspects) AS suspect
		WHERE EXISTS (SELECT FROM store.resources WHERE owners ? suspect));
	IF suspects = '{}' THEN
		RETURN;
	END IF;
	SELECT jsonb_object_agg(suspect, deletion),
		array_agg(suspect) FILTER (WHERE object #> '{metadata,finalizers}' ? 'foregroundDeletion'),
		array_agg(suspect) FILTER (WHERE object #> '{metadata,finalizers}' ? 'orphan')
	INTO lost, waiting, leaving
	FROM unnest(suspects) AS suspect LEFT JOIN store.resources ON uid = suspect::uuid,
		LATERAL (SELECT CASE WHEN uid IS NULL THEN store_internal.deletion_of(suspect)
			WHEN owners ? suspect THEN 9223372036854775807 END AS deletion) AS d
	WHERE deletion IS NOT NULL;

	-- Remove the finalizer of owners that no dependent blocks.
	RETURN QUERY SELECT o.api_group, o.version, o.kind, o.namespace, o.name, o.resource_version,
		jsonb_build_object('metadata', jsonb_build_object('finalizers',
			(o.object #> '{metadata,finalizers}') - 'orphan' - 'foregroundDeletion')), false,
		pg_column_size(o.object)
	FROM store.resources AS o
	WHERE o.uid = ANY (waiting::uuid[] || leaving::uuid[]) AND NOT EXISTS (
		SELECT FROM store.resources AS d
		WHERE d.owners ? o.uid::text AND d.uid <> o.uid
			AND (o.uid = ANY (leaving::uuid[])
				OR d.object #> '{metadata,ownerReferences}' @> jsonb_build_array(
					jsonb_build_object('uid', o.uid, 'blockOwnerDeletion', true))))
	LIMIT most;

	-- Delete a dependent with its last owner; otherwise, or if it is orphaned, remove the
	-- references.  Foreground deletion cascades, except in cycles.  A dependent imported after
	-- its owner's deletion is kept, because the owner may come later in the same backup.
	RETURN QUERY SELECT d.api_group, d.version, d.kind, d.namespace, d.name, d.resource_version,
		CASE WHEN kept IS NOT NULL OR d.owners ?| leaving THEN jsonb_build_object('metadata',
			jsonb_build_object('ownerReferences', kept)) END,
		coalesce(d.owners ?| waiting, false)
			AND EXISTS (SELECT FROM store.resources AS own WHERE own.owners ? d.uid::text)
			AND NOT EXISTS (SELECT FROM store.resources AS own
				WHERE own.owners ? d.uid::text AND own.owners ? own.uid::text),
		pg_column_size(d.object)
	FROM jsonb_object_keys(lost) AS owner, store.resources AS d, LATERAL (
		SELECT jsonb_agg(reference) FILTER (WHERE NOT is_lost) AS kept, bool_or(is_lost) AS loses
		FROM jsonb_path_query(d.object, '$.metadata.ownerReferences[*]') AS reference,
			LATERAL (SELECT (lost ->> (reference ->> 'uid'))::bigint AS deletion) AS o,
			LATERAL (SELECT deletion IS NOT NULL
				AND d.create_revision NOT BETWEEN deletion AND imports_marked_since
				AND (deletion > d.resource_version OR NOT EXISTS (
					SELECT FROM store.events AS e
					WHERE e.resource_version IN (d.create_revision, d.resource_version)
						AND e.resource_version > deletion AND e.reason = 'import'))
				AS is_lost) AS l) AS fate
	WHERE d.owners ? owner AND loses
		AND d.object #> '{metadata,deletionTimestamp}' IS NULL
	LIMIT most;
END
$$;
COMMENT ON FUNCTION store_internal.find_garbage IS
	'objects to patch or, if the patch is null, to delete after changes to the suspected owners';

-- A kind that is not CamelCase must be known: registered, or named in an existing grant.
CREATE OR REPLACE FUNCTION store_internal.object_condition(api_group text, kind text,
	namespace text, origin text DEFAULT 'sql')
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF kind !~ '^[A-Z][A-Za-z0-9]*$' THEN
		IF NOT EXISTS (SELECT FROM store.resources AS r
				WHERE (r.api_group, r.version, r.kind) = ('schema.store', 'v1', 'ResourceSchema')
					AND split_part(r.name, '.', 1) = object_condition.kind)
			AND NOT EXISTS (SELECT FROM pg_policies WHERE schemaname = 'store'
				AND strpos(concat(qual, with_check), 'kind = ' || quote_literal(kind)) > 0)
		THEN
			RAISE 'invalid kind "%"', kind USING ERRCODE = 'invalid_parameter_value',
				DETAIL = 'A kind begins with an upper-case letter, like ConfigMap.';
		END IF;
	END IF;
	RETURN concat_ws(' AND ',
		coalesce('kind = ' || quote_literal(kind), 'kind <> ''Secret'''),
		'origin = ' || quote_literal(nullif(origin, 'sql')),
		'api_group = ' || quote_literal(api_group),
		CASE WHEN namespace = '' THEN 'namespace IS NULL'
			ELSE 'namespace = ' || quote_literal(namespace) END);
END
$$;

COMMENT ON COLUMN store.resources.generation IS
	'metadata.generation: counts changes of spec; for registered kinds, as in Kubernetes';

------------------------------------------------------------------------------
-- Retention by kind; see src/storage/retention.h.
------------------------------------------------------------------------------

-- As in the segments, each of a row's two states is read through its own parent.
CREATE TABLE store.retained_events (LIKE store.events INCLUDING ALL);
CREATE TABLE store.retained_states (LIKE store.states INCLUDING ALL);
CREATE TABLE store.retained_events_all (PRIMARY KEY (resource_version, ordinal))
	INHERITS (store.retained_events, store.retained_states);
CREATE INDEX retained_events_all_key ON store.retained_events_all
	(kind, namespace NULLS FIRST, name, resource_version, previous_version);
CREATE INDEX retained_events_all_expiry ON store.retained_events_all
	(kind, resource_version, ordinal);

CREATE TABLE store.retained_key_events (LIKE store.key_events INCLUDING ALL);
CREATE INDEX retained_key_events_key ON store.retained_key_events (key, revision);
CREATE INDEX retained_key_events_object ON store.retained_key_events
	(kind, namespace, name, revision);
CREATE INDEX retained_key_events_expiry ON store.retained_key_events (kind, revision, ordinal);

COMMENT ON TABLE store.retained_events IS 'rows of store.events kept by store.retain()';
COMMENT ON TABLE store.retained_states IS 'rows of store.states kept by store.retain()';
COMMENT ON TABLE store.retained_events_all IS 'rows of store.events_all kept by store.retain()';
COMMENT ON TABLE store.retained_key_events IS 'rows of store.key_events kept by store.retain()';

-- src/storage/states_policy.c adds the policies of the original tables.  Naming those tables
-- here also invalidates cached plans when their policies change.
CREATE POLICY as_events ON store.retained_events AS RESTRICTIVE FOR SELECT
	USING (has_table_privilege('store.events'::regclass, 'SELECT'));
CREATE POLICY as_events ON store.retained_states AS RESTRICTIVE FOR SELECT
	USING (has_table_privilege('store.events'::regclass, 'SELECT')
		AND has_table_privilege('store.states'::regclass, 'SELECT'));
CREATE POLICY as_events ON store.retained_key_events AS RESTRICTIVE FOR SELECT
	USING (has_table_privilege('store.key_events'::regclass, 'SELECT'));

DO $$
DECLARE
	name text;
BEGIN
	FOREACH name IN ARRAY '{events, states, events_all, key_events}'::text[] LOOP
		EXECUTE format('CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON %1$s'
			' FOR EACH STATEMENT EXECUTE FUNCTION store_internal.guard();'
			' CREATE TRIGGER repack_trigger BEFORE INSERT OR UPDATE OR DELETE ON %1$s'
			' FOR EACH ROW EXECUTE FUNCTION store_internal.guard();'
			' ALTER TABLE %1$s ENABLE ROW LEVEL SECURITY, ENABLE ALWAYS TRIGGER guard,'
			' ENABLE ALWAYS TRIGGER repack_trigger', 'store.retained_' || name);
	END LOOP;
	-- The apply worker locks store.resources first, so this order avoids a deadlock.
	LOCK store.resources, store.events, store.key_events IN SHARE MODE;
	FOR name IN SELECT unnest(ARRAY['events_' || i, 'key_events_' || i])
		FROM generate_series(0, 7) AS i
		UNION ALL VALUES ('retained_events_all'), ('retained_key_events')
	LOOP
		EXECUTE format('CREATE INDEX %1$s_by_time ON store.%1$s (at)'
			' WITH (deduplicate_items = off)', name);
	END LOOP;
	BEGIN
		ALTER TABLE store.retained_key_events ALTER COLUMN previous_value SET COMPRESSION lz4;
	EXCEPTION
		WHEN feature_not_supported THEN
			NULL;
	END;
END
$$;

-- Raft snapshots carry retained events with the others.  The order is given here, because
-- the receiver's ORDER BY cannot reach the indexes through the security barrier.
CREATE OR REPLACE VIEW store.raft_events WITH (security_barrier) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name,
		store_internal.raft_bytes(object) AS object, reason, at, ordinal, previous_version,
		store_internal.raft_bytes(previous) AS previous
	FROM (SELECT *, false AS retained FROM store.events_all
		UNION ALL SELECT *, true FROM store.retained_events_all) AS e
	WHERE EXISTS (SELECT FROM store.raft_peer) AND (retained OR resource_version >
		(SELECT max(floor) FROM (SELECT floor FROM store.raft_applied_0
			UNION ALL SELECT floor FROM store.raft_applied_1) AS marks))
	ORDER BY resource_version, ordinal;

CREATE OR REPLACE VIEW store.raft_key_events WITH (security_barrier) AS
	SELECT revision, ordinal, key, deleted, at, previous_value, previous_create_revision,
		previous_mod_revision, previous_version, previous_lease,
		origin, api_group, kind_version, kind, namespace, name
	FROM (SELECT *, false AS retained FROM store.key_events
		UNION ALL SELECT *, true FROM store.retained_key_events) AS e
	WHERE EXISTS (SELECT FROM store.raft_peer) AND (retained OR revision >
		(SELECT max(floor) FROM (SELECT floor FROM store.raft_applied_0
			UNION ALL SELECT floor FROM store.raft_applied_1) AS marks))
	ORDER BY revision, ordinal;

CREATE FUNCTION store_internal.history_floor()
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_history_floor';
COMMENT ON FUNCTION store_internal.history_floor IS
	'compaction revision in the snapshot of the statement';

-- Compacted rows linger in the segments and must not appear twice.  IS TRUE keeps the planner
-- from choosing an index for that condition, which nearly all rows meet.
CREATE VIEW store.event_history WITH (security_invoker) AS
	SELECT resource_version, ordinal, at, type, api_group, version, kind, namespace, name,
		object
	FROM (SELECT *, false AS retained FROM store.events
		UNION ALL SELECT *, true FROM store.retained_events) AS e
	WHERE retained OR (resource_version > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.event_history IS
	'store.events above the compaction revision, and store.retained_events';

CREATE VIEW store.state_history WITH (security_invoker) AS
	SELECT resource_version, ordinal, at, type, api_group, version, kind, namespace, name,
		previous, previous_version
	FROM (SELECT *, false AS retained FROM store.states
		UNION ALL SELECT *, true FROM store.retained_states) AS e
	WHERE retained OR (resource_version > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.state_history IS
	'store.states above the compaction revision, and store.retained_states';

CREATE VIEW store.key_history WITH (security_invoker) AS
	SELECT revision, ordinal, key, deleted, at, previous_value, previous_create_revision,
		previous_mod_revision, previous_version, previous_lease,
		origin, api_group, kind_version, kind, namespace, name
	FROM (SELECT *, false AS retained FROM store.key_events
		UNION ALL SELECT *, true FROM store.retained_key_events) AS e
	WHERE retained OR (revision > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.key_history IS
	'store.key_events above the compaction revision, and store.retained_key_events';

CREATE FUNCTION store.retain(kind text, duration interval, max_size text DEFAULT '1GB')
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	seconds numeric := ceil(extract(epoch FROM duration));
	bytes bigint := pg_size_bytes(max_size);
BEGIN
	IF kind IS NULL OR max_size IS NULL THEN
		RAISE 'arguments "kind" and "max_size" must not be null'
			USING ERRCODE = 'null_value_not_allowed';
	ELSIF duration IS NULL THEN
		PERFORM store.delete('HistoryRetention', kind, api_version => 'schema.store/v1');
		RETURN;
	ELSIF seconds NOT BETWEEN 1 AND 36500 * 86400.0 THEN
		RAISE 'argument "duration" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1 second to 36500 days.', HINT = 'Null removes the rule.';
	ELSIF bytes NOT BETWEEN 1024 AND pg_size_bytes('1PB') THEN
		RAISE 'argument "max_size" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1kB to 1PB.';
	ELSIF kind !~ '^[A-Z][A-Za-z0-9]*$'
		AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.kind = retain.kind)
	THEN
		RAISE 'invalid kind "%"', kind USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Spell the kind as store.objects does, like ConfigMap.';
	END IF;
	PERFORM store.put(jsonb_build_object('apiVersion', 'schema.store/v1',
		'kind', 'HistoryRetention', 'metadata', jsonb_build_object('name', kind),
		'spec', jsonb_build_object('seconds', seconds, 'maxBytes', bytes)));
END
$$;
COMMENT ON FUNCTION store.retain IS
	'keep the history of a kind on all members for a duration, up to a size; null removes the rule';

CREATE FUNCTION store_internal.retention()
RETURNS TABLE (kind text, duration interval, max_bytes bigint, bytes bigint,
	start_time timestamptz, start_revision bigint)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 10
AS 'MODULE_PATHNAME', 'store_retention';
COMMENT ON FUNCTION store_internal.retention IS 'the rows of store.retention';

CREATE VIEW store.retention AS SELECT * FROM store_internal.retention();
COMMENT ON VIEW store.retention IS 'the rules of store.retain(), and the history kept under each';
COMMENT ON COLUMN store.retention.kind IS 'kind, in any API group and origin';
COMMENT ON COLUMN store.retention.duration IS 'time limit; null while a removed rule is cleaned up';
COMMENT ON COLUMN store.retention.max_bytes IS 'size limit';
COMMENT ON COLUMN store.retention.bytes IS 'uncompressed size below the compaction revision';
COMMENT ON COLUMN store.retention.start_time IS 'earliest time that can be queried';
COMMENT ON COLUMN store.retention.start_revision IS 'earliest revision that can be queried';

-- Columns are described as in the original tables.
DO $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		SELECT format('COMMENT ON COLUMN store.%I.%I IS %L', copy, attname,
			col_description(o.attrelid, o.attnum))
		FROM (VALUES ('event_history', 'events'), ('state_history', 'states'),
				('key_history', 'key_events'), ('retained_events_all', 'states'),
			('retained_events_all', 'events')
			) AS pair (copy, original), pg_attribute AS c JOIN pg_attribute AS o USING (attname)
		WHERE c.attrelid = ('store.' || copy)::regclass AND c.attnum > 0
			AND o.attrelid = ('store.' || original)::regclass
		ORDER BY original
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;

INSERT INTO store_internal.new_privileges
SELECT profile, privilege FROM unnest('{read,keys}'::text[]) AS profile, unnest(ARRAY[
	'SELECT ON store.retained_events, store.retained_states, store.retained_key_events,'
		' store.event_history, store.state_history, store.key_history, store.retention',
	'EXECUTE ON FUNCTION store_internal.history_floor, store_internal.retention']) AS privilege
UNION ALL VALUES ('admin', 'EXECUTE ON FUNCTION store.retain');
------------------------------------------------------------------------------
-- Mirrors.  "storectl mirror" keeps its checkpoint in the key store/mirror:PREFIX, and a copy
-- of it for each past gap under that key, a zero byte and a number.
------------------------------------------------------------------------------

-- The values are JSON, but a malformed one must not make other users' queries fail.
CREATE VIEW store_internal.mirror_records AS
SELECT substring(key FROM 14 FOR position('\x00' IN key || '\x00'::bytea) - 14) AS prefix,
	position('\x00' IN key) = 0 AS is_checkpoint, mod_revision,
	substring(record, '"source": "([^"]*)"') AS source,
	substring(record, '"phase": "([a-z]+)"') AS phase,
	substring(record, '"revision": ([1-9][0-9]{0,17})')::bigint AS source_revision,
	to_timestamp(substring(record, '"synced_at": ' || seconds)::float8) AS synced_at,
	to_timestamp(substring(record, '"updated_at": ' || seconds)::float8) AS updated_at,
	substring(record, '"gap": "([a-z ]{1,30})"') AS gap,
	substring(record, '"gap_revision": ([0-9]{1,18})')::bigint AS gap_revision,
	to_timestamp(substring(record, '"gap_since": ' || seconds)::float8) AS gap_since
FROM (SELECT key, mod_revision, encode(substring(value FOR 8192), 'escape') AS record,
		'([0-9]{10}(?:[.][0-9]{1,6})?)' AS seconds
	FROM store.keys WHERE key > 'store/mirror:' AND key < 'store/mirror;' OFFSET 0) AS k;
COMMENT ON VIEW store_internal.mirror_records IS 'checkpoints and past gaps of mirrors';

-- An idle mirror writes its checkpoint every 5 s.
CREATE VIEW store.mirrors WITH (security_barrier) AS
SELECT encode(prefix, 'escape') AS prefix, source,
	CASE WHEN phase = 'finished' THEN phase
		WHEN CASE WHEN source_revision IS NULL OR synced_at IS NULL THEN updated_at
			ELSE synced_at END < now() - interval '15 s' THEN 'stalled'
		WHEN phase = 'following' AND gap IS NOT NULL THEN 'copying' ELSE phase END AS state,
	source_revision,
	CASE WHEN phase <> 'finished'
		THEN greatest(updated_at, now() - interval '5 s') - synced_at END AS lag,
	(SELECT count(*) FROM store_internal.mirror_records AS g
		WHERE g.prefix = m.prefix AND g.gap <> 'initial copy') AS gaps
FROM store_internal.mirror_records AS m WHERE is_checkpoint;
COMMENT ON VIEW store.mirrors IS 'key prefixes that storectl mirror copies from etcd or kine';
COMMENT ON COLUMN store.mirrors.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirrors.source IS 'endpoint with which the mirror was started';
COMMENT ON COLUMN store.mirrors.state IS 'copying, following, stalled, cutover or finished';
COMMENT ON COLUMN store.mirrors.source_revision IS 'last applied revision of the source';
COMMENT ON COLUMN store.mirrors.lag IS 'how far the copy is behind the source';
COMMENT ON COLUMN store.mirrors.gaps IS 'number of recorded gaps after the initial copy';

CREATE FUNCTION store_internal.sees_prefix(prefix bytea)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED COST 10000
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	last bytea := prefix || decode('ffffffff', 'hex');
BEGIN
	IF NOT (has_table_privilege('store.keys', 'SELECT')
		AND has_table_privilege('store.key_events', 'SELECT')
		AND has_table_privilege('store.key_history', 'SELECT')) THEN
		RETURN false;
	END IF;
	RETURN NOT row_security_active('store.keys')
		OR EXISTS (SELECT FROM store.keys WHERE key BETWEEN prefix AND last)
		OR EXISTS (SELECT FROM store.key_history WHERE key BETWEEN prefix AND last);
END
$$;
COMMENT ON FUNCTION store_internal.sees_prefix IS
	'whether the caller can read a current or past key with a prefix';

CREATE VIEW store.mirror_gaps WITH (security_barrier) AS
SELECT encode(prefix, 'escape') AS prefix, coalesce(gap, 'stalled') AS reason,
	CASE WHEN gap IS NULL THEN synced_at ELSE gap_since END AS since,
	CASE WHEN NOT is_checkpoint THEN updated_at END AS until,
	int8range(least(CASE WHEN gap IS NOT NULL OR gap_revision > 0 THEN gap_revision END,
			mod_revision),
		CASE WHEN NOT is_checkpoint THEN mod_revision END) AS revisions
FROM store_internal.mirror_records
WHERE (gap IS NOT NULL OR phase <> 'finished' AND synced_at < now() - interval '15 s')
	AND store_internal.sees_prefix(prefix);
COMMENT ON VIEW store.mirror_gaps IS 'periods in which the history of a mirror is unreliable';
COMMENT ON COLUMN store.mirror_gaps.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirror_gaps.reason IS
	'initial copy, relist, delay, split transaction or stalled';
COMMENT ON COLUMN store.mirror_gaps.since IS 'start of the gap; null for the initial copy';
COMMENT ON COLUMN store.mirror_gaps.until IS 'end of the gap; null while it lasts';
COMMENT ON COLUMN store.mirror_gaps.revisions IS 'affected revisions of the store';

-- A warning and not an error, because the query may concern only other origins.
CREATE FUNCTION store_internal.check_mirror_gaps(since bigint, until bigint, origin text)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	gap record;
	path text := encode(convert_to(origin || '/', 'UTF8'), 'escape');
BEGIN
	FOR gap IN SELECT DISTINCT ON (prefix) * FROM store.mirror_gaps
		WHERE revisions && int8range(least($1, $2), $2, '[]')
			AND (path IS NULL OR starts_with(path, prefix) OR starts_with(prefix, path))
		ORDER BY prefix, revisions DESC
	LOOP
		RAISE WARNING 'history of mirror "%" has a gap', gap.prefix USING
			DETAIL = format('Changes from %s to %s can be missing or misdated (%s).',
				coalesce(gap.since::text, 'the beginning'), coalesce(gap.until::text, 'now'),
				gap.reason),
			HINT = 'See store.mirror_gaps.';
	END LOOP;
	RETURN true;
END
$$;
COMMENT ON FUNCTION store_internal.check_mirror_gaps IS
	'warn if a range of revisions overlaps a gap of a mirror, and return true';

INSERT INTO store_internal.new_privileges VALUES ('monitor', 'SELECT ON store.mirrors');
INSERT INTO store_internal.new_privileges
SELECT * FROM unnest('{read,keys}'::text[]) AS profile, unnest(ARRAY['SELECT ON store.mirror_gaps',
	'EXECUTE ON FUNCTION store_internal.sees_prefix, store_internal.check_mirror_gaps']) AS granted;

------------------------------------------------------------------------------
-- History queries.  All run with the caller's privileges and the statement's snapshot.
-- SQL-standard bodies are bound at creation, so they depend on neither search_path nor
-- USAGE on store_internal.
------------------------------------------------------------------------------

CREATE FUNCTION store.history_start(kind text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_history_start';
COMMENT ON FUNCTION store.history_start IS
	'earliest time that history queries accept on this member, optionally for one kind';

CREATE FUNCTION store.revision_at(at timestamptz, kind text DEFAULT NULL)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_at';
COMMENT ON FUNCTION store.revision_at IS
	'revision that was current at a time, optionally for one kind';

CREATE FUNCTION store_internal.revision_since(since timestamptz, kind text)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_since';
COMMENT ON FUNCTION store_internal.revision_since IS
	'like store.revision_at, but accepts any time if the history was never compacted';

CREATE FUNCTION store_internal.check_revision(revision bigint, kind text)
RETURNS boolean
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_check_revision';
COMMENT ON FUNCTION store_internal.check_revision IS
	'return true if the state at a revision is readable, or raise an error';

-- The caller's conditions reach the indexes only if this is inlined: no STRICT, no SET.
CREATE FUNCTION store.objects_at(revision bigint, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at, origin, key
	FROM (
		SELECT *, 9223372036854775807 AS replaced FROM store.objects
		UNION ALL
		SELECT api_group, version, kind, namespace, name, previous,
			(previous #>> '{metadata,uid}')::uuid,
			coalesce((SELECT r.create_revision FROM store.resources AS r
					WHERE r.uid = (s.previous #>> '{metadata,uid}')::uuid
						AND r.create_revision <= s.previous_version),
				(SELECT max(e.resource_version + 0) FROM store.event_history AS e
					WHERE (e.api_group, e.version, e.kind, e.name, e.type)
							= (s.api_group, s.version, s.kind, s.name, 'ADDED')
						AND (e.namespace = s.namespace
							OR e.namespace IS NULL AND s.namespace IS NULL)
						AND e.resource_version <= s.previous_version)),
			previous_version, (previous #>> '{metadata,generation}')::bigint,
			nullif(nullif(previous #> '{metadata,labels}', '{}'), 'null'), NULL::timestamptz,
			'sql'::text COLLATE "C", NULL::bytea, resource_version
		FROM store.state_history AS s
		UNION ALL
		SELECT api_group, kind_version, kind, namespace, name, object,
			substring(object #>> '{metadata,uid}',
				'(?i)^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$')::uuid,
			previous_create_revision, previous_mod_revision,
			coalesce(substring(object #>> '{metadata,generation}', '^-?[0-9]{1,18}$')::bigint, 0),
			nullif(nullif(object #> '{metadata,labels}', '{}'), 'null'), NULL::timestamptz,
			origin, key, e.revision
		FROM (SELECT *, store.decode(previous_value, previous_mod_revision, api_group,
				kind_version, kind, namespace, name) AS object
			FROM store.key_history WHERE kind IS NOT NULL) AS e
	) AS state
	-- The subqueries evaluate an inlined argument once instead of for each row.
	WHERE (SELECT store_internal.check_revision(revision, objects_at.kind))
		AND (objects_at.kind IS NULL OR state.kind = objects_at.kind)
		AND (SELECT store_internal.check_mirror_gaps(revision, revision, NULL))
		AND resource_version <= (SELECT revision) AND replaced > (SELECT revision);
END;
COMMENT ON FUNCTION store.objects_at(bigint, text) IS
	'store.objects as of a revision';

CREATE FUNCTION store.objects_at(at timestamptz, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(store.revision_at(at, kind), kind);
END;
COMMENT ON FUNCTION store.objects_at(timestamptz, text) IS
	'store.objects as of a time';

-- Without this overload, an untyped literal would be ambiguous.
CREATE FUNCTION store.objects_at(at text, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at::timestamptz, kind);
END;
COMMENT ON FUNCTION store.objects_at(text, text) IS
	'store.objects as of a time given as a string';

CREATE FUNCTION store_internal.transitions
(
	since bigint,
	until bigint,
	of_kind text,
	of_namespace text,
	of_name text,
	of_origin text
)
RETURNS TABLE (at timestamptz, resource_version bigint, ordinal integer, origin text,
	api_group text, version text, kind text, namespace text, name text, before jsonb, after jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	wanted text := '($3 IS NULL OR kind = $3) AND ($5 IS NULL OR name = $5)'
		' AND ($4 IS NULL OR namespace = $4 OR $4 = '''' AND namespace IS NULL)';
BEGIN
	-- Row security may hide either state.
	IF coalesce(of_origin = 'sql', has_table_privilege('store.events', 'SELECT')) THEN
		RETURN QUERY EXECUTE format($query$
			SELECT at, resource_version, ordinal, 'sql'::text, api_group, version, kind,
				coalesce(s.namespace, e.namespace), name, s.previous, e.object
			FROM (SELECT * FROM store.state_history WHERE type <> 'ADDED' AND %1$s) AS s
			FULL JOIN (SELECT * FROM store.event_history WHERE type <> 'DELETED' AND %1$s) AS e
				USING (resource_version, ordinal, at, api_group, version, kind, name)
			$query$, wanted || ' AND resource_version > $1 AND resource_version <= $2')
		USING since, until, of_kind, of_namespace, of_name;
	END IF;

	-- The new value is in the key's next event or in store.keys.  If it is a different
	-- object, the write counts as a deletion and a creation.
	IF coalesce(of_origin <> 'sql', has_table_privilege('store.key_events', 'SELECT')) THEN
		RETURN QUERY EXECUTE format($query$
			SELECT e.at, e.revision, e.ordinal, pair.*
			FROM (SELECT * FROM store.key_history
				WHERE revision > $1 AND revision <= $2 AND %1$s) AS e,
			LATERAL (
				SELECT origin, api_group, e.kind_version, kind, namespace, name,
					(array_agg(object) FILTER (WHERE revision < e.revision))[1],
					(array_agg(object) FILTER (WHERE revision = e.revision))[1]
				FROM (
					SELECT e.previous_value, e.previous_mod_revision, e.origin, e.api_group,
						e.kind, e.namespace, e.name
					UNION ALL
					SELECT value, mod_revision, origin, api_group, kind, namespace, name
					FROM store.keys WHERE key = e.key AND mod_revision = e.revision
					UNION ALL
					SELECT * FROM (SELECT previous_value, previous_mod_revision, origin,
							api_group, kind, namespace, name
						FROM store.key_history WHERE key = e.key AND revision > e.revision
						ORDER BY revision LIMIT 1) AS next
					WHERE previous_mod_revision = e.revision
				) AS state (value, revision), store.decode(value, revision, api_group,
					e.kind_version, kind, namespace, name) AS object
				WHERE value IS NOT NULL AND %1$s
				GROUP BY origin, api_group, kind, namespace, name) AS pair
			$query$, wanted || ' AND kind IS NOT NULL AND ($6 IS NULL OR origin = $6)')
		USING since, until, of_kind, of_namespace, of_name, of_origin;
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.transitions IS
	'the object before and after each write in a range of revisions';

CREATE FUNCTION store_internal.changed_fields(before jsonb, after jsonb, whole boolean)
RETURNS TABLE (path text, old_value jsonb, new_value jsonb, manager text)
LANGUAGE C IMMUTABLE PARALLEL SAFE ROWS 3
AS 'MODULE_PATHNAME', 'store_changed_fields';
COMMENT ON FUNCTION store_internal.changed_fields IS
	'the fields that a write changed, or the whole object, without bookkeeping';

CREATE FUNCTION store.changes
(
	since timestamptz,
	until timestamptz DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	name text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS TABLE (at timestamptz, resource_version bigint, ordinal integer, type text, origin text,
	api_group text, version text, kind text, namespace text, name text,
	path text, old_value jsonb, new_value jsonb, manager text)
LANGUAGE sql STABLE
SET jit = off
BEGIN ATOMIC
	SELECT t.at, t.resource_version, t.ordinal,
		CASE WHEN before IS NULL THEN 'ADDED' WHEN after IS NULL THEN 'DELETED' ELSE 'MODIFIED' END,
		t.origin, t.api_group, t.version, t.kind, t.namespace, t.name, field.*
	-- OFFSET makes the check run once, even if there are no changes.
	FROM (SELECT * FROM store_internal.revision_since(since, kind) AS low,
				store_internal.revision_since(coalesce(until, 'infinity'), kind) AS high
			WHERE store_internal.check_mirror_gaps(low, high, origin) OFFSET 0) AS period,
		store_internal.transitions(low, high, kind, namespace, name, origin) AS t,
		store_internal.changed_fields(before, after,
			t.origin <> 'sql' AND after ? 'unreadable') AS field
	ORDER BY t.resource_version, t.ordinal, before IS NULL, field.path COLLATE "C";
END;
COMMENT ON FUNCTION store.changes IS
	'one row for each field that changed in a period, oldest first';

CREATE FUNCTION store.quantity(quantity text)
RETURNS numeric
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	suffix text COLLATE "C" := ltrim(quantity, '+-.0123456789');
	amount numeric;
BEGIN
	IF length(quantity) > 1000 OR quantity COLLATE "C" !~
		'^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([numkMGTPE]|[KMGTPE]i|[eE][+-]?0*[0-9]{1,3})?$'
	THEN
		RAISE 'invalid quantity "%"', left(quantity, 100)
			USING ERRCODE = 'invalid_text_representation',
			HINT = 'Use a number with an optional suffix or an exponent of up to 3 digits,'
				' such as 500m, 1.5Gi or 2e3.';
	END IF;
	amount := left(quantity, length(quantity) - length(suffix))::numeric;
	IF suffix LIKE '_i' THEN
		amount := sign(amount) * least(9223372036854775807,
			abs(amount) * (1::bigint << 10 * strpos('KMGTPE', left(suffix, 1))));
	ELSIF length(suffix) = 1 THEN
		amount := amount * ('1e' || 3 * (strpos('num kMGTPE', suffix) - 4))::numeric;
	ELSE
		amount := quantity::numeric;
	END IF;
	-- Kubernetes rounds away from zero, to nine decimal places.
	RETURN trim_scale(sign(amount) * ceil(abs(amount) * 1e9) * 1e-9);
END
$$;
COMMENT ON FUNCTION store.quantity IS
	'numeric value of a Kubernetes quantity, such as 500m or 1.5Gi';

INSERT INTO store_internal.new_privileges
SELECT profile, 'EXECUTE ON FUNCTION store.history_start, store.revision_at, store.changes,'
	' store.objects_at(bigint, text), store.objects_at(timestamptz, text),'
	' store.objects_at(text, text),'
	' store.quantity, store_internal.revision_since, store_internal.check_revision,'
	' store_internal.transitions, store_internal.changed_fields'
FROM unnest('{read,keys}'::text[]) AS profile;

------------------------------------------------------------------------------
-- Descriptions of objects created by 0.1
------------------------------------------------------------------------------

COMMENT ON TABLE store.resources IS 'objects written through SQL, at this node''s applied index';
COMMENT ON TABLE store.states IS 'the state before each change in store.events';
COMMENT ON TABLE store.keys IS 'the etcd key space, at this node''s applied index';
COMMENT ON TABLE store.leases IS 'etcd leases; keys are deleted when their lease ends';
COMMENT ON TABLE store.key_events IS 'the retained history of store.keys, with previous values';
COMMENT ON VIEW store.object_states IS 'the state before each change in store.object_events';
COMMENT ON VIEW store.status IS 'Raft state, log positions and current problem of this node';
COMMENT ON VIEW store.progress_copy IS
	'Raft snapshots in transfer; senders also appear in pg_stat_progress_copy';
COMMENT ON VIEW store.stat_raft IS 'consensus statistics of this node';
COMMENT ON VIEW store.stat_peers IS 'replication statistics for each other member';
COMMENT ON VIEW store.stat_apply IS 'statistics of the apply worker';
COMMENT ON VIEW store.stat_requests IS 'requests made on this node, by kind and outcome';
COMMENT ON VIEW store.stat_latency IS 'cumulative histogram of request latency';
COMMENT ON VIEW store.stat_watch IS 'statistics of SQL watches and notifications';
COMMENT ON VIEW store.stat_etcd IS 'statistics of the etcd endpoint since store-etcd started';
COMMENT ON VIEW store.stat_refused IS 'rejected peer messages, by reason';
COMMENT ON FUNCTION store.put IS
	'create or replace an object; its resourceVersion and uid are preconditions';
COMMENT ON FUNCTION
	store.patch(text, text, jsonb, text, text, text, bigint, text, text, boolean, interval, text) IS
	'patch an object; type is merge (RFC 7396), json (RFC 6902), strategic or apply';
COMMENT ON FUNCTION store.apply IS 'server-side apply; creates the object if it does not exist';
COMMENT ON FUNCTION store."delete" IS
	'delete an object, or mark it as terminating if it has finalizers; propagation is background'
	' (default), foreground or orphan';
COMMENT ON FUNCTION store.admit IS
	'set the admission function f(object jsonb, stored jsonb) of a kind, which returns the'
	' object, or null to reject it; a null function removes it';
COMMENT ON FUNCTION store.watch IS
	'changes after a resource version (0: the current state) for a comma-separated list of'
	' kinds, followed by a BOOKMARK to resume from';
COMMENT ON FUNCTION store.lead IS
	'acquire or renew a Lease object for leader election; pass the returned fence to store.txn()'
	' to write only while leading';
COMMENT ON FUNCTION store.verify IS 'compare the data of all members at one index';
COMMENT ON FUNCTION store.register_schema IS 'define only how a kind''s lists and maps are merged';
COMMENT ON FUNCTION store.register IS 'validate and default a kind by its CustomResourceDefinition';
COMMENT ON FUNCTION store.import IS 'write one exported resource or key; idempotent';
COMMENT ON FUNCTION store.diff IS 'the fields that a forced apply would change, and their owners';
COMMENT ON FUNCTION store.compact IS
	'discard older history on all members; returns the compaction revision';
COMMENT ON FUNCTION store.resign IS 'release a Lease object; false if holder does not hold it';
COMMENT ON FUNCTION store.keep_identity IS
	'resume a detached node as the same member; it must be the only and most recent instance of'
	' that member';
COMMENT ON FUNCTION store.restore_as_new_cluster IS
	'found a new cluster from the data of this detached, unjoined or only member';
COMMENT ON FUNCTION store.recover_without_quorum IS
	'found a new cluster from this survivor of a permanent quorum loss';
COMMENT ON FUNCTION store.leave IS 'remove this node from its cluster';
COMMENT ON FUNCTION store.transfer_leadership IS 'transfer leadership; returns the new leader';
COMMENT ON FUNCTION store.stat_reset IS 'reset this node''s statistics';
COMMENT ON FUNCTION store.grant_read IS
	'allow reading objects; null matches anything except Secrets; a null origin matches any API'
	' server';
COMMENT ON FUNCTION store.grant_keys IS
	'allow read or write on a key prefix, or on the range up to range_end (a zero byte:'
	' unbounded)';
COMMENT ON FUNCTION store.grant_monitor IS 'allow reading health and statistics';
COMMENT ON FUNCTION store.grant_admin IS
	'allow administering the cluster, and access to all objects except Secrets';
COMMENT ON FUNCTION store.grant_peer IS 'allow all members, or one, to connect as this role';
COMMENT ON COLUMN store.resources.version IS 'the version part of apiVersion';
COMMENT ON COLUMN store.resources.namespace IS 'null for cluster-scoped objects';
COMMENT ON COLUMN store.resources.object IS 'the object, with server-managed metadata';
COMMENT ON COLUMN store.events.reason IS 'reason given by the write';
COMMENT ON COLUMN store.events.at IS 'time of the request, by the receiving member''s clock';
COMMENT ON COLUMN store.keys.key IS 'the key, as written by the client';
COMMENT ON COLUMN store.keys.value IS 'the value, as written by the client';
COMMENT ON COLUMN store.keys.origin IS
	'etcd prefix of the API server; this and the following columns are null for other keys';
COMMENT ON COLUMN store.objects.origin IS 'sql, or the etcd prefix of the API server';
COMMENT ON COLUMN store.leases.ttl IS 'granted TTL in seconds';
COMMENT ON COLUMN store.status.state IS
	'leader, follower, candidate, learner, unjoined or detached';
COMMENT ON COLUMN store.status.term IS 'current Raft term';
COMMENT ON COLUMN store.stat_raft.term IS 'current Raft term';
COMMENT ON COLUMN store.status.first_index IS 'first entry in the Raft log';
COMMENT ON COLUMN store.stat_raft.first_index IS 'first entry in the Raft log';
COMMENT ON COLUMN store.status.last_index IS 'last entry flushed on this node';
COMMENT ON COLUMN store.stat_raft.last_index IS 'last entry flushed on this node';
COMMENT ON COLUMN store.status.commit_index IS 'last entry known to be committed';
COMMENT ON COLUMN store.stat_raft.commit_index IS 'last entry known to be committed';
COMMENT ON COLUMN store.status.applied_index IS 'last entry applied to the tables';
COMMENT ON COLUMN store.stat_apply.applied_index IS 'last entry applied to the tables';
COMMENT ON COLUMN store.status.compacted_revision IS 'oldest readable revision';
COMMENT ON COLUMN store.status.notified_index IS 'last change published to listeners';
COMMENT ON COLUMN store.stat_watch.notified_index IS 'last change published to listeners';
COMMENT ON COLUMN store.members.match_index IS 'last replicated entry; leader only';
COMMENT ON COLUMN store.stat_peers.match_index IS 'last replicated entry; leader only';
COMMENT ON COLUMN store.members.last_error IS 'last error of the connection to the member';
COMMENT ON COLUMN store.stat_peers.last_error IS 'last error of the connection to the member';
COMMENT ON COLUMN store.stat_raft.pending_writes IS 'writes not yet proposed or forwarded';
COMMENT ON COLUMN store.stat_raft.pending_bytes IS 'size of unanswered writes';
COMMENT ON COLUMN store.stat_raft.pending_reads IS 'reads waiting for a ReadIndex response';
COMMENT ON COLUMN store.stat_raft.dropped_messages IS 'peer messages dropped by a full inbox';
COMMENT ON COLUMN store.stat_raft.elections IS 'elections started by this node';
COMMENT ON COLUMN store.stat_peers.next_index IS 'next entry to send; leader only';
COMMENT ON COLUMN store.stat_peers.copying IS 'receiving a Raft snapshot; leader only';
COMMENT ON COLUMN store.stat_apply.changes IS 'applied entries that changed data';
COMMENT ON COLUMN store.stat_apply.starts IS
	'worker starts; an abandoned speculative batch adds one';
COMMENT ON COLUMN store.stat_apply.problem IS 'why the worker is stalled, or null';
COMMENT ON COLUMN store.stat_requests.requests IS 'number of requests';
COMMENT ON COLUMN store.stat_requests.total_time IS 'total latency, in ms';
COMMENT ON COLUMN store.stat_latency.requests IS 'number of requests with a latency up to le';
COMMENT ON COLUMN store.stat_watch.gaps IS 'times that unpublished history was compacted';
COMMENT ON COLUMN store.stat_etcd.programs IS 'connected store-etcd processes';
COMMENT ON COLUMN store.stat_etcd.connections IS 'open client connections';
COMMENT ON COLUMN store.stat_etcd.watch_streams IS 'open watch streams';
COMMENT ON COLUMN store.stat_etcd.watchers IS 'active watchers';
COMMENT ON COLUMN store.stat_etcd.slow_watchers IS 'unsynced watchers';
COMMENT ON COLUMN store.stat_etcd.failures IS 'requests that failed with a server error';
COMMENT ON COLUMN store.stat_etcd.leases IS 'leases in the cluster';
COMMENT ON COLUMN store.stat_disk.free_bytes IS 'free space, sampled every second';
COMMENT ON COLUMN store.stat_refused.reason IS
	'too large, damaged (bad checksum), malformed, foreign (wrong cluster or recipient), forged'
	' (wrong sender), removed, shut out (fenced) or replayed';
COMMENT ON COLUMN store.progress_copy."index" IS 'log index of the Raft snapshot';
COMMENT ON COLUMN store.stat_raft.stats_reset IS 'time of the last reset';
COMMENT ON COLUMN store.stat_apply.stats_reset IS 'time of the last reset';
COMMENT ON COLUMN store.stat_requests.stats_reset IS 'time of the last reset';
COMMENT ON COLUMN store.stat_watch.stats_reset IS 'time of the last reset';
COMMENT ON COLUMN store.stat_refused.stats_reset IS 'time of the last reset';

------------------------------------------------------------------------------
-- Before release 0.1, the eleventh argument of store.patch() was the subresource; now it is
-- the TTL.  An untyped literal in that position resolves to this overload, which accepts both.
------------------------------------------------------------------------------

CREATE FUNCTION store.patch
(
	kind text,
	name text,
	patch jsonb,
	namespace text,
	api_version text,
	type text,
	expected bigint,
	reason text,
	field_manager text,
	force boolean,
	ttl_or_subresource text
)
RETURNS store.result
LANGUAGE sql VOLATILE PARALLEL UNSAFE
RETURN CASE WHEN ttl_or_subresource ~* '[0-9]|infinity'
	THEN store.patch(kind, name, patch, namespace, api_version, type, expected, reason,
		field_manager, force, ttl => ttl_or_subresource::interval)
	ELSE store.patch(kind, name, patch, namespace, api_version, type, expected, reason,
		field_manager, force, subresource => ttl_or_subresource) END;
COMMENT ON FUNCTION
	store.patch(text, text, jsonb, text, text, text, bigint, text, text, boolean, text) IS
	'store.patch() with eleven positional arguments: the last is the TTL if it contains a digit,'
	' otherwise the subresource';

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

-- Differences between members, and expiring certificates; see src/api/membership/member_check.c.

CREATE OR REPLACE FUNCTION store_internal.certificates()
RETURNS TABLE (setting text, file text, subject text, not_after timestamptz)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_certificates';
COMMENT ON FUNCTION store_internal.certificates IS 'the rows of store.certificates';

CREATE OR REPLACE VIEW store.certificates AS SELECT * FROM store_internal.certificates();
COMMENT ON VIEW store.certificates IS
	'the certificates in the files that this server uses; not_after is null for an unreadable file';
COMMENT ON COLUMN store.certificates.setting IS 'setting that names the file';
COMMENT ON COLUMN store.certificates.file IS 'path of the file';
COMMENT ON COLUMN store.certificates.subject IS 'subject of the certificate';
COMMENT ON COLUMN store.certificates.not_after IS 'expiry time of the certificate';

-- Grants are derived from the policies, because store.revoke_*() leaves privileges behind.
-- The name of a policy made by store.grant_*() is a hash of its condition.  Roles that are
-- bound to one member differ by design, and superusers need no grants.
--
-- Two things that PostgreSQL 15 cannot hold give no access by themselves, and are left out so
-- that members of different major versions can agree: newer predefined roles (but not their
-- members), and memberships whose options withhold the privileges of the role.
CREATE OR REPLACE VIEW store.member_config (kind, name, value) AS
	WITH RECURSIVE newer_role AS (
		SELECT oid FROM pg_authid
		WHERE rolname ^@ 'pg_' AND rolname NOT IN ('pg_checkpoint', 'pg_database_owner',
			'pg_execute_server_program', 'pg_monitor', 'pg_read_all_data', 'pg_read_all_settings',
			'pg_read_all_stats', 'pg_read_server_files', 'pg_signal_backend',
			'pg_stat_scan_tables', 'pg_write_all_data', 'pg_write_server_files')
	), membership AS (
		SELECT roleid, member FROM pg_auth_members AS m JOIN pg_authid AS r ON r.oid = member
		WHERE NOT (to_jsonb(m) @> '{"inherit_option": false}'
			AND (rolinherit OR to_jsonb(m) @> '{"set_option": false}'))
	), policy AS (
		SELECT polname, polrelid, polroles, polqual, relname, relnamespace
		FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			JOIN pg_namespace AS n ON n.oid = relnamespace
		WHERE nspname = 'store' AND relname IN ('resources', 'keys', 'raft_state')
	), granted (role, relation, policy) AS (
		SELECT unnest(polroles), polrelid, polname FROM policy
		WHERE NOT (relname = 'raft_state' AND polname ^@ 'member_')
		UNION
		SELECT member, relation, policy FROM granted JOIN membership ON roleid = role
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
	WHERE applies AND NOT rolsuper AND role NOT IN (TABLE newer_role)
		AND role NOT IN (SELECT oid FROM store_internal.marked_roles WHERE mark = 'group')
	UNION
	SELECT 'policy', format('%s on store.%s', polname, relname) COLLATE "default",
		coalesce(pg_get_expr(polqual, polrelid), '') COLLATE "default"
	FROM policy WHERE polname !~ '^[a-z]+_[0-9a-f]{16}$' AND NOT polroles <@ ARRAY(TABLE newer_role)
	UNION
	SELECT 'setting', name, translate(reset_val, ' ', '') || coalesce(unit, '') FROM pg_settings
	WHERE name IN ('store.election_timeout', 'store.etcd_anonymous_role',
		'store.etcd_client_cert_auth',
		'store.etcd_max_request_bytes', 'store.etcd_max_txn_ops', 'store.etcd_token_ttl',
		'store.heartbeat_interval', 'store.history_retention', 'store.history_size',
		'store.initial_cluster', 'store.leader_lease', 'store.max_object_size');
COMMENT ON VIEW store.member_config IS
	'the roles, grants, policies and settings of this server that should be equal on all members';
COMMENT ON COLUMN store.member_config.kind IS 'role, grant or setting';
COMMENT ON COLUMN store.member_config.name IS 'name of the role or setting';
COMMENT ON COLUMN store.member_config.value IS 'attribute, membership, privilege or value';

CREATE OR REPLACE FUNCTION store_internal.ask_members()
RETURNS jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_ask_members';
COMMENT ON FUNCTION store_internal.ask_members IS
	'store.member_config of every other member, or why it could not be fetched';

-- The last four columns become a row of store.problems; see src/base/problem_codes.h.
CREATE OR REPLACE FUNCTION store_internal.compare_members(members jsonb)
RETURNS TABLE (member text, kind text, message text, code text, concerned text[], object text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
BEGIN ATOMIC
	WITH node AS (
		SELECT * FROM jsonb_to_recordset(members) AS (id bigint, member text, self boolean,
			config jsonb, scopes jsonb, error text, findings jsonb)
	), scope AS (
		-- The name of a grant's policy is a hash of its condition.
		SELECT key AS policy, value AS condition FROM node, jsonb_each_text(scopes)
		UNION
		SELECT polname::text COLLATE "default", pg_get_expr(polqual, polrelid) FROM pg_policy
		WHERE polrelid IN ('store.resources'::regclass, 'store.keys'::regclass)
	), item AS (
		SELECT id, member, c.* FROM node, store.member_config AS c WHERE self
		UNION ALL
		SELECT id, member, c.*
		FROM node, jsonb_to_recordset(config) AS c (kind text, name text, value text)
	), held AS (
		SELECT kind, name, value, array_agg(id) AS holders, min(member) AS holder
		FROM item GROUP BY kind, name, value
	), lack AS (
		SELECT member, held.*, (SELECT min(condition) FROM scope
				WHERE value ^@ 'policy ' AND policy = split_part(value, ' ', 2)) AS condition
		FROM node JOIN held ON id <> ALL (holders)
		WHERE (self OR config IS NOT NULL)
			-- A member lists the attributes of a role only if that has access there.
			AND (kind <> 'role' OR value ~ '^(policy |store[.])'
				OR (id, name) IN (SELECT item.id, item.name FROM item))
	)
	SELECT member, kind,
		format('role "%s" lacks %s on member "%s", unlike on member "%s"', name,
			-- A member lists LOGIN only for a role that has access there.
			coalesce(string_agg(concat(value, ' for ' || condition), ', '
				ORDER BY value COLLATE "C") FILTER (WHERE value <> 'LOGIN'), 'LOGIN'),
			member, holder),
		'grants_differ', ARRAY[member, holder], name
	FROM lack WHERE kind IN ('role', 'grant', 'key grant')
	GROUP BY member, kind, name, holder
	UNION ALL
	SELECT NULL, kind, format('%s %s differs between members: %s', kind, name,
		string_agg(format('"%s" on "%s"', value, member), ', ' ORDER BY member)),
		CASE kind WHEN 'setting' THEN 'setting_differs' ELSE 'policy_differs' END,
		array_agg(member ORDER BY member), name
	FROM item WHERE kind IN ('setting', 'policy') AND (kind, name) IN (SELECT kind, name FROM lack)
	GROUP BY kind, name
	UNION ALL
	SELECT member, 'connection',
		format('a new connection to member "%s" failed: %s', member, error),
		'member_unreachable', ARRAY[member], NULL
	FROM node WHERE error IS NOT NULL
	UNION ALL
	SELECT f.member, f.kind, f.message, f.code, ARRAY[f.member], f.object
	FROM node, jsonb_to_recordset(findings)
		AS f (member text, kind text, message text, code text, object text)
	UNION ALL
	-- While a CA is being renewed, a file can have an old and a new certificate for it.
	SELECT member, 'certificate',
		CASE WHEN max(not_after) IS NULL THEN format('could not read a certificate from "%s"', file)
		ELSE format('certificate "%s" in "%s" %s on %s', subject, file,
			CASE WHEN max(not_after) < now() THEN 'expired' ELSE 'expires' END,
			to_char(max(not_after) AT TIME ZONE 'UTC', 'YYYY-MM-DD')) END,
		CASE WHEN max(not_after) IS NULL THEN 'certificate_unreadable'
			WHEN max(not_after) < now() THEN 'certificate_expired' ELSE 'certificate_expiring' END,
		ARRAY[member], file
	FROM node, store.certificates WHERE self
	GROUP BY member, file, subject
	HAVING coalesce(max(not_after) < now() + interval '30 days', true)
	ORDER BY 2, 1, 3;
END;
COMMENT ON FUNCTION store_internal.compare_members IS
	'the findings of the member check, given the result of store_internal.ask_members()';

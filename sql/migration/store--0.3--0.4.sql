/* Generated from sql/store--0.3--0.4.sql.in; do not edit. */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION store UPDATE TO '0.4'" to load this file. \quit

SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL quote_all_identifiers = off;

DO $$
BEGIN
	CREATE FUNCTION store_internal.begin_update()
	RETURNS void
	LANGUAGE C VOLATILE
	AS 'MODULE_PATHNAME', 'store_begin_update_0_4';
EXCEPTION
	WHEN undefined_function THEN
		RAISE 'the server is still running an older library of extension "store"'
			USING ERRCODE = 'object_not_in_prerequisite_state',
			HINT = 'Restart the server, then run the command again.';
END
$$;
SELECT store_internal.begin_update();
DROP FUNCTION store_internal.begin_update();

CREATE TABLE store_internal.old_objects AS
	SELECT classid, objid FROM pg_depend
	WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
		AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'store')
	UNION SELECT 'pg_namespace'::regclass, 'store'::regnamespace;

-- Make way for a result with more columns.  store.check_members() still depends on the old one.
ALTER FUNCTION store_internal.compare_members RENAME TO former_compare_members;

ALTER TABLE store.dumped_policies DISABLE ROW LEVEL SECURITY;

-- The files that changed since 0.3, in the order of the installation script.

/* schema/row_locks.sql */
-- SELECT ... FOR UPDATE on store.writable_resources.  The planner adds a call for each row.

CREATE OR REPLACE FUNCTION store_internal.lock_row(api_group text, version text, kind text,
	namespace text, name text, resource_version bigint)
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_lock_row';
COMMENT ON FUNCTION store_internal.lock_row IS
	'makes COMMIT fail if this row of store.writable_resources has changed';

/* schema/listen.sql */
-- LISTEN that resumes after a failure.  It is a procedure, because LISTEN takes effect at COMMIT.

CREATE OR REPLACE PROCEDURE store.listen(channel text, after text DEFAULT NULL)
LANGUAGE C
AS 'MODULE_PATHNAME', 'store_listen';
COMMENT ON PROCEDURE store.listen IS
	'listen to a channel, and get each event after a payload or resource version exactly once';

/* schema/retain.sql */
-- Sets and removes the rules that retention.sql shows.

CREATE OR REPLACE FUNCTION store.retain
(
	kind text,
	duration interval,
	max_size text DEFAULT NULL,
	origin text DEFAULT NULL,
	except_kinds text[] DEFAULT NULL
)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	seconds numeric := ceil(extract(epoch FROM duration));
	bytes bigint := pg_size_bytes(max_size);
	kinds text[] := ARRAY(SELECT DISTINCT k COLLATE "C" FROM unnest(except_kinds) AS k ORDER BY 1);
	is_scoped boolean := kind IS NULL OR origin IS NOT NULL;
	rule text := CASE WHEN NOT is_scoped THEN kind ELSE 'scope:' || left(encode(
		sha256(convert_to(jsonb_build_array(kind, origin)::text, 'UTF8')), 'hex'), 32) END;
	named text;
BEGIN
	IF num_nonnulls(kind, origin, except_kinds) = 0 THEN
		RAISE 'one of the arguments "kind", "origin" and "except_kinds" is required'
			USING ERRCODE = 'null_value_not_allowed',
			HINT = 'For all kinds, also pass "origin", or "except_kinds", which may be empty.';
	ELSIF kind IS NOT NULL AND except_kinds IS NOT NULL THEN
		RAISE 'cannot specify both "kind" and "except_kinds"'
			USING ERRCODE = 'invalid_parameter_value';
	ELSIF duration IS NULL THEN
		PERFORM store.delete('HistoryRetention', rule, api_version => 'schema.store/v1');
		RETURN;
	ELSIF seconds NOT BETWEEN 1 AND 36500 * 86400.0 THEN
		RAISE 'argument "duration" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1 second to 36500 days.', HINT = 'Null removes the rule.';
	ELSIF bytes NOT BETWEEN 1024 AND pg_size_bytes('1PB') THEN
		RAISE 'argument "max_size" is out of range' USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'It must be from 1kB to 1PB.';
	ELSIF origin !~ '^(sql|/.*[^/])$'
		AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.origin = retain.origin)
	THEN
		RAISE 'invalid origin "%"', origin USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Spell the origin as store.objects does, like /registry or sql.';
	END IF;
	FOREACH named IN ARRAY CASE WHEN kind IS NULL THEN kinds ELSE ARRAY[kind] END LOOP
		IF (named ~ '^[A-Z][A-Za-z0-9]*$') IS NOT TRUE
			AND NOT EXISTS (SELECT FROM store.objects AS o WHERE o.kind = named)
		THEN
			RAISE 'invalid kind "%"', named USING ERRCODE = 'invalid_parameter_value',
				HINT = 'Spell the kind as store.objects does, like ConfigMap.';
		END IF;
	END LOOP;
	-- A default below the current limit would delete history.
	bytes := coalesce(bytes, (store.get('HistoryRetention', rule, api_version => 'schema.store/v1')
		#>> '{spec,maxBytes}')::bigint, pg_size_bytes('1GB'));
	PERFORM store.put(jsonb_build_object('apiVersion', 'schema.store/v1',
		'kind', 'HistoryRetention', 'metadata', jsonb_build_object('name', rule),
		'spec', jsonb_strip_nulls(jsonb_build_object('seconds', seconds, 'maxBytes', bytes,
			'scope', CASE WHEN is_scoped THEN jsonb_build_object('kind', kind, 'origin', origin,
				'exceptKinds', nullif(kinds, '{}')) END))));
END
$$;
COMMENT ON FUNCTION store.retain IS
	'keep the history of one or all kinds for a duration, up to a size for each origin;'
	' a null duration removes the rule';

/* schema/mirrors.sql */
-- Mirrors.  "storectl mirror" keeps its checkpoint in the key store/mirror:PREFIX, and a copy
-- of it for each past gap under that key, a zero byte and a number.

-- The values are JSON, but a malformed one must not make other users' queries fail.
CREATE OR REPLACE VIEW store_internal.mirror_records AS
SELECT substring(key FROM 14 FOR position('\x00' IN key || '\x00'::bytea) - 14) AS prefix,
	position('\x00' IN key) = 0 AS is_checkpoint, mod_revision,
	substring(record, '"source": "([^"]*)"') AS source,
	substring(record, '"phase": "([a-z]+)"') AS phase,
	substring(record, '"revision": ([1-9][0-9]{0,17})')::bigint AS source_revision,
	to_timestamp(substring(record, '"synced_at": ' || seconds)::float8) AS synced_at,
	to_timestamp(substring(record, '"updated_at": ' || seconds)::float8) AS updated_at,
	substring(record, '"gap": "([a-z ]{1,30})"') AS gap,
	substring(record, '"gap_revision": ([0-9]{1,18})')::bigint AS gap_revision,
	to_timestamp(substring(record, '"gap_since": ' || seconds)::float8) AS gap_since,
	record ~ '"has_parts": true' AS has_parts,
	regexp_match(record, '^\["([^"]*)", "([^"]*)", "([a-z ]{0,30})", ([0-9]{1,18}), (?:'
		|| seconds || '|0)[0-9.]*, (?:' || seconds || '|null)') AS part
FROM (SELECT key, mod_revision, encode(substring(value FOR 8192), 'escape') AS record,
		'([0-9]{10}(?:[.][0-9]{1,6})?)' AS seconds
	FROM store.keys WHERE key >= 'store/mirror:' AND key < 'store/mirror;' OFFSET 0) AS k;
COMMENT ON VIEW store_internal.mirror_records IS 'checkpoints and past gaps of mirrors';

-- An idle mirror writes its checkpoint every 5 s.
CREATE OR REPLACE VIEW store.mirrors WITH (security_barrier) AS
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
COMMENT ON VIEW store.mirrors IS
	'key prefixes that storectl mirror copies from etcd, kine or a Kubernetes API server';
COMMENT ON COLUMN store.mirrors.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirrors.source IS 'endpoint with which the mirror was started';
COMMENT ON COLUMN store.mirrors.state IS 'copying, following, stalled, cutover or finished';
COMMENT ON COLUMN store.mirrors.source_revision IS
	'last applied revision or resourceVersion of the source';
COMMENT ON COLUMN store.mirrors.lag IS 'how far the copy is behind the source';
COMMENT ON COLUMN store.mirrors.gaps IS 'number of recorded gaps after the initial copy';

CREATE OR REPLACE FUNCTION store_internal.sees_prefix(prefix bytea)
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

-- During a gap, an API mirror notes which kinds are behind; see storectl/mirror/api_gaps.py.
-- The note without a reason tells until when all other kinds were current.
CREATE OR REPLACE VIEW store.mirror_gaps WITH (security_barrier) AS
WITH parts AS MATERIALIZED (
	SELECT prefix, mod_revision, nullif(part[2], '') AS kind,
		CASE WHEN part[2] <> '' THEN part[1] END AS api_group, nullif(part[3], '') AS reason,
		part[4]::bigint AS first, CASE WHEN part[6] IS NOT NULL THEN mod_revision END AS following,
		to_timestamp(part[5]::float8) AS since, to_timestamp(part[6]::float8) AS until
	FROM store_internal.mirror_records WHERE part IS NOT NULL)
SELECT encode(prefix, 'escape') AS prefix, coalesce(gap, 'stalled') AS reason,
	CASE WHEN gap IS NULL THEN synced_at ELSE gap_since END AS since,
	CASE WHEN NOT is_checkpoint THEN updated_at END AS until,
	int8range(least(CASE WHEN gap IS NOT NULL OR gap_revision > 0 THEN gap_revision END,
			mod_revision),
		CASE WHEN NOT is_checkpoint THEN mod_revision END) AS revisions,
	CASE WHEN has_parts OR is_checkpoint
		AND EXISTS (SELECT FROM parts AS p WHERE p.prefix = g.prefix AND p.reason IS NULL)
	THEN (SELECT coalesce(jsonb_agg(to_jsonb(p) - '{prefix,mod_revision}'::text[]
			|| jsonb_build_object('reason', coalesce(p.reason, 'stalled'))
			ORDER BY first, kind), '[]')
		FROM parts AS p
		WHERE p.prefix = g.prefix AND (p.reason IS NOT NULL OR p.since < now() - interval '15 s')
			AND CASE WHEN following IS NULL THEN is_checkpoint
				ELSE following > gap_revision AND (is_checkpoint OR following <= g.mod_revision)
			END)
	END AS parts
FROM store_internal.mirror_records AS g
WHERE (gap IS NOT NULL OR phase <> 'finished' AND synced_at < now() - interval '15 s')
	AND store_internal.sees_prefix(prefix);
COMMENT ON VIEW store.mirror_gaps IS 'periods in which the history of a mirror is unreliable';
COMMENT ON COLUMN store.mirror_gaps.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirror_gaps.reason IS
	'cause of the gap, such as initial copy, relist or stalled';
COMMENT ON COLUMN store.mirror_gaps.since IS 'start of the gap; null for the initial copy';
COMMENT ON COLUMN store.mirror_gaps.until IS 'end of the gap; null while it lasts';
COMMENT ON COLUMN store.mirror_gaps.revisions IS 'affected revisions of the store';
COMMENT ON COLUMN store.mirror_gaps.parts IS
	'the kinds that an API mirror missed, and when; null if the gap concerns all keys';

-- An API mirror keeps each kind's position under its checkpoint, a zero byte and "kinds/".
CREATE OR REPLACE VIEW store.mirror_kinds WITH (security_barrier) AS
SELECT DISTINCT encode(prefix, 'escape') AS prefix, field[1] AS api_group, field[2] AS kind
FROM (SELECT substring(key FROM 14 FOR position('\x00' IN key) - 14) AS prefix,
		regexp_match(encode(substring(value FOR 1024), 'escape'),
			'^\[\["([^"]*)", "[^"]*", "([^"]*)"') AS field
	FROM store.keys WHERE key > 'store/mirror:' AND key < 'store/mirror;'
		AND position('\000kinds/' IN key) > 0 OFFSET 0) AS k
WHERE field IS NOT NULL AND store_internal.sees_prefix(prefix);
COMMENT ON VIEW store.mirror_kinds IS 'the kinds that each mirror of an API server copies';
COMMENT ON COLUMN store.mirror_kinds.prefix IS 'prefix of the keys in the store';
COMMENT ON COLUMN store.mirror_kinds.api_group IS 'API group; empty for the core group';
COMMENT ON COLUMN store.mirror_kinds.kind IS 'kind, whether or not it has objects';

-- A warning and not an error, because the query may concern only other origins.
CREATE OR REPLACE FUNCTION store_internal.check_mirror_gaps(since bigint, until bigint, origin text)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	gap record;
	path text := encode(convert_to(origin || '/', 'UTF8'), 'escape');
BEGIN
	FOR gap IN SELECT DISTINCT ON (prefix) prefix, reason, g.since, g.until,
			count(*) OVER (PARTITION BY prefix) AS total
		FROM store.mirror_gaps AS g
		WHERE revisions && int8range(least($1, $2), $2, '[]')
			AND (path IS NULL OR starts_with(path, prefix) OR starts_with(prefix, path)
				OR starts_with(split_part(path, ':', 1) || '/', prefix))	-- a workspace of kcp
		ORDER BY prefix, revisions DESC
	LOOP
		RAISE WARNING 'history of mirror "%" has a gap', gap.prefix USING
			DETAIL = format('Changes from %s to %s can be missing or misdated (%s).%s',
				coalesce(gap.since::text, 'the beginning'), coalesce(gap.until::text, 'now'),
				gap.reason, ' This is the last of ' || nullif(gap.total, 1) || ' such gaps.'),
			HINT = 'See store.mirror_gaps.';
	END LOOP;
	RETURN true;
END
$$;
COMMENT ON FUNCTION store_internal.check_mirror_gaps IS
	'warn if a range of revisions overlaps a gap of a mirror, and return true';

/* schema/cluster_access.sql */
-- Replicated roles, grants and revoked certificates; see src/storage/access_store.h.

CREATE OR REPLACE FUNCTION store.put_role
(
	role text,
	password text DEFAULT NULL,
	public_key text DEFAULT NULL,
	tenant_prefix bytea DEFAULT NULL,
	adopt boolean DEFAULT false
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_put_role';
COMMENT ON FUNCTION store.put_role IS
	'create a role on all members, or replace its credentials; without a password, it logs in'
	' with a certificate';

CREATE OR REPLACE FUNCTION store.drop_role(role text)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_drop_role';
COMMENT ON FUNCTION store.drop_role IS
	'revoke all replicated grants of a role, and drop it if the cluster manages it';

CREATE OR REPLACE FUNCTION store.grant_access
(
	role text,
	access text,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql',
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL,
	history boolean DEFAULT true
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_grant_access';
COMMENT ON FUNCTION store.grant_access IS
	'grant read, write, read-keys, write-keys, monitor, admin or backup on all members';

CREATE OR REPLACE FUNCTION store.revoke_access
(
	role text,
	access text,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql',
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_revoke_access';
COMMENT ON FUNCTION store.revoke_access IS
	'revoke what store.grant_access() with these arguments granted, and return whether it had';

CREATE OR REPLACE FUNCTION store.await_access()
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_await_access';
COMMENT ON FUNCTION store.await_access IS
	'wait until the roles and sessions of this server reflect all acknowledged changes of access';

CREATE OR REPLACE FUNCTION store.public_key(certificate text)
RETURNS text
LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_public_key';
COMMENT ON FUNCTION store.public_key IS 'the SHA-256 hash of the public key of a PEM certificate';

CREATE OR REPLACE FUNCTION store.revoke_certificate
(
	certificate text,
	reason text DEFAULT 'unspecified'
)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_revoke_certificate';
COMMENT ON FUNCTION store.revoke_certificate IS
	'make all members refuse the certificates with this key, and those that it has signed';

CREATE OR REPLACE FUNCTION store.unrevoke_certificate(certificate text)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_unrevoke_certificate';
COMMENT ON FUNCTION store.unrevoke_certificate IS 'undo store.revoke_certificate()';

CREATE OR REPLACE FUNCTION store_internal.cluster_roles()
RETURNS TABLE (name text, login text, has_password boolean, public_key text, tenant_prefix bytea,
	create_revision bigint, id text)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_cluster_roles';
COMMENT ON FUNCTION store_internal.cluster_roles IS 'the rows of store.roles';

CREATE OR REPLACE VIEW store.roles AS SELECT * FROM store_internal.cluster_roles();
COMMENT ON VIEW store.roles IS 'the roles that the cluster manages, or has granted access to';
COMMENT ON COLUMN store.roles.name IS 'name of the role';
COMMENT ON COLUMN store.roles.login IS
	'certificate or password; host for a role that each server manages itself';
COMMENT ON COLUMN store.roles.has_password IS 'whether the cluster has a password for it';
COMMENT ON COLUMN store.roles.public_key IS
	'the only key that its certificates may have; null for any';
COMMENT ON COLUMN store.roles.tenant_prefix IS 'key prefix, if the role is a tenant';
COMMENT ON COLUMN store.roles.create_revision IS 'revision of the etcd keys when it was created';
COMMENT ON COLUMN store.roles.id IS 'distinguishes it from earlier roles of the same name';

CREATE OR REPLACE FUNCTION store_internal.cluster_grants()
RETURNS TABLE (role text, access text, api_group text, kind text, namespace text, origin text,
	key bytea, range_end bytea, history_start bigint)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_cluster_grants';
COMMENT ON FUNCTION store_internal.cluster_grants IS 'the rows of store.grants';

CREATE OR REPLACE VIEW store.grants AS SELECT * FROM store_internal.cluster_grants();
COMMENT ON VIEW store.grants IS 'the replicated grants';
COMMENT ON COLUMN store.grants.role IS 'name of the role';
COMMENT ON COLUMN store.grants.access IS
	'read, write, read-keys, write-keys, monitor, admin or backup';
COMMENT ON COLUMN store.grants.api_group IS 'API group; null matches any';
COMMENT ON COLUMN store.grants.kind IS 'kind; null for all except Secrets';
COMMENT ON COLUMN store.grants.namespace IS
	'namespace; empty for cluster-scoped; null matches any';
COMMENT ON COLUMN store.grants.origin IS
	'sql or the origin of an API server; null for any of those';
COMMENT ON COLUMN store.grants.key IS 'first key of the range';
COMMENT ON COLUMN store.grants.range_end IS 'first key after the range; null if it has no end';
COMMENT ON COLUMN store.grants.history_start IS
	'earliest revision that the role can read; null if no history is hidden';

CREATE OR REPLACE FUNCTION store_internal.revoked_certificates()
RETURNS TABLE (public_key text, reason text)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_revoked_certificates';
COMMENT ON FUNCTION store_internal.revoked_certificates IS 'the rows of store.revoked_certificates';

CREATE OR REPLACE VIEW store.revoked_certificates AS
	SELECT * FROM store_internal.revoked_certificates();
COMMENT ON VIEW store.revoked_certificates IS 'the keys that all members refuse';
COMMENT ON COLUMN store.revoked_certificates.public_key IS 'result of store.public_key()';
COMMENT ON COLUMN store.revoked_certificates.reason IS 'why it was revoked';

CREATE OR REPLACE VIEW store_internal.marked_roles AS
	SELECT r.oid, rolname::text AS name, split_part(item, '=', 2) AS mark
	FROM pg_db_role_setting JOIN pg_roles AS r ON r.oid = setrole, unnest(setconfig) AS item
	WHERE setdatabase = 0 AND item ^@ 'store.cluster_role=';
COMMENT ON VIEW store_internal.marked_roles IS 'the roles of this server that the cluster manages';

/* schema/purge.sql */
-- Removing leaked values from the history; see src/workers/purge.h.

CREATE OR REPLACE FUNCTION store.purge(kind text, origin text DEFAULT NULL)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_purge';
COMMENT ON FUNCTION store.purge IS
	'discard the default history and the retained history of one kind; returns the revision';

CREATE OR REPLACE FUNCTION store_internal.has_purged(revision bigint)
RETURNS boolean
LANGUAGE C STABLE STRICT
AS 'MODULE_PATHNAME', 'store_has_purged';
COMMENT ON FUNCTION store_internal.has_purged IS
	'whether a purge has reached a revision, and no retained change up to it awaits deletion';

-- With row security off, a role that cannot see every row gets an error and not "true".
CREATE OR REPLACE FUNCTION store.is_purged(revision bigint)
RETURNS boolean
LANGUAGE sql VOLATILE STRICT
SET search_path = pg_catalog, pg_temp
SET row_security = off
AS $$
	SELECT first_index > $1
		AND NOT EXISTS (
			SELECT FROM store.events AS e WHERE e.resource_version <= $1
			UNION ALL SELECT FROM store.key_events AS e WHERE e.revision <= $1)
		AND (store_internal.has_purged($1) OR NOT EXISTS (
			SELECT FROM store.retained_events AS e WHERE e.resource_version <= $1
			UNION ALL SELECT FROM store.retained_key_events AS e WHERE e.revision <= $1))
	FROM store.status
$$;
COMMENT ON FUNCTION store.is_purged IS
	'whether this member has removed the discarded history and the Raft log up to a revision';

/* schema/member_state.sql */
-- The state and the problems of this server, for programs.

CREATE OR REPLACE FUNCTION store.member_state
(
	OUT state text,
	OUT cluster_id uuid,
	OUT node_id bigint,
	OUT problems jsonb
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_member_state';
COMMENT ON FUNCTION store.member_state IS
	'the state of this server in its cluster, and the rows of store.problems at the same moment';

CREATE OR REPLACE VIEW store.problems AS
	SELECT problem.* FROM store.member_state(), jsonb_to_recordset(problems)
		AS problem (code text, severity text, members text[], objects text[], message text);
COMMENT ON VIEW store.problems IS 'the problems that store.health() summarizes, with stable codes';
COMMENT ON COLUMN store.problems.code IS 'name of the problem, which is the same in all releases';
COMMENT ON COLUMN store.problems.severity IS 'WARNING or CRITICAL';
COMMENT ON COLUMN store.problems.members IS 'names of the members concerned, if any';
COMMENT ON COLUMN store.problems.objects IS 'the roles, settings or other objects concerned';
COMMENT ON COLUMN store.problems.message IS 'description for people; its wording can change';

/* schema/integrity.sql */
-- The integrity check, and the repair of a damaged member.

CREATE OR REPLACE FUNCTION store.check_integrity
(
	parts text[] DEFAULT '{state,history,log}',
	OUT part text,
	OUT relation text,
	OUT problem text
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1
AS 'MODULE_PATHNAME', 'store_check_integrity';
COMMENT ON FUNCTION store.check_integrity IS
	'check the pages, indexes and rows on this server now; no row means that they are intact';

CREATE OR REPLACE FUNCTION store_internal.integrity_status
(
	OUT damaged boolean,
	OUT checking boolean,
	OUT last_check timestamptz,
	OUT last_check_duration interval,
	OUT cases bigint,
	OUT repairs bigint
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_integrity_status';
COMMENT ON FUNCTION store_internal.integrity_status IS 'the row of store.integrity';

CREATE OR REPLACE VIEW store.integrity AS SELECT * FROM store_internal.integrity_status();
COMMENT ON VIEW store.integrity IS 'the background integrity check and the repairs of this server';
COMMENT ON COLUMN store.integrity.damaged IS 'whether damage was found and is not repaired yet';
COMMENT ON COLUMN store.integrity.checking IS 'whether a check has begun and not ended';
COMMENT ON COLUMN store.integrity.last_check IS 'when a check last completed without findings';
COMMENT ON COLUMN store.integrity.last_check_duration IS 'how long that check took, with pauses';
COMMENT ON COLUMN store.integrity.cases IS 'number of rows ever added to store.damage_log';
COMMENT ON COLUMN store.integrity.repairs IS 'number of automatic repairs ever begun';

CREATE OR REPLACE FUNCTION store_internal.damage_cases
(
	OUT found_at timestamptz,
	OUT node_id bigint,
	OUT applied_index bigint,
	OUT evidence text,
	OUT repair_at timestamptz,
	OUT resolved_at timestamptz
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE ROWS 32
AS 'MODULE_PATHNAME', 'store_damage_cases';
COMMENT ON FUNCTION store_internal.damage_cases IS 'the rows of store.damage_log';

CREATE OR REPLACE VIEW store.damage_log AS SELECT * FROM store_internal.damage_cases();
COMMENT ON VIEW store.damage_log IS 'the last 32 times that this server was found damaged';
COMMENT ON COLUMN store.damage_log.found_at IS 'when the member was taken out of service';
COMMENT ON COLUMN store.damage_log.node_id IS 'its member ID then, unless that was unreadable';
COMMENT ON COLUMN store.damage_log.applied_index IS 'its applied index then';
COMMENT ON COLUMN store.damage_log.evidence IS 'the first finding; the server log may have more';
COMMENT ON COLUMN store.damage_log.repair_at IS 'when an automatic repair began, if one did';
COMMENT ON COLUMN store.damage_log.resolved_at IS 'when the member served again';

CREATE OR REPLACE FUNCTION store_internal.raft_approve_repair
(
	cluster_id uuid,
	name text,
	is_resumed boolean
)
RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_approve_repair';
COMMENT ON FUNCTION store_internal.raft_approve_repair IS
	'on the leader: verify that the cluster can do without the data of a damaged member';

/* schema/member_check.sql */
-- Differences between members, and expiring certificates; see src/admin/member_check.c.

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

-- The last three columns become a row of store.problems; see src/common/problem_codes.h.
CREATE OR REPLACE FUNCTION store_internal.compare_members(members jsonb)
RETURNS TABLE (status text, member text, kind text, message text,
	code text, concerned text[], object text)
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
	SELECT 'WARNING', member, kind,
		format('role "%s" lacks %s on member "%s", unlike on member "%s"', name,
			-- A member lists LOGIN only for a role that has access there.
			coalesce(string_agg(concat(value, ' for ' || condition), ', '
				ORDER BY value COLLATE "C") FILTER (WHERE value <> 'LOGIN'), 'LOGIN'),
			member, holder),
		'grants_differ', ARRAY[member, holder], name
	FROM lack WHERE kind IN ('role', 'grant', 'key grant')
	GROUP BY member, kind, name, holder
	UNION ALL
	SELECT 'WARNING', NULL, kind, format('%s %s differs between members: %s', kind, name,
		string_agg(format('"%s" on "%s"', value, member), ', ' ORDER BY member)),
		CASE kind WHEN 'setting' THEN 'setting_differs' ELSE 'policy_differs' END,
		array_agg(member ORDER BY member), name
	FROM item WHERE kind IN ('setting', 'policy') AND (kind, name) IN (SELECT kind, name FROM lack)
	GROUP BY kind, name
	UNION ALL
	SELECT 'WARNING', member, 'connection',
		format('a new connection to member "%s" failed: %s', member, error),
		'member_unreachable', ARRAY[member], NULL
	FROM node WHERE error IS NOT NULL
	UNION ALL
	SELECT 'WARNING', f.member, f.kind, f.message, f.code, ARRAY[f.member], f.object
	FROM node, jsonb_to_recordset(findings)
		AS f (member text, kind text, message text, code text, object text)
	UNION ALL
	-- While a CA is being renewed, a file can have an old and a new certificate for it.
	SELECT 'WARNING', member, 'certificate',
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
	ORDER BY 1, 3, 2, 4;
END;
COMMENT ON FUNCTION store_internal.compare_members IS
	'the rows of store.check_members(), given the result of store_internal.ask_members()';

CREATE OR REPLACE FUNCTION store.check_members()
RETURNS TABLE (status text, member text, kind text, message text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
	SELECT status, member, kind, message
	FROM store_internal.compare_members(store_internal.ask_members());
END;
COMMENT ON FUNCTION store.check_members IS
	'connect to every member and list differing roles, grants and settings, failing peer'
	' credentials, and certificates of this node that expire within 30 days';

/* schema/revisions.sql */
-- Raising the revisions, for storectl; see src/cluster/revision_clock.h.

CREATE OR REPLACE FUNCTION store_internal.advance_revisions(after_revision bigint)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_advance_revisions';
COMMENT ON FUNCTION store_internal.advance_revisions IS
	'found a new cluster from the only member, whose revisions continue after this one';

CREATE OR REPLACE FUNCTION store_internal.restore_snapshot
(
	path text,
	dry_run boolean,
	after_revision bigint
)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_restore_snapshot';
COMMENT ON FUNCTION store_internal.restore_snapshot IS
	'store.restore_snapshot(), with revisions that also continue after this one';

/* schema/privileges.sql */
-- The privileges that each kind of grant confers.  The policies in grants.sql decide which rows
-- they show.
--
-- "reader" is part of "read", "write", "read-keys" and "write-keys".  "since" is the release that
-- added a privilege to its profile: an update gives it to the roles that hold the profile already.

CREATE OR REPLACE VIEW store_internal.privileges (profile, since, privilege, object) AS
SELECT profile, since, privilege, unnest(regexp_split_to_array(objects, ',\s+(?=store)'))
FROM (VALUES
	('reader', '0.1', 'USAGE ON SCHEMA', 'store'),
	('reader', '0.3', 'SELECT ON', 'store.resources, store.events, store.states, store.keys,
		store.key_events, store.objects, store.object_events, store.object_states,
		store.mirror_kinds'),
	('reader', '0.2', 'SELECT ON', 'store.retained_events, store.retained_states,
		store.retained_key_events, store.event_history, store.state_history, store.key_history,
		store.retention, store.mirror_gaps'),
	('reader', '0.1', 'EXECUTE ON ROUTINE', 'store.barrier'),
	('reader', '0.2', 'EXECUTE ON ROUTINE', 'store.field, store.quantity, store.history_start,
		store.revision_at, store.changes, store.objects_at(bigint, text, text),
		store.objects_at(timestamptz, text, text), store.objects_at(text, text, text),
		store_internal.history_start, store_internal.revision_at,
		store_internal.objects_at(bigint, text), store_internal.objects_at(timestamptz, text),
		store_internal.objects_at(text, text),
		store_internal.history_floor, store_internal.retention, store_internal.sees_prefix,
		store_internal.check_mirror_gaps, store_internal.revision_since,
		store_internal.check_revision, store_internal.transitions, store_internal.changed_fields'),
	('reader', '0.3', 'EXECUTE ON ROUTINE', 'store.decode, store.read_access, store.channel'),
	('reader', '0.4', 'EXECUTE ON ROUTINE', 'store.check_integrity'),

	('read', '0.1', 'EXECUTE ON ROUTINE', 'store.get, store.list, store.list_page, store.export,
		store.matches, store.wait_for, store.watch, store.diff'),
	('read', '0.2', 'EXECUTE ON ROUTINE', 'store.snapshot'),
	('read', '0.3', 'EXECUTE ON ROUTINE', 'store.snapshot_with_history, store.watch_events'),
	('read', '0.4', 'EXECUTE ON ROUTINE', 'store.listen'),

	('write', '0.1', 'USAGE ON SCHEMA', 'store_internal'),
	('write', '0.1', 'USAGE ON TYPE', 'store.result'),
	('write', '0.1', 'EXECUTE ON ROUTINE', 'store."create", store.put, store."update", store.patch,
		store.apply, store."delete", store.txn, store.import, store.register_schema,
		store.register, store.lead, store.resign, store_internal.take_lease'),
	('write', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.pending_resources'),
	('write', '0.3', 'SELECT ON', 'store.writable_resources'),
	('write', '0.3', 'INSERT ON', 'store.writable_resources'),
	('write', '0.3', 'UPDATE ON', 'store.writable_resources'),
	('write', '0.3', 'DELETE ON', 'store.writable_resources'),
	('write', '0.4', 'EXECUTE ON ROUTINE', 'store_internal.lock_row'),

	('read-keys', '0.1', 'USAGE ON SCHEMA', 'store_internal'),
	('read-keys', '0.1', 'EXECUTE ON ROUTINE', 'store_internal.etcd_call, store_internal.etcd_calls,
		store_internal.etcd_changes'),
	('read-keys', '0.2', 'EXECUTE ON ROUTINE', 'store_internal.etcd_snapshot'),

	('write-keys', '0.1', 'INSERT ON', 'store.keys'),

	('monitor', '0.1', 'USAGE ON SCHEMA', 'store'),
	('monitor', '0.1', 'SELECT ON', 'store.status, store.members, store.progress_copy,
		store.stat_raft, store.stat_peers, store.stat_apply, store.stat_requests,
		store.stat_latency, store.stat_watch, store.stat_disk, store.stat_refused,
		store.stat_etcd'),
	('monitor', '0.2', 'SELECT ON', 'store.member_config, store.certificates, store.mirrors'),
	('monitor', '0.1', 'EXECUTE ON ROUTINE', 'store.health, store_internal.node_status,
		store_internal.member_status, store_internal.copy_status, store_internal.stat_get_raft,
		store_internal.stat_get_peers, store_internal.stat_get_apply,
		store_internal.stat_get_requests, store_internal.stat_get_latency,
		store_internal.stat_get_watch, store_internal.stat_get_disk,
		store_internal.stat_get_refused, store_internal.stat_get_etcd'),
	('monitor', '0.2', 'EXECUTE ON ROUTINE', 'store.check_members, store_internal.certificates,
		store_internal.ask_members, store_internal.compare_members'),
	('monitor', '0.3', 'SELECT ON', 'store.quotas'),
	('monitor', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.quotas'),
	('monitor', '0.4', 'SELECT ON', 'store.problems, store.integrity, store.damage_log'),
	('monitor', '0.4', 'EXECUTE ON ROUTINE', 'store.member_state, store_internal.integrity_status,
		store_internal.damage_cases'),
	('monitor', '0.4', 'SELECT ON', 'store.roles, store.grants, store.revoked_certificates'),
	('monitor', '0.4', 'EXECUTE ON ROUTINE', 'store.await_access, store.public_key,
		store_internal.cluster_roles, store_internal.cluster_grants,
		store_internal.revoked_certificates'),

	('admin', '0.1', 'EXECUTE ON ROUTINE', 'store.admit, store.compact, store.leave,
		store.remove_member, store.promote, store.transfer_leadership, store.stat_reset,
		store.verify'),
	('admin', '0.2', 'EXECUTE ON ROUTINE', 'store.retain, store_internal.retain,
		store_internal.undelete'),
	('admin', '0.3', 'EXECUTE ON ROUTINE', 'store.set_quota, store.remove_quota'),
	('admin', '0.4', 'EXECUTE ON ROUTINE', 'store.purge'),

	('peer', '0.1', 'USAGE ON SCHEMA', 'store, store_internal'),
	('peer', '0.1', 'SELECT ON', 'store.raft_state, store.raft_resources, store.raft_events,
		store.raft_keys, store.raft_leases, store.raft_key_events'),
	('peer', '0.2', 'SELECT ON', 'store.raft_cluster_data, store.member_config,
		store_internal.granted_privileges, store_internal.granted_roles'),
	('peer', '0.1', 'EXECUTE ON ROUTINE', 'store_internal.raft_receive, store_internal.raft_stream,
		store_internal.raft_identity, store_internal.raft_admit, store_internal.raft_steer,
		store_internal.raft_lease, store_internal.raft_secret, store_internal.raft_copy,
		store_internal.raft_digest, store_internal.raft_bytes, store_internal.raft_client_urls'),
	('peer', '0.2', 'EXECUTE ON ROUTINE', 'store.export_access, store_internal.raft_probe,
		store_internal.raft_pledge, store_internal.raft_evict'),
	('peer', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.raft_meet, store_internal.raft_stored'),
	('peer', '0.4', 'EXECUTE ON ROUTINE', 'store.check_integrity,
		store_internal.raft_approve_repair')
) AS row (profile, since, privilege, objects);
COMMENT ON VIEW store_internal.privileges IS 'the privileges that store.grant_*() confer';

CREATE OR REPLACE FUNCTION store_internal.grant_privileges(role regrole, VARIADIC profiles text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	statement text;
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	END IF;
	FOR statement IN SELECT format('GRANT %s %s TO %s', privilege, string_agg(object, ', '), role)
		FROM store_internal.privileges WHERE profile = ANY (profiles) GROUP BY privilege
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.grant_privileges IS
	'grant a role profiles of store_internal.privileges';

-- Other grants need USAGE on the schemas too, and alone it allows nothing.
CREATE OR REPLACE FUNCTION store_internal.revoke_privileges(role regrole, VARIADIC profiles text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		SELECT format('REVOKE %s %s FROM %s', privilege, string_agg(object, ', '), role)
		FROM store_internal.privileges
		WHERE profile = ANY (profiles) AND privilege <> 'USAGE ON SCHEMA' GROUP BY privilege
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.revoke_privileges IS
	'revoke profiles of store_internal.privileges from a role';

-- A profile is recognized by one of its functions.  "write-keys" has none.
CREATE OR REPLACE VIEW store_internal.profile_holders (profile, role) AS
	SELECT DISTINCT unnest(profiles), grantee::regrole
	FROM (VALUES ('{reader, read}'::text[], 'export'), ('{reader, write}', 'import'),
			('{reader, read-keys}', 'etcd_calls'), ('{monitor}', 'stat_get_raft'),
			('{admin}', 'remove_member'), ('{peer}', 'raft_receive')
		) AS marker (profiles, function)
	JOIN pg_proc ON proname = function
	JOIN pg_namespace AS n ON n.oid = pronamespace AND nspname IN ('store', 'store_internal'),
		aclexplode(proacl)
	WHERE grantee NOT IN (0, proowner);
COMMENT ON VIEW store_internal.profile_holders IS
	'the roles that were granted each profile of store_internal.privileges';

/* schema/grants.sql */
-- Grants.  Each consists of privileges (privileges.sql) and row security policies.  The server
-- applies the policies to reads.  Writes are checked against them before they are proposed; see
-- src/storage/row_policy.h.

CREATE OR REPLACE FUNCTION store_internal.end_blocker(pid integer)
RETURNS void
LANGUAGE C VOLATILE STRICT
AS 'MODULE_PATHNAME', 'store_end_blocker';
COMMENT ON FUNCTION store_internal.end_blocker IS
	'cancel a session that keeps a grant waiting, and terminate it at the next call';

-- Let open transactions finish, but not for so long that one could prevent a revocation.  Queuing
-- behind it is not enough: we may by then hold a table that a worker needs, and be canceled.
CREATE OR REPLACE FUNCTION store_internal.lock_for_grant(tables text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	patience CONSTANT interval := '10 s';
	timeout interval := nullif(current_setting('lock_timeout')::interval, '0');
	began timestamptz := clock_timestamp();
	parents regclass[] := ARRAY(SELECT format('store.%I', tab) FROM unnest(tables) AS tab);
BEGIN
	IF store_internal.lock_policy_tables(tables, began + least(timeout, patience)) THEN
		RETURN;
	END IF;
	FOR attempt IN 1 .. 2 LOOP
		EXIT WHEN timeout <= patience;
		PERFORM pg_stat_clear_snapshot();
		PERFORM store_internal.end_blocker(pid)
		FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE backend_type = 'client backend' AND datname = current_database()
			AND xact_start < began AND pid <> pg_backend_pid() AND granted
			AND (relation = ANY (parents)
				OR relation IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = ANY (parents)))
		GROUP BY pid
		-- That would be another grant, or an update of the extension.
		HAVING every(mode <> 'AccessExclusiveLock');
		IF store_internal.lock_policy_tables(tables, clock_timestamp() + '0.5 s') THEN
			RETURN;
		END IF;
	END LOOP;
	-- Short transactions that overlap never leave the tables free, and autovacuum yields only to
	-- a longer wait.
	EXECUTE 'LOCK ' || array_to_string(parents, ', ');
END
$$;
COMMENT ON FUNCTION store_internal.lock_for_grant IS
	'lock tables that have the policies of grants, and end transactions that stay in the way';

-- One policy serves all roles that were granted the same, so its name depends on no
-- role and means the same after a restore.
CREATE OR REPLACE FUNCTION store_internal.set_policy(granted boolean, verb text, role regrole,
	condition text DEFAULT 'true', keys boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	policy name := verb || '_' || substr(md5(condition), 1, 16);
	tables text[] := CASE WHEN keys THEN '{keys, key_events}'::text[]
		WHEN verb IN ('read', 'write') THEN '{resources, events}'::text[]
		ELSE '{raft_state}' END;
	tab text;
	before regrole[];
	others text;
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	END IF;
	-- Two grants at a time must not forget each other.
	-- Include the tables of other grants.  If a later one in this transaction had to wait for
	-- them, their holder could be waiting for ours, and polling hides that deadlock.
	PERFORM store_internal.lock_for_grant('{resources, events, keys, key_events}' || tables);
	FOREACH tab IN ARRAY tables LOOP
		before := (SELECT polroles FROM pg_policy
			WHERE polrelid = ('store.' || tab)::regclass AND polname = policy);
		others := (SELECT string_agg(r::text, ', ') FROM unnest(before) AS r WHERE r <> role);
		IF granted = (role = ANY (coalesce(before, '{}'))) THEN
			CONTINUE WHEN granted OR tab IN ('events', 'key_events', 'raft_state');
			RAISE 'role "%" was not granted this', role USING ERRCODE = 'undefined_object',
				HINT = format('Use the arguments of the grant; \d store.%s shows what there is.',
					tab);
		ELSIF before IS NULL THEN
			EXECUTE format('CREATE POLICY %I ON store.%I FOR %s TO %s USING (%s)', policy, tab,
				CASE WHEN verb = 'write' AND tab IN ('resources', 'keys') THEN 'ALL'
					ELSE 'SELECT' END,
				-- that of an admin is looked for by its name, and shows no row
				role, CASE WHEN verb = 'admin' THEN 'false' ELSE condition END);
		ELSIF granted OR others IS NOT NULL THEN
			EXECUTE format('ALTER POLICY %I ON store.%I TO %s', policy, tab,
				concat_ws(', ', others, CASE WHEN granted THEN role END));
		ELSE
			EXECUTE format('DROP POLICY %I ON store.%I', policy, tab);
		END IF;
	END LOOP;
	IF NOT granted AND (verb, keys) IN (('write', false), ('read', true))
		AND condition = store_internal.object_condition(NULL, NULL, NULL)
		AND EXISTS (SELECT FROM pg_policy WHERE polrelid = 'store.raft_state'::regclass
			AND polname = 'admin_' || substr(md5('true'), 1, 16) AND role = ANY (polroles))
	THEN
		RAISE WARNING 'role % remains an administrator, but has lost a part of that grant', role
			USING HINT = 'Grant admin again to restore it, or revoke admin to remove the rest.';
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.set_policy IS
	'let the policy that store.grant_read() and its kin make hold for a role,'
	' or not any more';

-- Secrets are granted by name, and never with the other kinds.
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
COMMENT ON FUNCTION store_internal.object_condition IS
	'the condition of policies for objects: all but Secrets, or those of one kind';

-- Only what such a condition compares counts for clients of etcd: see
-- src/storage/key_policy.h.
CREATE OR REPLACE FUNCTION store_internal.key_condition(key bytea, range_end bytea)
RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- the first key behind all that begin like this; there is none behind \xff
	WITH trimmed AS (SELECT rtrim(key, '\xff') AS start),
	behind AS (SELECT CASE WHEN range_end IS NOT NULL THEN nullif(range_end, '\x00')
		WHEN start <> '' THEN set_byte(start, length(start) - 1,
			get_byte(start, length(start) - 1) + 1) END AS stop
		FROM trimmed)
	SELECT coalesce(nullif(concat_ws(' AND ',
		'key >= ' || quote_literal('\x' || encode(nullif(key, ''), 'hex')) || '::bytea',
		'key < ' || quote_literal('\x' || encode(stop, 'hex')) || '::bytea'), ''), 'true')
	FROM behind
$$;
COMMENT ON FUNCTION store_internal.key_condition IS
	'the condition of policies for keys that begin like this, or for a range';

-- Other roles keep their privileges, which show nothing without a policy and may serve custom ones.
CREATE OR REPLACE FUNCTION store_internal.revoke_unbounded(role regrole)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.revoke_privileges(role, VARIADIC array_agg(profile))
	FROM (VALUES ('reader', '{resources, keys}'::name[], false),
			('read', '{resources, keys}', false), ('write', '{resources}', true),
			('read-keys', '{keys}', false), ('write-keys', '{keys}', true)
		) AS need (profile, tables, writes)
	WHERE (SELECT rolbypassrls FROM pg_roles WHERE oid = role)
		AND NOT EXISTS (SELECT FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			WHERE relnamespace = 'store'::regnamespace AND relname = ANY (tables)
				AND role = ANY (polroles) AND (polcmd <> 'r' OR NOT writes))
	HAVING count(*) > 0
$$;
COMMENT ON FUNCTION store_internal.revoke_unbounded IS
	'revoke the privileges of ended grants from a role with BYPASSRLS, which policies do not limit';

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
	PERFORM store_internal.grant_privileges(role, 'reader', 'read');
END
$$;
COMMENT ON FUNCTION store.grant_read IS
	'allow reading objects; null matches anything except Secrets; a null origin matches any API'
	' server';

CREATE OR REPLACE FUNCTION store.revoke_read
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql'
)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.set_policy(false, 'read', role,
		store_internal.object_condition(api_group, kind, namespace, origin),
		origin IS DISTINCT FROM 'sql');
	SELECT store_internal.revoke_unbounded(role);
$$;
COMMENT ON FUNCTION store.revoke_read IS
	'take back what store.grant_read() with these arguments granted';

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
	PERFORM store_internal.grant_privileges(role, 'reader', 'read', 'write');
END
$$;
COMMENT ON FUNCTION store.grant_write IS
	'the same as store.grant_read(), and let the role write there, too';

CREATE OR REPLACE FUNCTION store.revoke_write
(
	role regrole,
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL
)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.set_policy(false, 'write', role,
		store_internal.object_condition(api_group, kind, namespace));
	SELECT store_internal.revoke_unbounded(role);
$$;
COMMENT ON FUNCTION store.revoke_write IS
	'take back what store.grant_write() with these arguments granted';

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
	PERFORM store_internal.grant_privileges(role, 'reader', 'read-keys', access || '-keys');
END
$$;
COMMENT ON FUNCTION store.grant_keys IS
	'allow read or write on a key prefix, or on the range up to range_end (a zero byte:'
	' unbounded)';

CREATE OR REPLACE FUNCTION store.revoke_keys
(
	role regrole,
	access text,
	key bytea DEFAULT '',
	range_end bytea DEFAULT NULL
)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.set_policy(false, access, role,
		store_internal.key_condition(key, range_end), true);
	SELECT store_internal.revoke_unbounded(role);
$$;
COMMENT ON FUNCTION store.revoke_keys IS
	'take back what store.grant_keys() with these arguments granted';

CREATE OR REPLACE FUNCTION store_internal.check_holder(role regrole, profile text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	ELSIF (profile, role) NOT IN (TABLE store_internal.profile_holders) THEN
		RAISE 'role % was not given to store.grant_%()', role, profile
			USING ERRCODE = 'undefined_object',
			HINT = 'If it inherits the grant, revoke its membership in the other role.';
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.check_holder IS
	'raise an error unless a role holds a profile of store_internal.privileges';

CREATE OR REPLACE FUNCTION store.grant_monitor(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.grant_privileges(role, 'monitor');
END
$$;
COMMENT ON FUNCTION store.grant_monitor IS 'allow reading health and statistics';

CREATE OR REPLACE FUNCTION store.revoke_monitor(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.check_holder(role, 'monitor');
	IF ('admin', role) IN (TABLE store_internal.profile_holders) THEN
		RAISE 'cannot revoke monitoring from administrator %', role
			USING ERRCODE = 'invalid_grant_operation', HINT = 'Use store.revoke_admin().';
	END IF;
	PERFORM store_internal.revoke_privileges(role, 'monitor');
END
$$;
COMMENT ON FUNCTION store.revoke_monitor IS 'revoke what store.grant_monitor() granted';

CREATE OR REPLACE FUNCTION store.grant_admin(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(true, 'admin', role);
	PERFORM store.grant_write(role);
	PERFORM store.grant_read(role, origin => NULL);
	PERFORM store_internal.grant_privileges(role, 'monitor', 'admin');
END
$$;
COMMENT ON FUNCTION store.grant_admin IS
	'allow administering the cluster, and access to all objects except Secrets';

CREATE OR REPLACE FUNCTION store.revoke_admin(role regrole)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.check_holder(role, 'admin');
	-- Restore any part that was revoked separately, so that revoking it cannot fail.
	PERFORM store.grant_admin(role);
	PERFORM store_internal.set_policy(false, 'admin', role);
	PERFORM store.revoke_write(role);
	PERFORM store.revoke_read(role, origin => NULL);
	PERFORM store_internal.revoke_privileges(role, 'monitor', 'admin');
END
$$;
COMMENT ON FUNCTION store.revoke_admin IS
	'revoke what store.grant_admin() granted, including writing and reading without a scope';

CREATE OR REPLACE FUNCTION store.grant_peer(role regrole, member integer DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM store_internal.set_policy(member IS NULL, 'peer', role);
	PERFORM store_internal.set_policy(member IS NOT NULL, 'member', role);
	PERFORM store_internal.grant_privileges(role, 'peer');
	-- Override the database's list, in which a missing library would lock the members out.
	EXECUTE format('ALTER ROLE %s IN DATABASE %I SET session_preload_libraries = store',
		role, current_database());
	IF member IS NULL THEN
		EXECUTE format('ALTER ROLE %s IN DATABASE %I RESET store.peer_member',
			role, current_database());
	ELSE
		EXECUTE format('ALTER ROLE %s IN DATABASE %I SET store.peer_member = %s',
			role, current_database(), member);
	END IF;
END
$$;
COMMENT ON FUNCTION store.grant_peer IS 'allow all members, or one, to connect as this role';

/* schema/cluster_roles.sql */
-- How the roles of this server follow the replicated ones; see src/workers/access_worker.c.
--
-- The arguments come from replicated records, which are not trusted.  These functions therefore
-- choose every attribute and group themselves, and change a role only if it has their mark: the
-- ID of its record, the same after a "-" while the role is disabled, or "group".  An unmarked
-- role gets nothing but the groups that hold privileges on the store.

-- Privileges are given to groups, because a table has room for only about 2,000 grantees, and
-- each GRANT on it makes all sessions replan.
CREATE OR REPLACE VIEW store_internal.access_groups (access, name, profiles) AS
	SELECT access, 'store_access_' || replace(access, '-', '_'), profiles
	FROM (VALUES ('read', '{reader, read}'::text[]), ('write', '{reader, read, write}'),
			('read-keys', '{reader, read-keys}'), ('write-keys', '{reader, read-keys, write-keys}'),
			('monitor', '{monitor}'), ('admin', '{admin}'),
			('backup', '{reader, read, read-keys, monitor}')) AS row (access, profiles);
COMMENT ON VIEW store_internal.access_groups IS
	'the role that holds the privileges of each kind of replicated grant';

CREATE OR REPLACE FUNCTION store_internal.mark_role(role text, mark text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('ALTER ROLE %I SET store.cluster_role = %L', role, mark);
	-- A setting alone would send no invalidation.
	EXECUTE format('ALTER ROLE %I WITH', role);
END
$$;
COMMENT ON FUNCTION store_internal.mark_role IS 'mark a role as one that the cluster manages';

CREATE OR REPLACE FUNCTION store_internal.sync_groups()
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT store_internal.grant_privileges(oid, VARIADIC profiles)
	FROM store_internal.access_groups JOIN store_internal.marked_roles USING (name)
	WHERE mark = 'group' AND (profiles[1], oid) NOT IN (TABLE store_internal.profile_holders)
$$;
COMMENT ON FUNCTION store_internal.sync_groups IS
	'grant the groups the privileges that they lost with an earlier extension';

CREATE OR REPLACE FUNCTION store_internal.set_groups(role text, kinds text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own oid := to_regrole(quote_ident(role));
	held oid[] := ARRAY(SELECT roleid FROM pg_auth_members WHERE member = own);
	g record;
BEGIN
	FOR g IN
		SELECT name, profiles, access = ANY (kinds) AS is_wanted, oid,
			(oid = ANY (held)) IS TRUE AS is_held
		FROM store_internal.access_groups, CAST(to_regrole(name) AS oid) AS oid
	LOOP
		CONTINUE WHEN g.is_wanted = g.is_held;
		IF g.oid IS NULL THEN
			EXECUTE format('CREATE ROLE %I', g.name);
			PERFORM store_internal.mark_role(g.name, 'group');
			PERFORM store_internal.grant_privileges(g.name::regrole, VARIADIC g.profiles);
		ELSIF NOT EXISTS (SELECT FROM store_internal.marked_roles
			WHERE (oid, mark) = (g.oid, 'group'))
		THEN
			CONTINUE WHEN g.is_held;
			RAISE 'this server has its own role "%"; rename that', g.name
				USING ERRCODE = 'duplicate_object';
		END IF;
		EXECUTE format(CASE WHEN g.is_wanted THEN 'GRANT %I TO %I' ELSE 'REVOKE %I FROM %I' END,
			g.name, role);
	END LOOP;
END
$$;
COMMENT ON FUNCTION store_internal.set_groups IS
	'make a role a member of the groups for these kinds of grants, and of no others';

-- What a role owns, or was granted on this server, is not the cluster's to delete.
CREATE OR REPLACE FUNCTION store_internal.retire_role(role text, id text, frees_name boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('DROP ROLE %I', role);
EXCEPTION
	WHEN dependent_objects_still_exist THEN
		IF (role, '-' || id) NOT IN (SELECT name, mark FROM store_internal.marked_roles) THEN
			RAISE LOG 'disabling role "%", which cannot be dropped because objects depend on it',
				role;
			PERFORM store_internal.set_groups(role, '{}');
			EXECUTE format('ALTER ROLE %I NOLOGIN PASSWORD NULL', role);
			PERFORM store_internal.mark_role(role, '-' || id);
		END IF;
		IF frees_name THEN
			EXECUTE format('ALTER ROLE %I RENAME TO %I', role, 'store_dropped_' || id);
		END IF;
END
$$;
COMMENT ON FUNCTION store_internal.retire_role IS
	'drop a role that the cluster no longer has, or else disable it';

-- "login" is null if the cluster has no such role, and "id" also if it is the host's.
CREATE OR REPLACE FUNCTION store_internal.sync_role(role text, id text, login text, kinds text[])
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	existing oid := to_regrole(quote_ident(role));
	own text := (SELECT ltrim(mark, '-') FROM store_internal.marked_roles
		WHERE oid = existing AND mark <> 'group');
BEGIN
	IF own IS NOT NULL AND own IS DISTINCT FROM id THEN
		PERFORM store_internal.retire_role(role, own, login IS NOT NULL);
	END IF;
	IF to_regrole(quote_ident(role)) IS NULL THEN
		IF login = 'host' AND own IS NULL THEN
			RAISE 'it does not exist here; create it, or call store.drop_role()'
				USING ERRCODE = 'undefined_object';
		ELSIF id IS NULL THEN
			RETURN;
		END IF;
		EXECUTE format('CREATE ROLE %I', role);
		PERFORM store_internal.mark_role(role, '-' || id);
	ELSIF own IS NULL AND id IS NOT NULL THEN
		kinds := '{}';
	END IF;
	PERFORM store_internal.set_groups(role, kinds);
END
$$;
COMMENT ON FUNCTION store_internal.sync_role IS
	'create or retire a role, and give it the privileges of its replicated grants';

-- The caller then sets the password, in the same transaction.
CREATE OR REPLACE FUNCTION store_internal.sync_login(role text, id text, login text,
	changes_password boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own oid := to_regrole(quote_ident(role));
	own_mark text := (SELECT mark FROM store_internal.marked_roles WHERE oid = own);
	changes text[] := ARRAY(
		SELECT format(CASE WHEN is_wanted THEN 'GRANT %I TO %I' ELSE 'REVOKE %I FROM %I' END,
			rolname, role)
		FROM pg_roles AS r, texteq(rolname, format('store_%s_users', login)) AS is_wanted
		WHERE rolname IN ('store_certificate_users', 'store_password_users') AND is_wanted <>
			EXISTS (SELECT FROM pg_auth_members WHERE (roleid, member) = (r.oid, own)));
	statement text;
BEGIN
	IF ltrim(own_mark, '-') IS DISTINCT FROM id THEN
		RAISE 'this server has its own role of that name; rename that, or call store.adopt_role()'
			USING ERRCODE = 'insufficient_privilege';
	END IF;
	IF own_mark = id AND NOT changes_password AND changes = '{}' THEN
		RETURN;
	END IF;
	IF EXISTS (SELECT FROM pg_roles WHERE pg_has_role(own, oid, 'MEMBER') AND (rolname ^@ 'pg_'
		OR rolsuper OR rolcreaterole OR rolcreatedb OR rolreplication OR rolbypassrls))
	THEN
		RAISE 'the cluster cannot change its login while it has special attributes, owns this'
			' database, or belongs to a predefined role here'
			USING ERRCODE = 'insufficient_privilege';
	END IF;
	FOREACH statement IN ARRAY changes LOOP
		EXECUTE statement;
	END LOOP;
	IF own_mark <> id THEN
		EXECUTE format('ALTER ROLE %I LOGIN', role);
		PERFORM store_internal.mark_role(role, id);
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.sync_login IS
	'let a role of the cluster log in, unless that would give away other privileges';

-- For store.export_access(): a policy can name the role before this server has its record.
CREATE OR REPLACE FUNCTION store_internal.reserve_role(role text, id text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF to_regrole(quote_ident(role)) IS NULL THEN
		EXECUTE format('CREATE ROLE %I', role);
		PERFORM store_internal.mark_role(role, '-' || id);
	ELSIF role NOT IN (SELECT name FROM store_internal.marked_roles) THEN
		PERFORM store_internal.mark_role(role, id);
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.reserve_role IS
	'create a role of the cluster ahead of the access worker, or hand over an existing one';

CREATE OR REPLACE FUNCTION store.adopt_role(role text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	id text;
BEGIN
	IF current_setting('is_superuser') <> 'on' THEN
		RAISE 'permission denied to call store.adopt_role()'
			USING ERRCODE = 'insufficient_privilege', DETAIL = 'Only superusers can adopt roles.';
	END IF;
	PERFORM store.barrier();
	id := (SELECT r.id FROM store.roles AS r WHERE name = role AND login <> 'host');
	IF id IS NULL THEN
		RAISE 'the cluster does not manage a role "%"', role USING ERRCODE = 'undefined_object',
			HINT = 'Call store.put_role() with adopt => true first.';
	END IF;
	PERFORM store_internal.reserve_role(role, id);
END
$$;
COMMENT ON FUNCTION store.adopt_role IS
	'let the cluster manage this server''s own role of that name';

/* schema/export_access.sql */
-- Copying the roles and grants that are not replicated to another member.  The access worker has
-- the credentials and the groups of the others, but a custom policy can name those too.

CREATE OR REPLACE VIEW store_internal.granted_privileges AS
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
CREATE OR REPLACE VIEW store_internal.granted_roles WITH (security_barrier) AS
	WITH RECURSIVE granted (oid) AS (
		SELECT grantee FROM store_internal.granted_privileges
		UNION SELECT unnest(polroles) FROM pg_policy JOIN pg_class AS c ON c.oid = polrelid
			WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = 'store')
		UNION SELECT member FROM pg_auth_members JOIN granted ON roleid = granted.oid)
	SELECT oid, rolname,
		CASE WHEN mark IS NOT NULL THEN NULL
			WHEN starts_with(rolpassword, 'SCRAM-')
			OR (SELECT rolsuper FROM pg_authid WHERE rolname = current_user)
			THEN rolpassword END AS verifier, mark
	FROM pg_authid JOIN granted USING (oid) LEFT JOIN store_internal.marked_roles USING (oid)
	WHERE (mark IS NULL OR mark ~ '^[0-9a-f]+$') AND NOT rolsuper
		AND EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store_internal.granted_roles IS
	'roles with access to the store, except superusers, to be copied to another member';

-- VOLATILE, because joining truncates store.raft_state, which an older snapshot then sees empty.
CREATE OR REPLACE FUNCTION store.export_access
(
	OUT kind text,
	OUT name text,
	OUT statement text,
	OUT undo text
)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
SET timezone = 'UTC'
SET datestyle = 'ISO'
SET bytea_output = 'hex'
SET standard_conforming_strings = on
SET quote_all_identifiers = off
AS $$
DECLARE
	roles oid[] := ARRAY(SELECT oid FROM store_internal.granted_roles);
	managed oid[] := ARRAY(SELECT oid FROM store_internal.granted_roles WHERE mark IS NOT NULL);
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
	WHERE r.rolname !~ '^pg_' AND oid <> ALL (managed) ORDER BY 2;

	RETURN QUERY
	SELECT 'role', rolname::text,
		format('SELECT store_internal.reserve_role(%L, %L)', rolname, mark), NULL
	FROM store_internal.granted_roles WHERE mark IS NOT NULL ORDER BY 2;

	-- Memberships have the options INHERIT and SET since PostgreSQL 16.
	RETURN QUERY
	SELECT DISTINCT 'membership', r.rolname::text,
		format('GRANT %s TO %I', roleid::regrole, r.rolname) || coalesce(' WITH ' || nullif(
			concat_ws(', ', CASE WHEN admin_option THEN 'ADMIN OPTION' END,
				'INHERIT ' || nullif(to_jsonb(m) ->> 'inherit_option', rolinherit::text),
				'SET ' || nullif(to_jsonb(m) ->> 'set_option', 'true')), ''), ''),
		format('REVOKE %s FROM %I', roleid::regrole, r.rolname)
	FROM pg_auth_members AS m JOIN pg_roles AS r ON r.oid = member
	WHERE ARRAY[roleid, member] <@ roles AND NOT (member = ANY (managed)
		AND roleid::regrole::text IN ('store_certificate_users', 'store_password_users'))
	ORDER BY 2, 3;

	-- A role chooses its own settings, so their text appears only in literals, and a value that
	-- the other member refuses causes only a warning.  ALTER ROLE would quote a list as one item.
	-- FROM CURRENT stores it unchanged, but puts the role's search_path into effect meanwhile,
	-- so all names are qualified.  It would also require tablespaces to exist, so their list is
	-- split as pg_dumpall does.  The database may have another name on the other member.
	--
	-- contrib/storectl/storectl/access.py has a copy of this query for members at version 0.2.
	RETURN QUERY
	SELECT 'setting', r.rolname::text,
		format('DO %L', format('DECLARE saved pg_catalog.text; BEGIN %s;'
			' EXCEPTION WHEN invalid_parameter_value OR active_sql_transaction THEN'
			' RAISE WARNING ''could not copy setting "%%" of role "%%": %%'', %L, %L, SQLERRM; END',
			CASE WHEN setting IN ('search_path', 'local_preload_libraries',
					'session_preload_libraries')
				THEN format('saved := pg_catalog.current_setting(%1$L);'
					' PERFORM pg_catalog.set_config(%1$L, %2$L, true); %3$s%4$L);'
					' PERFORM pg_catalog.set_config(%1$L, saved, true)',
					setting, value, head, format(' SET %s FROM CURRENT', parameter))
				ELSE format('%s%L)', head, format(' SET %s = %s', parameter, literals)) END,
			setting, r.rolname)),
		format('DO %L', format('BEGIN %s%L); END', head, ' RESET ' || parameter))
	FROM pg_db_role_setting JOIN pg_roles AS r ON r.oid = setrole,
		unnest(setconfig) WITH ORDINALITY AS entry,
		split_part(entry.entry, '=', 1) AS setting,
		substr(entry.entry, length(setting) + 2) AS value,
		array_to_string(ARRAY(SELECT quote_ident(string_to_table(setting, '.'))), '.') AS parameter,
		format('EXECUTE pg_catalog.concat(%L, %s', format('ALTER ROLE %I', r.rolname),
			CASE WHEN setdatabase <> 0 THEN
				''' IN DATABASE '', pg_catalog.quote_ident(pg_catalog.current_database()), '
			END) AS head,
		coalesce((SELECT string_agg(quote_literal(
					coalesce(replace(item[1], '""', '"'), lower(item[2] COLLATE "C"))), ', ')
				FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^\s,"][^\s,]*)', 'g') AS item
				WHERE setting = 'temp_tablespaces'), quote_literal(value)) AS literals
	WHERE setrole = ANY (roles) AND setting <> 'store.cluster_role'
		AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
	ORDER BY 2, setdatabase, ordinality;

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

/* schema/default_privileges.sql */
-- New objects grant nothing to PUBLIC, or to the roles that default privileges name.  The script
-- that includes this file lists the objects that are not new in store_internal.old_objects.

DO $$
DECLARE
	statement text;
BEGIN
	FOR statement IN
		WITH members AS (
			SELECT classid, objid FROM pg_depend, pg_extension AS e
			WHERE extname = 'store' AND deptype = 'e'
				AND (refclassid, refobjid) = (e.tableoid, e.oid)
			UNION SELECT 'pg_namespace'::regclass, 'store'::regnamespace
			EXCEPT TABLE store_internal.old_objects)
		SELECT DISTINCT format('REVOKE ALL ON %s %s FROM %s', class,
			(pg_identify_object(classid, objid, 0)).identity,
			coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
		FROM (SELECT 'SCHEMA', tableoid, oid, nspowner, nspacl FROM pg_namespace
			UNION ALL
			SELECT 'ROUTINE', tableoid, oid, proowner, coalesce(proacl, acldefault('f', proowner))
				FROM pg_proc
			UNION ALL
			SELECT 'TABLE', tableoid, oid, relowner, relacl FROM pg_class
			UNION ALL
			SELECT 'TYPE', tableoid, oid, typowner, coalesce(typacl, acldefault('T', typowner))
				FROM pg_type
				WHERE typelem = 0
					AND typrelid NOT IN (SELECT oid FROM pg_class WHERE relkind <> 'c')
			) AS object (class, classid, objid, owner, acl)
		JOIN members USING (classid, objid), aclexplode(acl)
		WHERE grantee <> owner
	LOOP
		EXECUTE statement;
	END LOOP;
END
$$;
DROP TABLE store_internal.old_objects;

------------------------------------------------------------------------------
-- Grant each new object to the roles that could use its predecessors.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.execute_outside_extension(statement text)
RETURNS void
LANGUAGE C VOLATILE STRICT
AS 'MODULE_PATHNAME', 'store_execute_outside_extension';

DO $$
DECLARE
	added record;
BEGIN
	FOR added IN
		SELECT format('GRANT %s TO %s%s', privilege,
				coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
				CASE WHEN bool_or(is_grantable) THEN ' WITH GRANT OPTION' END) AS statement,
			grantee = 'pg_monitor'::regrole AS is_initial
		FROM (VALUES
				('EXECUTE ON FUNCTION store_internal.lock_row',
					ARRAY['ROUTINE store_internal.pending_resources()']),
				('EXECUTE ON FUNCTION store.purge', ARRAY['ROUTINE store.compact(bigint)']),
				('EXECUTE ON FUNCTION store_internal.has_purged',
					ARRAY['ROUTINE store.is_purged(bigint)']),
				('EXECUTE ON PROCEDURE store.listen',
					ARRAY['ROUTINE store.wait_for(bigint,interval)']),
				('EXECUTE ON FUNCTION store.member_state',
					ARRAY['ROUTINE store.health()', 'TABLE store.status']),
				('SELECT ON store.problems',
					ARRAY['ROUTINE store.health()', 'TABLE store.status']),
				('SELECT ON store.integrity, store.damage_log',
					ARRAY['ROUTINE store.health()', 'TABLE store.status']),
				('EXECUTE ON FUNCTION store_internal.integrity_status, store_internal.damage_cases',
					ARRAY['ROUTINE store.health()', 'TABLE store.status']),
				('SELECT ON store.roles, store.grants, store.revoked_certificates',
					ARRAY['TABLE store.member_config']),
				('EXECUTE ON FUNCTION store.await_access, store.public_key,'
					' store_internal.cluster_roles, store_internal.cluster_grants,'
					' store_internal.revoked_certificates', ARRAY['TABLE store.member_config']),
				('EXECUTE ON FUNCTION store.check_integrity',
					ARRAY['ROUTINE store.barrier()',
						'ROUTINE store_internal.raft_digest(bigint,bigint)']),
				('EXECUTE ON FUNCTION store_internal.raft_approve_repair',
					ARRAY['ROUTINE store_internal.raft_evict(pg_catalog.uuid,pg_catalog.text,'
						'pg_catalog.text,pg_catalog.text)']),
				('EXECUTE ON FUNCTION store_internal.compare_members',
					ARRAY['ROUTINE store_internal.former_compare_members(pg_catalog.jsonb)'])
			) AS successor (privilege, predecessors)
		JOIN store_internal.granted_privileges
			ON object = ANY (predecessors) AND privilege_type IN ('EXECUTE', 'SELECT')
		-- GRANT ON ALL TABLES alone does not make store.status readable.
		WHERE privilege_type = 'EXECUTE'
			OR has_function_privilege(grantee, 'store_internal.node_status()', 'EXECUTE')
		GROUP BY privilege, grantee
		-- A GRANT within the extension records the object's whole ACL as its initial one.
		ORDER BY is_initial DESC, statement
	LOOP
		IF added.is_initial THEN
			EXECUTE added.statement;
		ELSE
			PERFORM store_internal.execute_outside_extension(added.statement);
		END IF;
	END LOOP;
END
$$;

DROP FUNCTION store_internal.former_compare_members, store_internal.execute_outside_extension;

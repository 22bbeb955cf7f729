/* Generated from sql/store--0.2--0.3.sql.in; do not edit. */

-- complain if script is sourced in psql, rather than via ALTER EXTENSION
\echo Use "ALTER EXTENSION store UPDATE TO '0.3'" to load this file. \quit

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

CREATE TABLE store_internal.old_objects AS
	SELECT classid, objid FROM pg_depend
	WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
		AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'store')
	UNION SELECT 'pg_namespace'::regclass, 'store'::regnamespace;

DROP FUNCTION store_internal.grant_added;
DROP VIEW store_internal.added_privileges;

-- Make way for the new signatures.  Dropping the public functions would drop users' views.
ALTER FUNCTION store.history_start SET SCHEMA store_internal;
ALTER FUNCTION store.revision_at SET SCHEMA store_internal;
ALTER FUNCTION store.objects_at(bigint, text) SET SCHEMA store_internal;
ALTER FUNCTION store.objects_at(timestamptz, text) SET SCHEMA store_internal;
ALTER FUNCTION store.objects_at(text, text) SET SCHEMA store_internal;
ALTER FUNCTION store.retain SET SCHEMA store_internal;
ALTER FUNCTION store_internal.retention RENAME TO former_retention;

-- The files that changed since 0.2, in the order of the installation script.

/* schema/value_statistics.sql */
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

/* schema/objects.sql */
-- Kubernetes objects of all origins.  A row of store.keys is decoded only when its object is read.
-- An API server's prefix begins with a slash, so a key under "sql/" is no object of one.  It is
-- left out, because it would pass for a SQL resource.

-- Leakproof: it reports a malformed value in its result, and raises no error about the content.
CREATE OR REPLACE FUNCTION store.decode
(
	value bytea,
	revision bigint DEFAULT NULL,
	api_group text DEFAULT NULL,
	version text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	name text DEFAULT NULL
)
RETURNS jsonb
LANGUAGE C IMMUTABLE LEAKPROOF PARALLEL SAFE COST 1000
AS 'MODULE_PATHNAME', 'store_decode';
COMMENT ON FUNCTION store.decode IS
	'the object in a value of store.keys, from the protobuf or JSON of an API server';

CREATE OR REPLACE VIEW store.objects WITH (security_invoker) AS
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at,
		'sql'::text COLLATE "C" AS origin, NULL::bytea AS key
	FROM store.resources
	UNION ALL
	SELECT api_group, kind_version, kind, namespace, name,
		store.decode(value, mod_revision, api_group, kind_version, kind, namespace, name),
		uid, create_revision, mod_revision, generation, labels, NULL, origin, key
	FROM store.keys
	WHERE kind IS NOT NULL AND origin <> 'sql';
COMMENT ON VIEW store.objects IS
	'every Kubernetes object, written by SQL or by an API server';

-- The state after a change of a key is in the row if that is still of this revision, and
-- else in the next change of the key.
CREATE OR REPLACE VIEW store.object_events WITH (security_invoker) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name, object, reason,
		at, ordinal, previous_version, 'sql'::text COLLATE "C" AS origin
	FROM store.events
	UNION ALL
	SELECT e.revision, CASE WHEN e.deleted THEN 'DELETED' WHEN e.previous_value IS NULL
			THEN 'ADDED' ELSE 'MODIFIED' END COLLATE "C",
		e.api_group, e.kind_version, e.kind, e.namespace, e.name,
		store.decode(CASE WHEN e.deleted THEN e.previous_value
				ELSE coalesce(k.value, n.previous_value) END,
			e.revision, e.api_group, e.kind_version, e.kind, e.namespace, e.name),
		NULL, e.at, e.ordinal, e.previous_mod_revision, e.origin
	FROM store.key_events AS e
	LEFT JOIN store.keys AS k ON k.key = e.key AND k.mod_revision = e.revision
	LEFT JOIN LATERAL (SELECT previous_value FROM store.key_events AS next
			WHERE next.key = e.key AND next.revision > e.revision
			ORDER BY next.revision LIMIT 1) AS n
		ON k.key IS NULL AND NOT e.deleted
	WHERE e.kind IS NOT NULL AND e.origin <> 'sql';
COMMENT ON VIEW store.object_events IS
	'the default history of store.objects: each change, with the object after it';

CREATE OR REPLACE VIEW store.object_states WITH (security_invoker) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name, previous, reason,
		at, ordinal, previous_version, 'sql'::text COLLATE "C" AS origin
	FROM store.states
	UNION ALL
	SELECT revision, CASE WHEN deleted THEN 'DELETED' WHEN previous_value IS NULL
			THEN 'ADDED' ELSE 'MODIFIED' END COLLATE "C",
		api_group, kind_version, kind, namespace, name,
		store.decode(previous_value, previous_mod_revision, api_group, kind_version, kind,
			namespace, name),
		NULL, at, ordinal, previous_mod_revision, origin
	FROM store.key_events
	WHERE kind IS NOT NULL AND origin <> 'sql';
COMMENT ON VIEW store.object_states IS 'the state before each change in store.object_events';

CREATE OR REPLACE FUNCTION store.quantity(quantity text)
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

/* schema/reads.sql */
-- Reads and watches.

CREATE OR REPLACE FUNCTION store.get
(
	kind text,
	name text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	resource_version bigint DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_get';
COMMENT ON FUNCTION store.get IS
	'a resource, or null, now or as it was at a resource version;'
	' linearizable unless store.read_consistency is local';

CREATE OR REPLACE FUNCTION store.diff
(
	object jsonb,
	field_manager text,
	subresource text DEFAULT NULL,
	OUT path text,
	OUT stored jsonb,
	OUT applied jsonb,
	OUT owners text[]
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_diff';
COMMENT ON FUNCTION store.diff IS 'the fields that a forced apply would change, and their owners';

CREATE OR REPLACE FUNCTION store.list
(
	kind text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS SETOF jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_list';
COMMENT ON FUNCTION store.list IS
	'resources of a kind in the order of their keys; a null namespace means all';

CREATE OR REPLACE FUNCTION store.list_page
(
	kind text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	"limit" integer DEFAULT NULL,
	continue text DEFAULT NULL,
	resource_version bigint DEFAULT NULL,
	resource_version_match text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_list_page';
COMMENT ON FUNCTION store.list_page IS
	'a page of a list, as a Kubernetes List; the list is that of one index, now or in the past';

CREATE OR REPLACE FUNCTION store.export()
RETURNS SETOF jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_export';
COMMENT ON FUNCTION store.export IS
	'every resource at one index, then every key of etcd clients, for store.import();'
	' an error if the role may not read all of them';

CREATE OR REPLACE FUNCTION store.matches
(
	object jsonb,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL
)
RETURNS boolean
LANGUAGE C IMMUTABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_matches';
COMMENT ON FUNCTION store.matches IS
	'would store.list() with these selectors return this object?';

CREATE OR REPLACE FUNCTION store.barrier()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_barrier';
COMMENT ON FUNCTION store.barrier IS
	'after it returns, queries on this node see every write acknowledged anywhere before the call';

CREATE OR REPLACE FUNCTION store.wait_for
(
	resource_version bigint,
	timeout interval DEFAULT NULL
)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_wait_for';
COMMENT ON FUNCTION store.wait_for IS
	'wait until this node has applied a resource version; returns how far it is';

CREATE OR REPLACE FUNCTION store.watch
(
	since bigint,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	"limit" integer DEFAULT NULL,
	timeout interval DEFAULT '0',
	origin text DEFAULT NULL,
	OUT type text,
	OUT resource_version bigint,
	OUT api_group text,
	OUT version text,
	OUT kind text,
	OUT namespace text,
	OUT name text,
	OUT object jsonb
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_watch';
COMMENT ON FUNCTION store.watch IS
	'changes after a resource version (0: the current state) for a comma-separated list of'
	' kinds, followed by a BOOKMARK to resume from';

-- A function of its own, because more columns would break the callers of store.watch().
CREATE OR REPLACE FUNCTION store.watch_events
(
	since bigint,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	label_selector text DEFAULT NULL,
	field_selector text DEFAULT NULL,
	"limit" integer DEFAULT NULL,
	timeout interval DEFAULT '0',
	origin text DEFAULT NULL,
	OUT type text,
	OUT resource_version bigint,
	OUT api_group text,
	OUT version text,
	OUT kind text,
	OUT namespace text,
	OUT name text,
	OUT object jsonb,
	OUT origin text,
	OUT ordinal integer,
	OUT last boolean
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_watch';
COMMENT ON FUNCTION store.watch_events IS
	'store.watch(), with the origin of each change, its position in its transaction, and'
	' whether it is the last of those returned';

/* schema/writable_resources.sql */
-- INSERT, UPDATE and DELETE of resources.  The trigger collects the writes, and COMMIT proposes
-- them as one entry of the Raft log.

CREATE OR REPLACE FUNCTION store_internal.pending_resources()
RETURNS TABLE (api_group text, version text, kind text, namespace text, name text, object jsonb,
	uid uuid, create_revision bigint, resource_version bigint, generation bigint, labels jsonb,
	expires_at timestamptz, owners jsonb)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 10
AS 'MODULE_PATHNAME', 'store_pending_resources';
COMMENT ON FUNCTION store_internal.pending_resources IS
	'the rows that this transaction has written; a deleted one has no object';

-- The condition stands outside the union, so that a join can still use the table's indexes.
CREATE OR REPLACE VIEW store.writable_resources WITH (security_invoker) AS
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at, owners
	FROM (SELECT *, false AS is_pending FROM store.resources
		UNION ALL
		SELECT *, true FROM store_internal.pending_resources()) AS resource
	WHERE CASE WHEN is_pending THEN object IS NOT NULL
		ELSE (api_group, version, kind, coalesce(namespace, ''), name) NOT IN (
			SELECT api_group, version, kind, coalesce(namespace, ''), name
			FROM store_internal.pending_resources()) END;
COMMENT ON VIEW store.writable_resources IS
	'store.resources with this transaction''s writes, which take effect at COMMIT';

CREATE OR REPLACE FUNCTION store_internal.write_row()
RETURNS trigger
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_write_row';
COMMENT ON FUNCTION store_internal.write_row IS 'collects the writes to store.writable_resources';

CREATE OR REPLACE TRIGGER write_row
	INSTEAD OF INSERT OR UPDATE OR DELETE ON store.writable_resources
	FOR EACH ROW EXECUTE FUNCTION store_internal.write_row();

/* schema/read_access.sql */
-- What a role can read, and where it is notified of changes.

CREATE OR REPLACE FUNCTION store.read_access
(
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	api_group text DEFAULT NULL,
	origin text DEFAULT NULL
)
RETURNS text
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_read_access';
COMMENT ON FUNCTION store.read_access IS
	'how much of a scope the current role may read: all, some or none';

CREATE OR REPLACE FUNCTION store.channel
(
	api_group text DEFAULT NULL,
	kind text DEFAULT NULL,
	namespace text DEFAULT NULL,
	origin text DEFAULT 'sql',
	all_origins boolean DEFAULT false
)
RETURNS text
LANGUAGE C IMMUTABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_channel';
COMMENT ON FUNCTION store.channel IS
	'the LISTEN channel for the scope of store.grant_read() with the same arguments';

/* schema/retention.sql */
-- Retention rules, and the history including retained rows; see src/storage/retention.h.

-- The state machine trims each origin's rows through these.
CREATE INDEX IF NOT EXISTS retained_key_events_origin ON store.retained_key_events
	(origin, revision, ordinal);
CREATE INDEX IF NOT EXISTS retained_key_events_kind_origin ON store.retained_key_events
	(kind, origin, revision, ordinal);

CREATE OR REPLACE FUNCTION store_internal.history_floor()
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_history_floor';
COMMENT ON FUNCTION store_internal.history_floor IS
	'compaction revision in the snapshot of the statement';

-- Compacted rows linger in the segments and must not appear twice.  IS TRUE keeps the planner
-- from choosing an index for that condition, which nearly all rows meet.
CREATE OR REPLACE VIEW store.event_history WITH (security_invoker) AS
	SELECT resource_version, ordinal, at, type, api_group, version, kind, namespace, name,
		object
	FROM (SELECT *, false AS retained FROM store.events
		UNION ALL SELECT *, true FROM store.retained_events) AS e
	WHERE retained OR (resource_version > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.event_history IS
	'store.events above the compaction revision, and store.retained_events';

CREATE OR REPLACE VIEW store.state_history WITH (security_invoker) AS
	SELECT resource_version, ordinal, at, type, api_group, version, kind, namespace, name,
		previous, previous_version
	FROM (SELECT *, false AS retained FROM store.states
		UNION ALL SELECT *, true FROM store.retained_states) AS e
	WHERE retained OR (resource_version > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.state_history IS
	'store.states above the compaction revision, and store.retained_states';

CREATE OR REPLACE VIEW store.key_history WITH (security_invoker) AS
	SELECT revision, ordinal, key, deleted, at, previous_value, previous_create_revision,
		previous_mod_revision, previous_version, previous_lease,
		origin, api_group, kind_version, kind, namespace, name
	FROM (SELECT *, false AS retained FROM store.key_events
		UNION ALL SELECT *, true FROM store.retained_key_events) AS e
	WHERE retained OR (revision > (SELECT store_internal.history_floor())) IS TRUE;
COMMENT ON VIEW store.key_history IS
	'store.key_events above the compaction revision, and store.retained_key_events';

CREATE OR REPLACE FUNCTION store.retain
(
	kind text,
	duration interval,
	max_size text DEFAULT '1GB',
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
	IF max_size IS NULL THEN
		RAISE 'argument "max_size" must not be null' USING ERRCODE = 'null_value_not_allowed';
	ELSIF num_nonnulls(kind, origin, except_kinds) = 0 THEN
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

CREATE OR REPLACE FUNCTION store_internal.retention()
RETURNS TABLE (kind text, duration interval, max_bytes bigint, bytes bigint,
	start_time timestamptz, start_revision bigint, origin text, except_kinds text[],
	is_met boolean, unmet_origins text[])
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 10
AS 'MODULE_PATHNAME', 'store_retention';
COMMENT ON FUNCTION store_internal.retention IS 'the rows of store.retention';

CREATE OR REPLACE VIEW store.retention AS SELECT * FROM store_internal.retention();
COMMENT ON VIEW store.retention IS 'the rules of store.retain(), and the history kept under each';
COMMENT ON COLUMN store.retention.kind IS 'kind, in any API group; null for all kinds';
COMMENT ON COLUMN store.retention.duration IS 'time limit; null while a removed rule is cleaned up';
COMMENT ON COLUMN store.retention.max_bytes IS 'size limit for each origin';
COMMENT ON COLUMN store.retention.bytes IS
	'uncompressed size below the compaction revision, of all its origins';
COMMENT ON COLUMN store.retention.start_time IS
	'earliest time that can be queried in all its origins';
COMMENT ON COLUMN store.retention.start_revision IS
	'earliest revision that can be queried in all its origins';
COMMENT ON COLUMN store.retention.origin IS 'origin; null for each origin';
COMMENT ON COLUMN store.retention.except_kinds IS 'kinds that a rule for all kinds leaves out';
COMMENT ON COLUMN store.retention.is_met IS
	'false if the size limit has deleted history that is within the duration';
COMMENT ON COLUMN store.retention.unmet_origins IS 'readable origins in which that has happened';

-- With row security off, a role that cannot see every row gets an error and not "true".
CREATE OR REPLACE FUNCTION store.is_purged(revision bigint)
RETURNS boolean
LANGUAGE sql VOLATILE STRICT
SET search_path = pg_catalog, pg_temp
SET row_security = off
AS $$
	SELECT first_index > $1 AND NOT EXISTS (
		SELECT FROM store.events AS e WHERE e.resource_version <= $1
		UNION ALL SELECT FROM store.retained_events AS e WHERE e.resource_version <= $1
		UNION ALL SELECT FROM store.key_events AS e WHERE e.revision <= $1
		UNION ALL SELECT FROM store.retained_key_events AS e WHERE e.revision <= $1)
	FROM store.status
$$;
COMMENT ON FUNCTION store.is_purged IS
	'whether the history and Raft log of this member have nothing up to a revision';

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
	to_timestamp(substring(record, '"gap_since": ' || seconds)::float8) AS gap_since
FROM (SELECT key, mod_revision, encode(substring(value FOR 8192), 'escape') AS record,
		'([0-9]{10}(?:[.][0-9]{1,6})?)' AS seconds
	FROM store.keys WHERE key > 'store/mirror:' AND key < 'store/mirror;' OFFSET 0) AS k;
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

CREATE OR REPLACE VIEW store.mirror_gaps WITH (security_barrier) AS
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
	'cause of the gap, such as initial copy, relist or stalled';
COMMENT ON COLUMN store.mirror_gaps.since IS 'start of the gap; null for the initial copy';
COMMENT ON COLUMN store.mirror_gaps.until IS 'end of the gap; null while it lasts';
COMMENT ON COLUMN store.mirror_gaps.revisions IS 'affected revisions of the store';

-- An API mirror keeps each kind's position under its checkpoint, a zero byte and "kinds/".
CREATE OR REPLACE VIEW store.mirror_kinds WITH (security_barrier) AS
SELECT encode(prefix, 'escape') AS prefix, field[1] AS api_group, field[2] AS kind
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
	FOR gap IN SELECT DISTINCT ON (prefix) *, count(*) OVER (PARTITION BY prefix) AS total
		FROM store.mirror_gaps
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

/* schema/quotas.sql */
-- Usage and quotas by key prefix; see src/storage/key_quota.h.

CREATE OR REPLACE FUNCTION store.set_quota
(
	prefix bytea,
	max_keys bigint DEFAULT NULL,
	max_size text DEFAULT NULL
)
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_set_quota';
COMMENT ON FUNCTION store.set_quota IS
	'count the etcd keys with a prefix, and replace their limits; null sets no limit';

CREATE OR REPLACE FUNCTION store.remove_quota(prefix bytea)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_remove_quota';
COMMENT ON FUNCTION store.remove_quota IS 'remove a quota, and return whether it existed';

CREATE OR REPLACE FUNCTION store_internal.quotas()
RETURNS TABLE (prefix text, keys bigint, max_keys bigint, bytes bigint, max_bytes bigint,
	is_nearly_full boolean)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_quotas';
COMMENT ON FUNCTION store_internal.quotas IS 'the rows of store.quotas';

CREATE OR REPLACE VIEW store.quotas AS SELECT * FROM store_internal.quotas();
COMMENT ON VIEW store.quotas IS 'the prefixes of store.set_quota(), with their usage and limits';
COMMENT ON COLUMN store.quotas.prefix IS 'key prefix, in the escape format of bytea';
COMMENT ON COLUMN store.quotas.keys IS 'number of keys with the prefix';
COMMENT ON COLUMN store.quotas.max_keys IS 'limit of that; null if there is none';
COMMENT ON COLUMN store.quotas.bytes IS 'uncompressed size of those keys and their values';
COMMENT ON COLUMN store.quotas.max_bytes IS 'limit of that; null if there is none';
COMMENT ON COLUMN store.quotas.is_nearly_full IS 'whether 90% of either limit is used';

/* schema/history.sql */
-- History queries.  All run with the caller's privileges and the statement's snapshot.
-- SQL-standard bodies are bound at creation, so they depend on neither search_path nor
-- USAGE on store_internal.

CREATE OR REPLACE FUNCTION store.history_start(kind text DEFAULT NULL, origin text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_history_start';
COMMENT ON FUNCTION store.history_start IS
	'earliest time that history queries accept on this member, optionally for a kind and origin';

CREATE OR REPLACE FUNCTION store.revision_at(at timestamptz, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_at';
COMMENT ON FUNCTION store.revision_at IS
	'revision that was current at a time, optionally for a kind and origin';

CREATE OR REPLACE FUNCTION store_internal.revision_since(since timestamptz, kind text, origin text)
RETURNS bigint
LANGUAGE C STABLE PARALLEL RESTRICTED COST 10000
AS 'MODULE_PATHNAME', 'store_revision_since';
COMMENT ON FUNCTION store_internal.revision_since(timestamptz, text, text) IS
	'like store.revision_at, but accepts any time if the history was never compacted';

CREATE OR REPLACE FUNCTION store_internal.check_revision(revision bigint, kind text, origin text,
	warn boolean)
RETURNS text[]
LANGUAGE C STABLE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'store_check_revision';
COMMENT ON FUNCTION store_internal.check_revision(bigint, text, text, boolean) IS
	'raise an error unless the state at a revision is readable, and return the kinds that it lacks';

-- The caller's conditions reach the indexes only if this is inlined: no STRICT, no SET.
CREATE OR REPLACE FUNCTION store.objects_at(revision bigint, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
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
			FROM store.key_history WHERE kind IS NOT NULL AND origin <> 'sql') AS e
	) AS state
	-- The subqueries evaluate an inlined argument once instead of for each row.
	-- The first check runs, and warns, even if there is no row to compare with the second.
	WHERE (SELECT store_internal.check_revision(revision, objects_at.kind, objects_at.origin, true)
			IS NOT NULL)
		AND (objects_at.kind IS NULL OR state.kind = objects_at.kind)
		AND (objects_at.kind IS NOT NULL OR state.kind <> ALL ((SELECT
			store_internal.check_revision(revision, NULL, objects_at.origin, false))::text[]))
		AND (objects_at.origin IS NULL OR state.origin = objects_at.origin)
		AND (SELECT store_internal.check_mirror_gaps(revision, revision, objects_at.origin))
		AND resource_version <= (SELECT revision) AND replaced > (SELECT revision);
END;
COMMENT ON FUNCTION store.objects_at(bigint, text, text) IS
	'store.objects as of a revision';

CREATE OR REPLACE FUNCTION store.objects_at(at timestamptz, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(store.revision_at(at, kind, origin), kind, origin);
END;
COMMENT ON FUNCTION store.objects_at(timestamptz, text, text) IS
	'store.objects as of a time';

-- Without this overload, an untyped literal would be ambiguous.
CREATE OR REPLACE FUNCTION store.objects_at(at text, kind text DEFAULT NULL,
	origin text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at::timestamptz, kind, origin);
END;
COMMENT ON FUNCTION store.objects_at(text, text, text) IS
	'store.objects as of a time given as a string';

CREATE OR REPLACE FUNCTION store_internal.transitions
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
			$query$, wanted || ' AND kind IS NOT NULL AND origin <> ''sql'''
				' AND ($6 IS NULL OR origin = $6)')
		USING since, until, of_kind, of_namespace, of_name, of_origin;
	END IF;
END
$$;
COMMENT ON FUNCTION store_internal.transitions IS
	'the object before and after each write in a range of revisions';

CREATE OR REPLACE FUNCTION store_internal.changed_fields(before jsonb, after jsonb, whole boolean)
RETURNS TABLE (path text, old_value jsonb, new_value jsonb, manager text)
LANGUAGE C IMMUTABLE PARALLEL SAFE ROWS 3
AS 'MODULE_PATHNAME', 'store_changed_fields';
COMMENT ON FUNCTION store_internal.changed_fields IS
	'the fields that a write changed, or the whole object, without bookkeeping';

CREATE OR REPLACE FUNCTION store.changes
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
	FROM (SELECT * FROM store_internal.revision_since(since, kind, origin) AS low,
				store_internal.revision_since(coalesce(until, 'infinity'), kind, origin) AS high,
				store_internal.check_revision(low, kind, origin, true) AS omitted
			WHERE store_internal.check_mirror_gaps(low, high, origin) OFFSET 0) AS period,
		store_internal.transitions(low, high, kind, namespace, name, origin) AS t,
		store_internal.changed_fields(before, after,
			t.origin <> 'sql' AND after ? 'unreadable') AS field
	WHERE t.kind <> ALL (omitted)
	ORDER BY t.resource_version, t.ordinal, before IS NULL, field.path COLLATE "C";
END;
COMMENT ON FUNCTION store.changes IS
	'one row for each field that changed in a period, oldest first';

/* schema/former_signatures.sql */
-- The signatures of release 0.2, without "origin".  Users' views and functions that were bound to
-- them call them here.  Next to the current ones, they would make calls ambiguous.

CREATE OR REPLACE FUNCTION store_internal.history_start(kind text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE sql STABLE PARALLEL RESTRICTED
BEGIN ATOMIC
	SELECT store.history_start(kind);
END;
COMMENT ON FUNCTION store_internal.history_start(text) IS
	'store.history_start() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.revision_at(at timestamptz, kind text DEFAULT NULL)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL RESTRICTED
BEGIN ATOMIC
	SELECT store.revision_at(at, kind);
END;
COMMENT ON FUNCTION store_internal.revision_at(timestamptz, text) IS
	'store.revision_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.objects_at(revision bigint, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(revision, kind);
END;
COMMENT ON FUNCTION store_internal.objects_at(bigint, text) IS
	'store.objects_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.objects_at(at timestamptz, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at, kind);
END;
COMMENT ON FUNCTION store_internal.objects_at(timestamptz, text) IS
	'store.objects_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.objects_at(at text, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at, kind);
END;
COMMENT ON FUNCTION store_internal.objects_at(text, text) IS
	'store.objects_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.retain(kind text, duration interval,
	max_size text DEFAULT '1GB')
RETURNS void
LANGUAGE sql VOLATILE
BEGIN ATOMIC
	SELECT store.retain(kind, duration, max_size);
END;
COMMENT ON FUNCTION store_internal.retain(text, interval, text) IS
	'store.retain() of release 0.2';

/* schema/etcd_endpoint.sql */
-- Functions through which store-etcd submits its clients' requests, as protobuf messages.

CREATE OR REPLACE FUNCTION store_internal.etcd_call
(
	method text,
	request bytea,
	role text DEFAULT CURRENT_USER
)
RETURNS bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_call';
COMMENT ON FUNCTION store_internal.etcd_call IS
	'a call of etcd''s API with the rights of a role, which the caller must be able to SET;'
	' empty: of store.etcd_anonymous_role;'
	' returns the gRPC status in a byte, and the response or the error';

CREATE OR REPLACE FUNCTION store_internal.etcd_calls(methods text[], requests bytea[], roles text[])
RETURNS SETOF bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_calls';
COMMENT ON FUNCTION store_internal.etcd_calls IS
	'executes a batch of etcd requests, each as its own role (null: the current one);'
	' a PostgreSQL error is byte 255, the SQLSTATE and the message;'
	' a long response has one row per megabyte, each beginning with byte 253';

CREATE OR REPLACE FUNCTION store_internal.etcd_changes
(
	after bigint,
	key bytea DEFAULT NULL,
	range_end bytea DEFAULT NULL,
	max_bytes integer DEFAULT 0,
	timeout interval DEFAULT '0',
	OUT revision bigint,
	OUT deleted boolean,
	OUT kv bytea,
	OUT prev_kv bytea
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_changes';
COMMENT ON FUNCTION store_internal.etcd_changes IS
	'changes of keys after a revision, or the next one;'
	' the last row says how far they are complete';

CREATE OR REPLACE FUNCTION store_internal.etcd_snapshot(role text)
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_etcd_snapshot';
COMMENT ON FUNCTION store_internal.etcd_snapshot IS
	'the responses to an etcd client''s Snapshot request';

/* schema/column_comments.sql */
-- Descriptions of the columns of the data tables, and of the relations that repeat these columns.

COMMENT ON COLUMN store.resources.api_group IS
	'the part of apiVersion before the slash; empty for the core group';
COMMENT ON COLUMN store.resources.version IS 'the version part of apiVersion';
COMMENT ON COLUMN store.resources.kind IS 'as in the object';
COMMENT ON COLUMN store.resources.namespace IS 'null for cluster-scoped objects';
COMMENT ON COLUMN store.resources.name IS 'metadata.name';
COMMENT ON COLUMN store.resources.object IS 'the object, with server-managed metadata';
COMMENT ON COLUMN store.resources.uid IS 'metadata.uid';
COMMENT ON COLUMN store.resources.create_revision IS 'the resource version at which it was created';
COMMENT ON COLUMN store.resources.resource_version IS
	'metadata.resourceVersion: the log index of its last change';
COMMENT ON COLUMN store.resources.generation IS
	'metadata.generation: counts changes of spec; for registered kinds, as in Kubernetes';
COMMENT ON COLUMN store.resources.labels IS
	'metadata.labels, for the index; null if there are none';
COMMENT ON COLUMN store.resources.owners IS
	'uids of its owners, and its own while its deletion waits for what depends on it; null if'
	' there are none';
COMMENT ON COLUMN store.resources.expires_at IS 'when its time to live ends; null if it does not';

COMMENT ON COLUMN store.events.resource_version IS 'the log index of the change';
COMMENT ON COLUMN store.events.type IS 'ADDED, MODIFIED or DELETED';
COMMENT ON COLUMN store.events.api_group IS 'as in store.resources';
COMMENT ON COLUMN store.events.version IS 'as in store.resources';
COMMENT ON COLUMN store.events.kind IS 'as in store.resources';
COMMENT ON COLUMN store.events.namespace IS 'as in store.resources';
COMMENT ON COLUMN store.events.name IS 'as in store.resources';
COMMENT ON COLUMN store.events.object IS 'the object after the change; for DELETED its last state';
COMMENT ON COLUMN store.events.reason IS 'reason given by the write';
COMMENT ON COLUMN store.events.at IS 'time of the request, by the receiving member''s clock';
COMMENT ON COLUMN store.events.ordinal IS 'position among the changes of one transaction, from 0';
COMMENT ON COLUMN store.events.previous_version IS
	'the resource version before the change; null if there was none';

COMMENT ON COLUMN store.keys.key IS 'the key, as written by the client';
COMMENT ON COLUMN store.keys.value IS 'the value, as written by the client';
COMMENT ON COLUMN store.keys.create_revision IS 'revision at which it was created';
COMMENT ON COLUMN store.keys.mod_revision IS 'revision of its last change';
COMMENT ON COLUMN store.keys.version IS 'how often it was written since it was created';
COMMENT ON COLUMN store.keys.lease IS 'lease that it belongs to; 0: none';
COMMENT ON COLUMN store.keys.origin IS
	'etcd prefix of the API server; this and the following columns are null for other keys';
COMMENT ON COLUMN store.keys.api_group IS 'as in store.resources';
COMMENT ON COLUMN store.keys.kind_version IS 'the version of its kind, like v1';
COMMENT ON COLUMN store.keys.kind IS 'as in store.resources';
COMMENT ON COLUMN store.keys.namespace IS 'as in store.resources';
COMMENT ON COLUMN store.keys.name IS 'as in store.resources';
COMMENT ON COLUMN store.keys.uid IS 'as in store.resources';
COMMENT ON COLUMN store.keys.generation IS 'as in store.resources';
COMMENT ON COLUMN store.keys.labels IS 'as in store.resources';

COMMENT ON COLUMN store.leases.id IS 'number of the lease';
COMMENT ON COLUMN store.leases.ttl IS 'granted TTL in seconds';
COMMENT ON COLUMN store.leases.granted_at IS 'when it was granted';
COMMENT ON COLUMN store.leases.role IS 'role of the client that asked for it';

COMMENT ON COLUMN store.key_events.revision IS 'revision of the change';
COMMENT ON COLUMN store.key_events.ordinal IS 'position among the changes of that revision';
COMMENT ON COLUMN store.key_events.key IS 'the key that changed';
COMMENT ON COLUMN store.key_events.deleted IS 'whether it was deleted';
COMMENT ON COLUMN store.key_events.at IS 'when the change was proposed';
COMMENT ON COLUMN store.key_events.previous_value IS
	'the value before the change; null if there was no such key';
COMMENT ON COLUMN store.key_events.previous_create_revision IS 'create_revision before the change';
COMMENT ON COLUMN store.key_events.previous_mod_revision IS 'mod_revision before the change';
COMMENT ON COLUMN store.key_events.previous_version IS 'version before the change';
COMMENT ON COLUMN store.key_events.previous_lease IS 'lease before the change';
COMMENT ON COLUMN store.key_events.origin IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.api_group IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.kind_version IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.kind IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.namespace IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.name IS 'as in store.keys';

COMMENT ON COLUMN store.objects.origin IS 'sql, or the etcd prefix of the API server';
COMMENT ON COLUMN store.objects.key IS 'the key in store.keys; null if it was written by SQL';

COMMENT ON COLUMN store.states.previous IS 'the object before the change; null if there was none';

-- A relation comes after those that it repeats.
DO $$
DECLARE
	pair text[];
	statement text;
BEGIN
	FOREACH pair SLICE 1 IN ARRAY '{{states, events}, {objects, resources},
		{writable_resources, resources},
		{object_events, events}, {object_states, states},
		{retained_events, events}, {retained_states, states}, {retained_key_events, key_events},
		{retained_events_all, events}, {retained_events_all, states},
		{event_history, events}, {state_history, states}, {key_history, key_events}}'::text[]
	LOOP
		FOR statement IN
			SELECT format('COMMENT ON COLUMN store.%I.%I IS %L', pair[1], attname,
				col_description(original.attrelid, original.attnum))
			FROM pg_attribute AS copy JOIN pg_attribute AS original USING (attname)
			WHERE copy.attrelid = ('store.' || pair[1])::regclass AND copy.attnum > 0
				AND original.attrelid = ('store.' || pair[2])::regclass
		LOOP
			EXECUTE statement;
		END LOOP;
	END LOOP;
END
$$;
COMMENT ON COLUMN store.object_events.origin IS 'as in store.objects';
COMMENT ON COLUMN store.object_states.origin IS 'as in store.objects';

/* schema/membership.sql */
-- Joining, leaving and recovery.

CREATE OR REPLACE FUNCTION store.join(conninfo text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_join';
COMMENT ON FUNCTION store.join IS
	'enter the cluster of the node at conninfo; returns when this node is a voter';

CREATE OR REPLACE FUNCTION store.rejoin(conninfo text DEFAULT NULL)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_rejoin';
COMMENT ON FUNCTION store.rejoin IS
	'rebuild this member from the rest of its cluster, or from the cluster at conninfo,'
	' keeping grants, policies, indexes and views; returns when it is a voter';

CREATE OR REPLACE FUNCTION store.keep_identity()
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_keep_identity';
COMMENT ON FUNCTION store.keep_identity IS
	'resume a detached node as the same member; it must be the only and most recent instance of'
	' that member';

CREATE OR REPLACE FUNCTION store.restore_as_new_cluster()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_restore_as_new_cluster';
COMMENT ON FUNCTION store.restore_as_new_cluster IS
	'found a new cluster from the data of this detached, unjoined or only member';

CREATE OR REPLACE FUNCTION store.force_new_cluster()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_force_new_cluster';
COMMENT ON FUNCTION store.force_new_cluster IS
	'like store.restore_as_new_cluster(), even if other members serve or have later writes';

CREATE OR REPLACE FUNCTION store.detach(cluster_id uuid)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_detach';
COMMENT ON FUNCTION store.detach IS
	'stop this member of that cluster from voting and serving, and keep its data';

CREATE OR REPLACE FUNCTION store.recover_without_quorum(cluster_id uuid)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_recover_without_quorum';
COMMENT ON FUNCTION store.recover_without_quorum IS
	'found a new cluster from this survivor of a permanent quorum loss';

CREATE OR REPLACE FUNCTION store.leave()
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_leave';
COMMENT ON FUNCTION store.leave IS 'remove this node from its cluster';

CREATE OR REPLACE FUNCTION store.remove_member(name text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_remove_member';
COMMENT ON FUNCTION store.remove_member IS
	'take a member, running or not, out of the cluster';

CREATE OR REPLACE FUNCTION store.promote(name text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_promote';
COMMENT ON FUNCTION store.promote IS
	'wait until a learner has caught up and is a voter';

CREATE OR REPLACE FUNCTION store.transfer_leadership(name text DEFAULT NULL)
RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_transfer_leadership';
COMMENT ON FUNCTION store.transfer_leadership IS 'transfer leadership; returns the new leader';

/* schema/status.sql */
-- The state of this node and its cluster.

CREATE OR REPLACE FUNCTION store_internal.node_status
(
	OUT cluster_id uuid,
	OUT node_id bigint,
	OUT name text,
	OUT state text,
	OUT term bigint,
	OUT leader text,
	OUT first_index bigint,
	OUT last_index bigint,
	OUT commit_index bigint,
	OUT applied_index bigint,
	OUT compacted_revision bigint,
	OUT backlog bigint,
	OUT problem text,
	OUT notified_index bigint,
	OUT protocol integer,
	OUT diverged boolean
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_node_status';
COMMENT ON FUNCTION store_internal.node_status IS 'the row of store.status';

CREATE OR REPLACE VIEW store.status AS
	SELECT cluster_id, node_id, name, state, term, leader,
		first_index, last_index, commit_index, applied_index,
		compacted_revision, backlog, problem, notified_index, protocol, diverged
	FROM store_internal.node_status();
COMMENT ON VIEW store.status IS 'Raft state, log positions and current problem of this node';
COMMENT ON COLUMN store.status.cluster_id IS 'the cluster that this node belongs to';
COMMENT ON COLUMN store.status.node_id IS 'number of this member, given once and never again';
COMMENT ON COLUMN store.status.name IS 'store.node_name';
COMMENT ON COLUMN store.status.state IS
	'leader, follower, candidate, learner, unjoined or detached';
COMMENT ON COLUMN store.status.term IS 'current Raft term';
COMMENT ON COLUMN store.status.leader IS 'its name; null if no leader is known';
COMMENT ON COLUMN store.status.first_index IS 'first entry in the Raft log';
COMMENT ON COLUMN store.status.last_index IS 'last entry in the Raft log';
COMMENT ON COLUMN store.status.commit_index IS 'last entry known to be committed';
COMMENT ON COLUMN store.status.applied_index IS 'last entry applied to the tables';
COMMENT ON COLUMN store.status.compacted_revision IS 'oldest revision from which a watch resumes';
COMMENT ON COLUMN store.status.backlog IS 'committed and not applied, in entries';
COMMENT ON COLUMN store.status.problem IS 'what is wrong, in words; null if nothing is';
COMMENT ON COLUMN store.status.notified_index IS 'last change published to listeners';
COMMENT ON COLUMN store.status.protocol IS
	'the version of the protocol that the cluster uses; null if it is not known';
COMMENT ON COLUMN store.status.diverged IS
	'does this node, or a member that it knows of, differ from the others?';

CREATE OR REPLACE FUNCTION store_internal.member_status
(
	OUT node_id bigint,
	OUT name text,
	OUT conninfo text,
	OUT role text,
	OUT leader boolean,
	OUT match_index bigint,
	OUT lag bigint,
	OUT last_contact timestamptz,
	OUT connected boolean,
	OUT queued_bytes bigint,
	OUT last_error text,
	OUT protocol integer,
	OUT low_on_disk boolean
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_member_status';
COMMENT ON FUNCTION store_internal.member_status IS 'the rows of store.members';

CREATE OR REPLACE VIEW store.members AS
	SELECT node_id, name, conninfo, role, leader, match_index, lag, last_contact,
		connected, queued_bytes, last_error, protocol, low_on_disk
	FROM store_internal.member_status();
COMMENT ON VIEW store.members IS
	'the members of the cluster;'
	' match_index, lag, last_contact, protocol and low_on_disk are known to the leader';
COMMENT ON COLUMN store.members.node_id IS 'number of the member';
COMMENT ON COLUMN store.members.name IS 'its store.node_name';
COMMENT ON COLUMN store.members.conninfo IS 'how the others reach it';
COMMENT ON COLUMN store.members.role IS 'voter or learner';
COMMENT ON COLUMN store.members.leader IS 'does it lead?';
COMMENT ON COLUMN store.members.match_index IS 'last replicated entry; leader only';
COMMENT ON COLUMN store.members.lag IS 'entries that it lacks';
COMMENT ON COLUMN store.members.last_contact IS 'when it was last heard from';
COMMENT ON COLUMN store.members.connected IS 'is this node''s connection to it up?';
COMMENT ON COLUMN store.members.queued_bytes IS 'sent to it and not acknowledged';
COMMENT ON COLUMN store.members.last_error IS 'last error of the connection to the member';
COMMENT ON COLUMN store.members.protocol IS
	'the version of the protocol that it understands; null if it is not known';
COMMENT ON COLUMN store.members.low_on_disk IS
	'has it less than store.min_free_space? on the leader';

CREATE OR REPLACE FUNCTION store_internal.copy_status
(
	OUT pid integer,
	OUT direction text,
	OUT peer text,
	OUT phase text,
	OUT index bigint,
	OUT resources_total bigint,
	OUT resources_done bigint,
	OUT events_total bigint,
	OUT events_done bigint,
	OUT bytes_done bigint,
	OUT started_at timestamptz
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_copy_status';
COMMENT ON FUNCTION store_internal.copy_status IS 'the rows of store.progress_copy';

CREATE OR REPLACE VIEW store.progress_copy AS
	SELECT pid, direction, peer, phase, index, resources_total, resources_done,
		events_total, events_done, bytes_done, started_at
	FROM store_internal.copy_status();
COMMENT ON VIEW store.progress_copy IS
	'Raft snapshots in transfer; senders also appear in pg_stat_progress_copy';
COMMENT ON COLUMN store.progress_copy.pid IS 'process that sends or receives';
COMMENT ON COLUMN store.progress_copy.direction IS 'receiving or sending';
COMMENT ON COLUMN store.progress_copy.peer IS 'the other node';
COMMENT ON COLUMN store.progress_copy.phase IS 'what it is doing';
COMMENT ON COLUMN store.progress_copy."index" IS 'log index of the Raft snapshot';
COMMENT ON COLUMN store.progress_copy.resources_total IS 'in the copy; null if it is not known yet';
COMMENT ON COLUMN store.progress_copy.resources_done IS 'received so far';
COMMENT ON COLUMN store.progress_copy.events_total IS 'in the copy; null if it is not known yet';
COMMENT ON COLUMN store.progress_copy.events_done IS 'received so far';
COMMENT ON COLUMN store.progress_copy.bytes_done IS 'received so far';
COMMENT ON COLUMN store.progress_copy.started_at IS 'when the copy began';

CREATE OR REPLACE FUNCTION store.health
(
	OUT status text,
	OUT message text
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_health';
COMMENT ON FUNCTION store.health IS
	'OK, WARNING or CRITICAL, and why, as far as this node knows';

CREATE OR REPLACE FUNCTION store.verify
(
	OUT member text,
	OUT index bigint,
	OUT resources bigint,
	OUT events bigint,
	OUT digest text,
	OUT agrees boolean,
	OUT problem text
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_verify';
COMMENT ON FUNCTION store.verify IS 'compare the data of all members at one index';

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

-- A client grant is required if a majority has it, and on a new member also if an older
-- member has it.  Lacking one is CRITICAL only if a ready member has all that are required:
-- clients must have somewhere better to go.
CREATE OR REPLACE FUNCTION store_internal.compare_members(members jsonb)
RETURNS TABLE (status text, member text, kind text, message text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
BEGIN ATOMIC
	WITH node AS (
		SELECT * FROM jsonb_to_recordset(members) AS (id bigint, member text, self boolean,
			new boolean, ready boolean, config jsonb, error text, findings jsonb)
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
			-- A member lists LOGIN only for a role that has access there.
			coalesce(string_agg(value, ', ' ORDER BY value COLLATE "C")
				FILTER (WHERE value <> 'LOGIN'), 'LOGIN'), member, holder)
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
	SELECT 'WARNING', f.member, f.kind, f.message
	FROM node, jsonb_to_recordset(findings) AS f (member text, kind text, message text)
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

CREATE OR REPLACE FUNCTION store.check_members()
RETURNS TABLE (status text, member text, kind text, message text)
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
	SELECT * FROM store_internal.compare_members(store_internal.ask_members());
END;
COMMENT ON FUNCTION store.check_members IS
	'connect to every member and list differing roles, grants and settings, failing peer'
	' credentials, and certificates of this node that expire within 30 days';

/* schema/peer_calls.sql */
-- Functions that members call on each other.

CREATE OR REPLACE FUNCTION store_internal.raft_receive(message bytea)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_receive';
COMMENT ON FUNCTION store_internal.raft_receive IS
	'take a message of another member';

CREATE OR REPLACE PROCEDURE store_internal.raft_stream()
LANGUAGE C
AS 'MODULE_PATHNAME', 'store_raft_stream';
COMMENT ON PROCEDURE store_internal.raft_stream IS
	'let the raft worker read messages of another member from this session''s connection';

CREATE OR REPLACE FUNCTION store_internal.raft_identity()
RETURNS uuid
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_identity';
COMMENT ON FUNCTION store_internal.raft_identity IS
	'the cluster this node belongs to';

CREATE OR REPLACE FUNCTION store_internal.raft_admit
(
	name text,
	conninfo text,
	identity text,
	protocol integer,
	OUT cluster_id uuid,
	OUT node_id bigint,
	OUT membership bytea,
	OUT leader text
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_admit';
COMMENT ON FUNCTION store_internal.raft_admit IS
	'admit a node as a learner, on the leader; elsewhere, say where the leader is';

CREATE OR REPLACE FUNCTION store_internal.raft_steer
(
	verb text,
	member text,
	OUT done boolean,
	OUT state text,
	OUT message text,
	OUT detail text,
	OUT hint text,
	OUT held bigint,
	OUT total bigint,
	OUT copying boolean
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_steer';
COMMENT ON FUNCTION store_internal.raft_steer IS
	'one step of removing, following or handing over, on the leader';

CREATE OR REPLACE FUNCTION store_internal.raft_probe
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

CREATE OR REPLACE FUNCTION store_internal.raft_meet
(
	caller_cluster_id uuid,
	name text,
	conninfo text,
	claimed text,
	index bigint,
	OUT cluster_id uuid,
	OUT has_leader boolean,
	OUT takes_part boolean,
	OUT voters bigint,
	OUT caller_conninfo text,
	OUT last_term bigint,
	OUT last_index bigint,
	OUT applied_index bigint,
	OUT write_index bigint,
	OUT write_digest text,
	OUT digest text
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_meet';
COMMENT ON FUNCTION store_internal.raft_meet IS
	'compare cluster and log with a caller, which may claim this node as a member of its cluster';

CREATE OR REPLACE FUNCTION store_internal.raft_pledge
(
	name text,
	token uuid,
	cluster_id uuid,
	membership bytea
)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_pledge';
COMMENT ON FUNCTION store_internal.raft_pledge IS
	'reserve this empty node as an initial member of a cluster that is being founded';

CREATE OR REPLACE FUNCTION store_internal.raft_evict
(
	cluster_id uuid,
	name text,
	conninfo text,
	instance text
)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_evict';
COMMENT ON FUNCTION store_internal.raft_evict IS
	'on the leader: remove the member that the calling node is about to replace';

CREATE OR REPLACE FUNCTION store_internal.raft_lease(id bigint, ttl bigint, renew boolean)
RETURNS bigint
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_lease';
COMMENT ON FUNCTION store_internal.raft_lease IS
	'the seconds that a lease has left, on the leader; null elsewhere';

CREATE OR REPLACE FUNCTION store_internal.raft_secret()
RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_secret';
COMMENT ON FUNCTION store_internal.raft_secret IS
	'what signs the tokens of the etcd endpoint, on the leader; null elsewhere';

CREATE OR REPLACE FUNCTION store_internal.raft_client_urls()
RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_client_urls';
COMMENT ON FUNCTION store_internal.raft_client_urls IS
	'where this node serves clients of etcd, separated by commas; null if it does not';

CREATE OR REPLACE FUNCTION store_internal.raft_digest
(
	index bigint,
	floor bigint,
	OUT chain bigint,
	OUT resources_digest bigint,
	OUT events_digest bigint,
	OUT resources bigint,
	OUT events bigint,
	OUT misfits bigint,
	OUT adds_up boolean
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_digest';
COMMENT ON FUNCTION store_internal.raft_digest IS
	'read the tables of this node and say what they come to at an index';

CREATE OR REPLACE FUNCTION store_internal.raft_stored(value bytea)
RETURNS bytea
LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_stored';
COMMENT ON FUNCTION store_internal.raft_stored IS
	'a value for a Raft snapshot, compressed as it is stored';

/* schema/snapshots.sql */
-- Backup snapshots.

CREATE OR REPLACE FUNCTION store.snapshot()
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_snapshot';
COMMENT ON FUNCTION store.snapshot IS
	'a consistent backup of resources, keys, leases and etcd users, as the chunks of one file';

CREATE OR REPLACE FUNCTION store.snapshot_with_history()
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_snapshot_with_history';
COMMENT ON FUNCTION store.snapshot_with_history IS
	'store.snapshot() with the recent history and that retained by kind';

CREATE OR REPLACE FUNCTION store.restore_snapshot(path text, dry_run boolean DEFAULT false)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_restore_snapshot';
COMMENT ON FUNCTION store.restore_snapshot IS
	'found a new cluster on this empty node from a snapshot file; returns its revision';

/* schema/dump_restore.sql */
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

	('read', '0.1', 'EXECUTE ON ROUTINE', 'store.get, store.list, store.list_page, store.export,
		store.matches, store.wait_for, store.watch, store.diff'),
	('read', '0.2', 'EXECUTE ON ROUTINE', 'store.snapshot'),
	('read', '0.3', 'EXECUTE ON ROUTINE', 'store.snapshot_with_history, store.watch_events'),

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

	('admin', '0.1', 'EXECUTE ON ROUTINE', 'store.admit, store.compact, store.leave,
		store.remove_member, store.promote, store.transfer_leadership, store.stat_reset,
		store.verify'),
	('admin', '0.2', 'EXECUTE ON ROUTINE', 'store.retain, store_internal.retain,
		store_internal.undelete'),
	('admin', '0.3', 'EXECUTE ON ROUTINE', 'store.set_quota, store.remove_quota'),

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
	('peer', '0.3', 'EXECUTE ON ROUTINE', 'store_internal.raft_meet, store_internal.raft_stored')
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

/* schema/export_access.sql */
-- Copying roles and grants, which PostgreSQL keeps per server, to another member.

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
		CASE WHEN starts_with(rolpassword, 'SCRAM-')
			OR (SELECT rolsuper FROM pg_authid WHERE rolname = current_user)
			THEN rolpassword END AS verifier
	FROM pg_authid JOIN granted USING (oid)
	WHERE NOT rolsuper AND EXISTS (SELECT FROM store.raft_peer);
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
	WHERE setrole = ANY (roles)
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

-- Of the files whose tables and views need not be replaced.
COMMENT ON TABLE store.events IS
	'the default history: each committed change, in the order of the Raft log';
COMMENT ON TABLE store.key_events IS 'the default history of store.keys, with previous values';
COMMENT ON COLUMN store.stat_raft.last_index IS 'last entry in the Raft log';
COMMENT ON COLUMN store.stat_raft.log_writes IS 'flushes of the log';

------------------------------------------------------------------------------
-- Extend earlier calls of store.grant_*() to the privileges that 0.3 adds.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.execute_outside_extension(statement text)
RETURNS void
LANGUAGE C VOLATILE STRICT
AS 'MODULE_PATHNAME', 'store_execute_outside_extension';

DO $$
DECLARE
	added record;
	statement text;
BEGIN
	FOR added IN SELECT *,
			CASE WHEN privilege = 'SELECT ON' THEN to_regclass(object) END AS relation,
			(profile, role) = ('monitor', 'pg_monitor'::regrole) AS is_initial
		FROM store_internal.privileges JOIN store_internal.profile_holders USING (profile)
		WHERE since = '0.3'
		-- A GRANT within the extension records the object's whole ACL as its initial one.
		ORDER BY is_initial DESC, role::text, object
	LOOP
		statement := format('GRANT %s %s TO %s', added.privilege, added.object, added.role);

		-- An update must not show rows that only the lack of a privilege was hiding.
		IF EXISTS (SELECT FROM pg_roles AS r, pg_class AS c
			WHERE c.oid = added.relation AND relrowsecurity
				AND pg_has_role(r.oid, added.role, 'USAGE')
				AND NOT has_table_privilege(r.oid, c.oid, 'SELECT')
				AND (rolbypassrls OR EXISTS (SELECT FROM pg_policy, unnest(polroles) AS holder
					WHERE polrelid = CASE relname WHEN 'states' THEN 'store.events'::regclass
							ELSE c.oid END
						AND polpermissive AND polcmd IN ('r', '*')
						AND (holder = 0 OR pg_has_role(r.oid, holder, 'USAGE')))))
		THEN
			RAISE WARNING 'role % was not granted SELECT on %', added.role, added.object USING
				DETAIL = 'BYPASSRLS or a policy would have shown it rows that it cannot read now.',
				HINT = 'To let it query store.objects, repeat its store.grant_*() call.';
		ELSIF added.is_initial THEN
			EXECUTE statement;
		ELSE
			PERFORM store_internal.execute_outside_extension(statement);
		END IF;
	END LOOP;
END
$$;

-- A function with a new signature gets the privileges of the one that it succeeds.
SELECT store_internal.execute_outside_extension(format('GRANT EXECUTE ON FUNCTION %s TO %s%s',
	successor, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
	CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END))
FROM (VALUES ('history_start(text)', 'store.history_start'),
		('revision_at(timestamptz, text)', 'store.revision_at'),
		('objects_at(bigint, text)', 'store.objects_at(bigint, text, text)'),
		('objects_at(timestamptz, text)', 'store.objects_at(timestamptz, text, text)'),
		('objects_at(text, text)', 'store.objects_at(text, text, text)'),
		('retain(text, interval, text)', 'store.retain'),
		('former_retention()', 'store_internal.retention'),
		('revision_since(timestamptz, text)',
			'store_internal.revision_since(timestamptz, text, text)'),
		('check_revision(bigint, text)',
			'store_internal.check_revision(bigint, text, text, boolean)')
	) AS pair (former, successor)
JOIN pg_proc ON oid = ('store_internal.' || former)::regprocedure, aclexplode(proacl)
WHERE grantee <> proowner;

DROP FUNCTION store_internal.former_retention, store_internal.revision_since(timestamptz, text),
	store_internal.check_revision(bigint, text), store_internal.execute_outside_extension;

/* sql/store--0.1.sql */

-- complain if script is sourced in psql, rather than via CREATE EXTENSION
\echo Use "CREATE EXTENSION store" to load this file. \quit

------------------------------------------------------------------------------
-- The schema may have been there before.  What others put into it, or still can,
-- would be called in the place of what is below by superusers, beginning with this
-- script; so from here on names without a schema are those of PostgreSQL.
------------------------------------------------------------------------------

SET LOCAL search_path = pg_catalog, pg_temp;

DO $$
DECLARE
	content text := (SELECT pg_describe_object(classid, objid, 0) FROM pg_depend
		WHERE refclassid = 'pg_namespace'::regclass AND refobjid = 'store'::regnamespace
			AND classid <> 'pg_extension'::regclass LIMIT 1);
	others text := (SELECT string_agg(coalesce(rolname, 'PUBLIC'), ', ' ORDER BY rolname)
		FROM (SELECT nspowner AS role FROM pg_namespace WHERE nspname = 'store'
			UNION
			-- (a schema that this transaction made is not there yet for anybody else)
			SELECT grantee FROM pg_namespace, aclexplode(nspacl)
			WHERE nspname = 'store' AND privilege_type = 'CREATE' AND age(pg_namespace.xmin) > 0) r
		LEFT JOIN pg_roles ON oid = role
		WHERE rolsuper IS NOT true);
BEGIN
	IF content IS NOT NULL THEN
		RAISE 'schema "store" is not empty' USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = format('There is %s.', content),
			HINT = 'Drop or rename the schema; CREATE EXTENSION makes its own.';
	ELSIF others IS NOT NULL THEN
		RAISE 'schema "store" is open to others' USING ERRCODE = 'object_not_in_prerequisite_state',
			DETAIL = format('These are no superusers and can create objects in it: %s.', others),
			HINT = 'Drop or rename the schema; CREATE EXTENSION makes its own.';
	END IF;
END
$$;

-- The functions in it are for members, views, triggers and store-etcd; those in store
-- are for people.
CREATE SCHEMA store_internal;
COMMENT ON SCHEMA store_internal IS
	'what members of the cluster, the views of schema store and store-etcd call';

------------------------------------------------------------------------------
-- Consensus: identity, term and vote, and the log.  Written by the raft worker.
------------------------------------------------------------------------------

CREATE TABLE store.raft_state
(
	only_row boolean PRIMARY KEY DEFAULT true CHECK (only_row),
	cluster_id uuid NOT NULL,
	node_id bigint NOT NULL,
	term bigint NOT NULL,
	vote bigint NOT NULL,
	base_index bigint NOT NULL,
	base_term bigint NOT NULL,
	base_membership bytea NOT NULL,
	system_identifier bigint NOT NULL,
	timeline bigint NOT NULL,
	database oid NOT NULL,
	place text NOT NULL,
	start bigint NOT NULL,
	shut_out text NOT NULL
)
WITH (fillfactor = 50);
COMMENT ON TABLE store.raft_state IS
	'identity, term and vote of this node, and the base of its Raft log';
COMMENT ON COLUMN store.raft_state.place IS
	'where the data folder was on its disk when this member last ran; a copy is elsewhere';
COMMENT ON COLUMN store.raft_state.start IS
	'number of the newest start of this member';
COMMENT ON COLUMN store.raft_state.shut_out IS
	'why the other members refuse this one, or that they removed it; empty if neither';

-- The newest start of each other member that this one has heard of, and what it is
-- known to have applied, and so to have had in its log.
CREATE TABLE store.raft_starts
(
	node_id bigint PRIMARY KEY,
	start bigint NOT NULL,
	lost_data boolean NOT NULL,
	applied bigint NOT NULL
)
WITH (fillfactor = 50);
COMMENT ON TABLE store.raft_starts IS
	'the newest start of each other member; messages of an older one are refused';

-- Segments of the Raft log, used in rotation; see src/storage/log_store.h.  Entries of
-- up to half a page stay in line: an object of 3 kB costs half as much to read.
-- Larger ones are compressed, if the server was built with lz4: that takes less
-- time than writing what it saves, to the log and to the WAL.
CREATE TABLE store.raft_log_0
(
	index bigint PRIMARY KEY,
	term bigint NOT NULL,
	kind smallint NOT NULL,
	data bytea NOT NULL
)
WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off, toast_tuple_target = 4080);
ALTER TABLE store.raft_log_0 ALTER COLUMN data SET STORAGE EXTERNAL;
DO $$
BEGIN
	ALTER TABLE store.raft_log_0 ALTER COLUMN data SET COMPRESSION lz4;
	ALTER TABLE store.raft_log_0 ALTER COLUMN data SET STORAGE EXTENDED;
EXCEPTION
	WHEN feature_not_supported THEN
		NULL;
END
$$;
CREATE TABLE store.raft_log_1 (LIKE store.raft_log_0 INCLUDING ALL)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off, toast_tuple_target = 4080);
CREATE TABLE store.raft_log_2 (LIKE store.raft_log_0 INCLUDING ALL)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off, toast_tuple_target = 4080);
CREATE TABLE store.raft_log_3 (LIKE store.raft_log_0 INCLUDING ALL)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off, toast_tuple_target = 4080);
COMMENT ON TABLE store.raft_log_0 IS 'segment of the Raft log';
COMMENT ON TABLE store.raft_log_1 IS 'segment of the Raft log';
COMMENT ON TABLE store.raft_log_2 IS 'segment of the Raft log';
COMMENT ON TABLE store.raft_log_3 IS 'segment of the Raft log';

-- How far the state machine has applied the log: one row a batch, the highest
-- counts.  With it, as of that index, the floor of the history, the chain over
-- all that was applied, and the digest of all resources; see src/storage/state_machine.h.  Two
-- tables in turn, each emptied by TRUNCATE, never updated.
CREATE TABLE store.raft_applied_0
(
	index bigint PRIMARY KEY,
	floor bigint NOT NULL,
	chain bigint NOT NULL,
	digest bigint NOT NULL,
	key_revision bigint NOT NULL,
	key_floor bigint NOT NULL
)
WITH (autovacuum_enabled = off);
CREATE TABLE store.raft_applied_1 (LIKE store.raft_applied_0 INCLUDING ALL)
	WITH (autovacuum_enabled = off);
COMMENT ON TABLE store.raft_applied_0 IS
	'applied position of the Raft log, with the floor of the history, chain and digest there';
COMMENT ON TABLE store.raft_applied_1 IS
	'applied position of the Raft log, with the floor of the history, chain and digest there';

------------------------------------------------------------------------------
-- The state machine: resources and events.  Written by the apply worker.
------------------------------------------------------------------------------

CREATE TABLE store.resources
(
	api_group text COLLATE "C" NOT NULL,
	version text COLLATE "C" NOT NULL,
	kind text COLLATE "C" NOT NULL,
	namespace text COLLATE "C",
	name text COLLATE "C" NOT NULL,
	object jsonb NOT NULL,
	uid uuid PRIMARY KEY,
	create_revision bigint NOT NULL,
	resource_version bigint NOT NULL,
	generation bigint NOT NULL,
	labels jsonb,
	expires_at timestamptz,
	owners jsonb
)
WITH (fillfactor = 70);
-- an index and no constraint, because lists begin with what has no namespace
CREATE UNIQUE INDEX resources_key ON store.resources
	(api_group, version, kind, namespace NULLS FIRST, name) NULLS NOT DISTINCT;
-- Serves label selectors: containment and existence of keys, which is why it is
-- jsonb_ops.  A change that leaves labels alone stays HOT.  What waits in the
-- pending list is read by every scan, so the list is short.
CREATE INDEX resources_labels ON store.resources USING gin (labels)
	WITH (gin_pending_list_limit = 256);
-- what has a time to live, for the leader to find what is due
CREATE INDEX resources_expiry ON store.resources (expires_at)
	WHERE expires_at IS NOT NULL;
-- what depends on others, for the leader's garbage collector; without a pending list, which
-- each search would have to read
CREATE INDEX resources_owners ON store.resources USING gin (owners) WITH (fastupdate = off)
	WHERE owners IS NOT NULL;
COMMENT ON TABLE store.resources IS
	'every resource at this node''s applied index; written by store.put() and its kin';

CREATE TABLE store.events
(
	resource_version bigint NOT NULL,
	type text COLLATE "C" NOT NULL,
	api_group text COLLATE "C" NOT NULL,
	version text COLLATE "C" NOT NULL,
	kind text COLLATE "C" NOT NULL,
	namespace text COLLATE "C",
	name text COLLATE "C" NOT NULL,
	object jsonb NOT NULL,
	reason text COLLATE "C" NOT NULL,
	at timestamptz NOT NULL,
	ordinal integer NOT NULL,
	previous_version bigint,
	PRIMARY KEY (resource_version, ordinal)
);
COMMENT ON TABLE store.events IS
	'the retained history: each committed change, in the order of the Raft log';

-- So are large objects here, where the server's default takes several times as
-- long as lz4.  The segments inherit it.
DO $$
BEGIN
	ALTER TABLE store.resources ALTER COLUMN object SET COMPRESSION lz4;
	ALTER TABLE store.events ALTER COLUMN object SET COMPRESSION lz4;
EXCEPTION
	WHEN feature_not_supported THEN
		NULL;
END
$$;

-- A segment below has two states of a resource, and a policy judges one.  So each
-- state has a parent of its own, through which the other one cannot be seen:
-- store.events the state after the change, store.states the one before it.  Both have
-- the policies of store.events (src/storage/states_policy.h).  store.events_all has both
-- states, and no policy: it is for those to whom row security does not apply.
CREATE TABLE store.events_all (LIKE store.events INCLUDING ALL, previous jsonb);
COMMENT ON TABLE store.events_all IS
	'store.events and store.states in one; for roles without row security';
CREATE TABLE store.states (LIKE store.events INCLUDING ALL);
ALTER TABLE store.states RENAME COLUMN object TO previous;
ALTER TABLE store.states ALTER COLUMN previous DROP NOT NULL;
COMMENT ON TABLE store.states IS
	'the past: what each change in store.events replaced';
-- It permits nothing; a plan that is kept depends by it on store.events, and is made
-- anew when the policies there change.
CREATE POLICY as_events ON store.states AS RESTRICTIVE FOR SELECT
	USING ('store.events'::pg_catalog.regclass IS NOT NULL);

-- The rows are in segments used in rotation; see src/storage/event_history.h.  At index X
-- existed what is in store.resources with resource_version <= X, and what is
-- in store.states with previous_version <= X < resource_version.  The
-- second index finds these in the order of the keys of a kind.  Group and version
-- are not in it: they would be compared with each insertion, and tell apart little
-- that the kind does not.  No two entries of an index are equal, so looking for
-- duplicates before a page is split would be in vain.
DO $$
DECLARE
	segment text;
BEGIN
	FOR i IN 0 .. 7 LOOP
		segment := pg_catalog.format('store.events_%s', i);
		EXECUTE pg_catalog.format(
			'CREATE TABLE %s (PRIMARY KEY (resource_version, ordinal)'
			' WITH (deduplicate_items = off))'
			' INHERITS (store.events_all, store.events, store.states)'
			' WITH (autovacuum_vacuum_insert_threshold = -1,'
			' toast.autovacuum_vacuum_insert_threshold = -1, toast_tuple_target = 4080)',
			segment);
		EXECUTE pg_catalog.format(
			'CREATE INDEX events_%s_key ON %s'
			' (kind, namespace NULLS FIRST, name,'
			' resource_version, previous_version) WITH (deduplicate_items = off)',
			i, segment);
		EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', segment,
			'segment of the history; read store.events instead');
	END LOOP;
END
$$;

------------------------------------------------------------------------------
-- Keys, as clients of etcd have them, with their leases and history.  Written by
-- the apply worker, too.
------------------------------------------------------------------------------

CREATE TABLE store.keys
(
	key bytea PRIMARY KEY,
	value bytea NOT NULL,
	create_revision bigint NOT NULL,
	mod_revision bigint NOT NULL,
	version bigint NOT NULL,
	lease bigint NOT NULL,
	origin text COLLATE "C",
	api_group text COLLATE "C",
	kind_version text COLLATE "C",
	kind text COLLATE "C",
	namespace text COLLATE "C",
	name text COLLATE "C",
	uid uuid,
	generation bigint,
	labels jsonb
)
-- a Pod's value stays in its row: to keep it elsewhere takes a quarter more for each put and get
WITH (fillfactor = 70, toast_tuple_target = 4080);
CREATE INDEX keys_lease ON store.keys (lease, key) WHERE lease <> 0;
-- for store.objects: which object of an API server a key has, if it has one
CREATE INDEX keys_object ON store.keys (kind, namespace NULLS FIRST, name)
	WHERE kind IS NOT NULL;
CREATE INDEX keys_labels ON store.keys USING gin (labels)
	WITH (gin_pending_list_limit = 256) WHERE labels IS NOT NULL;
COMMENT ON TABLE store.keys IS
	'every key that clients of the etcd endpoint have, at this node''s applied index';

-- Values that are shown as objects are read more often than written; see above.
DO $$
BEGIN
	ALTER TABLE store.keys ALTER COLUMN value SET COMPRESSION lz4;
EXCEPTION
	WHEN feature_not_supported THEN
		NULL;
END
$$;

-- Without statistics the planner takes every kind and namespace for rare, and reads all
-- objects of one where the index of labels would find a few.  ANALYZE comes a minute later,
-- or much.  So both tables begin with statistics of rows that are not there any more: few
-- kinds and namespaces, in equal parts, and many labels.  (With a target of 1 they do not
-- name the kinds, so that any other seems as frequent.)
DO $$
DECLARE
	key_columns text[] := '{api_group, version, kind, namespace}';
	target integer;
	part text;
BEGIN
	FOREACH target IN ARRAY '{1, -1}'::integer[] LOOP
		FOREACH part IN ARRAY key_columns LOOP
			EXECUTE format('ALTER TABLE store.resources ALTER %I SET STATISTICS %s', part, target);
			EXECUTE format('ALTER TABLE store.keys ALTER %I SET STATISTICS %s',
				replace(part, 'version', 'kind_version'), target);
		END LOOP;
		CONTINUE WHEN target < 0;
		INSERT INTO store.resources
			SELECT k % 3, k % 3, k % 3, k % 3, k, '{}', gen_random_uuid(), k, k, k,
				jsonb_build_object('name', k)
			FROM generate_series(1, 300) AS k;
		INSERT INTO store.keys
			SELECT k::text::bytea, '', k, k, k, 0, '', k % 3, k % 3, k % 3, k % 3, k,
				gen_random_uuid(), k, jsonb_build_object('name', k)
			FROM generate_series(1, 300) AS k;
		ANALYZE store.resources, store.keys;
		TRUNCATE store.resources, store.keys;
	END LOOP;
END
$$;

CREATE TABLE store.leases
(
	id bigint PRIMARY KEY,
	ttl bigint NOT NULL,
	granted_at timestamptz NOT NULL,
	role text COLLATE "C" NOT NULL
);
-- for the limit of leases that a role may have
CREATE INDEX leases_role ON store.leases (role);
COMMENT ON TABLE store.leases IS
	'leases of the etcd endpoint; keys that belong to one go with it';

-- What a key was before each change.  What it was after it is in the key's next
-- event, or in store.keys.
CREATE TABLE store.key_events
(
	revision bigint NOT NULL,
	ordinal integer NOT NULL,
	key bytea NOT NULL,
	deleted boolean NOT NULL,
	at timestamptz NOT NULL,
	previous_value bytea,
	previous_create_revision bigint,
	previous_mod_revision bigint,
	previous_version bigint,
	previous_lease bigint,
	origin text COLLATE "C",
	api_group text COLLATE "C",
	kind_version text COLLATE "C",
	kind text COLLATE "C",
	namespace text COLLATE "C",
	name text COLLATE "C",
	PRIMARY KEY (revision, ordinal)
);
COMMENT ON TABLE store.key_events IS
	'the retained history of store.keys: each change, with what was there before it';

-- Its rows are in segments, too; see above.
DO $$
DECLARE
	segment text;
BEGIN
	FOR i IN 0 .. 7 LOOP
		segment := pg_catalog.format('store.key_events_%s', i);
		EXECUTE pg_catalog.format(
			'CREATE TABLE %s (PRIMARY KEY (revision, ordinal) WITH (deduplicate_items = off))'
			' INHERITS (store.key_events) WITH (autovacuum_vacuum_insert_threshold = -1,'
			' toast.autovacuum_vacuum_insert_threshold = -1)', segment);
		EXECUTE pg_catalog.format(
			'CREATE INDEX key_events_%s_key ON %s (key, revision)'
			' WITH (deduplicate_items = off)', i, segment);
		EXECUTE pg_catalog.format(
			'CREATE INDEX key_events_%s_object ON %s (kind, namespace, name, revision)'
			' WITH (deduplicate_items = off) WHERE kind IS NOT NULL', i, segment);
		EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', segment,
			'segment of the history of keys; read store.key_events instead');
	END LOOP;
END
$$;

-- Autovacuum analyzes a segment again and again while it is being filled, on all members at
-- once.  A sample of 3,000 rows tells enough for that, and takes a tenth of the time.
DO $$
DECLARE
	segment record;
BEGIN
	FOR segment IN
		SELECT attrelid::pg_catalog.regclass AS name, pg_catalog.string_agg(
			pg_catalog.format('ALTER %I SET STATISTICS 10', attname), ', ') AS changes
		FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_inherits ON inhrelid = attrelid
		WHERE inhparent IN ('store.events'::pg_catalog.regclass,
			'store.key_events'::pg_catalog.regclass) AND attnum > 0
		GROUP BY attrelid
	LOOP
		EXECUTE pg_catalog.format('ALTER TABLE %s %s', segment.name, segment.changes);
	END LOOP;
END
$$;

------------------------------------------------------------------------------
-- Copies, for members that missed too much of the log.  What arrives is staged
-- in unlogged tables, in the columns of store.resources and store.events_all, with
-- jsonb as the bytes that it is.
------------------------------------------------------------------------------

CREATE UNLOGGED TABLE store.raft_copied_resources
(
	api_group text COLLATE "C" NOT NULL,
	version text COLLATE "C" NOT NULL,
	kind text COLLATE "C" NOT NULL,
	namespace text COLLATE "C",
	name text COLLATE "C" NOT NULL,
	object bytea NOT NULL,
	uid uuid NOT NULL,
	create_revision bigint NOT NULL,
	resource_version bigint NOT NULL,
	generation bigint NOT NULL,
	labels bytea,
	expires_at timestamptz,
	owners bytea
)
WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
ALTER TABLE store.raft_copied_resources
	ALTER COLUMN object SET STORAGE EXTERNAL, ALTER COLUMN labels SET STORAGE EXTERNAL,
	ALTER COLUMN owners SET STORAGE EXTERNAL;
COMMENT ON TABLE store.raft_copied_resources IS
	'a copy of another member''s store.resources that is coming in';

CREATE UNLOGGED TABLE store.raft_copied_events
(
	resource_version bigint NOT NULL,
	type text COLLATE "C" NOT NULL,
	api_group text COLLATE "C" NOT NULL,
	version text COLLATE "C" NOT NULL,
	kind text COLLATE "C" NOT NULL,
	namespace text COLLATE "C",
	name text COLLATE "C" NOT NULL,
	object bytea NOT NULL,
	reason text COLLATE "C" NOT NULL,
	at timestamptz NOT NULL,
	ordinal integer NOT NULL,
	previous_version bigint,
	previous bytea
)
WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
ALTER TABLE store.raft_copied_events
	ALTER COLUMN object SET STORAGE EXTERNAL, ALTER COLUMN previous SET STORAGE EXTERNAL;
COMMENT ON TABLE store.raft_copied_events IS
	'a copy of another member''s store.events_all that is coming in';

CREATE UNLOGGED TABLE store.raft_copied_keys
(
	key bytea NOT NULL,
	value bytea NOT NULL,
	create_revision bigint NOT NULL,
	mod_revision bigint NOT NULL,
	version bigint NOT NULL,
	lease bigint NOT NULL
)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
COMMENT ON TABLE store.raft_copied_keys IS
	'a copy of another member''s store.keys that is coming in';
CREATE UNLOGGED TABLE store.raft_copied_leases (LIKE store.leases)
	WITH (autovacuum_enabled = off);
COMMENT ON TABLE store.raft_copied_leases IS
	'a copy of another member''s store.leases that is coming in';
CREATE UNLOGGED TABLE store.raft_copied_key_events (LIKE store.key_events)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
COMMENT ON TABLE store.raft_copied_key_events IS
	'a copy of another member''s store.key_events that is coming in';

-- What a member sends.  The views read as their owner, so that neither privileges nor
-- row security of the role make the copy incomplete.  Only store.raft_peer is read as
-- the role that asks: a role without a policy there gets nothing, whatever its
-- privileges are.
CREATE VIEW store.raft_peer WITH (security_invoker) AS
	SELECT only_row FROM store.raft_state;
COMMENT ON VIEW store.raft_peer IS
	'a row for roles that may speak as a member; see store.grant_peer()';

CREATE FUNCTION store_internal.raft_bytes(value jsonb)
RETURNS bytea
LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_bytes';
COMMENT ON FUNCTION store_internal.raft_bytes IS
	'a jsonb as the bytes that it is';

CREATE VIEW store.raft_resources WITH (security_barrier) AS
	SELECT api_group, version, kind, namespace, name,
		store_internal.raft_bytes(object) AS object, uid, create_revision, resource_version,
		generation, store_internal.raft_bytes(labels) AS labels,
		expires_at, store_internal.raft_bytes(owners) AS owners
	FROM store.resources
	WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_resources IS
	'store.resources, to be copied to another member';

CREATE VIEW store.raft_events WITH (security_barrier) AS
	SELECT resource_version, type, api_group, version, kind, namespace, name,
		store_internal.raft_bytes(object) AS object, reason, at, ordinal, previous_version,
		store_internal.raft_bytes(previous) AS previous
	FROM store.events_all
	WHERE EXISTS (SELECT FROM store.raft_peer)
		AND resource_version > (SELECT max(floor) FROM
			(SELECT floor FROM store.raft_applied_0
			UNION ALL SELECT floor FROM store.raft_applied_1) AS marks);
COMMENT ON VIEW store.raft_events IS
	'the retained part of store.events_all, to be copied to another member';

CREATE VIEW store.raft_keys WITH (security_barrier) AS
	SELECT key, value, create_revision, mod_revision, version, lease
	FROM store.keys WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_keys IS
	'store.keys, to be copied to another member';

CREATE VIEW store.raft_leases WITH (security_barrier) AS
	SELECT * FROM store.leases WHERE EXISTS (SELECT FROM store.raft_peer);
COMMENT ON VIEW store.raft_leases IS
	'store.leases, to be copied to another member';

CREATE VIEW store.raft_key_events WITH (security_barrier) AS
	SELECT * FROM store.key_events
	WHERE EXISTS (SELECT FROM store.raft_peer)
		AND revision > (SELECT max(floor) FROM
			(SELECT floor FROM store.raft_applied_0
			UNION ALL SELECT floor FROM store.raft_applied_1) AS marks);
COMMENT ON VIEW store.raft_key_events IS
	'the retained part of store.key_events, to be copied to another member';

------------------------------------------------------------------------------
-- Every Kubernetes object.  A row of store.keys becomes one only when its object is
-- asked for.
------------------------------------------------------------------------------

CREATE FUNCTION store.decode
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
LANGUAGE C IMMUTABLE PARALLEL SAFE COST 1000
AS 'MODULE_PATHNAME', 'store_decode';
COMMENT ON FUNCTION store.decode IS
	'the object in a value of store.keys, from the protobuf or JSON of an API server';

CREATE VIEW store.objects WITH (security_invoker) AS
	SELECT api_group, version, kind, namespace, name, object, uid, create_revision,
		resource_version, generation, labels, expires_at,
		'sql'::text COLLATE "C" AS origin, NULL::bytea AS key
	FROM store.resources
	UNION ALL
	SELECT api_group, kind_version, kind, namespace, name,
		store.decode(value, mod_revision, api_group, kind_version, kind, namespace, name),
		uid, create_revision, mod_revision, generation, labels, NULL, origin, key
	FROM store.keys
	WHERE kind IS NOT NULL;
COMMENT ON VIEW store.objects IS
	'every Kubernetes object, written by SQL or by an API server';

-- The state after a change of a key is in the row if that is still of this revision, and
-- else in the next change of the key.
CREATE VIEW store.object_events WITH (security_invoker) AS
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
	WHERE e.kind IS NOT NULL;
COMMENT ON VIEW store.object_events IS
	'the retained history of store.objects: each change, with the object after it';

CREATE VIEW store.object_states WITH (security_invoker) AS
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
	WHERE kind IS NOT NULL;
COMMENT ON VIEW store.object_states IS
	'the past of store.objects: what each change in store.object_events replaced';

------------------------------------------------------------------------------
-- Writes.  Each is one entry of the Raft log, durable on a majority before the
-- function returns, and not undone by ROLLBACK.
------------------------------------------------------------------------------

CREATE TYPE store.result AS
(
	op text,
	resource_version bigint,
	object jsonb
);
COMMENT ON TYPE store.result IS
	'what a write did: Created, Replaced, Patched, Deleted, DeletionPending, Unchanged or NoOp';

CREATE FUNCTION store."create"
(
	object jsonb,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL,
	field_manager text DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_create';
COMMENT ON FUNCTION store."create" IS
	'create a resource; refused if it exists';

CREATE FUNCTION store.put
(
	object jsonb,
	expected bigint DEFAULT NULL,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL,
	field_manager text DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_put';
COMMENT ON FUNCTION store.put IS
	'create or replace a resource; what it says of its resourceVersion and uid must hold';

CREATE FUNCTION store."update"
(
	object jsonb,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL,
	field_manager text DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_update';
COMMENT ON FUNCTION store."update" IS
	'replace a resource that exists';

CREATE FUNCTION store.patch
(
	kind text,
	name text,
	patch jsonb,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	type text DEFAULT 'merge',
	expected bigint DEFAULT NULL,
	reason text DEFAULT 'operator',
	field_manager text DEFAULT NULL,
	force boolean DEFAULT false,
	ttl interval DEFAULT NULL,
	subresource text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_patch';
COMMENT ON FUNCTION store.patch IS
	'change parts of a resource (merge: RFC 7396, json: RFC 6902, strategic: by keys of lists),'
	' or make it have what a manager of fields wants (apply)';

CREATE FUNCTION store.apply
(
	object jsonb,
	field_manager text,
	force boolean DEFAULT false,
	subresource text DEFAULT NULL,
	reason text DEFAULT 'operator',
	ttl interval DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_apply';
COMMENT ON FUNCTION store.apply IS
	'server-side apply: make a resource have what a manager of fields wants, and create it if'
	' it is not there';

CREATE FUNCTION store."delete"
(
	kind text,
	name text,
	namespace text DEFAULT NULL,
	api_version text DEFAULT NULL,
	expected bigint DEFAULT NULL,
	uid text DEFAULT NULL,
	reason text DEFAULT 'operator',
	propagation text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_delete';
COMMENT ON FUNCTION store."delete" IS
	'delete a resource, or mark it as terminating while it has finalizers; propagation: what it'
	' owns goes after it (background, the default), before it (foreground), or stays (orphan)';

CREATE FUNCTION store.txn
(
	compares jsonb,
	success jsonb,
	failure jsonb DEFAULT '[]',
	reason text DEFAULT 'operator',
	field_manager text DEFAULT NULL,
	ttl interval DEFAULT NULL,
	OUT succeeded boolean,
	OUT resource_version bigint,
	OUT results jsonb
)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_txn';
COMMENT ON FUNCTION store.txn IS
	'if all compares hold, do the operations of success, else those of failure: all or nothing';

CREATE FUNCTION store.register_schema
(
	kind text,
	api_version text,
	openapi jsonb
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_register_schema';
COMMENT ON FUNCTION store.register_schema IS
	'say how lists and maps of a custom kind are merged: x-kubernetes-list-type and the like';

CREATE FUNCTION store.register(definition jsonb)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_register';
COMMENT ON FUNCTION store.register IS
	'judge objects of a custom kind by its CustomResourceDefinition from now on, and complete'
	' them with its defaults';

CREATE FUNCTION store.admit
(
	kind text,
	function text,
	api_version text DEFAULT NULL
)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_admit';
COMMENT ON FUNCTION store.admit IS
	'let a function f(object jsonb, stored jsonb) judge or complete each object of a kind that'
	' is written: it returns the object, or null to refuse it; null: none does any more';

CREATE FUNCTION store.import(object jsonb)
RETURNS store.result
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_import';
COMMENT ON FUNCTION store.import IS
	'put a resource or key that store.export() returned; again, it changes nothing';

------------------------------------------------------------------------------
-- Reads
------------------------------------------------------------------------------

CREATE FUNCTION store.get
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

CREATE FUNCTION store.diff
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
COMMENT ON FUNCTION store.diff IS
	'what an apply with force would change, without writing;'
	' owners: the others whose fields these are';

CREATE FUNCTION store.list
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

CREATE FUNCTION store.list_page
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

CREATE FUNCTION store.export()
RETURNS SETOF jsonb
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_export';
COMMENT ON FUNCTION store.export IS
	'every resource at one index, then every key of etcd clients, for store.import();'
	' an error if the role may not read all of them';

CREATE FUNCTION store.matches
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

CREATE FUNCTION store.barrier()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_barrier';
COMMENT ON FUNCTION store.barrier IS
	'after it returns, queries on this node see every write acknowledged anywhere before the call';

CREATE FUNCTION store.wait_for
(
	resource_version bigint,
	timeout interval DEFAULT NULL
)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_wait_for';
COMMENT ON FUNCTION store.wait_for IS
	'wait until this node has applied a resource version; returns how far it is';

CREATE FUNCTION store.watch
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
	'changes after a resource version (0: the current state), or the next one within the timeout,'
	' of one kind or of several ("Pod,apps/v1/Deployment");'
	' ends with a BOOKMARK to go on from';

CREATE FUNCTION store.compact(resource_version bigint)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_compact';
COMMENT ON FUNCTION store.compact IS
	'forget the history below a resource version, on every node; returns where it begins now';

------------------------------------------------------------------------------
-- Garbage collection: what the leader has to do when owners go, as Kubernetes does it.  It
-- proposes what store_internal.garbage() returns (src/workers/garbage_collector.c).
-- Mostly nothing depends on what was deleted.  A planner that expects some rows would read
-- the whole table until it finds the first one, so it may not.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.deletion_of(owner text)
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
	RETURN coalesce(
		(SELECT resource_version FROM store.events AS e
			WHERE e.kind = named.kind AND e.namespace = named.namespace AND e.name = named.name
				AND type = 'DELETED' AND object #>> '{metadata,uid}' = owner),
		(SELECT resource_version FROM store.events AS e
			WHERE e.kind = named.kind AND e.namespace IS NULL AND e.name = named.name
				AND type = 'DELETED' AND object #>> '{metadata,uid}' = owner));
END
$$;
COMMENT ON FUNCTION store_internal.deletion_of IS
	'the version at which this owner was deleted, to which there are references; null if the'
	' history does not tell of that';

CREATE FUNCTION store_internal.garbage
(
	suspects text[],
	most integer,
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
	lost jsonb;			-- versions at which owners were deleted; or they are being deleted, and
	waiting text[];		-- wait until their dependents are gone
	leaving text[];		-- leave them behind
BEGIN
	-- (one by one: a search for many compares each row that it finds with all of them)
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

	-- An owner that nothing keeps any longer loses its finalizer.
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

	-- A dependent goes with its last owner.  If another one is left, or it was left behind,
	-- it only loses its references.  What was made after the deletion, from a backup perhaps,
	-- stays.  What its owner waits for waits for its own dependents, but not in a circle.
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
			LATERAL (SELECT coalesce((lost ->> (reference ->> 'uid'))::bigint
				> d.create_revision, false) AS is_lost) AS l) AS fate
	WHERE d.owners ? owner AND loses
		AND d.object #> '{metadata,deletionTimestamp}' IS NULL
	LIMIT most;
END
$$;
COMMENT ON FUNCTION store_internal.garbage IS
	'what to patch, or without a patch to delete, because these objects or their owners changed';

------------------------------------------------------------------------------
-- Leader election, on Leases as Kubernetes' client library writes them.  The times in
-- them are for people: see src/api/lead.c.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.take_lease
(
	name text,
	holder text,
	seconds integer,
	namespace text,
	too_old bigint,
	OUT leads boolean,
	OUT leader text,
	OUT resource_version bigint,
	OUT fence jsonb,
	OUT duration integer
)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_variable
DECLARE
	key CONSTANT jsonb := jsonb_build_object('apiVersion', 'coordination.k8s.io/v1', 'kind',
		'Lease', 'namespace', namespace, 'name', name);
	lease jsonb;
	spec jsonb;
	now jsonb;
BEGIN
	IF holder = '' THEN
		RAISE 'argument "holder" must not be empty' USING ERRCODE = 'invalid_parameter_value',
			HINT = 'Use a name that no other process has.';
	END IF;
	LOOP
		lease := store.get('Lease', name, namespace, 'coordination.k8s.io/v1', origin => 'sql');
		spec := lease -> 'spec';
		leader := coalesce(spec ->> 'holderIdentity', '');
		duration := coalesce((spec ->> 'leaseDurationSeconds')::numeric::integer, seconds);
		resource_version := lease #>> '{metadata,resourceVersion}';
		leads := leader IN ('', holder) OR resource_version = too_old;
		EXIT WHEN NOT leads;

		now := to_jsonb(to_char(clock_timestamp() AT TIME ZONE 'UTC',
			'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'));
		spec := coalesce(spec, '{}') || jsonb_build_object('holderIdentity', holder,
			'leaseDurationSeconds', seconds, 'renewTime', now);
		IF leader <> holder THEN
			spec := spec || jsonb_build_object('acquireTime', now, 'leaseTransitions',
				CASE WHEN lease IS NULL THEN 0
					ELSE coalesce((spec ->> 'leaseTransitions')::numeric, 0) + 1 END);
		END IF;
		SELECT txn.succeeded, txn.resource_version INTO leads, resource_version FROM store.txn(
			jsonb_build_array(jsonb_build_object('key', key) || CASE WHEN lease IS NULL
				THEN '{"exists": false}'
				ELSE jsonb_build_object('resourceVersion', resource_version::text) END),
			jsonb_build_array(jsonb_build_object('put', coalesce(lease, jsonb_build_object(
				'apiVersion', key -> 'apiVersion', 'kind', key -> 'kind', 'metadata',
				jsonb_build_object('namespace', namespace, 'name', name)))
				|| jsonb_build_object('spec', spec))), reason => 'controller') AS txn;
		leader := holder;
		duration := seconds;
		EXIT WHEN leads;
	END LOOP;
	fence := jsonb_build_array(jsonb_build_object('key', key, 'resourceVersion',
		resource_version::text));
END
$$;
COMMENT ON FUNCTION store_internal.take_lease IS
	'renew a Lease, or take one that is free or still has a version that is too old';

CREATE FUNCTION store.lead
(
	name text,
	holder text,
	ttl interval DEFAULT '15 s',
	namespace text DEFAULT 'default',
	OUT leads boolean,
	OUT leader text,
	OUT resource_version bigint,
	OUT fence jsonb
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1
AS 'MODULE_PATHNAME', 'store_lead';
COMMENT ON FUNCTION store.lead IS
	'take or renew the Lease that says who leads; while another holds it, wait until it is renewed'
	' or over; fence: the compares by which store.txn() writes only as long as this holds';

CREATE FUNCTION store.resign
(
	name text,
	holder text,
	namespace text DEFAULT 'default'
)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lease jsonb := store.get('Lease', name, namespace, 'coordination.k8s.io/v1', origin => 'sql');
	now text := to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"');
BEGIN
	IF lease #>> '{spec,holderIdentity}' IS DISTINCT FROM holder THEN
		RETURN false;
	END IF;
	RETURN succeeded FROM store.txn(
		jsonb_build_array(jsonb_build_object('key', lease - 'metadata' - 'spec' ||
			jsonb_build_object('namespace', namespace, 'name', name),
			'resourceVersion', lease #> '{metadata,resourceVersion}')),
		jsonb_build_array(jsonb_build_object('put', lease || jsonb_build_object('spec',
			lease -> 'spec' || jsonb_build_object('holderIdentity', '', 'leaseDurationSeconds', 1,
				'renewTime', now, 'acquireTime', now)))), reason => 'controller');
END
$$;
COMMENT ON FUNCTION store.resign IS
	'give up a Lease, so that another one leads at once; false if this holder has not got it';

------------------------------------------------------------------------------
-- Cluster
------------------------------------------------------------------------------

CREATE FUNCTION store.join(conninfo text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_join';
COMMENT ON FUNCTION store.join IS
	'enter the cluster of the node at conninfo; returns when this node is a voter';

CREATE FUNCTION store.keep_identity()
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_keep_identity';
COMMENT ON FUNCTION store.keep_identity IS
	'on a detached node: this is the only and the newest copy of the member; go on as before';

CREATE FUNCTION store.restore_as_new_cluster()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_restore_as_new_cluster';
COMMENT ON FUNCTION store.restore_as_new_cluster IS
	'on a detached node, or the only member: go on from its state as a new cluster, with'
	' revisions beyond all that were given out; returns the index it goes on from';

CREATE FUNCTION store.recover_without_quorum(cluster_id uuid)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_recover_without_quorum';
COMMENT ON FUNCTION store.recover_without_quorum IS
	'give up a cluster that lost its majority for good, and go on from this node''s state'
	' as a cluster of one; returns the index it goes on from';
CREATE FUNCTION store.leave()
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_leave';
COMMENT ON FUNCTION store.leave IS
	'take this node out of its cluster; returns when it is no member any more';

CREATE FUNCTION store.remove_member(name text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_remove_member';
COMMENT ON FUNCTION store.remove_member IS
	'take a member, running or not, out of the cluster';

CREATE FUNCTION store.promote(name text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_promote';
COMMENT ON FUNCTION store.promote IS
	'wait until a learner has caught up and is a voter';

CREATE FUNCTION store.transfer_leadership(name text DEFAULT NULL)
RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_transfer_leadership';
COMMENT ON FUNCTION store.transfer_leadership IS
	'let another member lead, the named one if given; returns who leads then';

CREATE FUNCTION store_internal.node_status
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

CREATE VIEW store.status AS
	SELECT cluster_id, node_id, name, state, term, leader,
		first_index, last_index, commit_index, applied_index,
		compacted_revision, backlog, problem, notified_index, protocol, diverged
	FROM store_internal.node_status();
COMMENT ON VIEW store.status IS
	'this node: its place in the cluster, how far its log and tables are, and what is wrong';

CREATE FUNCTION store_internal.member_status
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

CREATE VIEW store.members AS
	SELECT node_id, name, conninfo, role, leader, match_index, lag, last_contact,
		connected, queued_bytes, last_error, protocol, low_on_disk
	FROM store_internal.member_status();
COMMENT ON VIEW store.members IS
	'the members of the cluster;'
	' match_index, lag, last_contact, protocol and low_on_disk are known to the leader';

CREATE FUNCTION store_internal.copy_status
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

CREATE VIEW store.progress_copy AS
	SELECT pid, direction, peer, phase, index, resources_total, resources_done,
		events_total, events_done, bytes_done, started_at
	FROM store_internal.copy_status();
COMMENT ON VIEW store.progress_copy IS
	'copies of the store that this node is receiving or sending;'
	' how far a sending session is, is in pg_stat_progress_copy';

------------------------------------------------------------------------------
-- Statistics of this node, in the manner of pg_stat_*: numbers that only grow
-- until store.stat_reset(), and numbers that are so now.  Times are in
-- milliseconds.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.stat_get_raft
(
	OUT state text,
	OUT is_leader boolean,
	OUT leader_id bigint,
	OUT term bigint,
	OUT first_index bigint,
	OUT last_index bigint,
	OUT commit_index bigint,
	OUT uncommitted_entries bigint,
	OUT uncommitted_bytes bigint,
	OUT pending_writes bigint,
	OUT pending_bytes bigint,
	OUT pending_reads bigint,
	OUT inbox_bytes bigint,
	OUT dropped_messages bigint,
	OUT elections bigint,
	OUT leaders bigint,
	OUT log_writes bigint,
	OUT log_entries bigint,
	OUT log_bytes bigint,
	OUT log_append_time double precision,
	OUT log_flush_time double precision,
	OUT stats_reset timestamptz,
	OUT waiting_requests bigint,
	OUT held_answers bigint
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_raft';
COMMENT ON FUNCTION store_internal.stat_get_raft IS 'the row of store.stat_raft';

CREATE VIEW store.stat_raft AS SELECT * FROM store_internal.stat_get_raft();
COMMENT ON VIEW store.stat_raft IS
	'this node''s part in the consensus: indexes, queues, elections, and what its log costs';

CREATE FUNCTION store_internal.stat_get_peers
(
	OUT node_id bigint,
	OUT name text,
	OUT is_voter boolean,
	OUT connected boolean,
	OUT match_index bigint,
	OUT next_index bigint,
	OUT lag bigint,
	OUT lag_bytes bigint,
	OUT round_trip_time double precision,
	OUT last_contact timestamptz,
	OUT copying boolean,
	OUT sent_messages bigint,
	OUT sent_bytes bigint,
	OUT dropped_messages bigint,
	OUT queued_bytes bigint,
	OUT last_error text
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_peers';
COMMENT ON FUNCTION store_internal.stat_get_peers IS 'the rows of store.stat_peers';

CREATE VIEW store.stat_peers AS SELECT * FROM store_internal.stat_get_peers();
COMMENT ON VIEW store.stat_peers IS
	'the other members as this node sees them; what they hold and lack is known to the leader';

CREATE FUNCTION store_internal.stat_get_apply
(
	OUT applied_index bigint,
	OUT backlog bigint,
	OUT batches bigint,
	OUT entries bigint,
	OUT changes bigint,
	OUT apply_time double precision,
	OUT starts bigint,
	OUT blockers_canceled bigint,
	OUT blockers_terminated bigint,
	OUT last_blocker_pid integer,
	OUT last_blocker_at timestamptz,
	OUT problem text,
	OUT stats_reset timestamptz
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_apply';
COMMENT ON FUNCTION store_internal.stat_get_apply IS 'the row of store.stat_apply';

CREATE VIEW store.stat_apply AS SELECT * FROM store_internal.stat_get_apply();
COMMENT ON VIEW store.stat_apply IS
	'what the apply worker has done, and who has been in its way';

CREATE FUNCTION store_internal.stat_get_requests
(
	OUT kind text,
	OUT outcome text,
	OUT requests bigint,
	OUT total_time double precision,
	OUT stats_reset timestamptz
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_requests';
COMMENT ON FUNCTION store_internal.stat_get_requests IS 'the rows of store.stat_requests';

CREATE VIEW store.stat_requests AS SELECT * FROM store_internal.stat_get_requests();
COMMENT ON VIEW store.stat_requests IS
	'what sessions of this node asked of the cluster, and how that ended';

CREATE FUNCTION store_internal.stat_get_latency
(
	OUT kind text,
	OUT le double precision,
	OUT requests bigint
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_latency';
COMMENT ON FUNCTION store_internal.stat_get_latency IS 'the rows of store.stat_latency';

CREATE VIEW store.stat_latency AS SELECT * FROM store_internal.stat_get_latency();
COMMENT ON VIEW store.stat_latency IS
	'how many requests of this node took at most so many milliseconds';

CREATE FUNCTION store_internal.stat_get_watch
(
	OUT watchers bigint,
	OUT listeners bigint,
	OUT newest_event bigint,
	OUT notified_index bigint,
	OUT backlog bigint,
	OUT batches bigint,
	OUT notifications bigint,
	OUT bytes bigint,
	OUT gaps bigint,
	OUT queue_usage double precision,
	OUT stats_reset timestamptz
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_watch';
COMMENT ON FUNCTION store_internal.stat_get_watch IS 'the row of store.stat_watch';

CREATE VIEW store.stat_watch AS SELECT * FROM store_internal.stat_get_watch();
COMMENT ON VIEW store.stat_watch IS
	'who waits for changes on this node, and what they were told';

CREATE FUNCTION store_internal.stat_get_etcd
(
	OUT programs bigint,
	OUT connections bigint,
	OUT watch_streams bigint,
	OUT watchers bigint,
	OUT slow_watchers bigint,
	OUT events bigint,
	OUT requests bigint,
	OUT failures bigint,
	OUT received_bytes bigint,
	OUT sent_bytes bigint
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_etcd';
COMMENT ON FUNCTION store_internal.stat_get_etcd IS
	'the row of store.stat_etcd, but for the leases';

CREATE VIEW store.stat_etcd AS
	SELECT *, (SELECT count(*) FROM store.leases) AS leases FROM store_internal.stat_get_etcd();
COMMENT ON VIEW store.stat_etcd IS
	'clients of etcd that this node serves; numbers that grow do so from the start of store-etcd';

CREATE FUNCTION store_internal.stat_get_disk
(
	OUT place text,
	OUT size_bytes bigint,
	OUT free_bytes bigint,
	OUT min_free_bytes bigint,
	OUT is_low boolean
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_disk';
COMMENT ON FUNCTION store_internal.stat_get_disk IS 'the rows of store.stat_disk';

CREATE VIEW store.stat_disk AS SELECT * FROM store_internal.stat_get_disk();
COMMENT ON VIEW store.stat_disk IS
	'the file systems in which this node writes, and what is free there';

CREATE FUNCTION store_internal.stat_get_refused
(
	OUT reason text,
	OUT messages bigint,
	OUT stats_reset timestamptz
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_refused';
COMMENT ON FUNCTION store_internal.stat_get_refused IS 'the rows of store.stat_refused';

CREATE VIEW store.stat_refused AS SELECT * FROM store_internal.stat_get_refused();
COMMENT ON VIEW store.stat_refused IS
	'messages of members, or of who has their role, that this node did not take, by reason';

CREATE FUNCTION store.stat_reset()
RETURNS void
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_reset';
COMMENT ON FUNCTION store.stat_reset IS
	'let the statistics of this node begin at zero again';

CREATE FUNCTION store.health
(
	OUT status text,
	OUT message text
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_health';
COMMENT ON FUNCTION store.health IS
	'OK, WARNING or CRITICAL, and why, as far as this node knows';

CREATE FUNCTION store.verify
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
COMMENT ON FUNCTION store.verify IS
	'read the tables of all members and see whether they come to the same at one index';

------------------------------------------------------------------------------
-- What members call on each other
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.raft_receive(message bytea)
RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_receive';
COMMENT ON FUNCTION store_internal.raft_receive IS
	'take a message of another member';

CREATE PROCEDURE store_internal.raft_stream()
LANGUAGE C
AS 'MODULE_PATHNAME', 'store_raft_stream';
COMMENT ON PROCEDURE store_internal.raft_stream IS
	'let the raft worker read messages of another member from this session''s connection';

CREATE FUNCTION store_internal.raft_identity()
RETURNS uuid
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_raft_identity';
COMMENT ON FUNCTION store_internal.raft_identity IS
	'the cluster this node belongs to';

CREATE FUNCTION store_internal.raft_admit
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

CREATE FUNCTION store_internal.raft_steer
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

CREATE FUNCTION store_internal.raft_lease(id bigint, ttl bigint, renew boolean)
RETURNS bigint
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_lease';
COMMENT ON FUNCTION store_internal.raft_lease IS
	'the seconds that a lease has left, on the leader; null elsewhere';

CREATE FUNCTION store_internal.raft_secret()
RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_secret';
COMMENT ON FUNCTION store_internal.raft_secret IS
	'what signs the tokens of the etcd endpoint, on the leader; null elsewhere';

CREATE FUNCTION store_internal.raft_client_urls()
RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_client_urls';
COMMENT ON FUNCTION store_internal.raft_client_urls IS
	'where this node serves clients of etcd, separated by commas; null if it does not';

CREATE FUNCTION store_internal.raft_copy
(
	cluster_id uuid,
	node_id bigint,
	at_least bigint,
	OUT format integer,
	OUT index bigint,
	OUT term bigint,
	OUT floor bigint,
	OUT membership bytea,
	OUT resources bigint,
	OUT events bigint,
	OUT chain bigint,
	OUT digest bigint,
	OUT key_revision bigint,
	OUT key_floor bigint
)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_copy';
COMMENT ON FUNCTION store_internal.raft_copy IS
	'begin to send a copy of this node''s state, as the transaction sees it';

CREATE FUNCTION store_internal.raft_digest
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

------------------------------------------------------------------------------
-- The etcd endpoint: the program store-etcd brings requests here, as the protobuf
-- messages that clients send.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.etcd_call(method text, request bytea, role text DEFAULT CURRENT_USER)
RETURNS bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_call';
COMMENT ON FUNCTION store_internal.etcd_call IS
	'a call of etcd''s API with the rights of a role, which the caller must be able to SET;'
	' empty: of store.etcd_anonymous_role;'
	' returns the gRPC status in a byte, and the response or the error';

CREATE FUNCTION store_internal.etcd_calls(methods text[], requests bytea[], roles text[])
RETURNS SETOF bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_etcd_calls';
COMMENT ON FUNCTION store_internal.etcd_calls IS
	'several calls of etcd''s API that came together, each with the rights of its role'
	' (null: the current one) and an outcome of its own;'
	' an error of PostgreSQL is byte 255, the SQLSTATE, and the message;'
	' a long answer has a row for each MB, all but the last behind byte 254';

CREATE FUNCTION store_internal.etcd_changes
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

------------------------------------------------------------------------------
-- This node founds a cluster of one.
------------------------------------------------------------------------------

CREATE FUNCTION store.found()
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_found';
SELECT store.found();
DROP FUNCTION store.found();

------------------------------------------------------------------------------
-- Nobody else writes.  The triggers fire always: in replica mode and for
-- superusers too.  pg_repack passes by a table that has a trigger called
-- repack_trigger.  Without it, it would try to create its own, end there, and leave
-- out the tables that come after.
------------------------------------------------------------------------------

CREATE FUNCTION store_internal.guard()
RETURNS trigger
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_guard';
COMMENT ON FUNCTION store_internal.guard IS
	'refuses direct changes of the store''s tables';

DO $$
DECLARE
	name text;
BEGIN
	FOREACH name IN ARRAY ARRAY['resources', 'events', 'states', 'events_all',
		'keys', 'leases', 'key_events', 'key_events_0', 'key_events_1', 'key_events_2',
		'key_events_3', 'key_events_4', 'key_events_5', 'key_events_6', 'key_events_7',
		'raft_state', 'raft_starts',
		'raft_log_0', 'raft_log_1', 'raft_log_2', 'raft_log_3',
		'raft_applied_0', 'raft_applied_1', 'events_0', 'events_1', 'events_2', 'events_3',
		'events_4', 'events_5', 'events_6', 'events_7']
	LOOP
		EXECUTE pg_catalog.format(
			'CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON store.%I'
			' FOR EACH STATEMENT EXECUTE FUNCTION store_internal.guard()', name);
		EXECUTE pg_catalog.format('ALTER TABLE store.%I ENABLE ALWAYS TRIGGER guard', name);
		EXECUTE pg_catalog.format(
			'CREATE TRIGGER repack_trigger BEFORE INSERT OR UPDATE OR DELETE ON store.%I'
			' FOR EACH ROW EXECUTE FUNCTION store_internal.guard()', name);
		EXECUTE pg_catalog.format(
			'ALTER TABLE store.%I ENABLE ALWAYS TRIGGER repack_trigger', name);
	END LOOP;
	-- without the trigger on rows, for which COPY would insert one by one
	FOREACH name IN ARRAY ARRAY['raft_copied_resources', 'raft_copied_events',
		'raft_copied_keys', 'raft_copied_leases', 'raft_copied_key_events']
	LOOP
		EXECUTE pg_catalog.format(
			'CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON store.%I'
			' FOR EACH STATEMENT EXECUTE FUNCTION store_internal.guard()', name);
		EXECUTE pg_catalog.format('ALTER TABLE store.%I ENABLE ALWAYS TRIGGER guard', name);
	END LOOP;
END
$$;

------------------------------------------------------------------------------
-- Dumps.  pg_dump keeps the privileges on an extension's tables and leaves out the
-- policies.  So they travel as rows of a table that is always empty: its condition
-- adds those of the catalog to the dump, and a trigger makes policies of them again.
------------------------------------------------------------------------------

CREATE TABLE store.dumped_policies (LIKE pg_catalog.pg_policies);
COMMENT ON TABLE store.dumped_policies IS
	'empty; takes the policies of the other tables through pg_dump';
SELECT pg_catalog.pg_extension_config_dump('store.dumped_policies', 'WHERE false'
	' UNION ALL SELECT * FROM pg_catalog.pg_policies WHERE schemaname = ''store''');

CREATE FUNCTION store_internal.restore_policy()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_policies
		WHERE (schemaname, tablename, policyname) = ('store', NEW.tablename, NEW.policyname))
	THEN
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
CREATE TRIGGER restore BEFORE INSERT ON store.dumped_policies
	FOR EACH ROW EXECUTE FUNCTION store_internal.restore_policy();

------------------------------------------------------------------------------
-- Roles: who may read and write what.  Reads are queries, to which the server
-- applies the policies; writes ask the policies of store.resources before they
-- are proposed (src/storage/row_policy.h).  Every table has row security: privileges alone, by
-- whatever way a role came to them, show no row.
------------------------------------------------------------------------------

DO $$
DECLARE
	tab pg_catalog.regclass;
BEGIN
	FOR tab IN SELECT oid FROM pg_catalog.pg_class
		WHERE relnamespace = 'store'::pg_catalog.regnamespace AND relkind = 'r'
	LOOP
		EXECUTE pg_catalog.format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', tab);
	END LOOP;
END
$$;

-- One policy serves all roles that were granted the same, so its name depends on no
-- role and means the same after a restore.
CREATE FUNCTION store_internal.set_policy(granted boolean, verb text, role regrole,
	condition text DEFAULT 'true', keys boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	policy name := verb || '_' || substr(md5(condition), 1, 16);
	tab text;
	before regrole[];
	others text;
BEGIN
	IF role IS NULL THEN
		RAISE 'argument "role" must not be null' USING ERRCODE = 'null_value_not_allowed';
	END IF;
	FOREACH tab IN ARRAY CASE WHEN keys THEN '{keys, key_events}'::text[]
		WHEN verb IN ('read', 'write') THEN '{resources, events}'::text[]
		ELSE '{raft_state}' END
	LOOP
		-- two grants at a time must not forget each other
		EXECUTE format('LOCK TABLE store.%I IN ACCESS EXCLUSIVE MODE', tab);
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

-- Secrets are granted by their name, and never with the rest.
CREATE FUNCTION store_internal.object_condition(api_group text, kind text, namespace text,
	origin text DEFAULT 'sql')
RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF kind !~ '^[A-Z][A-Za-z0-9]*$' THEN
		RAISE 'invalid kind "%"', kind USING ERRCODE = 'invalid_parameter_value',
			DETAIL = 'A kind begins with an upper-case letter, like ConfigMap.';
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

CREATE FUNCTION store.grant_read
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
END
$$;
COMMENT ON FUNCTION store.grant_read IS
	'let a role of this server read what is of this group, kind and namespace; null: of any,'
	' but Secrets only if that is the kind; an empty namespace: of none;'
	' origin: of the API server there, null: of any API server';

CREATE FUNCTION store.grant_write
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
END
$$;
COMMENT ON FUNCTION store.grant_write IS
	'the same as store.grant_read(), and let the role write there, too';

CREATE FUNCTION store.revoke_read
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
		origin IS DISTINCT FROM 'sql')
$$;
COMMENT ON FUNCTION store.revoke_read IS
	'take back what store.grant_read() with these arguments granted';

CREATE FUNCTION store.revoke_write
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
		store_internal.object_condition(api_group, kind, namespace))
$$;
COMMENT ON FUNCTION store.revoke_write IS
	'take back what store.grant_write() with these arguments granted';

-- Only what such a condition compares counts for clients of etcd: see
-- src/storage/key_policy.h.
CREATE FUNCTION store_internal.key_condition(key bytea, range_end bytea)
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

CREATE FUNCTION store.grant_keys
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
END
$$;
COMMENT ON FUNCTION store.grant_keys IS
	'let a role "read" or "write" (which is both) the keys of the etcd endpoint that begin like'
	' this, or with range_end, those from key on and before that; \x00: all from key on';

CREATE FUNCTION store.revoke_keys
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
		store_internal.key_condition(key, range_end), true)
$$;
COMMENT ON FUNCTION store.revoke_keys IS
	'take back what store.grant_keys() with these arguments granted';

CREATE FUNCTION store.grant_monitor(role regrole)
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
END
$$;
COMMENT ON FUNCTION store.grant_monitor IS
	'let a role see how the node and its cluster are doing, and no resource;'
	' pg_monitor may from the beginning';

CREATE FUNCTION store.grant_admin(role regrole)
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
END
$$;
COMMENT ON FUNCTION store.grant_admin IS
	'let a role steer the cluster, read everything but Secrets, and write it by SQL;'
	' what makes and mends nodes stays with superusers';

CREATE FUNCTION store.grant_peer(role regrole, member integer DEFAULT NULL)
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
END
$$;
COMMENT ON FUNCTION store.grant_peer IS
	'let the other members, or the one of that number, connect as this role:'
	' it gets what members call on each other';

------------------------------------------------------------------------------
-- Columns, as doc/reference.md describes them.
------------------------------------------------------------------------------

COMMENT ON COLUMN store.resources.api_group IS
	'the part of apiVersion before the slash; empty for the core group';
COMMENT ON COLUMN store.resources.version IS
	'the rest of it';
COMMENT ON COLUMN store.resources.kind IS
	'as in the object';
COMMENT ON COLUMN store.resources.namespace IS
	'null for what has none';
COMMENT ON COLUMN store.resources.name IS
	'metadata.name';
COMMENT ON COLUMN store.resources.object IS
	'the object as it was written, with its stamps';
COMMENT ON COLUMN store.resources.uid IS
	'metadata.uid';
COMMENT ON COLUMN store.resources.create_revision IS
	'the resource version at which it was created';
COMMENT ON COLUMN store.resources.resource_version IS
	'metadata.resourceVersion: the log index of its last change';
COMMENT ON COLUMN store.resources.generation IS
	'metadata.generation: grows with changes of spec';
COMMENT ON COLUMN store.resources.labels IS
	'metadata.labels, for the index; null if there are none';
COMMENT ON COLUMN store.resources.owners IS
	'uids of its owners, and its own while its deletion waits for what depends on it; null if'
	' there are none';
COMMENT ON COLUMN store.resources.expires_at IS
	'when its time to live ends; null if it does not';
COMMENT ON COLUMN store.events.resource_version IS
	'the log index of the change';
COMMENT ON COLUMN store.events.type IS
	'ADDED, MODIFIED or DELETED';
COMMENT ON COLUMN store.events.api_group IS
	'as in store.resources';
COMMENT ON COLUMN store.events.version IS
	'as in store.resources';
COMMENT ON COLUMN store.events.kind IS
	'as in store.resources';
COMMENT ON COLUMN store.events.namespace IS
	'as in store.resources';
COMMENT ON COLUMN store.events.name IS
	'as in store.resources';
COMMENT ON COLUMN store.events.object IS
	'the object after the change; for DELETED its last state';
COMMENT ON COLUMN store.events.reason IS
	'as the write had it';
COMMENT ON COLUMN store.events.at IS
	'when the change was asked for, by the clock of that member';
COMMENT ON COLUMN store.events.ordinal IS
	'position among the changes of one transaction, from 0';
COMMENT ON COLUMN store.keys.key IS 'the key, as the bytes that it is';
COMMENT ON COLUMN store.keys.value IS 'its value, as the bytes that it is';
COMMENT ON COLUMN store.keys.create_revision IS 'revision at which it was created';
COMMENT ON COLUMN store.keys.mod_revision IS 'revision of its last change';
COMMENT ON COLUMN store.keys.version IS 'how often it was written since it was created';
COMMENT ON COLUMN store.keys.lease IS 'lease that it belongs to; 0: none';
COMMENT ON COLUMN store.keys.origin IS
	'what the keys of its API server begin with, if it is an object of one; else this and the'
	' rest are null';
COMMENT ON COLUMN store.keys.api_group IS 'as in store.resources';
COMMENT ON COLUMN store.keys.kind_version IS 'the version of its kind, like v1';
COMMENT ON COLUMN store.keys.kind IS 'as in store.resources';
COMMENT ON COLUMN store.keys.namespace IS 'as in store.resources';
COMMENT ON COLUMN store.keys.name IS 'as in store.resources';
COMMENT ON COLUMN store.keys.uid IS 'as in store.resources';
COMMENT ON COLUMN store.keys.generation IS 'as in store.resources';
COMMENT ON COLUMN store.keys.labels IS 'as in store.resources';
COMMENT ON COLUMN store.leases.id IS 'number of the lease';
COMMENT ON COLUMN store.leases.ttl IS 'seconds that it lives without being kept alive';
COMMENT ON COLUMN store.leases.granted_at IS 'when it was granted';
COMMENT ON COLUMN store.leases.role IS 'role of the client that asked for it';
COMMENT ON COLUMN store.key_events.revision IS 'revision of the change';
COMMENT ON COLUMN store.key_events.ordinal IS 'position among the changes of that revision';
COMMENT ON COLUMN store.key_events.key IS 'the key that changed';
COMMENT ON COLUMN store.key_events.deleted IS 'whether it was deleted';
COMMENT ON COLUMN store.key_events.at IS 'when the change was proposed';
COMMENT ON COLUMN store.key_events.previous_value IS
	'the value before the change; null if there was no such key';
COMMENT ON COLUMN store.key_events.previous_create_revision IS
	'create_revision before the change';
COMMENT ON COLUMN store.key_events.previous_mod_revision IS 'mod_revision before the change';
COMMENT ON COLUMN store.key_events.previous_version IS 'version before the change';
COMMENT ON COLUMN store.key_events.previous_lease IS 'lease before the change';
COMMENT ON COLUMN store.key_events.origin IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.api_group IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.kind_version IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.kind IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.namespace IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.name IS 'as in store.keys';
COMMENT ON COLUMN store.events.previous_version IS
	'the resource version before the change; null if there was none';
COMMENT ON COLUMN store.objects.origin IS
	'sql, or what the keys of its API server begin with';
COMMENT ON COLUMN store.object_events.origin IS 'as in store.objects';
COMMENT ON COLUMN store.object_states.origin IS 'as in store.objects';
COMMENT ON COLUMN store.objects.key IS
	'the key in store.keys; null if it was written by SQL';
DO $$
DECLARE
	name text;
BEGIN
	FOR name IN SELECT attname FROM pg_catalog.pg_attribute
		WHERE attrelid = 'store.resources'::pg_catalog.regclass AND attnum > 0
			AND attname <> 'owners'
	LOOP
		EXECUTE pg_catalog.format('COMMENT ON COLUMN store.objects.%I IS %L', name,
			'as in store.resources');
	END LOOP;
	FOR name IN SELECT attname FROM pg_catalog.pg_attribute
		WHERE attrelid = 'store.events'::pg_catalog.regclass AND attnum > 0
	LOOP
		EXECUTE pg_catalog.format('COMMENT ON COLUMN store.object_events.%I IS %L', name,
			'as in store.events');
		EXECUTE pg_catalog.format('COMMENT ON COLUMN store.object_states.%I IS %L',
			CASE name WHEN 'object' THEN 'previous' ELSE name END, 'as in store.states');
		EXECUTE pg_catalog.format('COMMENT ON COLUMN store.states.%I IS %L',
			CASE name WHEN 'object' THEN 'previous' ELSE name END,
			CASE name WHEN 'object' THEN 'the object before the change; null if there was none'
				ELSE 'as in store.events' END);
	END LOOP;
END
$$;
COMMENT ON COLUMN store.status.cluster_id IS
	'the cluster that this node belongs to';
COMMENT ON COLUMN store.status.node_id IS
	'number of this member, given once and never again';
COMMENT ON COLUMN store.status.name IS
	'store.node_name';
COMMENT ON COLUMN store.status.state IS
	'leader, follower, candidate, learner or detached';
COMMENT ON COLUMN store.status.term IS
	'of the consensus';
COMMENT ON COLUMN store.status.leader IS
	'its name; null if no leader is known';
COMMENT ON COLUMN store.status.first_index IS
	'of the log';
COMMENT ON COLUMN store.status.last_index IS
	'of the log, as far as it is on this disk';
COMMENT ON COLUMN store.status.commit_index IS
	'up to where a majority has it';
COMMENT ON COLUMN store.status.applied_index IS
	'up to where it is in the tables';
COMMENT ON COLUMN store.status.compacted_revision IS
	'the past can be read from here on';
COMMENT ON COLUMN store.status.backlog IS
	'committed and not applied, in entries';
COMMENT ON COLUMN store.status.problem IS
	'what is wrong, in words; null if nothing is';
COMMENT ON COLUMN store.status.notified_index IS
	'the newest change that those who listen were told of';
COMMENT ON COLUMN store.status.protocol IS
	'the version of the protocol that the cluster uses; null if it is not known';
COMMENT ON COLUMN store.status.diverged IS
	'does this node, or a member that it knows of, differ from the others?';
COMMENT ON COLUMN store.members.node_id IS
	'number of the member';
COMMENT ON COLUMN store.members.name IS
	'its store.node_name';
COMMENT ON COLUMN store.members.conninfo IS
	'how the others reach it';
COMMENT ON COLUMN store.members.role IS
	'voter or learner';
COMMENT ON COLUMN store.members.leader IS
	'does it lead?';
COMMENT ON COLUMN store.members.match_index IS
	'up to where it has the leader''s log; on the leader, like the next two';
COMMENT ON COLUMN store.members.lag IS
	'entries that it lacks';
COMMENT ON COLUMN store.members.last_contact IS
	'when it was last heard from';
COMMENT ON COLUMN store.members.connected IS
	'is this node''s connection to it up?';
COMMENT ON COLUMN store.members.queued_bytes IS
	'sent to it and not acknowledged';
COMMENT ON COLUMN store.members.last_error IS
	'of this node''s connection to it';
COMMENT ON COLUMN store.members.protocol IS
	'the version of the protocol that it understands; null if it is not known';
COMMENT ON COLUMN store.stat_raft.state IS
	'as in store.status';
COMMENT ON COLUMN store.stat_raft.is_leader IS
	'does this node lead?';
COMMENT ON COLUMN store.stat_raft.leader_id IS
	'null if no leader is known';
COMMENT ON COLUMN store.stat_raft.term IS
	'of the consensus';
COMMENT ON COLUMN store.stat_raft.first_index IS
	'of the log';
COMMENT ON COLUMN store.stat_raft.last_index IS
	'of the log, as far as it is on this disk';
COMMENT ON COLUMN store.stat_raft.commit_index IS
	'up to where a majority has it';
COMMENT ON COLUMN store.stat_raft.uncommitted_entries IS
	'in the log, and not known to be on a majority';
COMMENT ON COLUMN store.stat_raft.uncommitted_bytes IS
	'their size, as far as they are in memory';
COMMENT ON COLUMN store.stat_raft.pending_writes IS
	'taken on and not yet proposed or forwarded, now';
COMMENT ON COLUMN store.stat_raft.pending_bytes IS
	'of writes taken on and not answered, now';
COMMENT ON COLUMN store.stat_raft.pending_reads IS
	'that wait for the leader''s word, now';
COMMENT ON COLUMN store.stat_raft.inbox_bytes IS
	'requests and messages that wait for the raft worker, now; up to store.inbox_size';
COMMENT ON COLUMN store.stat_raft.dropped_messages IS
	'messages of members that found it full, since the server started';
COMMENT ON COLUMN store.stat_raft.elections IS
	'that this node stood for';
COMMENT ON COLUMN store.stat_raft.leaders IS
	'leaders this node has seen, one a term';
COMMENT ON COLUMN store.stat_raft.log_writes IS
	'durable transactions of the log, each with one flush';
COMMENT ON COLUMN store.stat_raft.log_entries IS
	'entries they wrote';
COMMENT ON COLUMN store.stat_raft.log_bytes IS
	'data of entries that were added';
COMMENT ON COLUMN store.stat_raft.log_append_time IS
	'spent writing rows, in ms';
COMMENT ON COLUMN store.stat_raft.log_flush_time IS
	'spent making them durable, in ms';
COMMENT ON COLUMN store.stat_raft.stats_reset IS
	'since when is counted';
COMMENT ON COLUMN store.stat_peers.node_id IS
	'number of the member';
COMMENT ON COLUMN store.stat_peers.name IS
	'its store.node_name';
COMMENT ON COLUMN store.stat_peers.is_voter IS
	'is it a voter? else a learner';
COMMENT ON COLUMN store.stat_peers.connected IS
	'is this node''s connection to it up?';
COMMENT ON COLUMN store.stat_peers.match_index IS
	'up to where it has the leader''s log; on the leader, like all up to lag_bytes';
COMMENT ON COLUMN store.stat_peers.next_index IS
	'what it is sent next';
COMMENT ON COLUMN store.stat_peers.lag IS
	'entries that it lacks';
COMMENT ON COLUMN store.stat_peers.lag_bytes IS
	'their size; null if they are not all in memory';
COMMENT ON COLUMN store.stat_peers.round_trip_time IS
	'of the last message that was timed, to its commit there and back, in ms';
COMMENT ON COLUMN store.stat_peers.last_contact IS
	'when it was last heard from; on the leader';
COMMENT ON COLUMN store.stat_peers.copying IS
	'is it fetching a copy? on the leader';
COMMENT ON COLUMN store.stat_peers.sent_messages IS
	'since the raft worker started, like the next two';
COMMENT ON COLUMN store.stat_peers.sent_bytes IS
	'in these messages';
COMMENT ON COLUMN store.stat_peers.dropped_messages IS
	'not accepted, for whatever reason';
COMMENT ON COLUMN store.stat_peers.queued_bytes IS
	'sent and not acknowledged, now';
COMMENT ON COLUMN store.stat_peers.last_error IS
	'of this node''s connection to it; null after a success';
COMMENT ON COLUMN store.stat_apply.applied_index IS
	'up to where the log is in the tables';
COMMENT ON COLUMN store.stat_apply.backlog IS
	'committed and not applied, in entries';
COMMENT ON COLUMN store.stat_apply.batches IS
	'transactions';
COMMENT ON COLUMN store.stat_apply.entries IS
	'of the log that were applied';
COMMENT ON COLUMN store.stat_apply.changes IS
	'of these, what changed something';
COMMENT ON COLUMN store.stat_apply.apply_time IS
	'spent on them, in ms';
COMMENT ON COLUMN store.stat_apply.starts IS
	'of the apply worker since the server started; one is normal, and one more each time that'
	' it was ahead of what a majority then did not have';
COMMENT ON COLUMN store.stat_apply.blockers_canceled IS
	'statements canceled because they held a lock it waited for';
COMMENT ON COLUMN store.stat_apply.blockers_terminated IS
	'sessions ended for the same reason';
COMMENT ON COLUMN store.stat_apply.last_blocker_pid IS
	'process that was canceled or ended last';
COMMENT ON COLUMN store.stat_apply.last_blocker_at IS
	'when that was';
COMMENT ON COLUMN store.stat_apply.problem IS
	'why it does not get on; null if it does';
COMMENT ON COLUMN store.stat_apply.stats_reset IS
	'since when is counted';
COMMENT ON COLUMN store.stat_requests.kind IS
	'create, put, update, patch, delete, txn, compact, read (a barrier) or membership';
COMMENT ON COLUMN store.stat_requests.outcome IS
	'ok, conflict, refused, unavailable, unknown or canceled';
COMMENT ON COLUMN store.stat_requests.requests IS
	'that ended so';
COMMENT ON COLUMN store.stat_requests.total_time IS
	'they took, in ms';
COMMENT ON COLUMN store.stat_requests.stats_reset IS
	'since when is counted';
COMMENT ON COLUMN store.stat_latency.kind IS
	'as in store.stat_requests';
COMMENT ON COLUMN store.stat_latency.le IS
	'limit, in ms; the last one is infinite';
COMMENT ON COLUMN store.stat_latency.requests IS
	'that took no longer, whatever their outcome';
COMMENT ON COLUMN store.stat_watch.watchers IS
	'sessions that wait in store.watch(), now';
COMMENT ON COLUMN store.stat_watch.listeners IS
	'channels of the store that sessions listen to, now';
COMMENT ON COLUMN store.stat_watch.newest_event IS
	'newest index with a change';
COMMENT ON COLUMN store.stat_watch.notified_index IS
	'up to where those who listen were told';
COMMENT ON COLUMN store.stat_watch.backlog IS
	'indexes in between, if any session listens';
COMMENT ON COLUMN store.stat_watch.batches IS
	'transactions that published something';
COMMENT ON COLUMN store.stat_watch.notifications IS
	'published';
COMMENT ON COLUMN store.stat_watch.bytes IS
	'of their payloads';
COMMENT ON COLUMN store.stat_watch.gaps IS
	'times that history went before it was told';
COMMENT ON COLUMN store.stat_watch.queue_usage IS
	'part of the server''s notification queue that is in use';
COMMENT ON COLUMN store.stat_watch.stats_reset IS
	'since when is counted';
COMMENT ON COLUMN store.stat_etcd.programs IS
	'programs that serve clients of etcd from this node, now';
COMMENT ON COLUMN store.stat_etcd.connections IS
	'of clients, now';
COMMENT ON COLUMN store.stat_etcd.watch_streams IS
	'calls that watch, now; each may have many watchers';
COMMENT ON COLUMN store.stat_etcd.watchers IS
	'now';
COMMENT ON COLUMN store.stat_etcd.slow_watchers IS
	'watchers that still read the past, or whose clients read too slowly, now';
COMMENT ON COLUMN store.stat_etcd.events IS
	'sent to watchers';
COMMENT ON COLUMN store.stat_etcd.requests IS
	'answered';
COMMENT ON COLUMN store.stat_etcd.failures IS
	'of these, what the store could not do; not what it refused';
COMMENT ON COLUMN store.stat_etcd.received_bytes IS
	'from clients';
COMMENT ON COLUMN store.stat_etcd.sent_bytes IS
	'to clients';
COMMENT ON COLUMN store.stat_etcd.leases IS
	'that the store has, on every node the same';
COMMENT ON COLUMN store.stat_disk.place IS
	'data directory, pg_wal, tablespace (of store.database), or by its name another one that has'
	' tables or indexes of the store; they may be one file system';
COMMENT ON COLUMN store.stat_disk.size_bytes IS
	'of the file system';
COMMENT ON COLUMN store.stat_disk.free_bytes IS
	'as of the last look, a second ago at most';
COMMENT ON COLUMN store.stat_disk.min_free_bytes IS
	'store.min_free_space';
COMMENT ON COLUMN store.stat_disk.is_low IS
	'is less free than that?';
COMMENT ON COLUMN store.stat_refused.reason IS
	'too large; damaged: not as it was sent; malformed; foreign: of another cluster or to'
	' another member; forged: in the name of a member for which the session may not '
	'speak; removed and shut out: of a member that is one no more, or of an old start; '
	'replayed: heard before, or too late';
COMMENT ON COLUMN store.stat_refused.messages IS
	'that were refused for it';
COMMENT ON COLUMN store.stat_refused.stats_reset IS
	'since when is counted';
COMMENT ON COLUMN store.stat_raft.waiting_requests IS
	'sessions that wait for an answer of the workers, now';
COMMENT ON COLUMN store.stat_raft.held_answers IS
	'answers that no session has taken yet, now';
COMMENT ON COLUMN store.members.low_on_disk IS
	'has it less than store.min_free_space? on the leader';
COMMENT ON COLUMN store.progress_copy.pid IS
	'process that sends or receives';
COMMENT ON COLUMN store.progress_copy.direction IS
	'receiving or sending';
COMMENT ON COLUMN store.progress_copy.peer IS
	'the other node';
COMMENT ON COLUMN store.progress_copy.phase IS
	'what it is doing';
COMMENT ON COLUMN store.progress_copy."index" IS
	'as of which index the copy is';
COMMENT ON COLUMN store.progress_copy.resources_total IS
	'in the copy; null if it is not known yet';
COMMENT ON COLUMN store.progress_copy.resources_done IS
	'received so far';
COMMENT ON COLUMN store.progress_copy.events_total IS
	'in the copy; null if it is not known yet';
COMMENT ON COLUMN store.progress_copy.events_done IS
	'received so far';
COMMENT ON COLUMN store.progress_copy.bytes_done IS
	'received so far';
COMMENT ON COLUMN store.progress_copy.started_at IS
	'when the copy began';

------------------------------------------------------------------------------
-- Privileges: nothing for PUBLIC, nor for the roles that default privileges name;
-- monitoring may look at the state.
------------------------------------------------------------------------------

DO $$
DECLARE
	grantee text;
BEGIN
	FOR grantee IN SELECT 'PUBLIC' UNION
		SELECT acl.grantee::pg_catalog.regrole::text
		FROM pg_catalog.pg_default_acl, pg_catalog.aclexplode(defaclacl) AS acl
		WHERE acl.grantee NOT IN (0, current_user::pg_catalog.regrole)
	LOOP
		EXECUTE pg_catalog.format('REVOKE ALL ON SCHEMA store, store_internal FROM %1$s;'
			' REVOKE ALL ON ALL TABLES IN SCHEMA store FROM %1$s;'
			' REVOKE ALL ON ALL ROUTINES IN SCHEMA store, store_internal FROM %1$s;'
			' REVOKE ALL ON TYPE store.result FROM %1$s', grantee);
	END LOOP;
END
$$;

SELECT store.grant_monitor('pg_monitor');

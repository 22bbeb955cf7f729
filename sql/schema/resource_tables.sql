-- Resources and their history.  Only the apply worker writes them.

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
COMMENT ON TABLE store.resources IS 'objects written through SQL, at this node''s applied index';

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
	'the default history: each committed change, in the order of the Raft log';

-- lz4 is several times faster than the default compression.  The segments inherit it.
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
-- the policies of store.events (src/state/access/states_policy.h).  store.events_all has both
-- states, and no policy: it is for those to whom row security does not apply.
CREATE TABLE store.events_all (LIKE store.events INCLUDING ALL, previous jsonb);
COMMENT ON TABLE store.events_all IS
	'store.events and store.states in one; for roles without row security';
CREATE TABLE store.states (LIKE store.events INCLUDING ALL);
ALTER TABLE store.states RENAME COLUMN object TO previous;
ALTER TABLE store.states ALTER COLUMN previous DROP NOT NULL;
COMMENT ON TABLE store.states IS 'the state before each change in store.events';
-- It permits nothing; a plan that is kept depends by it on store.events, and is made
-- anew when the policies there change.
CREATE POLICY as_events ON store.states AS RESTRICTIVE FOR SELECT
	USING ('store.events'::pg_catalog.regclass IS NOT NULL);

-- The rows are in segments used in rotation; see src/state/history/event_history.h.  At index X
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
		EXECUTE pg_catalog.format(
			'CREATE INDEX events_%s_by_time ON %s (at) WITH (deduplicate_items = off)', i, segment);
		EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', segment,
			'segment of the history; read store.events instead');
	END LOOP;
END
$$;

-- Retention by kind; see src/state/history/retention.h.  As in the segments, each of a row's two
-- states is read through its own parent.
CREATE TABLE store.retained_events (LIKE store.events INCLUDING ALL);
CREATE TABLE store.retained_states (LIKE store.states INCLUDING ALL);
CREATE TABLE store.retained_events_all (PRIMARY KEY (resource_version, ordinal))
	INHERITS (store.retained_events, store.retained_states);
CREATE INDEX retained_events_all_key ON store.retained_events_all
	(kind, namespace NULLS FIRST, name, resource_version, previous_version);
CREATE INDEX retained_events_all_expiry ON store.retained_events_all
	(kind, resource_version, ordinal);
CREATE INDEX retained_events_all_by_time ON store.retained_events_all (at)
	WITH (deduplicate_items = off);
COMMENT ON TABLE store.retained_events IS 'rows of store.events kept by store.retain()';
COMMENT ON TABLE store.retained_states IS 'rows of store.states kept by store.retain()';
COMMENT ON TABLE store.retained_events_all IS 'rows of store.events_all kept by store.retain()';

-- src/state/access/states_policy.c adds the policies of the original tables.  Naming those tables
-- here also invalidates cached plans when their policies change.
CREATE POLICY as_events ON store.retained_events AS RESTRICTIVE FOR SELECT
	USING (has_table_privilege('store.events'::regclass, 'SELECT'));
CREATE POLICY as_events ON store.retained_states AS RESTRICTIVE FOR SELECT
	USING (has_table_privilege('store.events'::regclass, 'SELECT')
		AND has_table_privilege('store.states'::regclass, 'SELECT'));

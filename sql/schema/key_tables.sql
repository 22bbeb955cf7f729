-- etcd keys, their leases and history, and other replicated records.  Only the apply worker
-- writes them.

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
COMMENT ON TABLE store.keys IS 'the etcd key space, at this node''s applied index';

CREATE TABLE store.leases
(
	id bigint PRIMARY KEY,
	ttl bigint NOT NULL,
	granted_at timestamptz NOT NULL,
	role text COLLATE "C" NOT NULL
);
-- for the limit of leases that a role may have
CREATE INDEX leases_role ON store.leases (role);
COMMENT ON TABLE store.leases IS 'etcd leases; keys are deleted when their lease ends';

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
COMMENT ON TABLE store.key_events IS 'the default history of store.keys, with previous values';

-- The rows are in segments, like those of store.events.  With this toast_tuple_target, a value
-- that fits its row in store.keys is copied as it is, instead of being compressed or moved again.
DO $$
DECLARE
	segment text;
BEGIN
	FOR i IN 0 .. 7 LOOP
		segment := pg_catalog.format('store.key_events_%s', i);
		EXECUTE pg_catalog.format(
			'CREATE TABLE %s (PRIMARY KEY (revision, ordinal) WITH (deduplicate_items = off))'
			' INHERITS (store.key_events) WITH (autovacuum_vacuum_insert_threshold = -1,'
			' toast.autovacuum_vacuum_insert_threshold = -1, toast_tuple_target = 4200)', segment);
		EXECUTE pg_catalog.format(
			'CREATE INDEX key_events_%s_key ON %s (key, revision)'
			' WITH (deduplicate_items = off)', i, segment);
		EXECUTE pg_catalog.format(
			'CREATE INDEX key_events_%s_object ON %s (kind, namespace, name, revision)'
			' WITH (deduplicate_items = off) WHERE kind IS NOT NULL', i, segment);
		EXECUTE pg_catalog.format(
			'CREATE INDEX key_events_%s_by_time ON %s (at) WITH (deduplicate_items = off)',
			i, segment);
		EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', segment,
			'segment of the history of keys; read store.key_events instead');
	END LOOP;
END
$$;

-- Retention by kind; see store.retained_events.
CREATE TABLE store.retained_key_events (LIKE store.key_events INCLUDING ALL);
CREATE INDEX retained_key_events_key ON store.retained_key_events (key, revision);
CREATE INDEX retained_key_events_object ON store.retained_key_events
	(kind, namespace, name, revision);
CREATE INDEX retained_key_events_expiry ON store.retained_key_events (kind, revision, ordinal);
CREATE INDEX retained_key_events_by_time ON store.retained_key_events (at)
	WITH (deduplicate_items = off);
COMMENT ON TABLE store.retained_key_events IS 'rows of store.key_events kept by store.retain()';
CREATE POLICY as_events ON store.retained_key_events AS RESTRICTIVE FOR SELECT
	USING (has_table_privilege('store.key_events'::regclass, 'SELECT'));

DO $$
BEGIN
	ALTER TABLE store.keys ALTER COLUMN value SET COMPRESSION lz4;
	ALTER TABLE store.retained_key_events ALTER COLUMN previous_value SET COMPRESSION lz4;
EXCEPTION
	WHEN feature_not_supported THEN
		NULL;
END
$$;

-- It holds password verifiers, so no grant shows its rows.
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

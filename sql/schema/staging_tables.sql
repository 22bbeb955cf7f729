-- Tables with the columns of an incoming Raft snapshot, in which jsonb travels in its binary form.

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

CREATE UNLOGGED TABLE store.raft_copied_cluster_data (LIKE store.cluster_data)
	WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
COMMENT ON TABLE store.raft_copied_cluster_data IS
	'staging table for store.cluster_data of an incoming Raft snapshot';

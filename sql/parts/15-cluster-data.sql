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


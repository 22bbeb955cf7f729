-- Identity, term, vote, log and applied position of this member.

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
	detach_message text NOT NULL,
	stage text NOT NULL,
	detach_cause text,
	may_resume boolean NOT NULL,
	successor uuid,
	start_index bigint,
	evidence text
)
WITH (fillfactor = 50);
COMMENT ON TABLE store.raft_state IS
	'identity, term and vote of this node, and the base of its Raft log';
COMMENT ON COLUMN store.raft_state.place IS
	'where the data folder was on its disk when this member last ran; a copy is elsewhere';
COMMENT ON COLUMN store.raft_state.start IS
	'number of the newest start of this member';
COMMENT ON COLUMN store.raft_state.detach_message IS 'why this member is detached, for people';
COMMENT ON COLUMN store.raft_state.stage IS 'unjoined, catching_up, joined, removed or detached';
COMMENT ON COLUMN store.raft_state.detach_cause IS
	'why this member is detached, as a code of store.problems';
COMMENT ON COLUMN store.raft_state.may_resume IS 'can store.keep_identity() end the detachment?';
COMMENT ON COLUMN store.raft_state.successor IS 'the recovered cluster that has replaced this one';
COMMENT ON COLUMN store.raft_state.start_index IS
	'end of the Raft log when the incarnation began that diverged';
COMMENT ON COLUMN store.raft_state.evidence IS 'the damage that was found, for people';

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

-- Segments of the Raft log, used in rotation; see src/state/log/log_store.h.  Entries of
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
-- all that was applied, and the digest of all resources; see src/state/state_machine.h.  Two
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

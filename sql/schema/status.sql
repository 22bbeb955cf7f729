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

-- Statistics of this node, in the manner of pg_stat_*: gauges, and counters that grow until
-- store.stat_reset().  Times are in milliseconds.

CREATE OR REPLACE FUNCTION store_internal.stat_get_raft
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

CREATE OR REPLACE VIEW store.stat_raft AS SELECT * FROM store_internal.stat_get_raft();
COMMENT ON VIEW store.stat_raft IS 'consensus statistics of this node';
COMMENT ON COLUMN store.stat_raft.state IS 'as in store.status';
COMMENT ON COLUMN store.stat_raft.is_leader IS 'does this node lead?';
COMMENT ON COLUMN store.stat_raft.leader_id IS 'null if no leader is known';
COMMENT ON COLUMN store.stat_raft.term IS 'current Raft term';
COMMENT ON COLUMN store.stat_raft.first_index IS 'first entry in the Raft log';
COMMENT ON COLUMN store.stat_raft.last_index IS 'last entry in the Raft log';
COMMENT ON COLUMN store.stat_raft.commit_index IS 'last entry known to be committed';
COMMENT ON COLUMN store.stat_raft.uncommitted_entries IS
	'in the log, and not known to be on a majority';
COMMENT ON COLUMN store.stat_raft.uncommitted_bytes IS 'their size, as far as they are in memory';
COMMENT ON COLUMN store.stat_raft.pending_writes IS 'writes not yet proposed or forwarded';
COMMENT ON COLUMN store.stat_raft.pending_bytes IS 'size of unanswered writes';
COMMENT ON COLUMN store.stat_raft.pending_reads IS 'reads waiting for a ReadIndex response';
COMMENT ON COLUMN store.stat_raft.inbox_bytes IS
	'requests and messages that wait for the raft worker, now; up to store.inbox_size';
COMMENT ON COLUMN store.stat_raft.dropped_messages IS 'peer messages dropped by a full inbox';
COMMENT ON COLUMN store.stat_raft.elections IS 'elections started by this node';
COMMENT ON COLUMN store.stat_raft.leaders IS 'leaders this node has seen, one a term';
COMMENT ON COLUMN store.stat_raft.log_writes IS 'flushes of the log';
COMMENT ON COLUMN store.stat_raft.log_entries IS 'entries they wrote';
COMMENT ON COLUMN store.stat_raft.log_bytes IS 'data of entries that were added';
COMMENT ON COLUMN store.stat_raft.log_append_time IS 'spent writing rows, in ms';
COMMENT ON COLUMN store.stat_raft.log_flush_time IS 'spent making them durable, in ms';
COMMENT ON COLUMN store.stat_raft.stats_reset IS 'time of the last reset';
COMMENT ON COLUMN store.stat_raft.waiting_requests IS
	'sessions that wait for an answer of the workers, now';
COMMENT ON COLUMN store.stat_raft.held_answers IS 'answers that no session has taken yet, now';

CREATE OR REPLACE FUNCTION store_internal.stat_get_peers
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

CREATE OR REPLACE VIEW store.stat_peers AS SELECT * FROM store_internal.stat_get_peers();
COMMENT ON VIEW store.stat_peers IS 'replication statistics for each other member';
COMMENT ON COLUMN store.stat_peers.node_id IS 'number of the member';
COMMENT ON COLUMN store.stat_peers.name IS 'its store.node_name';
COMMENT ON COLUMN store.stat_peers.is_voter IS 'is it a voter? else a learner';
COMMENT ON COLUMN store.stat_peers.connected IS 'is this node''s connection to it up?';
COMMENT ON COLUMN store.stat_peers.match_index IS 'last replicated entry; leader only';
COMMENT ON COLUMN store.stat_peers.next_index IS 'next entry to send; leader only';
COMMENT ON COLUMN store.stat_peers.lag IS 'entries that it lacks';
COMMENT ON COLUMN store.stat_peers.lag_bytes IS 'their size; null if they are not all in memory';
COMMENT ON COLUMN store.stat_peers.round_trip_time IS
	'of the last message that was timed, to its commit there and back, in ms';
COMMENT ON COLUMN store.stat_peers.last_contact IS 'when it was last heard from; on the leader';
COMMENT ON COLUMN store.stat_peers.copying IS 'receiving a Raft snapshot; leader only';
COMMENT ON COLUMN store.stat_peers.sent_messages IS
	'since the raft worker started, like the next two';
COMMENT ON COLUMN store.stat_peers.sent_bytes IS 'in these messages';
COMMENT ON COLUMN store.stat_peers.dropped_messages IS 'not accepted, for whatever reason';
COMMENT ON COLUMN store.stat_peers.queued_bytes IS 'sent and not acknowledged, now';
COMMENT ON COLUMN store.stat_peers.last_error IS 'last error of the connection to the member';

CREATE OR REPLACE FUNCTION store_internal.stat_get_apply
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

CREATE OR REPLACE VIEW store.stat_apply AS SELECT * FROM store_internal.stat_get_apply();
COMMENT ON VIEW store.stat_apply IS 'statistics of the apply worker';
COMMENT ON COLUMN store.stat_apply.applied_index IS 'last entry applied to the tables';
COMMENT ON COLUMN store.stat_apply.backlog IS 'committed and not applied, in entries';
COMMENT ON COLUMN store.stat_apply.batches IS 'transactions';
COMMENT ON COLUMN store.stat_apply.entries IS 'of the log that were applied';
COMMENT ON COLUMN store.stat_apply.changes IS 'applied entries that changed data';
COMMENT ON COLUMN store.stat_apply.apply_time IS 'spent on them, in ms';
COMMENT ON COLUMN store.stat_apply.starts IS
	'worker starts; an abandoned speculative batch adds one';
COMMENT ON COLUMN store.stat_apply.blockers_canceled IS
	'statements canceled because they held a lock it waited for';
COMMENT ON COLUMN store.stat_apply.blockers_terminated IS 'sessions ended for the same reason';
COMMENT ON COLUMN store.stat_apply.last_blocker_pid IS 'process that was canceled or ended last';
COMMENT ON COLUMN store.stat_apply.last_blocker_at IS 'when that was';
COMMENT ON COLUMN store.stat_apply.problem IS 'why the worker is stalled, or null';
COMMENT ON COLUMN store.stat_apply.stats_reset IS 'time of the last reset';

CREATE OR REPLACE FUNCTION store_internal.stat_get_requests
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

CREATE OR REPLACE VIEW store.stat_requests AS SELECT * FROM store_internal.stat_get_requests();
COMMENT ON VIEW store.stat_requests IS 'requests made on this node, by kind and outcome';
COMMENT ON COLUMN store.stat_requests.kind IS
	'create, put, update, patch, delete, txn, compact, read (a barrier) or membership';
COMMENT ON COLUMN store.stat_requests.outcome IS
	'ok, conflict, refused, unavailable, unknown or canceled';
COMMENT ON COLUMN store.stat_requests.requests IS 'number of requests';
COMMENT ON COLUMN store.stat_requests.total_time IS 'total latency, in ms';
COMMENT ON COLUMN store.stat_requests.stats_reset IS 'time of the last reset';

CREATE OR REPLACE FUNCTION store_internal.stat_get_latency
(
	OUT kind text,
	OUT le double precision,
	OUT requests bigint
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_latency';
COMMENT ON FUNCTION store_internal.stat_get_latency IS 'the rows of store.stat_latency';

CREATE OR REPLACE VIEW store.stat_latency AS SELECT * FROM store_internal.stat_get_latency();
COMMENT ON VIEW store.stat_latency IS 'cumulative histogram of request latency';
COMMENT ON COLUMN store.stat_latency.kind IS 'as in store.stat_requests';
COMMENT ON COLUMN store.stat_latency.le IS 'limit, in ms; the last one is infinite';
COMMENT ON COLUMN store.stat_latency.requests IS 'number of requests with a latency up to le';

CREATE OR REPLACE FUNCTION store_internal.stat_get_watch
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

CREATE OR REPLACE VIEW store.stat_watch AS SELECT * FROM store_internal.stat_get_watch();
COMMENT ON VIEW store.stat_watch IS 'statistics of SQL watches and notifications';
COMMENT ON COLUMN store.stat_watch.watchers IS 'sessions that wait in store.watch(), now';
COMMENT ON COLUMN store.stat_watch.listeners IS
	'channels of the store that sessions listen to, now';
COMMENT ON COLUMN store.stat_watch.newest_event IS 'newest index with a change';
COMMENT ON COLUMN store.stat_watch.notified_index IS 'last change published to listeners';
COMMENT ON COLUMN store.stat_watch.backlog IS 'indexes in between, if any session listens';
COMMENT ON COLUMN store.stat_watch.batches IS 'transactions that published something';
COMMENT ON COLUMN store.stat_watch.notifications IS 'published';
COMMENT ON COLUMN store.stat_watch.bytes IS 'of their payloads';
COMMENT ON COLUMN store.stat_watch.gaps IS 'times that unpublished history was compacted';
COMMENT ON COLUMN store.stat_watch.queue_usage IS
	'part of the server''s notification queue that is in use';
COMMENT ON COLUMN store.stat_watch.stats_reset IS 'time of the last reset';

CREATE OR REPLACE FUNCTION store_internal.stat_get_etcd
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

CREATE OR REPLACE VIEW store.stat_etcd AS
	SELECT *, (SELECT count(*) FROM store.leases) AS leases FROM store_internal.stat_get_etcd();
COMMENT ON VIEW store.stat_etcd IS 'statistics of the etcd endpoint since store-etcd started';
COMMENT ON COLUMN store.stat_etcd.programs IS 'connected store-etcd processes';
COMMENT ON COLUMN store.stat_etcd.connections IS 'open client connections';
COMMENT ON COLUMN store.stat_etcd.watch_streams IS 'open watch streams';
COMMENT ON COLUMN store.stat_etcd.watchers IS 'active watchers';
COMMENT ON COLUMN store.stat_etcd.slow_watchers IS 'unsynced watchers';
COMMENT ON COLUMN store.stat_etcd.events IS 'sent to watchers';
COMMENT ON COLUMN store.stat_etcd.requests IS 'answered';
COMMENT ON COLUMN store.stat_etcd.failures IS 'requests that failed with a server error';
COMMENT ON COLUMN store.stat_etcd.received_bytes IS 'from clients';
COMMENT ON COLUMN store.stat_etcd.sent_bytes IS 'to clients';
COMMENT ON COLUMN store.stat_etcd.leases IS 'leases in the cluster';

CREATE OR REPLACE FUNCTION store_internal.stat_get_disk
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

CREATE OR REPLACE VIEW store.stat_disk AS SELECT * FROM store_internal.stat_get_disk();
COMMENT ON VIEW store.stat_disk IS
	'the file systems in which this node writes, and what is free there';
COMMENT ON COLUMN store.stat_disk.place IS
	'data directory, pg_wal, tablespace (of store.database), or by its name another one that has'
	' tables or indexes of the store; they may be one file system';
COMMENT ON COLUMN store.stat_disk.size_bytes IS 'of the file system';
COMMENT ON COLUMN store.stat_disk.free_bytes IS 'free space, sampled every second';
COMMENT ON COLUMN store.stat_disk.min_free_bytes IS 'store.min_free_space';
COMMENT ON COLUMN store.stat_disk.is_low IS 'is less free than that?';

CREATE OR REPLACE FUNCTION store_internal.stat_get_refused
(
	OUT reason text,
	OUT messages bigint,
	OUT stats_reset timestamptz
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_get_refused';
COMMENT ON FUNCTION store_internal.stat_get_refused IS 'the rows of store.stat_refused';

CREATE OR REPLACE VIEW store.stat_refused AS SELECT * FROM store_internal.stat_get_refused();
COMMENT ON VIEW store.stat_refused IS 'rejected peer messages, by reason';
COMMENT ON COLUMN store.stat_refused.reason IS
	'too large, damaged (bad checksum), malformed, foreign (wrong cluster or recipient), forged'
	' (wrong sender), removed, shut out (fenced) or replayed';
COMMENT ON COLUMN store.stat_refused.messages IS 'that were refused for it';
COMMENT ON COLUMN store.stat_refused.stats_reset IS 'time of the last reset';

CREATE OR REPLACE FUNCTION store.stat_reset()
RETURNS void
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_stat_reset';
COMMENT ON FUNCTION store.stat_reset IS 'reset this node''s statistics';

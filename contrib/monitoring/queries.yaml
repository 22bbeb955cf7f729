# Queries for prometheus-postgres-exporter (--extend.query-path).  Times are in
# seconds, as Prometheus wants them.  The exporter needs no more than pg_monitor.

store_health:
  query: >-
    SELECT CASE status WHEN 'OK' THEN 0 WHEN 'WARNING' THEN 1 ELSE 2 END AS level,
    diverged::int AS diverged FROM store.health(), store.status
  metrics:
    - level:
        usage: "GAUGE"
        description: "0: OK, 1: WARNING, 2: CRITICAL"
    - diverged:
        usage: "GAUGE"
        description: "1: members were found that have come to different states"

store_problem:
  query: "SELECT code, severity, count(*) AS rows FROM store.problems GROUP BY code, severity"
  metrics:
    - code:
        usage: "LABEL"
        description: "see Problem codes in doc/monitoring.md"
    - severity:
        usage: "LABEL"
        description: "WARNING or CRITICAL"
    - rows:
        usage: "GAUGE"
        description: "current problems with this code"

store_integrity:
  query: >-
    SELECT damaged::int, cases AS cases_total, repairs AS repairs_total,
    coalesce(extract(epoch FROM last_check), 0)::float8 AS last_check_timestamp_seconds
    FROM store.integrity
  metrics:
    - damaged:
        usage: "GAUGE"
        description: "1: damage was found on this member, and is not repaired yet"
    - cases_total:
        usage: "COUNTER"
        description: "times that this member was damaged, diverged or fenced"
    - repairs_total:
        usage: "COUNTER"
        description: "automatic repairs that this member has begun"
    - last_check_timestamp_seconds:
        usage: "GAUGE"
        description: "when an integrity check last completed without findings"

# The last member check, as store.problems reports it; a scrape must not wait for other members.
store_members:
  query: >-
    SELECT (count(*) FILTER (WHERE code IN ('member_missing', 'member_unjoined',
    'member_unreachable')) > 0)::int AS missing,
    (count(*) FILTER (WHERE code = 'second_cluster') > 0)::int AS second_cluster,
    (count(*) FILTER (WHERE code = 'member_undeclared' OR code = 'setting_differs'
    AND objects = '{store.initial_cluster}') > 0)::int AS stale_list
    FROM store.problems
  metrics:
    - missing:
        usage: "GAUGE"
        description: "1: a declared member is unreachable, or is not a member"
    - second_cluster:
        usage: "GAUGE"
        description: "1: the server of a declared member belongs to another cluster"
    - stale_list:
        usage: "GAUGE"
        description: "1: store.initial_cluster lacks a member, or differs between members"

store_mirror:
  query: >-
    SELECT prefix, coalesce(state = 'stalled', true)::int AS stalled,
    coalesce(extract(epoch FROM lag), 'NaN')::float8 AS lag_seconds, gaps FROM store.mirrors
    WHERE state IS DISTINCT FROM 'finished'
  metrics:
    - prefix:
        usage: "LABEL"
        description: "prefix of the mirrored keys"
    - stalled:
        usage: "GAUGE"
        description: "1: the mirror has made no progress for 15 s, or its checkpoint is malformed"
    - lag_seconds:
        usage: "GAUGE"
        description: "how far the copy is behind the source; NaN during the first copy"
    - gaps:
        usage: "GAUGE"
        description: "recorded gaps after the initial copy"

store_retention:
  query: "SELECT count(*) AS unmet FROM store.problems WHERE code = 'retention_unmet'"
  metrics:
    - unmet:
        usage: "GAUGE"
        description: "1: a rule's size limit has deleted history that is within its duration"

store_quota:
  query: "SELECT count(*) AS nearly_full FROM store.problems WHERE code = 'quota_nearly_full'"
  metrics:
    - nearly_full:
        usage: "GAUGE"
        description: "1: a prefix uses 90% of a limit"

store_raft:
  query: >-
    SELECT is_leader::int AS is_leader, term, first_index, last_index, commit_index,
    uncommitted_entries, uncommitted_bytes, pending_writes, pending_bytes, pending_reads,
    inbox_bytes, dropped_messages AS dropped_messages_total, elections AS elections_total,
    leaders AS leaders_total, log_writes AS log_writes_total, log_entries AS
    log_entries_total, log_bytes AS log_bytes_total, log_append_time / 1000 AS
    log_append_seconds_total, log_flush_time / 1000 AS log_flush_seconds_total FROM
    store.stat_raft
  metrics:
    - is_leader:
        usage: "GAUGE"
        description: "is leader"
    - term:
        usage: "GAUGE"
        description: "term"
    - first_index:
        usage: "GAUGE"
        description: "first index"
    - last_index:
        usage: "GAUGE"
        description: "last index"
    - commit_index:
        usage: "GAUGE"
        description: "commit index"
    - uncommitted_entries:
        usage: "GAUGE"
        description: "in the log, and not known to be on a majority"
    - uncommitted_bytes:
        usage: "GAUGE"
        description: "their size, as far as they are in memory"
    - pending_writes:
        usage: "GAUGE"
        description: "taken on and not yet proposed or forwarded, now"
    - pending_bytes:
        usage: "GAUGE"
        description: "of writes taken on and not answered, now"
    - pending_reads:
        usage: "GAUGE"
        description: "that wait for the leader's word, now"
    - inbox_bytes:
        usage: "GAUGE"
        description: "requests and messages that wait for the raft worker, now; up to store.inbox_size"
    - dropped_messages_total:
        usage: "COUNTER"
        description: "messages of members that found it full, since the server started"
    - elections_total:
        usage: "COUNTER"
        description: "that this node stood for"
    - leaders_total:
        usage: "COUNTER"
        description: "leaders this node has seen, one a term"
    - log_writes_total:
        usage: "COUNTER"
        description: "flushes of the log"
    - log_entries_total:
        usage: "COUNTER"
        description: "entries they wrote"
    - log_bytes_total:
        usage: "COUNTER"
        description: "data of entries that were added"
    - log_append_seconds_total:
        usage: "COUNTER"
        description: "spent writing rows"
    - log_flush_seconds_total:
        usage: "COUNTER"
        description: "spent making them durable"

store_peers:
  query: >-
    SELECT name, is_voter::int AS is_voter, connected::int AS connected, match_index,
    next_index, lag, lag_bytes, round_trip_time / 1000 AS round_trip_seconds, extract(epoch
    FROM now() - last_contact) AS silence_seconds, copying::int AS copying, sent_messages AS
    sent_messages_total, sent_bytes AS sent_bytes_total, dropped_messages AS
    dropped_messages_total, queued_bytes FROM store.stat_peers
  metrics:
    - name:
        usage: "LABEL"
        description: "name"
    - is_voter:
        usage: "GAUGE"
        description: "is voter"
    - connected:
        usage: "GAUGE"
        description: "is this node's connection to it up?"
    - match_index:
        usage: "GAUGE"
        description: "up to where it has the leader's log; on the leader, like all up to lag_bytes"
    - next_index:
        usage: "GAUGE"
        description: "what it is sent next"
    - lag:
        usage: "GAUGE"
        description: "entries that it lacks"
    - lag_bytes:
        usage: "GAUGE"
        description: "their size; null if they are not all in memory"
    - round_trip_seconds:
        usage: "GAUGE"
        description: "of the last message that was timed, to its commit there and back"
    - silence_seconds:
        usage: "GAUGE"
        description: "since it was last heard from; on the leader"
    - copying:
        usage: "GAUGE"
        description: "is it fetching a copy? on the leader"
    - sent_messages_total:
        usage: "COUNTER"
        description: "since the raft worker started, like the next two"
    - sent_bytes_total:
        usage: "COUNTER"
        description: "sent bytes"
    - dropped_messages_total:
        usage: "COUNTER"
        description: "not accepted, for whatever reason"
    - queued_bytes:
        usage: "GAUGE"
        description: "sent and not acknowledged, now"

store_apply:
  query: >-
    SELECT applied_index, backlog, batches AS batches_total, entries AS entries_total, changes
    AS changes_total, apply_time / 1000 AS apply_seconds_total, starts AS starts_total,
    blockers_canceled AS blockers_canceled_total, blockers_terminated AS
    blockers_terminated_total FROM store.stat_apply
  metrics:
    - applied_index:
        usage: "GAUGE"
        description: "applied index"
    - backlog:
        usage: "GAUGE"
        description: "committed and not applied, in entries"
    - batches_total:
        usage: "COUNTER"
        description: "transactions"
    - entries_total:
        usage: "COUNTER"
        description: "of the log that were applied"
    - changes_total:
        usage: "COUNTER"
        description: "of these, what changed something"
    - apply_seconds_total:
        usage: "COUNTER"
        description: "spent on them"
    - starts_total:
        usage: "COUNTER"
        description: "of the apply worker since the server started; one is normal"
    - blockers_canceled_total:
        usage: "COUNTER"
        description: "statements canceled because they held a lock it waited for"
    - blockers_terminated_total:
        usage: "COUNTER"
        description: "sessions ended for the same reason"

store_requests:
  query: >-
    SELECT kind, outcome, requests AS requests_total, total_time / 1000 AS seconds_total FROM
    store.stat_requests
  metrics:
    - kind:
        usage: "LABEL"
        description: "create, put, update, patch, delete, txn, compact, read (a barrier) or membership"
    - outcome:
        usage: "LABEL"
        description: "ok, conflict, refused, unavailable, unknown or canceled"
    - requests_total:
        usage: "COUNTER"
        description: "requests"
    - seconds_total:
        usage: "COUNTER"
        description: "they took"

store_disk:
  query: "SELECT place, size_bytes, free_bytes, min_free_bytes FROM store.stat_disk"
  metrics:
    - place:
        usage: "LABEL"
        description: "data directory, pg_wal or tablespace"
    - size_bytes:
        usage: "GAUGE"
        description: "of its file system"
    - free_bytes:
        usage: "GAUGE"
        description: "of its file system, that are free"
    - min_free_bytes:
        usage: "GAUGE"
        description: "store.min_free_space"

store_refused:
  query: "SELECT reason, messages AS messages_total FROM store.stat_refused"
  metrics:
    - reason:
        usage: "LABEL"
        description: "why they were refused"
    - messages_total:
        usage: "COUNTER"
        description: "messages of members that were not taken"

store_watch:
  query: >-
    SELECT watchers, listeners, newest_event, notified_index, backlog, batches AS
    batches_total, notifications AS notifications_total, bytes AS bytes_total, gaps AS
    gaps_total, queue_usage FROM store.stat_watch
  metrics:
    - watchers:
        usage: "GAUGE"
        description: "sessions that wait in store.watch(), now"
    - listeners:
        usage: "GAUGE"
        description: "channels of the store that sessions listen to, now"
    - newest_event:
        usage: "GAUGE"
        description: "newest index with a change"
    - notified_index:
        usage: "GAUGE"
        description: "up to where those who listen were told"
    - backlog:
        usage: "GAUGE"
        description: "indexes in between, if any session listens"
    - batches_total:
        usage: "COUNTER"
        description: "transactions that published something"
    - notifications_total:
        usage: "COUNTER"
        description: "published"
    - bytes_total:
        usage: "COUNTER"
        description: "of their payloads"
    - gaps_total:
        usage: "COUNTER"
        description: "times that history went before it was told"
    - queue_usage:
        usage: "GAUGE"
        description: "part of the server's notification queue that is in use"

store_etcd:
  query: >-
    SELECT programs, connections, watch_streams, watchers, slow_watchers, events AS
    events_total, requests AS requests_total, failures AS failures_total, received_bytes AS
    received_bytes_total, sent_bytes AS sent_bytes_total, leases FROM store.stat_etcd
  metrics:
    - programs:
        usage: "GAUGE"
        description: "programs that serve clients of etcd from this node"
    - connections:
        usage: "GAUGE"
        description: "of clients, now"
    - watch_streams:
        usage: "GAUGE"
        description: "calls that watch, now"
    - watchers:
        usage: "GAUGE"
        description: "now"
    - slow_watchers:
        usage: "GAUGE"
        description: "that still read the past, or whose clients read too slowly, now"
    - events_total:
        usage: "COUNTER"
        description: "sent to watchers"
    - requests_total:
        usage: "COUNTER"
        description: "answered"
    - failures_total:
        usage: "COUNTER"
        description: "of these, what the store could not do"
    - received_bytes_total:
        usage: "COUNTER"
        description: "from clients"
    - sent_bytes_total:
        usage: "COUNTER"
        description: "to clients"
    - leases:
        usage: "GAUGE"
        description: "that the store has, on every node the same"

store_latency:
  query: >-
    SELECT kind, le, requests AS below FROM (SELECT kind, CASE WHEN le = 'Infinity' THEN '+Inf'
    ELSE (le / 1000)::text END AS le, requests FROM store.stat_latency) AS buckets
  metrics:
    - kind:
        usage: "LABEL"
        description: "what was asked"
    - le:
        usage: "LABEL"
        description: "limit, in seconds"
    - below:
        usage: "COUNTER"
        description: "requests that took no longer"

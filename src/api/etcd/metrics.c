/*-------------------------------------------------------------------------
 *
 * metrics.c
 *	  What the program store-etcd tells this server, and asks it for /metrics.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "membership/damage_log.h"
#include "api/etcd/methods.h"

#include "base/stats.h"
#include "api/etcd/serving.h"
#include "ipc/check_status.h"
#include "ipc/damage.h"
#include "ipc/endpoint_status.h"
#include "ipc/node_status.h"
#include "state/keys/key_quota.h"
#include "utils/snapmgr.h"

const EtcdError *
etcd_report(EtcdCall *call, StringInfo buf)
{
	int64		numbers[1 + N_ENDPOINT_NUMBERS];

	if (etcd_decode_numbers(call->request, numbers, lengthof(numbers)) != NULL)
		return &ETCD_MALFORMED;
	endpoint_report((uint64) numbers[0], numbers + 1);
	serving_report(buf);
	return etcd_tell_status(call, buf);
}

/* ------------------------------------------------------------------------
 * Metrics, under the names that etcd has for them
 * ------------------------------------------------------------------------
 */

static void
append_metric(StringInfo text, const char *name, const char *type, uint64 value)
{
	appendStringInfo(text, "# TYPE %s %s\n%s " UINT64_FORMAT "\n", name, type, name, value);
}

/* Append a histogram, of which label says whose it is: 'To="1"', or nothing. */
static void
append_buckets(StringInfo text, const char *name, const char *label, const uint64 *buckets,
			   uint64 time_us)
{
	const char *comma = label[0] == '\0' ? "" : ",";
	uint64		total = 0;

	for (int i = 0; i < N_STAT_BUCKETS; i++)
	{
		total += buckets[i];
		if (i < N_STAT_BUCKETS - 1)
			appendStringInfo(text, "%s_bucket{%s%sle=\"%.6g\"} " UINT64_FORMAT "\n", name, label,
							 comma, (double) ((uint64) STAT_FIRST_BUCKET << i) / USECS_PER_SEC,
							 total);
	}
	appendStringInfo(text, "%s_bucket{%s%sle=\"+Inf\"} " UINT64_FORMAT "\n%s_sum{%s} %.6f\n"
					 "%s_count{%s} " UINT64_FORMAT "\n", name, label, comma, total, name, label,
					 (double) time_us / USECS_PER_SEC, name, label, total);
}

static void
append_histogram(StringInfo text, const char *name, const uint64 *buckets, uint64 time_us)
{
	appendStringInfo(text, "# TYPE %s histogram\n", name);
	append_buckets(text, name, "", buckets, time_us);
}

/* Append what is measured between members. */
static void
append_peers(StringInfo text, const NodeStatus *node)
{
	static const char times[] = "etcd_network_peer_round_trip_time_seconds";
	StringInfoData received;
	StringInfoData failures;
	StringInfoData histograms;

	initStringInfo(&failures);
	initStringInfo(&received);
	initStringInfo(&histograms);
	appendStringInfoString(text, "# TYPE etcd_network_peer_sent_bytes_total counter\n");
	appendStringInfoString(&received, "# TYPE etcd_network_peer_received_bytes_total counter\n");
	appendStringInfoString(&failures, "# TYPE etcd_network_peer_sent_failures_total counter\n");
	appendStringInfo(&histograms, "# TYPE %s histogram\n", times);
	for (uint32 i = 0; i < node->n_members; i++)
	{
		const MemberStatus *member = &node->members[i];
		uint64		id = member->member.id;
		char	   *label = psprintf("To=\"%llx\"", (unsigned long long) id);

		if (id == node->node_id)
			continue;
		appendStringInfo(text, "etcd_network_peer_sent_bytes_total{%s} " UINT64_FORMAT "\n", label,
						 member->connection.sent_bytes);
		appendStringInfo(&received, "etcd_network_peer_received_bytes_total{From=\"%llx\"} "
						 UINT64_FORMAT "\n", (unsigned long long) id, member->received_bytes);
		appendStringInfo(&failures, "etcd_network_peer_sent_failures_total{%s} " UINT64_FORMAT "\n",
						 label, member->connection.failures);
		append_buckets(&histograms, times, label, member->connection.round_trips,
					   member->connection.round_trips_us);
	}
	appendBinaryStringInfo(text, received.data, received.len);
	appendBinaryStringInfo(text, failures.data, failures.len);
	appendBinaryStringInfo(text, histograms.data, histograms.len);
}

/* Count writes that got no answer, or none that is certain. */
static uint64
count_failures(const StatsSnapshot *stats)
{
	uint64		n = 0;

	for (int request = 0; request < N_STAT_REQUESTS; request++)
		n += stats->requests[request][STAT_UNAVAILABLE] + stats->requests[request][STAT_UNKNOWN];
	return n;
}

int64
etcd_database_quota(void)
{
	uint64		reserve = (uint64) store_min_free_space * 1024 * 1024;
	uint64		n_free = PG_UINT64_MAX;

	for (int place = 0; place < N_DISK_PLACES; place++)
	{
		if (stats_gauge((StatGauge) (STAT_DISK_SIZE + place)) != 0)
			n_free = Min(n_free, stats_gauge((StatGauge) (STAT_DISK_FREE + place)));
	}
	return n_free == PG_UINT64_MAX ? 0 : etcd_database_size() + n_free - Min(n_free, reserve);
}

static void
append_quota(StringInfo text)
{
	int64		quota = etcd_database_quota();

	if (quota != 0)
		append_metric(text, "etcd_server_quota_backend_bytes", "gauge", quota);
}

static void
append_integrity(StringInfo text)
{
	TimestampTz checked_at = check_status_record().completed_at;
	const DamageLog *log = damage_log_read();

	append_metric(text, "store_integrity_damaged", "gauge", damage_is_reported(DAMAGE_ANY));
	append_metric(text, "store_integrity_cases_total", "counter", log->n_cases);
	append_metric(text, "store_integrity_repairs_total", "counter", log->n_repairs);
	append_metric(text, "store_integrity_last_check_timestamp_seconds", "gauge",
				  checked_at != 0 ? timestamptz_to_time_t(checked_at) : 0);
}

static void
append_prefix_gauge(StringInfo text, List *quotas, const char *name, Size offset)
{
	ListCell   *lc;

	appendStringInfo(text, "# TYPE %s gauge\n", name);
	foreach(lc, quotas)
	{
		const KeyQuota *quota = lfirst(lc);
		int64		value = *(const int64 *) ((const char *) quota + offset);

		if (value == NO_LIMIT || !quota->is_counted)
			continue;
		appendStringInfo(text, "%s{prefix=\"", name);
		for (const char *c = key_quota_name(quota); *c != '\0'; c++)
			appendStringInfo(text, *c == '\\' || *c == '"' ? "\\%c" : "%c", *c);
		appendStringInfo(text, "\"} " INT64_FORMAT "\n", value);
	}
}

/* Return what store.quotas shows.  etcd has no names for this. */
const EtcdError *
etcd_quota_metrics(EtcdCall *call, StringInfo buf)
{
	List	   *quotas = key_quota_read(GetActiveSnapshot());
	StringInfo	text = makeStringInfo();

	append_prefix_gauge(text, quotas, "store_quota_keys", offsetof(KeyQuota, used.keys));
	append_prefix_gauge(text, quotas, "store_quota_max_keys", offsetof(KeyQuota, limit.keys));
	append_prefix_gauge(text, quotas, "store_quota_bytes", offsetof(KeyQuota, used.bytes));
	append_prefix_gauge(text, quotas, "store_quota_max_bytes", offsetof(KeyQuota, limit.bytes));
	response_bytes(buf, PB_METRICS_TEXT, (Bytes) {text->data, text->len});
	return NULL;
}

const EtcdError *
etcd_metrics(EtcdCall *call, StringInfo buf)
{
	NodeStatus *node = status_copy();
	StatsSnapshot stats;
	StringInfoData text;

	stats_read(&stats);
	initStringInfo(&text);
	append_metric(&text, "etcd_server_is_leader", "gauge", status_is_leader());
	append_metric(&text, "etcd_server_is_learner", "gauge", node->learner);
	append_metric(&text, "etcd_server_leader_changes_seen_total", "counter",
				  stats.counters[STAT_LEADERS]);
	append_metric(&text, "etcd_server_proposals_committed_total", "gauge",
				  pg_atomic_read_u64(&progress->commit_index));
	append_metric(&text, "etcd_server_proposals_applied_total", "gauge",
				  pg_atomic_read_u64(&progress->applied_index));
	append_metric(&text, "etcd_server_proposals_pending", "gauge",
				  stats_gauge(STAT_PENDING_WRITES));
	append_metric(&text, "etcd_server_proposals_failed_total", "counter", count_failures(&stats));
	append_metric(&text, "etcd_mvcc_db_total_size_in_bytes", "gauge", etcd_database_size());
	append_metric(&text, "etcd_mvcc_db_total_size_in_use_in_bytes", "gauge",
				  etcd_database_size());
	append_histogram(&text, "etcd_disk_wal_fsync_duration_seconds",
					 stats.latency[STAT_TIME_FLUSH], stats.counters[STAT_LOG_FLUSH_TIME]);
	append_histogram(&text, "etcd_disk_backend_commit_duration_seconds",
					 stats.latency[STAT_TIME_APPLY], stats.counters[STAT_APPLY_TIME]);
	append_quota(&text);
	append_peers(&text, node);
	append_integrity(&text);
	response_bytes(buf, PB_METRICS_TEXT, (Bytes) {text.data, text.len});
	response_number(buf, PB_METRICS_HAS_QUOTAS,
					!damage_is_reported(DAMAGE_DATA) && key_quota_read(GetActiveSnapshot()) != NIL);
	return NULL;
}

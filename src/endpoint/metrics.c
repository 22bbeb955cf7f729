/*-------------------------------------------------------------------------
 *
 * metrics.c
 *	  What the program has done, in numbers.
 *
 * Names are etcd's where it has the same, so that its dashboards and alerts work.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/metrics.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "endpoint/connection.h"
#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "endpoint/watch.h"
#include "protocol/protobuf.h"

#define COUNT(array)	((int) (sizeof(array) / sizeof((array)[0])))
#define MAX_METHODS		64

/* Limits of the histogram in milliseconds, those of Prometheus' clients. */
static const int limits_ms[] = {5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000};

typedef struct CallCounts
{
	uint64_t	begun;
	uint64_t	ended[ETCD_CODE_COUNT];
	uint64_t	durations[COUNT(limits_ms) + 1];
	uint64_t	duration_ms;	/* of all */
} CallCounts;

static CallCounts calls[MAX_METHODS];
static uint64_t received_bytes;
static uint64_t sent_bytes;

void
metrics_call_begins(const Method *method)
{
	calls[method_number(method)].begun++;
}

void
metrics_call_ends(const Method *method, EtcdCode status, int64_t duration_ms)
{
	CallCounts *counts = &calls[method_number(method)];
	int			i = 0;

	while (i < COUNT(limits_ms) && duration_ms > limits_ms[i])
		i++;
	counts->ended[status]++;
	counts->durations[i]++;
	counts->duration_ms += (uint64_t) duration_ms;
}

void
metrics_traffic(size_t received, size_t sent)
{
	received_bytes += received;
	sent_bytes += sent;
}

/* --------------------------------------------------------------- Prometheus */

static void
write_metric(Buffer *to, const char *name, const char *type, double value)
{
	buffer_printf(to, "# TYPE %s %s\n%s %.17g\n", name, type, name, value);
}

/* Write the labels of a method, in their order, without the closing brace. */
static void
write_labels(Buffer *to, const char *name, const char *code, const Method *method)
{
	buffer_printf(to, "%s{", name);
	if (code != NULL)
		buffer_printf(to, "grpc_code=\"%s\",", code);
	buffer_printf(to, "grpc_method=\"%s\",grpc_service=\"%s\",grpc_type=\"%s\"",
				  strchr(method->name, '/') + 1, method->service,
				  method->streaming == STREAMS_RESPONSES ? "server_stream" :
				  method->streaming == STREAMS_BOTH ? "bidi_stream" : "unary");
}

/* Write how long the calls of a method took, unless there were none. */
static void
write_durations(Buffer *to, const Method *method, const CallCounts *counts)
{
	uint64_t	total = 0;

	for (int i = 0; i <= COUNT(limits_ms); i++)
		total += counts->durations[i];
	if (total == 0)
		return;
	total = 0;
	for (int i = 0; i <= COUNT(limits_ms); i++)
	{
		total += counts->durations[i];
		write_labels(to, "grpc_server_handling_seconds_bucket", NULL, method);
		if (i < COUNT(limits_ms))
			buffer_printf(to, ",le=\"%g\"} %" PRIu64 "\n", limits_ms[i] / 1000.0, total);
		else
			buffer_printf(to, ",le=\"+Inf\"} %" PRIu64 "\n", total);
	}
	write_labels(to, "grpc_server_handling_seconds_sum", NULL, method);
	buffer_printf(to, "} %g\n", (double) counts->duration_ms / 1000);
	write_labels(to, "grpc_server_handling_seconds_count", NULL, method);
	buffer_printf(to, "} %" PRIu64 "\n", total);
}

/* Count calls by method and status, as go-grpc-prometheus names them. */
static void
write_calls(Buffer *to)
{
	buffer_append_string(to, "# TYPE grpc_server_started_total counter\n");
	for (int i = 0; i < method_count(); i++)
	{
		write_labels(to, "grpc_server_started_total", NULL, method_of_number(i));
		buffer_printf(to, "} %" PRIu64 "\n", calls[i].begun);
	}
	buffer_append_string(to, "# TYPE grpc_server_handled_total counter\n");
	for (int i = 0; i < method_count(); i++)
		for (int status = 0; status < ETCD_CODE_COUNT; status++)
		{
			/* a series for OK from the beginning, so that rates can be computed */
			if (calls[i].ended[status] == 0 && status != ETCD_OK)
				continue;
			write_labels(to, "grpc_server_handled_total", status_name(status),
						 method_of_number(i));
			buffer_printf(to, "} %" PRIu64 "\n", calls[i].ended[status]);
		}
	buffer_append_string(to, "# TYPE grpc_server_handling_seconds histogram\n");
	for (int i = 0; i < method_count(); i++)
		write_durations(to, method_of_number(i), &calls[i]);
}

/* Count clients that were turned away. */
static void
write_refusals(Buffer *to)
{
	buffer_append_string(to, "# TYPE store_etcd_refused_total counter\n");
	for (Refusal reason = 0; reason < REFUSAL_COUNT; reason++)
		buffer_printf(to, "store_etcd_refused_total{reason=\"%s\"} %" PRIu64 "\n",
					  refusal_name(reason), refusal_count(reason));
}

/* Return the memory that the process has in use, in bytes. */
static double
resident_memory(void)
{
	FILE	   *file = fopen("/proc/self/statm", "r");
	long		pages = 0;

	if (file == NULL)
		return 0;
	if (fscanf(file, "%*s %ld", &pages) != 1)
		pages = 0;
	fclose(file);
	return (double) pages * (double) sysconf(_SC_PAGESIZE);
}

static int
open_descriptors(void)
{
	DIR		   *folder = opendir("/proc/self/fd");
	int			n = 0;

	if (folder == NULL)
		return 0;
	while (readdir(folder) != NULL)
		n++;
	closedir(folder);
	return n - 3;				/* ".", "..", and the folder's own */
}

static void
write_process(Buffer *to)
{
	struct rusage usage;
	struct rlimit limit;

	getrusage(RUSAGE_SELF, &usage);
	getrlimit(RLIMIT_NOFILE, &limit);
	write_metric(to, "process_cpu_seconds_total", "counter",
				 (double) (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
				 (double) (usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6);
	write_metric(to, "process_resident_memory_bytes", "gauge", resident_memory());
	write_metric(to, "process_open_fds", "gauge", open_descriptors());
	write_metric(to, "process_max_fds", "gauge", (double) limit.rlim_cur);
}

void
metrics_write(Buffer *to)
{
	WatchCounts counts = watch_counts();

	buffer_printf(to, "# TYPE etcd_server_version gauge\n"
				  "etcd_server_version{server_version=\"%s\"} 1\n", member.version);
	write_metric(to, "etcd_server_has_leader", "gauge", member.has_leader);
	write_metric(to, "etcd_debugging_mvcc_current_revision", "gauge", (double) member.revision);
	write_metric(to, "etcd_debugging_mvcc_watch_stream_total", "gauge", counts.streams);
	write_metric(to, "etcd_debugging_mvcc_watcher_total", "gauge", counts.watchers);
	write_metric(to, "etcd_debugging_mvcc_slow_watcher_total", "gauge", counts.behind);
	write_metric(to, "etcd_debugging_mvcc_events_total", "counter", (double) counts.events);
	write_metric(to, "etcd_network_client_grpc_received_bytes_total", "counter",
				 (double) received_bytes);
	write_metric(to, "etcd_network_client_grpc_sent_bytes_total", "counter", (double) sent_bytes);
	write_metric(to, "store_etcd_client_connections", "gauge", connection_count());
	write_refusals(to);
	write_process(to);
	write_calls(to);
}

/* --------------------------------------------------------------- the member */

static void
report_number(Buffer *to, uint32_t field, uint64_t value)
{
	uint8_t    *start = buffer_reserve(to, PROTOBUF_MAX_TAG + PROTOBUF_MAX_VARINT);

	to->length += (size_t) (protobuf_write_integer(start, field, value) - start);
}

/* Say whether a call that ended so has failed, and not just been refused. */
static bool
is_failure(int status)
{
	return status == ETCD_UNKNOWN || status == ETCD_DEADLINE_EXCEEDED ||
		status == ETCD_RESOURCE_EXHAUSTED || status == ETCD_INTERNAL ||
		status == ETCD_UNAVAILABLE || status == ETCD_DATA_LOSS;
}

void
metrics_report(Buffer *to)
{
	static uint64_t id;
	WatchCounts watches = watch_counts();
	uint64_t	requests = 0;
	uint64_t	failures = 0;

	if (id == 0)
		id = (uint64_t) loop_now() << 22 | (uint64_t) getpid();
	for (int i = 0; i < method_count(); i++)
		for (int status = 0; status < ETCD_CODE_COUNT; status++)
		{
			requests += calls[i].ended[status];
			failures += is_failure(status) ? calls[i].ended[status] : 0;
		}
	report_number(to, 1, id);
	report_number(to, 2, (uint64_t) connection_count());
	report_number(to, 3, (uint64_t) watches.streams);
	report_number(to, 4, (uint64_t) watches.watchers);
	report_number(to, 5, (uint64_t) watches.behind);
	report_number(to, 6, watches.events);
	report_number(to, 7, requests);
	report_number(to, 8, failures);
	report_number(to, 9, received_bytes);
	report_number(to, 10, sent_bytes);
}

/*-------------------------------------------------------------------------
 *
 * page.c
 *	  What etcd serves beside its API: /version, /health, /livez, /readyz, /metrics.
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/client_list.h"
#include "endpoint/loop.h"
#include "endpoint/metrics.h"
#include "endpoint/probe.h"
#include "endpoint/service.h"
#include "protocol/protobuf.h"

#define TEXT	"text/plain; charset=utf-8"
#define JSON	"application/json"

static void
end_with_string(Call *call, int http_status, const char *type, const char *text)
{
	call_end_with_page(call, http_status, type, text, strlen(text));
}

/* ------------------------------------------------------------------ metrics */

/* The member is not asked more often than this: any client may ask. */
#define METRICS_MS	1000

static Buffer member_metrics;	/* text of the member's own */
static int64_t metrics_until;	/* it need not be asked again until then */
static bool has_quotas;

/* Append the text of an answer, and free it.  Returns whether there are quotas. */
static bool
take_metrics(Buffer *text, PGresult *result)
{
	ProtobufField fields[PB_METRICS_HAS_QUOTAS + 1] = {{0}};
	size_t		length;
	const uint8_t *answer = service_answer(result, &length);

	if (answer != NULL && protobuf_read(answer, length, fields, PB_METRICS_HAS_QUOTAS + 1))
		buffer_append(text, fields[PB_METRICS_TEXT].data, fields[PB_METRICS_TEXT].length);
	PQclear(result);
	return fields[PB_METRICS_HAS_QUOTAS].value != 0;
}

/* Tell what the program has counted, what its member has, and the quotas, if they were given. */
static void
tell_metrics(void *context, PGresult *quotas)
{
	Call	   *call = context;
	Buffer		text = {0};

	call->query = NULL;
	metrics_write(&text);
	buffer_append(&text, member_metrics.data, member_metrics.length);
	if (quotas != NULL)
		(void) take_metrics(&text, quotas);
	call_end_with_page(call, 200, "text/plain; version=0.0.4; charset=utf-8", text.data,
					   text.length);
	buffer_free(&text);
}

/* Quotas are not for every client, so each asks with its own credentials. */
static void
add_quotas(Call *call)
{
	if (has_quotas && !service_is_busy(call->role))
		call->query = service_query(SHARES_SNAPSHOT, call->role, "Endpoint/QuotaMetrics", NULL, 0,
									tell_metrics, call);
	else
		tell_metrics(call, NULL);
}

static void
on_metrics(void *context, PGresult *result)
{
	/* nothing of it is shown when the member does not answer */
	member_metrics.length = 0;
	has_quotas = take_metrics(&member_metrics, result);
	metrics_until = loop_now() + METRICS_MS;
	add_quotas(context);
}

static void
serve_metrics(Call *call)
{
	if (loop_now() < metrics_until)
		add_quotas(call);
	else
		service_ask_page(call, SHARES_SNAPSHOT, "Endpoint/Metrics", NULL, 0, on_metrics);
}

/* -------------------------------------------------------------------- pages */

static void
serve_version(Call *call)
{
	Buffer		text = {0};
	const char *patch = strrchr(member.version, '.');
	int			minor = patch == NULL ? 0 : (int) (patch - member.version);

	/* the cluster's version has no patch level */
	buffer_printf(&text, "{\"etcdserver\":\"%s\",\"etcdcluster\":\"%.*s.0\",\"storage\":\"%.*s.0\"}",
				  member.version, minor, member.version, minor, member.version);
	call_end_with_page(call, 200, JSON, text.data, text.length);
	buffer_free(&text);
}

void
service_page(Call *call)
{
	if (!call->is_get)
		end_with_string(call, 405, TEXT, "Method Not Allowed\n");
	else if (strcmp(call->path, "/version") == 0)
		serve_version(call);
	else if (strcmp(call->path, "/metrics") == 0)
		serve_metrics(call);
	else if (strcmp(call->path, "/clients") == 0)
		client_list_serve(call);
	else if (!probe_http(call))
		end_with_string(call, 404, TEXT, "404 page not found\n");
}

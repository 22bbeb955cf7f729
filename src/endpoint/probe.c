/*-------------------------------------------------------------------------
 *
 * probe.c
 *	  Health probes.
 *
 * Paths, parameters and response texts follow etcd's etcdhttp/health.go.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/probe.h"

#include <stdio.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/service.h"

/* Probes need no credentials, so a successful read is reused for this long. */
#define CACHE_MS	1000

/* From grpc/health/v1/health.proto. */
#define PB_HEALTH_SERVICE	1
#define PB_HEALTH_STATUS	1
#define SERVING				1
#define NOT_SERVING			2
#define SERVICE_UNKNOWN		3

typedef enum Check
{
	CHECK_CORRUPTION,
	CHECK_SERIALIZABLE,
	CHECK_LINEARIZABLE,
	CHECK_NON_LEARNER,
	N_CHECKS
} Check;

static const char *const check_names[N_CHECKS] = {
	"data_corruption", "serializable_read", "linearizable_read", "non_learner"
};

static int64_t read_valid_until[N_CHECKS];

/* Does the query string have this parameter?  A NULL value matches any. */
static bool
has_parameter(const Call *call, const char *name, const char *value)
{
	char		wanted[64];
	size_t		length = (size_t) snprintf(wanted, sizeof(wanted), "%s%s%s", name,
										   value ? "=" : "", value ? value : "");

	for (const char *at = call->parameters; at != NULL; at = strchr(at + 1, '&'))
		if (strcspn(at + 1, value ? "&" : "&=") == length && memcmp(at + 1, wanted, length) == 0)
			return true;
	return false;
}

static bool
is_health(const Call *call)
{
	return strcmp(call->path, "/health") == 0;
}

/* Is the path that of a group of checks, or of this check within the group? */
static bool
path_selects(const Call *call, const char *group, Check check)
{
	const char *rest = call->path + strlen(group);

	return strncmp(call->path, group, strlen(group)) == 0 &&
		(*rest == '\0' || (*rest == '/' && strcmp(rest + 1, check_names[check]) == 0));
}

static bool
path_includes(const Call *call, Check check)
{
	if (is_health(call))
		return check == (has_parameter(call, "serializable", "true") ?
						 CHECK_SERIALIZABLE : CHECK_LINEARIZABLE);
	return path_selects(call, "/readyz", check) ||
		(check == CHECK_SERIALIZABLE && path_selects(call, "/livez", check));
}

static bool
is_wanted(const Call *call, Check check)
{
	bool		is_group = !is_health(call) && strchr(call->path + 1, '/') == NULL;

	return path_includes(call, check) &&
		!(is_group && has_parameter(call, "exclude", check_names[check]));
}

/* Return why a check fails, or NULL.  "failed" is the read that failed, or N_CHECKS. */
static const char *
check_error(Check check, Check failed)
{
	if (check == CHECK_CORRUPTION)
		return member.has_corruption_alarm ? "alarm activated: CORRUPT" : NULL;
	if (check == CHECK_NON_LEARNER)
		return member.is_learner ? "not supported for learner" : NULL;
	if (check < failed)
		return NULL;
	return check == CHECK_LINEARIZABLE && !member.has_leader ? ERROR_NO_LEADER : ERROR_TIMED_OUT;
}

static bool
write_health(const Call *call, Check failed, Buffer *text)
{
	const char *reason = "";

	if (member.has_space_alarm && !has_parameter(call, "exclude", "NOSPACE"))
		reason = "ALARM NOSPACE";
	else if (member.has_corruption_alarm && !has_parameter(call, "exclude", "CORRUPT"))
		reason = "ALARM CORRUPT";
	else if (failed == CHECK_LINEARIZABLE && !member.has_leader)
		reason = "RAFT NO LEADER";
	else if (failed != N_CHECKS)
		reason = "RANGE ERROR:" ERROR_TIMED_OUT;
	buffer_printf(text, "{\"health\":\"%s\",\"reason\":\"%s\"}", *reason ? "false" : "true", reason);
	return *reason == '\0';
}

static bool
write_checks(const Call *call, Check failed, Buffer *text)
{
	bool		passes = true;

	for (Check check = 0; check < N_CHECKS; check++)
	{
		const char *error = check_error(check, failed);

		if (!is_wanted(call, check))
			continue;
		if (error != NULL)
			buffer_printf(text, "[-]%s failed: %s\n", check_names[check], error);
		else
			buffer_printf(text, "[+]%s ok\n", check_names[check]);
		passes &= error == NULL;
	}
	if (passes && !has_parameter(call, "verbose", NULL))
		text->length = 0;
	buffer_append_string(text, passes ? "ok\n" : "\n");
	return passes;
}

static void
respond(Call *call, Check failed)
{
	Buffer		text = {0};
	bool		passes = (is_health(call) ? write_health : write_checks) (call, failed, &text);

	call_end_with_page(call, passes ? 200 : 503, "text/plain; charset=utf-8", text.data,
					   text.length);
	buffer_free(&text);
}

static void run_reads(Call *call, Check first);

static void
finish_read(Call *call, Check check, PGresult *result)
{
	call->query = NULL;
	if (service_read_revision(result) > 0)
	{
		read_valid_until[check] = loop_now() + CACHE_MS;
		run_reads(call, check + 1);
	}
	else
		respond(call, check);
	PQclear(result);
}

static void
on_serializable(void *call, PGresult *result)
{
	finish_read(call, CHECK_SERIALIZABLE, result);
}

static void
on_linearizable(void *call, PGresult *result)
{
	finish_read(call, CHECK_LINEARIZABLE, result);
}

/* Start the next read that the probe needs, or respond. */
static void
run_reads(Call *call, Check first)
{
	for (Check check = first; check <= CHECK_LINEARIZABLE; check++)
	{
		bool		is_local = check == CHECK_SERIALIZABLE;
		uint8_t		request[32];
		uint8_t    *end;

		if (!is_wanted(call, check))
			continue;
		if (!member.is_serving || (!is_local && !member.has_leader))
		{
			respond(call, check);
			return;
		}
		if (loop_now() < read_valid_until[check])
			continue;
		end = protobuf_write_bytes(request, PB_RANGE_KEY, "health", strlen("health"));
		end = protobuf_write_integer(end, PB_RANGE_SERIALIZABLE, is_local);

		/* A client may have stored a large value under this key. */
		end = protobuf_write_integer(end, PB_RANGE_KEYS_ONLY, true);
		service_ask_page(call, is_local ? SHARES_SNAPSHOT : SHARES_BARRIER, "KV/Range", request,
						 (size_t) (end - request), is_local ? on_serializable : on_linearizable);
		return;
	}
	respond(call, N_CHECKS);
}

bool
probe_http(Call *call)
{
	for (Check check = 0; check < N_CHECKS; check++)
		if (path_includes(call, check))
		{
			run_reads(call, CHECK_SERIALIZABLE);
			return true;
		}
	return false;
}

/* As in etcd, only the empty service name exists.  A Watch ends with its connection. */
void
probe_grpc(Call *call, const uint8_t *request, size_t length)
{
	ProtobufField fields[PB_HEALTH_SERVICE + 1];
	bool		is_unary = call->method->streaming == STREAMS_NOTHING;
	uint64_t	status = call->connection->drain == DRAIN_NONE ? SERVING : NOT_SERVING;

	protobuf_read(request, length, fields, PB_HEALTH_SERVICE + 1);
	if (fields[PB_HEALTH_SERVICE].length > 0)
		status = SERVICE_UNKNOWN;
	if (is_unary && status == SERVICE_UNKNOWN)
	{
		call_end(call, ETCD_NOT_FOUND, "unknown service");
		return;
	}
	protobuf_write_integer(call_answer(call, protobuf_integer_size(PB_HEALTH_STATUS, status)),
						   PB_HEALTH_STATUS, status);
	if (is_unary)
		call_end(call, ETCD_OK, NULL);
}

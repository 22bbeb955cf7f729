/*-------------------------------------------------------------------------
 *
 * member.c
 *	  The state of the member that store-etcd serves from.
 *
 * Clients treat two conditions very differently.  "No leader" ends a Go client's watches for
 * good, so it is reported only when the member itself keeps saying so.  A closed connection makes
 * the client resume on another member, so that is the response to a member that is removed, hung
 * or silent.  A member without quorum keeps serving serializable reads, as in etcd.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/member.h"

#include <stdio.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/metrics.h"
#include "endpoint/service.h"

#define POLL_MS				500

/* Clients are refused until a starting member has found the leader. */
#define STARTING_POLL_MS	20

/* A second poll gets through if the session of the first one hangs. */
#define MAX_PENDING_POLLS	2

/* Silence is counted in polls, so that a pause of this process does not count. */
#define MAX_SILENT_POLLS	20

/* Like etcd, tolerate three election timeouts without a leader. */
#define LEADERLESS_ELECTIONS	3
#define MIN_LEADERLESS_MS		3000

#define N_REPORT_FIELDS		(PB_REPORT_TAKES_KEYS + 1)

MemberStatus member = {.version = ETCD_VERSION};

static int	n_pending_polls;
static int	n_silent_polls;
static char logged_reason[512]; /* why the member is not serving */
static int64_t leaderless_since;	/* 0: it has a leader */
static int64_t stalled_since;	/* 0: no worker is behind */

static void
stop_serving(const void *reason, size_t length)
{
	char		text[sizeof(logged_reason)];

	snprintf(text, sizeof(text), "%.*s", (int) length, (const char *) reason);
	if (member.is_serving || strcmp(text, logged_reason) != 0)
		log_line("not accepting clients: %s", text);
	memcpy(logged_reason, text, sizeof(text));
	member.is_serving = false;
	leaderless_since = 0;
}

/* Has a worker been behind, without any progress, for longer than a request may take? */
static bool
is_hung(const ProtobufField *report)
{
	static uint64_t progress;

	if (report[PB_REPORT_STALL].length == 0)
		stalled_since = 0;
	else if (stalled_since == 0 || report[PB_REPORT_PROGRESS].value != progress)
		stalled_since = loop_now();
	progress = report[PB_REPORT_PROGRESS].value;
	return stalled_since != 0 && loop_now() - stalled_since >= REQUEST_TIMEOUT_MS;
}

static void
track_leader(const ProtobufField *report)
{
	int64_t		election_ms = (int64_t) report[PB_REPORT_ELECTION_TIMEOUT_MS].value;
	int64_t		elapsed_ms;

	if (report[PB_STATUS_LEADER].value != 0)
	{
		leaderless_since = 0;
		member.has_leader = member.is_serving = true;
		return;
	}

	/* Without a working raft worker, the member cannot know whether there is a leader. */
	if (leaderless_since == 0 || report[PB_REPORT_STALL].length > 0)
		leaderless_since = loop_now();
	elapsed_ms = loop_now() - leaderless_since;
	if (!member.is_serving)
	{
		/* Let a starting member find the leader before the first watcher reconnects. */
		member.has_leader = false;
		member.is_serving = elapsed_ms >= REQUEST_TIMEOUT_MS;
	}
	else if (member.has_leader && elapsed_ms >= MIN_LEADERLESS_MS &&
			 elapsed_ms >= LEADERLESS_ELECTIONS * election_ms)
	{
		log_line("the member has no leader");
		member.has_leader = false;
		connection_leader_lost();
	}
}

static bool
has_error(const uint8_t *status, size_t length, const char *text)
{
	ProtobufReader reader = protobuf_reader(status, length);
	ProtobufField field;

	while (protobuf_next(&reader, &field))
		if (field.number == PB_STATUS_ERRORS && field.length > 0 &&
			memmem(field.data, field.length, text, strlen(text)) != NULL)
			return true;
	return false;
}

static void
read_report(const uint8_t *response, size_t length)
{
	ProtobufField report[N_REPORT_FIELDS];
	ProtobufField header[PB_HEADER_RAFT_TERM + 1];
	const ProtobufField *reason = &report[PB_REPORT_REFUSAL];

	protobuf_read(response, length, report, N_REPORT_FIELDS);
	protobuf_read(report[PB_RESPONSE_HEADER].data, report[PB_RESPONSE_HEADER].length, header,
				  PB_HEADER_RAFT_TERM + 1);
	snprintf(member.version, sizeof(member.version), "%.*s", (int) report[PB_STATUS_VERSION].length,
			 (const char *) report[PB_STATUS_VERSION].data);
	member.cluster_id = header[PB_HEADER_CLUSTER_ID].value;
	member.member_id = header[PB_HEADER_MEMBER_ID].value;
	member.raft_term = header[PB_HEADER_RAFT_TERM].value;
	member.is_learner = report[PB_STATUS_IS_LEARNER].value != 0;
	member.takes_keys = report[PB_REPORT_TAKES_KEYS].value != 0;
	member.has_space_alarm = has_error(response, length, "alarm:NOSPACE");
	member.has_corruption_alarm = has_error(response, length, "alarm:CORRUPT");
	member.is_known = true;

	if (is_hung(report) && reason->length == 0)
		reason = &report[PB_REPORT_STALL];
	if (reason->length > 0)
		stop_serving(reason->data, reason->length);
	else
		track_leader(report);
}

static void
on_report(void *context, PGresult *result)
{
	size_t		length;
	const uint8_t *response = service_answer(result, &length);

	(void) context;
	if (response != NULL)
	{
		n_silent_polls = 0;
		service_read_revision(result);
		read_report(response, length);
	}
	else if (result != NULL && !member.is_serving)
	{
		const char *error = PQntuples(result) > 0 ? PQgetvalue(result, 0, 0) + 1 :
			PQresultErrorMessage(result);

		stop_serving(error, strlen(error));
	}
	n_pending_polls--;
	PQclear(result);
}

/* The request carries this program's statistics. */
void
member_poll(void)
{
	Buffer		numbers = {0};

	if (n_pending_polls == MAX_PENDING_POLLS)
		return;
	n_pending_polls++;
	metrics_report(&numbers);
	service_query(SHARES_SNAPSHOT, NULL, "Endpoint/Report", numbers.data, numbers.length,
				  on_report, NULL);
	buffer_free(&numbers);
}

bool
member_is_well(void)
{
	return member.is_serving && leaderless_since == 0 && stalled_since == 0 && n_silent_polls <= 1;
}

static void
on_timer(void)
{
	static const char silent[] = "the server does not report its status";

	if (member.is_serving && ++n_silent_polls > MAX_SILENT_POLLS)
		stop_serving(silent, strlen(silent));
	member_poll();
}

static bool
is_starting(void)
{
	return !member.is_serving && leaderless_since != 0;
}

static void
poll_starting(void)
{
	if (is_starting() && n_pending_polls == 0)
		member_poll();
}

void
member_init(void)
{
	loop_while(is_starting, STARTING_POLL_MS, poll_starting);
	loop_every(POLL_MS, on_timer);
	member_poll();
}

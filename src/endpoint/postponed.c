/*-------------------------------------------------------------------------
 *
 * postponed.c
 *	  Calls that the member has put off until an index is applied.
 *
 * They wait for a large deletion, without a session.  That has no time limit while
 * the member has a leader, because repeating the request would not be faster.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/postponed.h"

#include <stdlib.h>
#include <string.h>

#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "protocol/protobuf.h"

#define POLL_MS		50

typedef struct Postponed
{
	struct Postponed *next;
	Call	   *call;			/* NULL: it has ended */
	PGresult   *result;
	uint64_t	index;
	PostponedAsk ask;
} Postponed;

/* In the order in which they came, and are asked again. */
static Postponed *first;
static Postponed **end = &first;
static Query *query;

bool
postponed_add(Call *call, PGresult *result, PostponedAsk ask)
{
	const uint8_t *bytes;
	Postponed  *postponed;

	if (service_status(result) != ETCD_MARKER_LATER)
		return false;
	bytes = (const uint8_t *) PQgetvalue(result, 0, 0);
	postponed = allocate(sizeof(Postponed));
	for (int i = 1; i < ETCD_LATER_HEAD; i++)
		postponed->index = postponed->index << 8 | bytes[i];
	postponed->call = call;
	postponed->result = result;
	postponed->ask = ask;
	call->postponed = postponed;
	call->query = NULL;
	*end = postponed;
	end = &postponed->next;
	return true;
}

void
postponed_forget(Call *call)
{
	if (call->postponed != NULL)
		call->postponed->call = NULL;
	call->postponed = NULL;
}

static void
ask_again(Call *call, const Postponed *postponed)
{
	const char *bytes = PQgetvalue(postponed->result, 0, 0);
	size_t		head = ETCD_LATER_HEAD + strlen(bytes + ETCD_LATER_HEAD) + 1;

	postponed->ask(call, bytes + ETCD_LATER_HEAD, bytes + head,
				   (size_t) PQgetlength(postponed->result, 0, 0) - head);
}

/* Go on with a call, or end it, if it need not wait any longer.  Returns whether it is gone. */
static bool
tend(Postponed *postponed, uint64_t applied, bool is_live)
{
	Call	   *call = postponed->call;

	if (call == NULL)
		return true;
	if (is_live)
		call->deadline = loop_now() + REQUEST_TIMEOUT_MS;
	if (applied < postponed->index && call->deadline > loop_now())
		return false;
	postponed_forget(call);
	if (call->is_ended)
		return true;
	if (applied >= postponed->index)
		ask_again(call, postponed);
	else
		call_end(call, ETCD_UNAVAILABLE, ERROR_TIMED_OUT);
	return true;
}

static void
on_status(void *context, PGresult *result)
{
	ProtobufField fields[PB_STATUS_APPLIED_INDEX + 1] = {{0}};
	size_t		length;
	const uint8_t *status = service_answer(result, &length);

	(void) context;
	query = NULL;
	if (status != NULL)
		protobuf_read(status, length, fields, PB_STATUS_APPLIED_INDEX + 1);
	for (end = &first; *end != NULL;)
	{
		Postponed  *postponed = *end;

		if (!tend(postponed, fields[PB_STATUS_APPLIED_INDEX].value,
				  fields[PB_STATUS_LEADER].value != 0))
		{
			end = &postponed->next;
			continue;
		}
		*end = postponed->next;
		PQclear(postponed->result);
		free(postponed);
	}
	PQclear(result);
}

static void
poll_member(void)
{
	if (first != NULL && query == NULL)
		query = service_ask_revision(on_status, NULL);
}

static bool
has_calls(void)
{
	return first != NULL;
}

void
postponed_init(void)
{
	loop_while(has_calls, POLL_MS, poll_member);
}

/*-------------------------------------------------------------------------
 *
 * watch_access.c
 *	  Authorization of watchers, when they begin and whenever permissions may have changed.
 *
 * Events are read with this program's own privileges, so it must know when a client has lost
 * its own.  Each result of events has an access stamp, taken after they were read (etcd_wire.h).
 * A stamp that is new begins a round.  A watcher gets any event if it was authorized in the
 * current round.  Otherwise it gets only those that were applied before it was authorized, which
 * is enough to make progress however often permissions change.  So no event that follows a
 * revocation is delivered, and there is no cost per event while nothing changes.
 *
 * A stream is authorized again at once if an event waits for that, and otherwise at a limited
 * rate.  That also happens periodically: it renews the stream's token, and notices what no stamp
 * shows, such as VALID UNTIL or a password that was changed on another member.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include <string.h>

#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "endpoint/token_use.h"
#include "endpoint/watcher.h"
#include "protocol/protobuf.h"

#define PASS_INTERVAL_MS	10000

/* The interval grows by 1 ms for so many watchers. */
#define WATCHERS_PER_MS		10

/* Limits of one check.  The last range may exceed the bytes. */
#define CHECK_WATCHERS		512
#define CHECK_BYTES			((size_t) 64 * 1024)

/* More than there are sessions that read events.  A forgotten stamp only costs a round. */
#define KNOWN_STAMPS		8

static uint64_t current_round;
static int64_t known_stamps[KNOWN_STAMPS];

static void on_checked(void *context, PGresult *result);

void
access_note_stamp(const PGresult *changes, int row, int column)
{
	int64_t		stamp = result_bigint(changes, row, column);

	for (int i = 0; i < KNOWN_STAMPS; i++)
		if (known_stamps[i] == stamp)
			return;
	known_stamps[current_round++ % KNOWN_STAMPS] = stamp;
}

static Authorization
authorization_now(void)
{
	return (Authorization) {current_round, member.revision};
}

int64_t
access_limit(const Watcher *watcher)
{
	/* A wait for a lock is only woken, and then reads the keys as its client. */
	if (watcher->stream == NULL || watcher->authorization.round == current_round)
		return INT64_MAX;
	return watcher->authorization.revision;
}

bool
access_needs_login(EtcdCode status, const char *error)
{
	return status == ETCD_UNAUTHENTICATED ||
		(error != NULL && strcmp(error, ERROR_USER_EMPTY) == 0);
}

static void
append_field(Buffer *request, uint32_t number, const void *data, size_t length)
{
	size_t		size = protobuf_bytes_size(number, length);

	protobuf_write_bytes(buffer_reserve(request, size), number, data, length);
	request->length += size;
}

/* Append a range for Endpoint/Reauthorize.  One by itself is also a WatchCreateRequest. */
static void
append_range(Buffer *request, const RangeNode *range)
{
	if (range->end == NULL)
		append_field(request, PB_RANGE_END, "", 1);
	else if (range->end != range->key)
		append_field(request, PB_RANGE_END, range->end, range->end_length);
	append_field(request, PB_RANGE_KEY, range->key, range->key_length);
}

void
access_ask(Watcher *watcher, QueryDone done)
{
	Call	   *call = watcher->stream->call;
	Buffer		request = {0};

	watcher->authorization = authorization_now();
	append_range(&request, &watcher->range);
	service_ask_in(member.has_leader ? SHARES_BARRIER : SHARES_SNAPSHOT, call, call->role,
				   "Watch/Watch", request.data, request.length, done);
	buffer_free(&request);
}

/* ------------------------------------------------------------------- passes */

/* Have the member check the watchers from this place on, as many as go together. */
static void
begin_check(WatchStream *stream, int place)
{
	AccessPass *pass = &stream->pass;
	int			limit = CHECK_WATCHERS;
	Buffer		request = {0};

	pass->asked = authorization_now();
	pass->first_id = stream->watchers[place]->id;
	if (limit > stream->n_watchers - place)
		limit = stream->n_watchers - place;
	for (int n = 0; n < limit && request.length < CHECK_BYTES; n++)
	{
		Watcher    *watcher = stream->watchers[place + n];

		append_range(&request, &watcher->range);
		watcher->check_position = n + 1;
		pass->last_id = watcher->id;
	}
	pass->query = service_query(SHARES_SNAPSHOT, stream->call->role, "Endpoint/Reauthorize",
								request.data, request.length, on_checked, stream);
	buffer_free(&request);
}

static bool
begin_pass(WatchStream *stream)
{
	if (stream->pass.query != NULL || stream->n_watchers == 0 ||
		service_is_busy(stream->call->role))
		return false;
	stream->pass.is_urgent = false;
	stream->pass.first_round = current_round;
	begin_check(stream, 0);
	return true;
}

/* Return the place after the last watcher of the pending check. */
static int
end_of_check(const WatchStream *stream)
{
	int64_t		last_id = stream->pass.last_id;

	return last_id == INT64_MAX ? stream->n_watchers : watch_find_place(stream, last_id + 1);
}

/* Record a check's outcome in its watchers.  The client may have added and canceled some since. */
static void
record_verdicts(WatchStream *stream, const PGresult *result, EtcdCode status)
{
	bool		is_denied[CHECK_WATCHERS + 1] = {false};
	size_t		length;
	const uint8_t *response = service_answer(result, &length);
	ProtobufReader reader = protobuf_reader(response == NULL ? (const uint8_t *) "" : response,
											length);
	ProtobufField field;
	int			first = watch_find_place(stream, stream->pass.first_id);
	int			end = end_of_check(stream);

	while (protobuf_next(&reader, &field))
		if (field.number == PB_REAUTHORIZE_DENIED && field.value <= CHECK_WATCHERS)
			is_denied[field.value] = true;
	for (int i = first; i < end; i++)
	{
		Watcher    *watcher = stream->watchers[i];

		if (watcher->check_position == 0)
			continue;

		/* Any other error says nothing about permissions, and events keep waiting. */
		watcher->is_denied = status == ETCD_PERMISSION_DENIED || is_denied[watcher->check_position];
		if (status == ETCD_OK)
			watcher->authorization = stream->pass.asked;
		watcher->check_position = 0;
	}
	watch_cancel_denied(stream, first, end);
}

static void
schedule_pass(WatchStream *stream, uint64_t completed_round)
{
	stream->pass.round = completed_round;
	stream->pass.due_at = loop_now() + PASS_INTERVAL_MS + watch_count() / WATCHERS_PER_MS;
}

/* Send the events that waited for a check, and continue with the next watchers. */
static void
continue_pass(WatchStream *stream)
{
	AccessPass *pass = &stream->pass;
	int			first = watch_find_place(stream, pass->first_id);
	int			end = end_of_check(stream);

	if (end < stream->n_watchers)
		begin_check(stream, end);
	else
	{
		schedule_pass(stream, pass->first_round);
		if (pass->is_urgent && pass->first_round != current_round)
			(void) begin_pass(stream);
	}
	for (int i = first; i < end; i++)
		changes_resume(stream->watchers[i]);
}

static void
on_checked(void *context, PGresult *result)
{
	WatchStream *stream = context;
	EtcdCode	status;
	const char *error = service_read_error(stream->pass.query, result, &status);

	stream->pass.query = NULL;
	if (access_needs_login(status, error))
	{
		/*
		 * A stream from before "auth enable" has no token, even if its client has a password.
		 * Clients take a canceled watcher as final, but log in and resume after Unavailable.
		 */
		call_end(stream->call, ETCD_UNAVAILABLE, error);
	}
	else
	{
		record_verdicts(stream, result, status);
		if (status == ETCD_OK)
			token_use_note(stream->call->token);
		if (status == ETCD_OK || status == ETCD_PERMISSION_DENIED)
			continue_pass(stream);
	}
	PQclear(result);
}

void
access_hurry(WatchStream *stream)
{
	stream->pass.is_urgent = true;
	(void) begin_pass(stream);
}

bool
access_tend(WatchStream *stream)
{
	return (stream->pass.round != current_round || stream->pass.due_at <= loop_now()) &&
		begin_pass(stream);
}

void
access_open(WatchStream *stream)
{
	schedule_pass(stream, current_round);
}

void
access_close(WatchStream *stream)
{
	if (stream->pass.query != NULL)
		query_forget(stream->pass.query);
}

/*-------------------------------------------------------------------------
 *
 * watch.c
 *	  Watch calls: requests of their clients, and what they are told.
 *
 * Answers are as etcd gives them, down to the words of a refusal.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/watch.h"

#include <stdlib.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "endpoint/watcher.h"
#include "protocol/protobuf.h"

/* An answer is sent when it has so many bytes, at the end of a revision. */
#define RESPONSE_BYTES		(1024 * 1024)

/* A client that wants fragments gets no answer that is longer. */
#define FRAGMENT_BYTES		MAX_MESSAGE_SIZE

/* What may wait to be read on a stream before its watchers fall behind. */
#define MAX_UNREAD			(4 * 1024 * 1024)

/* Streams with a watcher that is behind are looked at so often. */
#define CHECK_INTERVAL_MS	50
#define LONG_PROGRESS_MS	5000

#define MAX_WATCHERS		1000000

/* Streams that begin to be authorized again in one interval, unless an event waits for that. */
#define PASSES_AT_ONCE		50

/* The id in answers that are for no watcher, or for all. */
#define NO_WATCHER			(-1)

/* A WatchResponse but for its events. */
typedef struct Response
{
	int64_t		revision;
	int64_t		watch_id;
	bool		created;
	bool		canceled;
	int64_t		compact_revision;
	const char *cancel_reason;
	bool		fragment;
} Response;

static WatchStream *streams;
static int	n_wanted;			/* streams with wanted_progress */
static int	n_passes;			/* that the last check began */
static WatchCounts counts;
static int	progress_interval_ms;

WatchCounts
watch_counts(void)
{
	counts.behind = 0;
	for (WatchStream *stream = streams; stream != NULL; stream = stream->next)
		for (int i = 0; i < stream->n_watchers; i++)
			counts.behind += stream->watchers[i]->state == WATCHER_READING ||
				stream->watchers[i]->state == WATCHER_BEHIND;
	return counts;
}

int
watch_count(void)
{
	return counts.watchers;
}

/* ------------------------------------------------------------------ answers */

static void
respond(WatchStream *stream, const Response *response, const Buffer *events)
{
	const char *reason = response->cancel_reason == NULL ? "" : response->cancel_reason;
	size_t		header = protobuf_integer_size(1, member.cluster_id) +
		protobuf_integer_size(2, member.member_id) +
		protobuf_integer_size(3, (uint64_t) response->revision) +
		protobuf_integer_size(4, member.raft_term);
	size_t		length = protobuf_message_size(1, header) +
		protobuf_integer_size(2, (uint64_t) response->watch_id) +
		protobuf_integer_size(3, response->created) +
		protobuf_integer_size(4, response->canceled) +
		protobuf_integer_size(5, (uint64_t) response->compact_revision) +
		protobuf_bytes_size(6, strlen(reason)) +
		protobuf_integer_size(7, response->fragment) + (events == NULL ? 0 : events->length);
	uint8_t    *to = call_answer(stream->call, length);

	to = protobuf_write_head(to, 1, header);
	to = protobuf_write_integer(to, 1, member.cluster_id);
	to = protobuf_write_integer(to, 2, member.member_id);
	to = protobuf_write_integer(to, 3, (uint64_t) response->revision);
	to = protobuf_write_integer(to, 4, member.raft_term);
	to = protobuf_write_integer(to, 2, (uint64_t) response->watch_id);
	to = protobuf_write_integer(to, 3, response->created);
	to = protobuf_write_integer(to, 4, response->canceled);
	to = protobuf_write_integer(to, 5, (uint64_t) response->compact_revision);
	to = protobuf_write_bytes(to, 6, reason, strlen(reason));
	to = protobuf_write_integer(to, 7, response->fragment);
	if (events != NULL && events->length > 0)
		memcpy(to, events->data, events->length);
}

bool
watcher_is_full(const Watcher *watcher)
{
	return watcher->on_change == NULL && watcher->stream->call->unsent > MAX_UNREAD;
}

/* Send the events that were kept, as a part of a longer answer or as its end. */
static void
send_events(Watcher *watcher, int64_t revision, bool is_fragment)
{
	Response	response = {.revision = revision,.watch_id = watcher->id,.fragment = is_fragment};

	respond(watcher->stream, &response, &watcher->events);
	if (watcher->events.capacity > 4096)
		buffer_free(&watcher->events);
	watcher->events.length = 0;
	watcher->is_quiet = false;
}

void
watcher_flush(Watcher *watcher, int64_t revision)
{
	if (watcher->events.length > 0)
		send_events(watcher, revision, false);
	if (watcher->has_changed)
		watcher->on_change(watcher);
	watcher->has_changed = false;
}

void
watcher_add(Watcher *watcher, const PGresult *changes, int row)
{
	int64_t		revision = result_bigint(changes, row, 0);
	bool		is_deletion = PQgetvalue(changes, row, 1)[0] != 0;
	size_t		kv_length = (size_t) PQgetlength(changes, row, 2);
	bool		has_previous = watcher->wants_previous && !PQgetisnull(changes, row, 3);
	size_t		previous_length = has_previous ? (size_t) PQgetlength(changes, row, 3) : 0;
	size_t		length = protobuf_integer_size(1, is_deletion) +
		protobuf_message_size(2, kv_length) +
		(has_previous ? protobuf_message_size(3, previous_length) : 0);
	uint8_t    *start,
			   *to;

	if (is_deletion ? watcher->ignores_deletions : watcher->ignores_puts)
		return;
	if (watcher->on_change != NULL)
	{
		watcher->has_changed = true;
		return;
	}
	if (revision != watcher->last_revision && watcher->events.length > RESPONSE_BYTES)
		send_events(watcher, watcher->last_revision, false);
	else if (watcher->wants_fragments && watcher->events.length > 0 &&
			 watcher->events.length + length > FRAGMENT_BYTES - 1024)
		send_events(watcher, revision, true);
	start = buffer_reserve(&watcher->events, protobuf_message_size(11, length));
	to = protobuf_write_head(start, 11, length);
	to = protobuf_write_integer(to, 1, is_deletion);
	to = protobuf_write_head(to, 2, kv_length);
	memcpy(to, PQgetvalue(changes, row, 2), kv_length);
	to += kv_length;
	if (has_previous)
	{
		to = protobuf_write_head(to, 3, previous_length);
		memcpy(to, PQgetvalue(changes, row, 3), previous_length);
		to += previous_length;
	}
	watcher->events.length += (size_t) (to - start);
	watcher->last_revision = revision;
	counts.events++;
}

void
watcher_cancel_compacted(Watcher *watcher, int64_t compact_revision)
{
	Response	response = {
		.revision = changes_position(),
		.watch_id = watcher->id,
		.canceled = true,
		.compact_revision = compact_revision
	};

	if (watcher->on_change != NULL)
		watcher->on_change(watcher);
	else
		respond(watcher->stream, &response, NULL);
}

/* ----------------------------------------------------------- watchers by id */

int
watch_find_place(const WatchStream *stream, int64_t id)
{
	int			low = 0,
				high = stream->n_watchers;

	while (low < high)
	{
		int			middle = (low + high) / 2;

		if (stream->watchers[middle]->id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool
has_watcher(const WatchStream *stream, int64_t id)
{
	int			place = watch_find_place(stream, id);

	return place < stream->n_watchers && stream->watchers[place]->id == id;
}

static void
add_watcher(WatchStream *stream, Watcher *watcher)
{
	int			place = watch_find_place(stream, watcher->id);

	if (stream->n_watchers == stream->capacity)
	{
		Watcher   **watchers;

		stream->capacity = stream->capacity == 0 ? 1 : stream->capacity * 2;
		watchers = allocate(sizeof(Watcher *) * (size_t) stream->capacity);
		if (stream->n_watchers > 0)
			memcpy(watchers, stream->watchers, sizeof(Watcher *) * (size_t) stream->n_watchers);
		free(stream->watchers);
		stream->watchers = watchers;
	}
	memmove(&stream->watchers[place + 1], &stream->watchers[place],
			sizeof(Watcher *) * (size_t) (stream->n_watchers - place));
	stream->watchers[place] = watcher;
	stream->n_watchers++;
	counts.watchers++;
}

/* Note what a watcher takes, or no longer does. */
static void
keep_watcher(const Watcher *watcher, int sign)
{
	size_t		size = sizeof(Watcher) + watcher->range.key_length + watcher->range.end_length;

	connection_keep(watcher->stream->call->connection, sign * (ptrdiff_t) size);
}

static void
free_watcher(Watcher *watcher)
{
	keep_watcher(watcher, -1);
	changes_leave(watcher);
	if (watcher->range.end != watcher->range.key)
		free((void *) watcher->range.end);
	free((void *) watcher->range.key);
	buffer_free(&watcher->events);
	free(watcher);
}

/* ----------------------------------------------------------------- requests */

/* Copy a key, with a NUL behind it: the first key that comes after it. */
static const uint8_t *
copy_key(const ProtobufField *key)
{
	uint8_t    *copy = allocate(key->length + 1);

	if (key->length > 0)
		memcpy(copy, key->data, key->length);
	return copy;
}

static void
set_range(Watcher *watcher, const ProtobufField *key, const ProtobufField *end)
{
	RangeNode  *range = &watcher->range;

	/* no key: from the first one, which is a NUL */
	range->key = copy_key(key);
	range->key_length = key->length == 0 ? 1 : key->length;
	if (end->length == 0)
	{
		range->end = range->key;
		range->end_length = range->key_length + 1;
	}
	else if (end->length > 1 || end->data[0] != 0)
	{
		range->end = copy_key(end);
		range->end_length = end->length;
	}
}

/* Note which events a client does not want: one number, or several packed ones. */
static void
set_filters(Watcher *watcher, const ProtobufField *field)
{
	ProtobufReader reader = protobuf_reader(field->data, field->length);
	uint64_t	filter = field->value;

	do
	{
		if (field->type == PROTOBUF_BYTES &&
			(reader.next == reader.end || !protobuf_read_varint(&reader, &filter)))
			return;
		watcher->ignores_puts |= filter == 0;
		watcher->ignores_deletions |= filter == 1;
	} while (field->type == PROTOBUF_BYTES);
}

static Watcher *
read_create_request(WatchStream *stream, const ProtobufField *request)
{
	Watcher    *watcher = allocate(sizeof(Watcher));
	ProtobufReader reader = protobuf_reader(request->data, request->length);
	ProtobufField field;
	ProtobufField fields[9];

	protobuf_read(request->data, request->length, fields, 9);
	set_range(watcher, &fields[1], &fields[2]);
	watcher->asked_start = (int64_t) fields[3].value;
	watcher->wants_progress = fields[4].value != 0;
	watcher->wants_previous = fields[6].value != 0;
	watcher->id = (int64_t) fields[7].value;
	watcher->wants_fragments = fields[8].value != 0;
	while (protobuf_next(&reader, &field))
		if (field.number == 5)
			set_filters(watcher, &field);
	watcher->state = WATCHER_CANCELED;
	watcher->stream = stream;
	keep_watcher(watcher, 1);
	return watcher;
}

/* Say why a watcher cannot be, or NULL. */
static const char *
why_not(const WatchStream *stream, const Watcher *watcher)
{
	const RangeNode *range = &watcher->range;

	if (watcher->asked_start < 0)
		return ERROR_COMPACTED;
	if (range->end != NULL &&
		key_compare(range->key, range->key_length, range->end, range->end_length) >= 0)
		return "mvcc: watcher range is empty";
	if (watcher->id != 0 && has_watcher(stream, watcher->id))
		return "mvcc: duplicate watch ID provided on the WatchStream";
	if (counts.watchers >= MAX_WATCHERS)
		return ERROR_TOO_MANY_REQUESTS;
	return NULL;
}

/* Tell a client that it gets no watcher. */
static void
refuse_watcher(Watcher *watcher, const char *why)
{
	Response	response = {
		.revision = member.revision,
		.watch_id = NO_WATCHER,
		.created = true,
		.canceled = true,
		.cancel_reason = why
	};

	respond(watcher->stream, &response, NULL);
	free_watcher(watcher);
}

static void
begin_watcher(Watcher *watcher, int64_t history_start)
{
	WatchStream *stream = watcher->stream;
	Response	response = {.created = true};
	const char *problem = why_not(stream, watcher);

	if (problem != NULL)
	{
		refuse_watcher(watcher, problem);
		return;
	}
	if (watcher->id == 0)
	{
		while (has_watcher(stream, stream->next_id))
			stream->next_id++;
		watcher->id = stream->next_id++;
	}
	response.revision = member.revision > changes_position() ? member.revision :
		changes_position();
	response.watch_id = watcher->id;
	respond(stream, &response, NULL);
	add_watcher(stream, watcher);

	/* That revision can be read, but its events show the state before it. */
	if (history_start != 0 && watcher->asked_start == history_start)
		watcher->asked_start++;
	if (watcher->asked_start != 0 && watcher->asked_start < history_start)
		watcher_cancel_compacted(watcher, history_start);
	else
		changes_follow(watcher);
}

static int64_t
read_number(const PGresult *result, int field)
{
	ProtobufField fields[PB_WATCH_HISTORY_START + 1];
	size_t		length;
	const uint8_t *answer = service_answer(result, &length);

	protobuf_read(answer, length, fields, PB_WATCH_HISTORY_START + 1);
	return (int64_t) fields[field].value;
}

/* Begin a watcher if the member says that its client may read what it watches. */
static void
on_judged(void *context, PGresult *result)
{
	Call	   *call = context;
	EtcdCode	status;
	const char *error = service_take_answer(call, result, &status);
	Watcher    *watcher = call->watch == NULL ? NULL : call->watch->asked;

	if (watcher != NULL)
	{
		call->watch->asked = NULL;
		if (error == NULL)
		{
			watcher->uncompacted = read_number(result, PB_WATCH_UNCOMPACTED);
			begin_watcher(watcher, read_number(result, PB_WATCH_HISTORY_START));
		}
		else if (status == ETCD_UNAVAILABLE ||
				 (call->watch->n_watchers > 0 && access_needs_login(status, error)))
		{
			free_watcher(watcher);
			call_end(call, ETCD_UNAVAILABLE, error);
		}
		else
		{
			Buffer		why = {0};

			/* as the errors of servers in Go read */
			buffer_printf(&why, "rpc error: code = %s desc = %s", status_name(status), error);
			refuse_watcher(watcher, (const char *) why.data);
			buffer_free(&why);
		}
	}
	PQclear(result);
	call_continue(call);
}

static void
create_watcher(WatchStream *stream, const ProtobufField *request)
{
	stream->asked = read_create_request(stream, request);
	access_ask(stream->asked, on_judged);
}

static void
remove_watcher(WatchStream *stream, int place)
{
	free_watcher(stream->watchers[place]);
	stream->n_watchers--;
	counts.watchers--;
	memmove(&stream->watchers[place], &stream->watchers[place + 1],
			sizeof(Watcher *) * (size_t) (stream->n_watchers - place));
}

void
watch_cancel_denied(WatchStream *stream, int first, int end)
{
	Response	response = {
		.revision = changes_position(),
		.canceled = true,
		.cancel_reason = ERROR_PERMISSION_DENIED
	};
	int			kept = first;

	for (int i = first; i < end; i++)
	{
		Watcher    *watcher = stream->watchers[i];

		if (!watcher->is_denied)
		{
			stream->watchers[kept++] = watcher;
			continue;
		}
		response.watch_id = watcher->id;
		respond(stream, &response, NULL);
		free_watcher(watcher);
	}
	if (kept == end)
		return;
	memmove(&stream->watchers[kept], &stream->watchers[end],
			sizeof(Watcher *) * (size_t) (stream->n_watchers - end));
	stream->n_watchers -= end - kept;
	counts.watchers -= end - kept;
}

static void
cancel_watcher(WatchStream *stream, const ProtobufField *request)
{
	ProtobufField fields[2];
	Response	response = {.revision = changes_position(),.canceled = true};

	protobuf_read(request->data, request->length, fields, 2);
	response.watch_id = (int64_t) fields[1].value;
	if (!has_watcher(stream, response.watch_id))
		return;
	remove_watcher(stream, watch_find_place(stream, response.watch_id));
	respond(stream, &response, NULL);
}

/* ----------------------------------------------------------------- progress */

/* Say whether a watcher has everything up to the common position. */
static bool
has_all(const Watcher *watcher)
{
	return watcher->state == WATCHER_LEVEL && watcher->start <= changes_position() + 1 &&
		watcher->asked_start <= changes_position() && watcher->events.length == 0;
}

/* Note which revision a stream wants to hear of; 0: none. */
static void
want_progress(WatchStream *stream, int64_t revision)
{
	n_wanted += (revision != 0) - (stream->wanted_progress != 0);
	stream->wanted_progress = revision;
}

/* Answer a request of progress if all watchers of the stream have got that far. */
static void
answer_progress(WatchStream *stream)
{
	Response	response = {.revision = changes_position(),.watch_id = NO_WATCHER};

	if (stream->wanted_progress == 0 || stream->wanted_progress > changes_position())
		return;
	for (int i = 0; i < stream->n_watchers; i++)
		if (stream->watchers[i]->state != WATCHER_CANCELED && !has_all(stream->watchers[i]))
			return;
	want_progress(stream, 0);
	if (stream->n_watchers > 0)
		respond(stream, &response, NULL);
}

static void
on_revision(void *context, PGresult *result)
{
	WatchStream *stream = context;

	stream->query = NULL;
	want_progress(stream, service_read_revision(result));
	PQclear(result);
	answer_progress(stream);
}

void
watch_position_moved(void)
{
	for (WatchStream *stream = streams; stream != NULL && n_wanted > 0; stream = stream->next)
		answer_progress(stream);
}

static void
schedule_notice(WatchStream *stream)
{
	/* not all at once */
	stream->notify_at = loop_now() + progress_interval_ms +
		random() % (progress_interval_ms / 10 + 1);
}

/* Tell watchers that want to know it how far they are, if no event did. */
static void
notify_progress(WatchStream *stream)
{
	schedule_notice(stream);
	for (int i = 0; i < stream->n_watchers; i++)
	{
		Watcher    *watcher = stream->watchers[i];
		Response	response = {.revision = changes_position(),.watch_id = watcher->id};

		if (watcher->wants_progress && watcher->is_quiet && has_all(watcher))
			respond(stream, &response, NULL);
		watcher->is_quiet = true;
	}
}

/* Go on with watchers that are behind, and with notices and judgements that are due. */
static void
check_streams(void)
{
	WatchStream *next;

	n_passes = 0;
	for (WatchStream *stream = streams; stream != NULL; stream = next)
	{
		next = stream->next;
		if (stream->notify_at <= loop_now())
			notify_progress(stream);
		for (int i = 0; i < stream->n_watchers && changes_has_behind(); i++)
			changes_resume(stream->watchers[i]);
		answer_progress(stream);
		if (n_passes < PASSES_AT_ONCE)
			n_passes += access_tend(stream);
	}
}

/* ------------------------------------------------------------------ streams */

static WatchStream *
open_stream(Call *call)
{
	WatchStream *stream = allocate(sizeof(WatchStream));

	stream->call = call;
	stream->next = streams;
	if (streams != NULL)
		streams->previous = stream;
	streams = stream;
	schedule_notice(stream);
	access_open(stream);
	call->watch = stream;
	counts.streams++;
	return stream;
}

void
watch_message(Call *call, const uint8_t *message, size_t length)
{
	ProtobufReader reader = protobuf_reader(message, length);
	ProtobufField field;
	WatchStream *stream = call->watch;

	if (!member.is_known)
	{
		call_end(call, ETCD_UNAVAILABLE, ERROR_NO_LEADER);
		return;
	}
	if (stream == NULL)
		stream = open_stream(call);
	while (protobuf_next(&reader, &field))
	{
		if (field.type != PROTOBUF_BYTES)
			continue;
		if (field.number == 1)
		{
			/* there is one thing in a request, and this may have ended the call */
			create_watcher(stream, &field);
			return;
		}
		if (field.number == 2)
			cancel_watcher(stream, &field);
		else if (field.number == 3 && stream->query == NULL)
			stream->query = service_ask_revision(on_revision, stream);
	}
}

void
watch_close(WatchStream *stream)
{
	for (int i = 0; i < stream->n_watchers; i++)
		free_watcher(stream->watchers[i]);
	counts.watchers -= stream->n_watchers;
	if (stream->asked != NULL)
		free_watcher(stream->asked);
	if (stream->query != NULL)
		query_forget(stream->query);
	access_close(stream);
	want_progress(stream, 0);
	if (stream->previous != NULL)
		stream->previous->next = stream->next;
	else
		streams = stream->next;
	if (stream->next != NULL)
		stream->next->previous = stream->previous;
	free(stream->watchers);
	free(stream);
	counts.streams--;
}

/* Other work on a stream can wait for the next poll of the member. */
static bool
has_urgent_work(void)
{
	return streams != NULL && (changes_has_behind() || n_wanted > 0 || n_passes > 0 ||
							   progress_interval_ms < LONG_PROGRESS_MS);
}

void
watch_init(const char *conninfo, int interval_ms)
{
	progress_interval_ms = interval_ms;
	changes_init(conninfo);
	loop_while(has_urgent_work, CHECK_INTERVAL_MS, check_streams);
}

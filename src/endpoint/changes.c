/*-------------------------------------------------------------------------
 *
 * changes.c
 *	  Changes of keys, from the member to the watchers.
 *
 * One session reads all changes, one after the other, as long as there are watchers.
 * Each goes to the level watchers that the index names, whatever their number.  The
 * latest of them are kept for a while, so that a watcher that begins or fell behind by
 * little becomes level without asking the member.  The others ask for their range, a part at
 * a time.  Roles take turns at that, as do the streams of a role and the watchers of a stream.
 *
 * A new watcher that begins in the future, or where history may be compacted, asks in any case.
 *
 * A watcher whose client may have lost its permission falls behind like a slow one, until it has
 * been authorized again (watch_access.c).
 *
 * A very large revision arrives in parts, which are not kept.  They count as one batch: the
 * position stays, and the watchers concerned collect their events until the last part.  Of a
 * large deletion only the span of its keys arrives, and the watchers concerned fall behind.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "endpoint/watcher.h"
#include "protocol/protobuf.h"

#define HISTORY_SESSIONS	2
#define WAIT_MS				1000	/* for a change; bounds the age of the access stamp */
#define KEPT_BYTES			(16 * 1024 * 1024)
#define RETRY_MS			100

/* Events of incomplete revisions that all watchers together may hold. */
#define MAX_HELD_BYTES		(256 * 1024 * 1024)

/* Columns of store_internal.etcd_changes(). */
enum
{
	CHANGE_REVISION,
	CHANGE_DELETED,
	CHANGE_KV,
	CHANGE_PREV_KV
};

/* Changes behind one revision, up to another. */
typedef struct Batch
{
	struct Batch *next;
	PGresult   *result;
	int64_t		after;
	int64_t		until;
	size_t		size;
} Batch;

static SessionPool *stream_pool;
static SessionPool *history_pool;
static Query *stream_query;
static int64_t position;		/* of the common stream */
static int64_t part_revision;	/* that it is reading in parts, or 0 */
static int	part_ordinal;		/* where the next part starts */
static size_t held_bytes;
static uint64_t batch_number;
static Batch *oldest;
static Batch *newest;
static size_t kept_bytes;
static RangeNode *level_watchers;
static int	n_watchers;			/* level or not */
static int	n_level;

/* the watchers that the present batch is for; NULL for those that have left */
static Watcher **touched;
static size_t n_touched;
static size_t touched_capacity;

static void read_stream(void);
static void ask_history(Watcher *watcher);

/* Take a watcher out of the index; it has what the common stream had so far. */
static void
fall_behind(Watcher *watcher)
{
	range_remove(&level_watchers, &watcher->range);
	n_level--;
	watcher->state = WATCHER_BEHIND;
	watcher->position = watcher->start > position ? watcher->start - 1 : position;
}

bool
changes_has_behind(void)
{
	return n_level < n_watchers;
}

int64_t
changes_position(void)
{
	return position;
}

/* -------------------------------------------------------------- the batches */

static void
drop_oldest(void)
{
	Batch	   *batch = oldest;

	oldest = batch->next;
	if (oldest == NULL)
		newest = NULL;
	kept_bytes -= batch->size;
	PQclear(batch->result);
	free(batch);
}

static void
keep_batch(PGresult *result, int64_t until)
{
	Batch	   *batch = allocate(sizeof(Batch));

	batch->result = result;
	batch->after = position;
	batch->until = until;
	batch->size = PQresultMemorySize(result);
	if (newest != NULL)
		newest->next = batch;
	else
		oldest = batch;
	newest = batch;
	kept_bytes += batch->size;
	while (kept_bytes > KEPT_BYTES && oldest != newest)
		drop_oldest();
}

static bool
is_large_deletion(const PGresult *result)
{
	return PQntuples(result) == 2 && PQgetisnull(result, 0, CHANGE_DELETED);
}

static ProtobufField
key_in(const PGresult *result, int row, int column)
{
	ProtobufReader reader = protobuf_reader(PQgetvalue(result, row, column),
											(size_t) PQgetlength(result, row, column));
	ProtobufField key;

	while (protobuf_next(&reader, &key))
		if (key.number == PB_KV_KEY && key.type == PROTOBUF_BYTES)
			return key;
	return (ProtobufField) {0};
}

/* Return the key of a change, or the keys of a large deletion. */
static KeySpan
change_keys(const PGresult *result, int row)
{
	ProtobufField first = key_in(result, row, CHANGE_KV);
	ProtobufField last = is_large_deletion(result) ? key_in(result, row, CHANGE_PREV_KV) : first;

	return (KeySpan) {first.data, first.length, last.data, last.length};
}

/* Return the revision that the last row says the answer is complete up to. */
static int64_t
complete_until(const PGresult *result)
{
	return result_bigint(result, PQntuples(result) - 1, CHANGE_REVISION);
}

/* Return where the following revision continues; 0 unless the result has a part of it. */
static int
next_ordinal(const PGresult *result)
{
	return (int) result_bigint(result, PQntuples(result) - 1, CHANGE_KV);
}

static void
note_access_stamp(const PGresult *result)
{
	access_note_stamp(result, PQntuples(result) - 1, CHANGE_PREV_KV);
}

/* Say whether a watcher must wait before it gets this revision, and if so, get it going. */
static bool
must_wait(Watcher *watcher, int64_t revision)
{
	if (revision <= access_limit(watcher))
		return watcher_is_full(watcher);
	access_hurry(watcher->stream);
	return true;
}

static void
cancel(Watcher *watcher, int64_t compact_revision)
{
	changes_leave(watcher);
	buffer_free(&watcher->events);
	watcher_cancel_compacted(watcher, compact_revision);
}

static void
set_held_bytes(Watcher *watcher, size_t bytes)
{
	held_bytes = held_bytes - watcher->held_bytes + bytes;
	watcher->held_bytes = bytes;
}

/*
 * Send the events that a watcher got from a result, or hold them if their revision continues.
 * If they do not fit, the client is told to start again after that revision.
 */
static void
send_or_hold(Watcher *watcher, const PGresult *result)
{
	bool		is_part = next_ordinal(result) != 0;

	set_held_bytes(watcher, is_part ? watcher->events.length : 0);
	if (!is_part)
		watcher_flush(watcher, complete_until(result));
	else if (held_bytes > MAX_HELD_BYTES)
		cancel(watcher, complete_until(result) + 2);
}

/* ------------------------------------------------- watchers that are behind */

static bool
concerns(const Watcher *watcher, const PGresult *result, int row)
{
	KeySpan		keys = change_keys(result, row);

	return range_meets(&watcher->range, &keys);
}

/* Give a watcher what a result has for it, as far as it is authorized. */
static void
read_changes(Watcher *watcher, const PGresult *result, int64_t until)
{
	int64_t		limit = access_limit(watcher);

	if (limit <= watcher->position)
		return;
	for (int row = 0; row < PQntuples(result) - 1; row++)
	{
		int64_t		revision = result_bigint(result, row, CHANGE_REVISION);

		if (revision > watcher->position && revision >= watcher->start && revision <= limit &&
			concerns(watcher, result, row))
			watcher_add(watcher, result, row);
	}
	if (limit <= until)
	{
		watcher->position = limit;
		watcher->ordinal = 0;
		set_held_bytes(watcher, 0);
		watcher_flush(watcher, limit);
		return;
	}
	watcher->position = until;
	watcher->ordinal = next_ordinal(result);
	send_or_hold(watcher, result);
}

static void
become_level(Watcher *watcher)
{
	/* It cannot join in the middle of a batch that concerns it. */
	if (watcher->position < part_revision)
	{
		watcher->state = WATCHER_BEHIND;
		return;
	}
	if (watcher->start <= watcher->position)
		watcher->start = watcher->position + 1;
	watcher->state = WATCHER_LEVEL;
	range_insert(&level_watchers, &watcher->range);
	n_level++;
}

/* Let a watcher wait until its stream's other watchers have had their turn at the history. */
static void
read_history(Watcher *watcher)
{
	WatchStream *stream = watcher->stream;

	watcher->state = WATCHER_READING;
	if (stream != NULL && stream->reader != NULL)
	{
		watcher->next_reader = stream->reader;
		watcher->previous_reader = stream->reader->previous_reader;
		watcher->previous_reader->next_reader = stream->reader->previous_reader = watcher;
		return;
	}
	watcher->next_reader = watcher->previous_reader = watcher;
	ask_history(watcher);
}

/* Take a watcher out of its stream's readers.  If it was its turn, it is now the next one's. */
static void
stop_reading(Watcher *watcher)
{
	WatchStream *stream = watcher->stream;

	watcher->state = WATCHER_BEHIND;
	watcher->query = NULL;
	watcher->previous_reader->next_reader = watcher->next_reader;
	watcher->next_reader->previous_reader = watcher->previous_reader;
	if (stream == NULL || stream->reader != watcher)
		return;
	stream->reader = NULL;
	if (watcher->next_reader != watcher)
		ask_history(watcher->next_reader);
}

static void
on_history(void *context, PGresult *result)
{
	Watcher    *watcher = context;
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	stop_reading(watcher);
	if (PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) > 0)
	{
		note_access_stamp(result);
		read_changes(watcher, result, complete_until(result));
		changes_resume(watcher);
	}
	else if (state != NULL && strcmp(state, "RS410") == 0)
	{
		const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);

		cancel(watcher, detail == NULL ? 0 : strtoll(detail, NULL, 10));
	}
	PQclear(result);
}

static void
ask_history(Watcher *watcher)
{
	static const uint8_t no_end[] = {0};	/* as in etcd's requests */
	const RangeNode *range = &watcher->range;
	const uint8_t *end = range->end;
	size_t		end_length = range->end_length;

	if (end == NULL)
	{
		end = no_end;
		end_length = sizeof(no_end);
	}
	else if (end == range->key)
		end = NULL;				/* a single key */
	if (watcher->stream != NULL)
		watcher->stream->reader = watcher;
	watcher->query = session_changes(history_pool,
									 watcher->stream ? watcher->stream->call->role : NULL,
									 watcher->position, range->key, range->key_length,
									 end, end_length,
									 ETCD_CHANGES_FROM(watcher->ordinal), 0, on_history, watcher);
}

void
changes_resume(Watcher *watcher)
{
	Batch	   *batch;

	if (watcher->state != WATCHER_BEHIND || must_wait(watcher, watcher->position + 1))
		return;
	if (watcher->ordinal != 0 ||
		(watcher->position < position && (oldest == NULL || watcher->position < oldest->after)))
	{
		read_history(watcher);
		return;
	}
	for (batch = oldest; batch != NULL; batch = batch->next)
	{
		if (batch->until <= watcher->position)
			continue;
		if (must_wait(watcher, batch->until))
			return;
		if (is_large_deletion(batch->result) && concerns(watcher, batch->result, 0))
		{
			read_history(watcher);
			return;
		}
		read_changes(watcher, batch->result, batch->until);
	}
	become_level(watcher);
}

void
changes_follow(Watcher *watcher)
{
	int64_t		newest_revision = member.revision > position ? member.revision : position;

	if (n_watchers++ == 0 && stream_query == NULL)
	{
		/* nothing was read while there were no watchers */
		while (oldest != NULL)
			drop_oldest();
		position = newest_revision;
		part_revision = part_ordinal = 0;
		read_stream();
	}
	if (watcher->asked_start == 0)
		watcher->start = newest_revision + 1;
	else
		watcher->start = watcher->asked_start;
	watcher->position = watcher->start - 1;
	if (watcher->start == newest_revision + 1)
		become_level(watcher);
	else if (watcher->uncompacted == 0 || watcher->start < watcher->uncompacted ||
			 watcher->start > newest_revision)
		read_history(watcher);
	else
	{
		watcher->state = WATCHER_BEHIND;
		changes_resume(watcher);
	}
}

void
changes_leave(Watcher *watcher)
{
	for (size_t i = 0; i < n_touched && watcher->batch == batch_number && part_revision != 0; i++)
		if (touched[i] == watcher)
			touched[i] = NULL;
	set_held_bytes(watcher, 0);
	if (watcher->state == WATCHER_LEVEL)
		fall_behind(watcher);
	if (watcher->query != NULL)
		query_forget(watcher->query);
	if (watcher->state == WATCHER_READING)
		stop_reading(watcher);
	if (watcher->state != WATCHER_CANCELED)
		n_watchers--;
	watcher->state = WATCHER_CANCELED;
}

/* -------------------------------------------------------- the common stream */

typedef struct Change
{
	const PGresult *result;
	int			row;
	int64_t		revision;
} Change;

/* Note a change for a level watcher. */
static void
on_match(RangeNode *node, void *context)
{
	Watcher    *watcher = (Watcher *) node;
	const Change *change = context;

	if (change->revision < watcher->start)
		return;
	if (watcher->batch != batch_number)
	{
		watcher->batch = batch_number;
		watcher->is_skipping = must_wait(watcher, INT64_MAX) ||
			(is_large_deletion(change->result) && watcher->stream != NULL);
		if (n_touched == touched_capacity)
		{
			Buffer		grown = {(uint8_t *) touched, n_touched * sizeof(Watcher *),
				touched_capacity * sizeof(Watcher *)};

			buffer_reserve(&grown, sizeof(Watcher *));
			touched = (Watcher **) grown.data;
			touched_capacity = grown.capacity / sizeof(Watcher *);
		}
		touched[n_touched++] = watcher;
	}

	/* A wait for a lock needs no events, and looks again. */
	if (is_large_deletion(change->result))
		watcher->has_changed = watcher->stream == NULL;
	else if (!watcher->is_skipping)
		watcher_add(watcher, change->result, change->row);
}

/* Give the changes of a batch to the level watchers. */
static void
distribute(const PGresult *result, int64_t until)
{
	if (part_revision == 0)
	{
		batch_number++;
		n_touched = 0;
	}
	part_ordinal = next_ordinal(result);
	part_revision = part_ordinal == 0 ? 0 : until + 1;
	for (int row = 0; row < PQntuples(result) - 1; row++)
	{
		Change		change = {result, row, result_bigint(result, row, CHANGE_REVISION)};
		KeySpan		keys = change_keys(result, row);

		range_find(level_watchers, &keys, on_match, &change);
	}
	for (size_t i = 0; i < n_touched; i++)
	{
		Watcher    *watcher = touched[i];

		if (watcher != NULL && watcher->is_skipping)
		{
			fall_behind(watcher);
			touched[i] = NULL;
		}
		else if (watcher != NULL)
			send_or_hold(watcher, result);
	}
}

/*
 * Go on with the present: what comes next was compacted, as the program could not read for
 * long.  Have each watcher look for itself what it misses.
 */
static void
skip_to_present(void)
{
	for (size_t i = 0; i < n_touched && part_revision != 0; i++)
		if (touched[i] != NULL)
			cancel(touched[i], part_revision + 1);
	part_revision = part_ordinal = 0;
	while (level_watchers != NULL)
		fall_behind((Watcher *) level_watchers);
	while (oldest != NULL)
		drop_oldest();
	position = member.revision;
}

static void
on_stream(void *context, PGresult *result)
{
	static bool has_logged_error;
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	(void) context;
	stream_query = NULL;
	if (PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) > 0)
	{
		int64_t		until = complete_until(result);
		bool		is_whole = part_revision == 0;

		has_logged_error = false;
		note_access_stamp(result);
		distribute(result, until);
		if (until > position && part_revision == 0)
		{
			while (!is_whole && oldest != NULL)
				drop_oldest();
			if (is_whole)
			{
				keep_batch(result, until);
				result = NULL;
			}
			position = until;
			if (until > member.revision)
				member.revision = until;
			watch_position_moved();
		}
		read_stream();
	}
	else if (state != NULL && strcmp(state, "RS410") == 0)
		skip_to_present();
	else if (state != NULL && strncmp(state, "57P", 3) != 0 && !has_logged_error)
	{
		/* not that the server ends, which is logged as the loss of a session */
		log_line("could not read changes: %s", PQresultErrorMessage(result));
		has_logged_error = true;
	}
	PQclear(result);
}

static bool
stream_is_due(void)
{
	return stream_query == NULL && n_watchers > 0;
}

/* Ask for the next changes, unless there are no watchers. */
static void
read_stream(void)
{
	if (stream_is_due())
		stream_query = session_changes(stream_pool, NULL,
									   part_revision ? part_revision - 1 : position,
									   NULL, 0, NULL, 0, ETCD_CHANGES_FROM(part_ordinal),
									   WAIT_MS, on_stream, NULL);
}

void
changes_init(const char *conninfo)
{
	stream_pool = session_pool(conninfo, 1);
	history_pool = session_pool(conninfo, HISTORY_SESSIONS);
	loop_while(stream_is_due, RETRY_MS, read_stream);
}

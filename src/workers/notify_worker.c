/*-------------------------------------------------------------------------
 *
 * notify_worker.c
 *	  The notify worker: events become notifications.
 *
 * It follows the apply worker through store.events, and through store.object_events
 * once an API server has stored objects here, and publishes each event on those of its
 * channels (channel.h) that sessions listen to (listeners.h).
 *
 * While no session listens it sleeps, and when one does it begins
 * where that one began.  It is a process of its own because NOTIFY can be held
 * up by things that must not hold up the state machine: its instance-wide lock,
 * and a queue that one idle listener keeps full (notify_queue.h).
 *
 * How far it is, it keeps in shared memory, which lives as long as the sessions
 * that listen.  So a notify worker that starts again goes on where the last
 * one stopped, and nothing is left out or said twice.
 *
 * "previous" in each payload is the index of the event before it on that
 * channel, published or not, by which a listener notices that it missed
 * something.  It is remembered for channels that are listened to, and looked up
 * in the history for one that begins to be.  If that does not reach back far
 * enough, it is an index after that event: then a listener that knows less
 * notices, too.  The events
 * of one transaction have one index: they are published together, in the order
 * of its operations, and from the second one on "previous" is that same index.
 * Each carries its position as "ordinal", so that no two payloads are equal
 * (PostgreSQL would fold them into one).  "last" marks a transaction's final event
 * on a channel, so its notifications are held back until all have been seen.
 *
 * A bookmark says that all events up to its index have been published, on all
 * channels.  One channel serves for that, because a session gets notifications in
 * the order of their commits.  A bookmark is sent only after the cluster has
 * confirmed that this member is current, so silence means that it is not.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/worker_start.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "commands/async.h"
#include "base/clock.h"
#include "executor/spi.h"
#include "ipc/local_commits.h"
#include "ipc/read_index.h"
#include "lib/stringinfo.h"
#include "state/table/checked_scan.h"
#include "workers/listen_rights.h"
#include "state/keys/key_objects.h"
#include "state/history/history_jump.h"
#include "state/state_machine.h"
#include "miscadmin.h"
#include "workers/notify_payload.h"
#include "workers/notify_queue.h"
#include "base/stats.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

/*
 * Events in one transaction, and the rest of what the last index has; fewer, if
 * their payloads have so many bytes: PostgreSQL keeps them in memory until the
 * commit.
 */
#define BATCH_EVENTS	256
#define BATCH_BYTES		(4 * 1024 * 1024)

/* Between two looks whether sessions that must not hear more have ended. */
#define END_MS			10

/* How many indexes to look back for the event before. */
#define LOOK_BACK		10000

/* So many channels may be remembered before those without listeners are forgotten. */
#define MIN_CHANNELS	1024

/* Between two bookmarks, and between two looks whether the next one is confirmed. */
#define BOOKMARK_MS		1000
#define CONFIRM_POLL_MS	50

#define SHAPE_BIT(shape)	(UINT64CONST(1) << (shape))

/* An event on a channel, held back until the end of its transaction. */
typedef struct Notification
{
	char	   *channel;		/* NULL: no listeners, in these two */
	char	   *key_channel;
	EventText	text;
	uint64		previous;
	bool		is_last;
} Notification;

/* The newest event of a channel that has listeners. */
typedef struct ChannelEntry
{
	char		name[NAMEDATALEN];	/* hash key; without suffix */
	int			shape;
	uint64		previous;
	Notification *held;			/* of that event, while its transaction lasts */
} ChannelEntry;

/* The next bookmark. */
static struct
{
	uint64		due_ms;
	uint64		question;		/* of read_index.h; 0: not asked yet */
	uint64		index;			/* that it must reach; 0: not answered yet */
}			bookmark;

static struct
{
	uint64		notified;		/* done up to this index, which had an event */
	uint64		skipped;		/* events up to here may not have been published */
	uint64		settled;		/* ordinary rows are visible for the events up to here */
	uint64		shapes;			/* listeners_shapes() for this batch */
	HTAB	   *channels;
	ChannelEntry root;			/* of CHANNEL_PREFIX, which is not in the table */
	long		max_channels;	/* entries before some are forgotten */
	bool		with_keys;		/* do the plans look for objects of API servers? */
	SPIPlanPtr	events_plan;
	SPIPlanPtr	previous_plan;
	List	   *held;			/* Notifications of the current transaction, */
	MemoryContext held_context; /* in this */
	StringInfoData payload;
	uint64		n_published;	/* notifications of this batch, */
	uint64		n_bytes;		/* and the bytes of their payloads */
}			worker;

/* ALL_EVENTS without the objects, whose joins the planner does not remove. */
#define ALL_IDENTITIES \
	"(SELECT resource_version, api_group, kind, namespace, origin FROM " SQL_EVENTS " UNION ALL" \
	" SELECT revision, api_group, kind, namespace, origin FROM store.key_events" \
	" WHERE kind IS NOT NULL AND origin <> 'sql') AS event"

#define EVENTS_QUERY(events, identities) \
	"SELECT * FROM " events " WHERE resource_version > $1 AND resource_version <=" \
	" (SELECT max(resource_version) FROM" \
	" (SELECT resource_version FROM " identities \
	" WHERE resource_version > $1 AND resource_version <= $2" \
	" ORDER BY resource_version LIMIT $3) AS batch)" \
	" ORDER BY resource_version, ordinal"
#define PREVIOUS_QUERY(events) \
	"SELECT resource_version FROM " events " WHERE " IN_SCOPE " ORDER BY resource_version DESC LIMIT 1"

static void
prepare_plans(void)
{
	Oid			range_types[] = {INT8OID, INT8OID, INT4OID};
	bool		with_keys = key_store_has_objects();

	if (worker.events_plan != NULL && worker.with_keys == with_keys)
		return;
	worker.with_keys = with_keys;
	worker.events_plan = SPI_prepare(with_keys ? EVENTS_QUERY(ALL_EVENTS, ALL_IDENTITIES) :
									 EVENTS_QUERY(SQL_EVENTS, SQL_EVENTS),
									 lengthof(range_types), range_types);
	worker.previous_plan = SPI_prepare(with_keys ? PREVIOUS_QUERY(ALL_IDENTITIES) :
									   PREVIOUS_QUERY(SQL_EVENTS),
									   N_SCOPE_ARGUMENTS, scope_argument_types);
	if (worker.events_plan == NULL || worker.previous_plan == NULL ||
		SPI_keepplan(worker.events_plan) != 0 || SPI_keepplan(worker.previous_plan) != 0)
		elog(ERROR, "could not prepare the queries of the notify worker");
}

/* Send worker.payload. */
static void
notify(const char *channel)
{
	Assert(status_is_worker(WORKER_NOTIFY) && IsTransactionState());
	Assert(strlen(channel) < NAMEDATALEN);
	Async_Notify(channel, worker.payload.data);
	notify_queue_added(worker.payload.len + NAMEDATALEN);
	worker.n_published++;
	worker.n_bytes += worker.payload.len;
}

static void
publish(const char *channel, const Notification *held, bool with_object)
{
	if (channel == NULL)
		return;
	payload_of_event(&worker.payload, &held->text, held->previous, held->is_last, with_object);
	notify(channel);
}

/* Hold back the formatted event for a channel, its twin without objects, or both. */
static Notification *
hold(const char *channel, const char *key_channel, Event *event, uint64 previous)
{
	const EventText *text = payload_format(event, channel != NULL);
	MemoryContext old = MemoryContextSwitchTo(worker.held_context);
	Notification *held = palloc(sizeof(Notification));

	Assert(channel != NULL || key_channel != NULL);
	held->channel = channel ? pstrdup(channel) : NULL;
	held->key_channel = key_channel ? pstrdup(key_channel) : NULL;
	held->text = (EventText) {
		pstrdup(text->head), pstrdup(text->key), channel ? pstrdup(text->object) : NULL
	};
	held->previous = previous;
	held->is_last = true;
	worker.held = lappend(worker.held, held);
	MemoryContextSwitchTo(old);
	return held;
}

static void
publish_held(void)
{
	ListCell   *lc;

	foreach(lc, worker.held)
	{
		const Notification *held = lfirst(lc);

		publish(held->channel, held, true);
		publish(held->key_channel, held, false);
	}
	worker.held = NIL;
	MemoryContextReset(worker.held_context);
}

/*
 * Write a channel's name into NAMEDATALEN bytes; false if it does not fit.  Nothing may be
 * published under a truncated name, which belongs to another kind or namespace.
 */
static bool
join_name(char *name, const char *base, const char *separator, const char *rest)
{
	return snprintf(name, NAMEDATALEN, "%s%s%s", base, separator, rest) < NAMEDATALEN;
}

/* ------------------------------------------------------------------------
 * The event before
 * ------------------------------------------------------------------------
 */

/* Forget the channels without listeners, if there are many. */
static void
make_room(void)
{
	HASH_SEQ_STATUS scan;
	ChannelEntry *entry;
	char		with_key[NAMEDATALEN];

	if (hash_get_num_entries(worker.channels) < worker.max_channels)
		return;
	hash_seq_init(&scan, worker.channels);
	while ((entry = hash_seq_search(&scan)) != NULL)
	{
		(void) join_name(with_key, entry->name, "", CHANNEL_KEY_SUFFIX);
		if (!listeners_has(entry->name) && !listeners_has(with_key))
			(void) hash_search(worker.channels, entry->name, HASH_REMOVE, NULL);
	}
	worker.max_channels = Max(MIN_CHANNELS, 2 * hash_get_num_entries(worker.channels));
}

/*
 * Return the index of the event before "index" on this channel, or a later one
 * if that is far away or gone; 0: none.
 */
static uint64
look_up_previous(const Scope *scope, uint64 index)
{
	uint64		floor = pg_atomic_read_u64(&progress->resume_floor);
	uint64		low = index > LOOK_BACK ? index - LOOK_BACK : 0;
	uint64		found = 0;
	Datum		args[N_SCOPE_ARGUMENTS];
	char		nulls[N_SCOPE_ARGUMENTS];
	bool		isnull;

	scope_arguments(scope, low, index - 1, args, nulls);
	if (SPI_execute_plan(worker.previous_plan, args, nulls, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not read the history of a channel");
	if (SPI_processed == 1)
		found = (uint64) DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0],
													 SPI_tuptable->tupdesc, 1, &isnull));
	if (found == 0)
		found = Max(low, floor);

	/* What was emptied while we looked may have held a later one. */
	found = Max(found, pg_atomic_read_u64(&progress->history_gone));
	return Min(found, index - 1);
}

static ChannelEntry *
find_channel(const char *channel, int shape, const Scope *scope, uint64 index)
{
	bool		found;
	ChannelEntry *entry;

	make_room();
	entry = hash_search(worker.channels, channel, HASH_ENTER, &found);
	if (!found)
	{
		entry->shape = shape;
		entry->previous = look_up_previous(scope, index);
	}
	return entry;
}

/* Forget those of these shapes: events that they do not know of are passed over. */
static void
forget_channels(uint64 shapes)
{
	HASH_SEQ_STATUS scan;
	ChannelEntry *entry;

	hash_seq_init(&scan, worker.channels);
	while ((entry = hash_seq_search(&scan)) != NULL)
	{
		if (shapes & SHAPE_BIT(entry->shape))
			(void) hash_search(worker.channels, entry->name, HASH_REMOVE, NULL);
	}
}

static void
update_shapes(void)
{
	uint64		shapes = listeners_shapes();

	if (worker.shapes & ~shapes)
		forget_channels(~shapes);
	worker.shapes = shapes;
}

/* ------------------------------------------------------------------------
 * Publishing
 * ------------------------------------------------------------------------
 */

/* Publish an event on a channel, with and without the object, if it has listeners. */
static void
publish_on(const char *channel, int shape, const Scope *scope, Event *event)
{
	bool		is_root = (strcmp(channel, CHANNEL_PREFIX) == 0);
	bool		whole = listeners_has(channel);
	char		with_key[NAMEDATALEN];
	bool		key_only;
	ChannelEntry *entry;

	key_only = join_name(with_key, channel, "", CHANNEL_KEY_SUFFIX) && listeners_has(with_key);
	if (!whole && !key_only)
	{
		if (!is_root)
			(void) hash_search(worker.channels, channel, HASH_REMOVE, NULL);
		return;
	}

	entry = is_root ? &worker.root : find_channel(channel, shape, scope, event->index);
	if (entry->previous == event->index)
		entry->held->is_last = false;
	entry->held = hold(whole ? channel : NULL, key_only ? with_key : NULL, event,
					   is_root ? worker.notified : entry->previous);
	entry->previous = event->index;
}

/* Publish an event on PREFIX, PREFIX.KIND and PREFIX.KIND.NAMESPACE. */
static void
publish_on_plain(const char *prefix, int shape, Sources sources, Event *event)
{
	Scope		scope = {.sources = sources, .with_secrets = true};
	char		of_kind[NAMEDATALEN];
	char		of_namespace[NAMEDATALEN];

	if (!(worker.shapes & SHAPE_BIT(shape)) || !(sources & event->scope.sources))
		return;
	publish_on(prefix, shape, &scope, event);

	/* An etcd client can store any kind, and "Pod.shop" would name a namespace's channel. */
	scope.kind = event->scope.kind;
	if (strpbrk(scope.kind, "./") != NULL || !join_name(of_kind, prefix, ".", scope.kind))
		return;
	publish_on(of_kind, shape, &scope, event);
	scope.namespace = event->scope.namespace;
	if (scope.namespace[0] != '\0' && join_name(of_namespace, of_kind, ".", scope.namespace))
		publish_on(of_namespace, shape, &scope, event);
}

static void
publish_event(HeapTuple row, TupleDesc desc, uint64 index)
{
	Event		event = event_of_row(row, desc);

	publish_on_plain(CHANNEL_PREFIX, CHANNEL_PLAIN, SOURCE_ALL, &event);
	publish_on_plain(CHANNEL_SQL_PREFIX, CHANNEL_PLAIN_SQL, SOURCE_SQL, &event);
	for (int shape = 0; shape < CHANNEL_SCOPED_SHAPES; shape++)
	{
		Scope		scope;
		char		name[NAMEDATALEN];

		if (!(worker.shapes & SHAPE_BIT(shape)) ||
			!channel_scope_of_event(shape, &event.scope, &scope))
			continue;
		channel_name(&scope, name);
		publish_on(name, shape, &scope, &event);
	}
	worker.notified = index;
}

/* Publish events.  What an event takes on the way is given back before the next one. */
static void
publish_events(const SPITupleTable *rows, uint64 n)
{
	MemoryContext event_context = AllocSetContextCreate(CurrentMemoryContext, "store event",
														ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = CurrentMemoryContext;

	for (uint64 i = 0; i < n; i++)
	{
		bool		isnull;
		uint64		index = (uint64) DatumGetInt64(SPI_getbinval(rows->vals[i], rows->tupdesc, 1,
																 &isnull));

		if (index != worker.notified)
			publish_held();
		if (worker.n_bytes > BATCH_BYTES && index != worker.notified)
			break;
		MemoryContextSwitchTo(event_context);
		publish_event(rows->vals[i], rows->tupdesc, index);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(event_context);
	}
	publish_held();
}

static void
go_on_after(uint64 index)
{
	worker.notified = worker.skipped = index;
	forget_channels(PG_UINT64_MAX);
	pg_atomic_write_u64(&progress->notified_index, index);
}

/* Pass over what was visible before any session listened, by last_event as read before. */
static void
skip_unheard(uint64 last_event)
{
	uint64		heard_from = listeners_any() ? listeners_since() : last_event;

	heard_from = Min(heard_from, last_event);
	if (worker.notified < heard_from)
		go_on_after(heard_from);
}

/*
 * Go on behind events that may have been compacted away, with a "previous" that
 * no listener has seen.
 */
static bool
skip_gone(void)
{
	uint64		gone = pg_atomic_read_u64(&progress->history_gone);

	if (worker.notified >= gone)
		return false;
	if (listeners_any())
		stats_add(STAT_NOTIFY_GAPS, 1);
	go_on_after(gone);
	return true;
}

/* Begin a transaction that may notify and return 0, or return how long to wait for that. */
static long
begin_publishing(const char *activity)
{
	long		delay = notify_queue_delay();

	Assert(!IsTransactionState() && worker.held == NIL);
	if (delay > 0)
		return delay;
	worker.n_published = worker.n_bytes = 0;
	worker_begin(activity);
	if (!listen_rights_enforce())
	{
		status_set_problem(PROBLEM_QUEUE, HEALTH_LISTENER_REVOKED,
						   "notifications wait until a session that lost its LISTEN privilege ends");
		worker_commit();
		return END_MS;
	}
	return 0;
}

/*
 * Publish up to a batch, and move the position after the commit.  Returns how
 * long to sleep then: 0 not at all, -1 until there is more.
 */
static long
publish_batch(void)
{
	uint64		last_event = pg_atomic_read_u64(&progress->last_event);
	Datum		args[3];
	uint64		n;
	long		delay;

	skip_unheard(last_event);
	(void) skip_gone();
	if (worker.notified >= last_event)
	{
		status_clear_problem(WORKER_NOTIFY);
		status_clear_problem(PROBLEM_QUEUE);
		return -1;
	}

	/* Wait once for all events so far, so that a backlog does not wait again for each batch. */
	if (worker.settled <= worker.notified)
	{
		local_commits_await(last_event);
		worker.settled = last_event;
	}
	last_event = worker.settled;
	delay = begin_publishing("publishing events");
	if (delay > 0)
		return delay;
	SPI_connect();
	checked_scan_prefer();
	prepare_plans();
	update_shapes();
	Assert(worker.notified < last_event);
	args[0] = Int64GetDatum((int64) worker.notified);
	args[1] = Int64GetDatum((int64) last_event);
	args[2] = Int32GetDatum(BATCH_EVENTS);
	if (SPI_execute_plan(worker.events_plan, args, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the history");
	n = SPI_processed;

	/* A segment that was emptied meanwhile looks empty to our snapshot, too. */
	if (skip_gone())
	{
		SPI_finish();
		worker_commit();
		return 0;
	}
	if (n > 0)
		publish_events(SPI_tuptable, n);
	SPI_finish();
	worker_commit();

	if (worker.n_published > 0)
	{
		stats_add(STAT_NOTIFY_BATCHES, 1);
		stats_add(STAT_NOTIFICATIONS, worker.n_published);
		stats_add(STAT_NOTIFY_BYTES, worker.n_bytes);
	}

	/* What is not there any more was compacted, and cannot be told. */
	if (n == 0)
		worker.notified = last_event;
	pg_atomic_write_u64(&progress->notified_index, worker.notified);
	status_clear_problem(WORKER_NOTIFY);
	return 0;
}

/* Return the index up to which no event is left to publish. */
static uint64
complete_index(void)
{
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);

	pg_read_barrier();
	if (worker.notified < pg_atomic_read_u64(&progress->last_event))
		return worker.notified;
	return Max(worker.notified, applied);
}

/*
 * Publish a bookmark if one is due, once it covers all writes that were acknowledged by then.
 * Returns how long to sleep, like publish_batch().  It polls, so that no event has to wait.
 */
static long
publish_bookmark(void)
{
	uint64		complete = complete_index();
	long		delay = deadline_left_ms(bookmark.due_ms);

	if (!(listeners_shapes() & SHAPE_BIT(CHANNEL_BOOKMARKS)))
	{
		bookmark.question = bookmark.index = 0;
		return -1;
	}
	if (delay > 0)
		return delay;
	if (bookmark.question == 0)
		bookmark.question = read_index_request();
	if (bookmark.index == 0)
		bookmark.index = read_index_poll(bookmark.question);
	if (bookmark.index == 0 || complete < bookmark.index)
		return CONFIRM_POLL_MS;

	delay = begin_publishing("publishing a bookmark");
	if (delay > 0)
		return delay;
	payload_of_bookmark(&worker.payload, complete, worker.skipped);
	notify(CHANNEL_OF_BOOKMARKS);
	worker_commit();
	bookmark.question = bookmark.index = 0;
	bookmark.due_ms = monotonic_ms() + BOOKMARK_MS;
	return BOOKMARK_MS;
}

static void
open_notifier(void)
{
	HASHCTL		control = {.keysize = NAMEDATALEN, .entrysize = sizeof(ChannelEntry)};

	worker.channels = hash_create("store channels", 64, &control, HASH_ELEM | HASH_STRINGS);
	worker.max_channels = MIN_CHANNELS;
	listeners_add_publisher();
	initStringInfo(&worker.payload);
	worker.held_context = AllocSetContextCreate(CurrentMemoryContext, "store notifications",
												ALLOCSET_DEFAULT_SIZES);

	worker_begin("opening the history");
	state_machine_inspect();
	worker.notified = pg_atomic_read_u64(&progress->notified_index);
	if (worker.notified == 0)	/* not since the server started */
		worker.notified = state_machine_last_event();

	/* An event from before a jump, as "previous", would hide the gap from an old listener. */
	worker.notified = Max(worker.notified, history_jump_base(GetActiveSnapshot()));
	worker_commit();
	go_on_after(worker.notified);
}

static void
report_failure(int code, Datum arg)
{
	if (code != 0 && !ProcDiePending)
		status_set_problem(WORKER_NOTIFY, HEALTH_NOTIFY_FAILED,
						   "notifications are delayed: the notify worker failed and is retrying; "
						   "see the server log");
}

void
store_notify_main(Datum arg)
{
	worker_start(WORKER_NOTIFY, "off");
	before_shmem_exit(report_failure, (Datum) 0);

	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "store notify worker",
												ALLOCSET_DEFAULT_SIZES));
	open_notifier();
	for (;;)
	{
		long		delay;
		long		bookmark_delay;

		worker_check();
		delay = publish_batch();
		bookmark_delay = publish_bookmark();
		if (delay < 0 || (bookmark_delay >= 0 && bookmark_delay < delay))
			delay = bookmark_delay;
		if (delay != 0)
			worker_sleep(delay);
	}
}

/*-------------------------------------------------------------------------
 *
 * watch.c
 *	  store.watch() and watch_events(): what changed after an index, or else what changes next.
 *
 * A call reads the retained history after an index and returns what its
 * watcher is to be told of, in order.  If that is nothing, it waits for the
 * first change that may concern it (watchers.h) and reads again.  The last row
 * is a BOOKMARK with the index up to which the answer is complete; the next
 * call goes on from there, on this node or another one.
 *
 * Nothing is kept between calls, so a slow watcher delays no other and a lost
 * one leaves nothing behind.  While a call waits, it holds neither a lock on
 * the history nor, if it is all of its statement, a snapshot
 * (statement_snapshot.h).
 *
 * A member that is cut off sees no changes either.  So before a call reports
 * that nothing happened, and once a second while it waits, the cluster must
 * confirm that this member is current, as for a linearizable read.
 *
 * The history is one query run with the rights of the caller.  Its rows go
 * through a receiver one at a time, which filters them, stops at the limit,
 * and puts the rest into the result, which spills to disk by itself: memory
 * does not grow with the history.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/definition.h"
#include "api/kinds.h"
#include "api/objects.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "api/statement_snapshot.h"
#include "catalog/pg_type.h"
#include "common/clock.h"
#include "common/compat.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "nodes/params.h"
#include "resource/builtin_schema.h"
#include "resource/resource.h"
#include "ipc/local_commits.h"
#include "ipc/node_status.h"
#include "ipc/read_index.h"
#include "storage/checked_scan.h"
#include "storage/event_history.h"
#include "storage/history_jump.h"
#include "storage/row_policy.h"
#include "tcop/dest.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/jsonb.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "resource/event_filter.h"
#include "ipc/watchers.h"

STORE_FUNCTION(store_watch);

/* How often a waiting call checks that this member is current. */
#define CONFIRM_EVERY_MS	1000

/* How long one confirmation serves all watchers, so that their number adds no messages. */
#define CONFIRMED_FOR_MS	500

/* Columns of the result, counted from 0.  Those of store.watch() end with the object. */
enum
{
	WATCH_TYPE,
	WATCH_RESOURCE_VERSION,
	WATCH_KEY,					/* five columns */
	WATCH_OBJECT = WATCH_KEY + 5,
	WATCH_ORIGIN,
	WATCH_ORDINAL,
	WATCH_LAST,
	WATCH_COLUMNS
};

/* The queries have the previous state in place of the last column. */
#define QUERY_PREVIOUS	WATCH_LAST
#define QUERY_COLUMNS	WATCH_COLUMNS

typedef struct WatchRequest
{
	uint64		since;
	List	   *kinds;			/* of ResourceKeys; NIL: all */
	const char *api_group;		/* NULL: all, in these four */
	const char *version;
	const char *namespace;
	const char *origin;
	Selector   *selector;
	int			limit;			/* 0: none */
	long		timeout_ms;
} WatchRequest;

/* Takes the rows of a query; see dest.h. */
typedef struct WatchReceiver
{
	DestReceiver pub;
	const WatchRequest *request;
	ReturnSetInfo *result;
	MemoryContext row_context;
	uint64		n_rows;			/* returned so far */
	uint64		last;			/* index of the last of them */
	HeapTuple	held;			/* that row, until it is known to end its transaction or not */
	bool		is_cut;			/* the limit was reached */
	bool		is_synced;		/* it has caught up and waited */
} WatchReceiver;

/* A query of fixed text, kept for the life of the session. */
typedef struct WatchQuery
{
	const char *text;
	SPIPlanPtr	plan;
} WatchQuery;

#define QUERY_FILTER \
	" AND ($2 IS NULL OR kind OPERATOR(pg_catalog.=) ANY ($2))" \
	" AND ($3 IS NULL OR namespace OPERATOR(pg_catalog.=) $3)" \
	" AND ($4 IS NULL OR (api_group OPERATOR(pg_catalog.=) $4" \
	" AND version OPERATOR(pg_catalog.=) $5))"

#define ORIGIN_FILTER " AND ($6 IS NULL OR origin OPERATOR(pg_catalog.=) $6)"

#define N_ARGUMENTS 6

#define QUERY_ORDER \
	" ORDER BY resource_version USING OPERATOR(pg_catalog.<)," \
	" ordinal USING OPERATOR(pg_catalog.<)"

#define OF_SQL "'sql'::pg_catalog.text"

static WatchQuery changes_query = {
	"SELECT type, resource_version, api_group, version, kind, namespace, name, object, " OF_SQL ","
	" ordinal, previous"
	" FROM store.events_all WHERE resource_version OPERATOR(pg_catalog.>) $1" QUERY_FILTER
	QUERY_ORDER
};

/*
 * The same under row security, which judges each state by itself: of an event
 * come one or both, and they are put together again.
 */
#define ONE(column) "pg_catalog.max(" column ")"
#define ONE_STATE(column) \
	"(pg_catalog.array_agg(" column ") FILTER (WHERE " column " IS NOT NULL))[1]"

#define JUDGED_QUERY(events, states, origin, origin_filter) \
	"SELECT " ONE("type") ", resource_version, " ONE("api_group") ", " ONE("version") ", " \
	ONE("kind") ", " ONE("namespace") ", " ONE("name") ", " \
	ONE_STATE("object") ", " ONE("origin") ", ordinal, " ONE_STATE("previous") \
	" FROM (SELECT resource_version, ordinal, type, api_group, version, kind, namespace, name," \
	" object, NULL::pg_catalog.jsonb AS previous, " origin " AS origin FROM " events \
	" UNION ALL" \
	" SELECT resource_version, ordinal, type, api_group, version, kind, namespace, name," \
	" NULL::pg_catalog.jsonb, previous, " origin " FROM " states ") AS state" \
	" WHERE resource_version OPERATOR(pg_catalog.>) $1" QUERY_FILTER origin_filter \
	" GROUP BY resource_version, ordinal" QUERY_ORDER

static WatchQuery judged_query = {JUDGED_QUERY("store.events", "store.states", OF_SQL, "")};

#define STATE_QUERY(objects, origin, origin_filter) \
	"SELECT 'ADDED'::pg_catalog.text, resource_version, api_group, version, kind, namespace, name," \
	" object, " origin ", NULL::pg_catalog.int4, NULL::pg_catalog.jsonb" \
	" FROM " objects " WHERE resource_version OPERATOR(pg_catalog.>) $1" QUERY_FILTER \
	origin_filter " ORDER BY " SQL_KEY_ORDER

static WatchQuery state_query = {STATE_QUERY("store.resources", OF_SQL, "")};

/* With objects of API servers; these are judged in the same way. */
static WatchQuery object_changes_query = {
	JUDGED_QUERY("store.object_events", "store.object_states", "origin", ORIGIN_FILTER)
};
static WatchQuery objects_query = {STATE_QUERY("store.objects", "origin", ORIGIN_FILTER)};

/* ------------------------------------------------------------------------
 * Arguments
 * ------------------------------------------------------------------------
 */

/*
 * Add a kind, "Pod" or "apps/v1/Deployment".  Without a group, Kubernetes' own kinds are of
 * their own; of others the first object may be still to come, so all groups count.
 */
static void
add_kind(WatchRequest *request, char *kind, const char *api_version)
{
	char	   *slash = strrchr(kind, '/');
	ResourceKey *key = palloc(sizeof(ResourceKey));

	if (slash != NULL)
	{
		*slash = '\0';
		api_version = kind;
		kind = slash + 1;
	}
	kind_key(api_version, kind, request->namespace, "any", KIND_WATCHED, request->origin, key);
	key->name = NULL;
	if (api_version == NULL && builtin_api_version(kind) == NULL)
		key->api_group = NULL;
	request->kinds = lappend(request->kinds, key);
}

/* Check these like everywhere else; what is not given is replaced by what will do. */
static void
key_arguments(FunctionCallInfo fcinfo, WatchRequest *request)
{
	char	   *kinds = api_optional_text(fcinfo, 1);
	char	   *api_version = api_optional_text(fcinfo, 3);
	char	   *comma;
	ResourceKey key;

	request->namespace = api_optional_text(fcinfo, 2);
	for (; kinds != NULL; kinds = comma ? comma + 1 : NULL)
	{
		comma = strchr(kinds, ',');
		if (comma != NULL)
			*comma = '\0';
		add_kind(request, kinds + strspn(kinds, " "), api_version);
	}
	if (request->kinds != NIL)
		return;
	key_from_arguments(api_version ? api_version : "v1", "Any", request->namespace, "any", &key);
	if (api_version != NULL)
	{
		request->api_group = key.api_group;
		request->version = key.version;
	}
}

static void
parse_arguments(FunctionCallInfo fcinfo, WatchRequest *request)
{
	memset(request, 0, sizeof(*request));
	if (PG_ARGISNULL(0) || PG_GETARG_INT64(0) < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"since\" must be a resource version"),
				 errhint("Start with 0, and resume from the resource version of the last "
						 "BOOKMARK.")));
	request->since = (uint64) PG_GETARG_INT64(0);
	request->origin = api_optional_text(fcinfo, 8);
	key_arguments(fcinfo, request);
	request->selector = selector_parse(api_optional_text(fcinfo, 4),
									   api_optional_text(fcinfo, 5));
	if (!PG_ARGISNULL(6))
		request->limit = (int) api_check_number(PG_GETARG_INT32(6), "limit");
	if (!PG_ARGISNULL(7))
		request->timeout_ms = api_interval_ms(PG_GETARG_INTERVAL_P(7), "timeout");
}

static void
check_can_wait(const WatchRequest *request)
{
	if (request->timeout_ms == 0)
		return;
	api_check_can_wait("store.watch()", "Use isolation level \"read committed\", or a timeout of 0.");
	if (RecoveryInProgress())
		api_begin_read();		/* refuses unless reads are local */
	else if (!status_is_removed())	/* there, reads are local by now */
		api_check_member("store.watch() with a timeout");
}

/* ------------------------------------------------------------------------
 * Rows
 * ------------------------------------------------------------------------
 */

/* Tell whether a row is of a group that is wanted; the query has seen to the kind. */
static bool
is_wanted(const WatchRequest *request, TupleTableSlot *slot)
{
	ResourceKey key;
	ListCell   *lc;

	if (request->kinds == NIL)
		return true;
	key.api_group = TextDatumGetCString(slot->tts_values[WATCH_KEY]);
	key.version = TextDatumGetCString(slot->tts_values[WATCH_KEY + 1]);
	key.kind = TextDatumGetCString(slot->tts_values[WATCH_KEY + 2]);
	foreach(lc, request->kinds)
	{
		const ResourceKey *wanted = lfirst(lc);

		if (strcmp(wanted->kind, key.kind) == 0 &&
			(wanted->api_group == NULL ||
			 (strcmp(wanted->api_group, key.api_group) == 0 &&
			  strcmp(wanted->version, key.version) == 0)))
			return true;
	}
	return false;
}

static char *
column_text(TupleTableSlot *slot, int column)
{
	return slot->tts_isnull[column] ? NULL : TextDatumGetCString(slot->tts_values[column]);
}

static Jsonb *
column_object(TupleTableSlot *slot, int column)
{
	return slot->tts_isnull[column] ? NULL : DatumGetJsonbP(slot->tts_values[column]);
}

static void
read_event(TupleTableSlot *slot, WatchEvent *event)
{
	event->type = column_text(slot, WATCH_TYPE);
	event->resource_version = DatumGetInt64(slot->tts_values[WATCH_RESOURCE_VERSION]);
	event->key.api_group = column_text(slot, WATCH_KEY);
	event->key.version = column_text(slot, WATCH_KEY + 1);
	event->key.kind = column_text(slot, WATCH_KEY + 2);
	event->key.namespace = column_text(slot, WATCH_KEY + 3);
	event->key.name = column_text(slot, WATCH_KEY + 4);
	event->object = column_object(slot, WATCH_OBJECT);
	event->previous = column_object(slot, QUERY_PREVIOUS);
}

/* Add the held row to the result, if there is one. */
static void
release_row(WatchReceiver *receiver, bool is_last)
{
	ReturnSetInfo *result = receiver->result;
	Datum		values[WATCH_COLUMNS];
	bool		isnull[WATCH_COLUMNS];

	if (receiver->held == NULL)
		return;
	heap_deform_tuple(receiver->held, result->setDesc, values, isnull);
	values[WATCH_LAST] = BoolGetDatum(is_last);
	isnull[WATCH_LAST] = false;
	tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
	heap_freetuple(receiver->held);
	receiver->held = NULL;
}

/* Return an event, with the object itself: its place in the history may be emptied any time. */
static void
return_row(WatchReceiver *receiver, TupleTableSlot *slot, const WatchEvent *event)
{
	ReturnSetInfo *result = receiver->result;
	Datum		values[WATCH_COLUMNS];
	bool		isnull[WATCH_COLUMNS];

	memcpy(values, slot->tts_values, sizeof(values));
	memcpy(isnull, slot->tts_isnull, sizeof(isnull));
	values[WATCH_TYPE] = CStringGetTextDatum(event->type);
	values[WATCH_OBJECT] = JsonbPGetDatum(definition_add_defaults(&event->key, event->object));
	isnull[WATCH_OBJECT] = false;
	isnull[WATCH_LAST] = true;
	release_row(receiver, (uint64) event->resource_version != receiver->last);
	if (result->setDesc->natts == WATCH_COLUMNS && !isnull[WATCH_ORDINAL])
	{
		MemoryContext old = MemoryContextSwitchTo(result->econtext->ecxt_per_query_memory);

		receiver->held = heap_form_tuple(result->setDesc, values, isnull);
		MemoryContextSwitchTo(old);
	}
	else
		tuplestore_putvalues(result->setResult, result->setDesc, values, isnull);
	receiver->n_rows++;
	receiver->last = (uint64) event->resource_version;
}

/*
 * Take one row of a query.  False if the limit was reached, and the last row's
 * index is complete.
 */
static bool
receive_row(TupleTableSlot *slot, DestReceiver *self)
{
	WatchReceiver *receiver = (WatchReceiver *) self;
	const WatchRequest *request = receiver->request;
	MemoryContext old;
	WatchEvent	event;

	slot_getallattrs(slot);
	if (request->since > 0 && request->limit > 0 &&
		receiver->n_rows >= (uint64) request->limit &&
		(uint64) DatumGetInt64(slot->tts_values[WATCH_RESOURCE_VERSION]) != receiver->last)
	{
		receiver->is_cut = true;
		return false;
	}

	old = MemoryContextSwitchTo(receiver->row_context);
	if (is_wanted(request, slot))
	{
		read_event(slot, &event);
		if (event_filter(request->selector, &event))
			return_row(receiver, slot, &event);
	}
	MemoryContextSwitchTo(old);
	MemoryContextReset(receiver->row_context);
	return true;
}

static void
receiver_startup(DestReceiver *self, int operation, TupleDesc desc)
{
	if (desc->natts != QUERY_COLUMNS)
		elog(ERROR, "query of store.watch() has %d columns", desc->natts);
}

static void
receiver_nothing(DestReceiver *self)
{
}

static void
open_receiver(WatchReceiver *receiver, const WatchRequest *request, ReturnSetInfo *result)
{
	memset(receiver, 0, sizeof(*receiver));
	receiver->pub.receiveSlot = receive_row;
	receiver->pub.rStartup = receiver_startup;
	receiver->pub.rShutdown = receiver_nothing;
	receiver->pub.rDestroy = receiver_nothing;
	receiver->pub.mydest = DestTuplestore;
	receiver->request = request;
	receiver->result = result;
	receiver->row_context = AllocSetContextCreate(CurrentMemoryContext, "store watch row",
												  ALLOCSET_DEFAULT_SIZES);
}

static void
return_bookmark(WatchReceiver *receiver, uint64 index)
{
	Datum		values[WATCH_COLUMNS] = {0};
	bool		isnull[WATCH_COLUMNS];

	release_row(receiver, true);
	memset(isnull, true, sizeof(isnull));
	values[WATCH_TYPE] = CStringGetTextDatum("BOOKMARK");
	values[WATCH_RESOURCE_VERSION] = Int64GetDatum((int64) index);
	isnull[WATCH_TYPE] = isnull[WATCH_RESOURCE_VERSION] = false;
	tuplestore_putvalues(receiver->result->setResult, receiver->result->setDesc,
						 values, isnull);
}

/* ------------------------------------------------------------------------
 * Reading
 * ------------------------------------------------------------------------
 */

static void
set_text_argument(ParamListInfo arguments, int n, const char *value)
{
	ParamExternData *argument = &arguments->params[n - 1];

	argument->ptype = TEXTOID;
	argument->pflags = PARAM_FLAG_CONST;
	argument->isnull = (value == NULL);
	argument->value = value ? CStringGetTextDatum(value) : (Datum) 0;
}

/* Set the names of the kinds, as an array. */
static void
set_kinds_argument(ParamListInfo arguments, int n, List *kinds)
{
	ParamExternData *argument = &arguments->params[n - 1];
	Datum	   *names = palloc(sizeof(Datum) * Max(list_length(kinds), 1));

	for (int i = 0; i < list_length(kinds); i++)
		names[i] = CStringGetTextDatum(((ResourceKey *) list_nth(kinds, i))->kind);
	argument->ptype = TEXTARRAYOID;
	argument->pflags = PARAM_FLAG_CONST;
	argument->isnull = (kinds == NIL);
	argument->value = PointerGetDatum(construct_array(names, list_length(kinds), TEXTOID, -1,
													  false, TYPALIGN_INT));
}

/* Run a query, planned once, so that it finds the first rows first and sorts nothing beyond. */
static void
run_query(WatchQuery *query, const WatchRequest *request, uint64 after,
		  WatchReceiver *receiver)
{
	Oid			types[N_ARGUMENTS] = {INT8OID, TEXTARRAYOID, TEXTOID, TEXTOID, TEXTOID, TEXTOID};
	ParamListInfo arguments = makeParamList(N_ARGUMENTS);
	SPIExecuteOptions options = {
		.params = arguments,
		.read_only = true,
		.dest = &receiver->pub
	};
	int			level;

	arguments->params[0].ptype = INT8OID;
	arguments->params[0].pflags = PARAM_FLAG_CONST;
	arguments->params[0].isnull = false;
	arguments->params[0].value = Int64GetDatum((int64) after);
	set_kinds_argument(arguments, 2, request->kinds);
	set_text_argument(arguments, 3, request->namespace);
	set_text_argument(arguments, 4, request->api_group);
	set_text_argument(arguments, 5, request->version);
	set_text_argument(arguments, 6, request->origin);

	level = api_open_queries();
	checked_scan_prefer();
	if (query->plan == NULL)
	{
		query->plan = SPI_prepare_cursor(query->text, N_ARGUMENTS, types,
										 CURSOR_OPT_GENERIC_PLAN | CURSOR_OPT_FAST_PLAN);
		if (query->plan == NULL || SPI_keepplan(query->plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	if (SPI_execute_plan_extended(query->plan, &options) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
	api_close_queries(level);
}

/* Refuse an index below the floor, unless a synced watcher can still read all that follows. */
static void
check_floor(const WatchReceiver *receiver, uint64 after, uint64 floor)
{
	if (!receiver->is_synced || !history_is_complete(HISTORY_OF_RESOURCES, after) ||
		!history_is_complete(HISTORY_OF_KEYS, after))
		api_check_floor((int64) after, floor);
}

/* Read all after an index, in one snapshot.  Returns up to where it is complete. */
static uint64
read_changes(const WatchRequest *request, uint64 after, WatchReceiver *receiver)
{
	StatementScope scope;
	AppliedPosition position;
	WatchQuery *query;

	statement_enter(&scope);
	PushActiveSnapshot(GetLatestSnapshot());
	query = objects_are_wanted(request->origin) ? &object_changes_query :
		policy_may_read_all_events() ? &changes_query : &judged_query;
	position = state_machine_position(GetActiveSnapshot());
	if (position.index < after)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_TOO_NEW),
				 errmsg("this node has not reached resource version " UINT64_FORMAT, after),
				 errdetail("It has applied up to " UINT64_FORMAT ".", position.index),
				 errhint("Try again, or wait longer.")));
	check_floor(receiver, after, history_resume_floor(GetActiveSnapshot(), &position));
	if (position.index > after)
	{
		run_query(query, request, after, receiver);

		/* A segment that was emptied meanwhile looks empty to our snapshot, too. */
		check_floor(receiver, after, api_floor());
	}
	PopActiveSnapshot();
	statement_leave(&scope);
	return receiver->is_cut ? receiver->last : position.index;
}

/* Say where else there are the kinds of which there is nothing. */
static void
tell_others(const WatchRequest *request)
{
	ListCell   *lc;

	foreach(lc, request->kinds)
	{
		const ResourceKey *key = lfirst(lc);

		if (key->api_group != NULL)
			kind_tell_others(key, request->origin);
	}
}

static uint64
read_state(const WatchRequest *request, WatchReceiver *receiver)
{
	StatementScope scope;
	AppliedPosition position;

	statement_enter(&scope);
	PushActiveSnapshot(GetLatestSnapshot());
	position = state_machine_position(GetActiveSnapshot());
	run_query(objects_are_wanted(request->origin) ? &objects_query : &state_query, request, 0,
			  receiver);
	PopActiveSnapshot();
	statement_leave(&scope);
	return position.index;
}

/* ------------------------------------------------------------------------
 * Waiting
 * ------------------------------------------------------------------------
 */

/* Raise an ERROR if the tables were replaced: then they have other indexes. */
static void
check_epoch(uint64 epoch)
{
	if (pg_atomic_read_u64(&progress->epoch) != epoch)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("the store's tables were recreated or replaced during the watch"),
				 errhint("Restart from the current state with store.watch(0).")));
}

/* Have the cluster confirm that this member is current.  Returns why it is not, or NULL. */
static const char *
confirm_current(void)
{
	uint64		now = monotonic_ms();
	uint64		deadline = now + store_request_timeout;
	uint64		index;

	if (status_is_removed())
		return "It was removed from its cluster.";
	if (now < pg_atomic_read_u64(&progress->confirmed_ms) + CONFIRMED_FOR_MS)
		return NULL;
	if (!read_index_sleep(deadline, &index))
		return status_is_detached() ? "It is detached from its cluster." :
			"It has not reached a leader within store.request_timeout.";
	if (!api_sleep_until_applied(index, deadline))
		return "It has not applied the committed changes within store.request_timeout.";
	pg_atomic_write_u64(&progress->confirmed_ms, now);
	return NULL;
}

/* Raise RS503 if this member may be missing changes.  Needs no snapshot. */
static void
check_current(uint64 epoch)
{
	const char *problem;

	if (store_read_consistency == READ_LOCAL || RecoveryInProgress() ||
		!settings_in_store_database())
		return;
	problem = confirm_current();
	check_epoch(epoch);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("cannot watch on this node, because it may be missing changes"),
				 errdetail("%s", problem),
				 errhint("Resume on another member, or set store.read_consistency to local to "
						 "watch this node's data.")));
}

static uint64
next_check(uint64 deadline)
{
	return Min(deadline, monotonic_ms() + CONFIRM_EVERY_MS);
}

/* Wait until this node is where the client was, on another node perhaps. */
static void
wait_for_since(const WatchRequest *request, ReturnSetInfo *result, uint64 epoch, uint64 deadline)
{
	StatementPause pause;

	if (api_applied_index() >= request->since)
		return;
	statement_pause(result, &pause);
	while (!api_sleep_until_applied(request->since, next_check(deadline)) &&
		   monotonic_ms() < deadline)
		check_current(epoch);
	statement_resume(&pause);
}

/* Do as watchers_sleep(), while this member is current.  A standby wakes for every change. */
static bool
sleep_until_change(uint64 *complete, uint64 epoch, uint64 deadline)
{
	if (RecoveryInProgress())
		return monotonic_ms() < deadline && api_sleep_until_applied(*complete + 1, deadline);
	while (!watchers_sleep(complete, next_check(deadline)))
	{
		check_current(epoch);
		if (monotonic_ms() >= deadline)
			return false;
	}
	return true;
}

/*
 * Read, and sleep while there is nothing for this watcher.  Returns up to where
 * it is complete.
 */
static uint64
watch(const WatchRequest *request, WatchReceiver *receiver, uint64 epoch,
	  uint64 deadline)
{
	uint64		complete = request->since;

	for (;;)
	{
		StatementPause pause;
		bool		woken;
		uint64		applied;

		complete = read_changes(request, complete, receiver);
		check_epoch(epoch);
		if (receiver->n_rows > 0)
			return complete;
		if (request->timeout_ms == 0)
		{
			check_current(epoch);
			return complete;
		}

		receiver->is_synced = true;
		statement_pause(receiver->result, &pause);
		woken = sleep_until_change(&complete, epoch, deadline);
		statement_resume(&pause);
		check_epoch(epoch);
		if (woken)
			continue;

		/* The order matters: see watchers.h. */
		applied = pg_atomic_read_u64(&progress->applied_index);
		pg_read_barrier();
		if (watchers_mark() <= complete)
			return Max(complete, applied);
	}
}

/* Do the same as a watcher that the apply worker knows of. */
static uint64
watch_and_wait(const WatchRequest *request, WatchReceiver *receiver, uint64 epoch)
{
	uint64		deadline = monotonic_ms() + request->timeout_ms;
	WatchSet	wanted = watch_set_of(NULL, request->namespace);
	ListCell   *lc;
	volatile uint64 complete = 0;

	if (request->kinds != NIL)
		wanted.kinds = 0;
	foreach(lc, request->kinds)
		wanted.kinds |= watch_set_of(((ResourceKey *) lfirst(lc))->kind, NULL).kinds;

	wait_for_since(request, receiver->result, epoch, deadline);
	watchers_begin(&wanted);
	PG_TRY();
	{
		complete = watch(request, receiver, epoch, deadline);
	}
	PG_FINALLY();
	{
		watchers_end();
	}
	PG_END_TRY();
	return complete;
}

Datum
store_watch(PG_FUNCTION_ARGS)
{
	WatchRequest request;
	WatchReceiver receiver;
	uint64		epoch = pg_atomic_read_u64(&progress->epoch);
	uint64		complete;

	if (status_is_removed())
		check_current(epoch);	/* at once: it will never be current again */
	parse_arguments(fcinfo, &request);
	api_check_serving();
	check_can_wait(&request);
	InitMaterializedSRF(fcinfo, 0);
	open_receiver(&receiver, &request, (ReturnSetInfo *) fcinfo->resultinfo);

	if (request.since == 0)
	{
		check_current(epoch);
		complete = read_state(&request, &receiver);
		if (receiver.n_rows == 0 && PG_ARGISNULL(3))
			tell_others(&request);
	}
	else if (request.timeout_ms == 0)
		complete = watch(&request, &receiver, epoch, 0);
	else
		complete = watch_and_wait(&request, &receiver, epoch);
	if (receiver.n_rows > 0)
		local_commits_await(complete);
	return_bookmark(&receiver, complete);
	return (Datum) 0;
}

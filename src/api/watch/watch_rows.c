/*-------------------------------------------------------------------------
 *
 * watch_rows.c
 *	  The rows of store.watch(): events after an index, or the current state.
 *
 * A watcher that is up to date takes its events from shared memory.  Otherwise the
 * history is one query, run with the rights of the caller.  Its rows go through a
 * receiver one at a time, which filters them, stops at the limit, and puts the rest
 * into the result, which spills to disk by itself: memory does not grow with the history.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/watch/watch_rows.h"

#include "access/htup_details.h"
#include "api/api.h"
#include "api/definition.h"
#include "api/objects.h"
#include "api/statement_snapshot.h"
#include "api/watch/watch_access.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/node_status.h"
#include "ipc/recent_events.h"
#include "nodes/params.h"
#include "kube/event_filter.h"
#include "kube/resource.h"
#include "state/table/checked_scan.h"
#include "state/history/event_history.h"
#include "state/history/history_jump.h"
#include "state/access/row_policy.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/tuplestore.h"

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
 * Rows
 * ------------------------------------------------------------------------
 */

/* Tell whether a key is of a kind and group that is wanted. */
static bool
is_wanted(const WatchRequest *request, const ResourceKey *key)
{
	ListCell   *lc;

	if (request->kinds == NIL)
		return request->api_group == NULL || (strcmp(request->api_group, key->api_group) == 0 &&
											  strcmp(request->version, key->version) == 0);
	foreach(lc, request->kinds)
	{
		const ResourceKey *wanted = lfirst(lc);

		if (strcmp(wanted->kind, key->kind) == 0 &&
			(wanted->api_group == NULL ||
			 (strcmp(wanted->api_group, key->api_group) == 0 &&
			  strcmp(wanted->version, key->version) == 0)))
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

/*
 * Return an event, with the object itself: its place in the history may be emptied any time.  The
 * other columns are filled in already.
 */
static void
return_row(WatchReceiver *receiver, Datum *values, bool *isnull, const WatchEvent *event)
{
	ReturnSetInfo *result = receiver->result;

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

/* Tell whether the limit is reached, and the last row's index is complete, before this index. */
static bool
cut_before(WatchReceiver *receiver, int64 index)
{
	const WatchRequest *request = receiver->request;

	receiver->is_cut = request->since > 0 && request->limit > 0 &&
		receiver->n_rows >= (uint64) request->limit && (uint64) index != receiver->last;
	return receiver->is_cut;
}

/* Take one row of a query; false if no more are wanted. */
static bool
receive_row(TupleTableSlot *slot, DestReceiver *self)
{
	WatchReceiver *receiver = (WatchReceiver *) self;
	Datum		values[WATCH_COLUMNS];
	bool		isnull[WATCH_COLUMNS];
	MemoryContext old;
	WatchEvent	event;

	slot_getallattrs(slot);
	if (cut_before(receiver, DatumGetInt64(slot->tts_values[WATCH_RESOURCE_VERSION])))
		return false;

	old = MemoryContextSwitchTo(receiver->row_context);
	read_event(slot, &event);
	if (is_wanted(receiver->request, &event.key))
	{
		event.object = column_object(slot, WATCH_OBJECT);
		event.previous = column_object(slot, QUERY_PREVIOUS);
		memcpy(values, slot->tts_values, sizeof(values));
		memcpy(isnull, slot->tts_isnull, sizeof(isnull));
		if (event_filter(receiver->request->selector, &event))
			return_row(receiver, values, isnull, &event);
	}
	MemoryContextSwitchTo(old);
	MemoryContextReset(receiver->row_context);
	return true;
}

static void
receive_recent(WatchReceiver *receiver, RecentEvent *recent)
{
	WatchEvent *event = &recent->event;
	const ResourceKey *key = &event->key;
	const char *texts[] = {key->api_group, key->version, key->kind, key->namespace, key->name};
	Datum		values[WATCH_COLUMNS] = {0};
	bool		isnull[WATCH_COLUMNS] = {false};

	if (!event_filter(receiver->request->selector, event))
		return;
	for (int i = 0; i < lengthof(texts); i++)
	{
		isnull[WATCH_KEY + i] = texts[i] == NULL;
		if (texts[i] != NULL)
			values[WATCH_KEY + i] = CStringGetTextDatum(texts[i]);
	}
	values[WATCH_RESOURCE_VERSION] = Int64GetDatum(event->resource_version);
	values[WATCH_ORIGIN] = CStringGetTextDatum(SQL_ORIGIN);
	values[WATCH_ORDINAL] = Int32GetDatum(recent->ordinal);
	return_row(receiver, values, isnull, event);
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

void
watch_open_receiver(WatchReceiver *receiver, const WatchRequest *request, ReturnSetInfo *result)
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

void
watch_return_bookmark(WatchReceiver *receiver, uint64 index)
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

/* Tell whether an event is of a wanted kind and namespace, which is all that a key's event says. */
static bool
may_be_wanted(const WatchRequest *request, const ResourceKey *key)
{
	if (request->namespace != NULL &&
		(key->namespace == NULL || strcmp(key->namespace, request->namespace) != 0))
		return false;
	foreach_ptr(const ResourceKey, wanted, request->kinds)
	{
		if (strcmp(wanted->kind, key->kind) == 0)
			return true;
	}
	return request->kinds == NIL;
}

/* Read all after an index from memory.  Returns up to where it is complete; 0: nothing was read. */
static uint64
read_recent(const WatchRequest *request, uint64 after, WatchReceiver *receiver)
{
	bool		only_sql = request->origin != NULL;
	List	   *wanted = NIL;
	List	   *events;
	uint64		complete;

	if (only_sql && strcmp(request->origin, SQL_ORIGIN) != 0)
		return 0;

	/* Access is checked afterwards, so that it is at least as new as the events. */
	complete = recent_events_read(after, &events);
	if (complete == 0 || after < pg_atomic_read_u64(&progress->resume_floor) ||
		!watch_access_begin())
		return 0;
	foreach_ptr(RecentEvent, recent, events)
	{
		const WatchEvent *event = &recent->event;

		if (!may_be_wanted(request, &event->key) ||
			(event->object == NULL ? only_sql : !is_wanted(request, &event->key)))
			continue;
		if (event->object == NULL || !watch_access_allows(&event->key))
			return 0;
		wanted = lappend(wanted, recent);
	}
	foreach_ptr(RecentEvent, recent, wanted)
	{
		if (cut_before(receiver, recent->event.resource_version))
			return receiver->last;
		receive_recent(receiver, recent);
	}
	return complete;
}

/* Read all after an index, in one snapshot.  Returns up to where it is complete. */
static uint64
read_history(const WatchRequest *request, uint64 after, WatchReceiver *receiver)
{
	StatementScope scope;
	AppliedPosition position;
	WatchQuery *query;

	statement_enter(&scope);
	PushActiveSnapshot(GetLatestSnapshot());
	query = objects_are_wanted(request->origin) ? &object_changes_query :
		policy_may_read_all_events(false) ? &changes_query : &judged_query;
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

uint64
watch_read_changes(const WatchRequest *request, uint64 after, WatchReceiver *receiver)
{
	MemoryContext caller = MemoryContextSwitchTo(receiver->row_context);
	StatementScope scope;
	uint64		complete;

	statement_enter(&scope);
	complete = read_recent(request, after, receiver);
	statement_leave(&scope);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(receiver->row_context);
	return complete != 0 ? complete : read_history(request, after, receiver);
}

uint64
watch_read_state(const WatchRequest *request, WatchReceiver *receiver)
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

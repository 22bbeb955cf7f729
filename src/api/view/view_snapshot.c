/*-------------------------------------------------------------------------
 *
 * view_snapshot.c
 *	  A statement that writes the view sees all that committed before it, or fails.
 *
 * A member applies the log some time after the commit, so a local snapshot can lack a row
 * that another member has acknowledged.  The statement therefore waits at a barrier.  Under
 * READ COMMITTED it then takes a new snapshot.
 *
 * Under REPEATABLE READ the snapshot must stay.  The rows that changed between it and the
 * transaction's first barrier may have committed before it.  Failing for any such row would fail
 * nearly always on a busy store, so they are tested against the statement's conditions.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/view_snapshot.h"

#include "access/xact.h"
#include "api/api.h"
#include "api/lookup.h"
#include "api/view/view_row.h"
#include "api/view/view_scan.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "kube/resource.h"
#include "state/history/event_history.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

/* The keys that changed after the snapshot, in TopTransactionContext. */
typedef struct Unseen
{
	List	   *keys;
	MemoryContextCallback forget;
} Unseen;

static Unseen *unseen = NULL;

void
view_snapshot_renew(QueryDesc *query)
{
	Snapshot	old = query->snapshot;

	PushCopiedSnapshot(GetTransactionSnapshot());
	GetActiveSnapshot()->curcid = old->curcid;
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
	PopActiveSnapshot();
	UnregisterSnapshot(old);
}

void
view_raise_unseen(const ResourceKey *key)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to a concurrent write"),
			 key != NULL ?
			 errdetail("%s has changed since the transaction's snapshot.", key_display(key)) :
			 errdetail("The history since the transaction's snapshot was compacted."),
			 errhint("Repeat the transaction.")));
}

static void
forget_unseen(void *argument)
{
	unseen = NULL;
}

static List *
add_changed_keys(List *keys, Oid segment, Snapshot snapshot, uint64 after, uint64 upto)
{
	TableReader reader;

	table_reader_open_between(&reader, segment, snapshot, (int64) after, (int64) upto);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		ResourceKey *key = palloc(sizeof(ResourceKey));
		Row			row = {0};

		CHECK_FOR_INTERRUPTS();
		for (int i = EVENTS_KEY; i < EVENTS_KEY + N_KEY_COLUMNS; i++)
			row_put(&row, reader.slot->tts_values[i], reader.slot->tts_isnull[i]);
		*key = view_row_key(&row);
		keys = lappend(keys, key);
	}
	table_reader_close(&reader);
	return keys;
}

static void
find_unseen(uint64 seen, uint64 confirmed)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	Unseen	   *found = palloc0(sizeof(Unseen));

	if (seen < confirmed)
	{
		Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());

		for (int i = 0; i < HISTORY_SEGMENTS; i++)
			found->keys = add_changed_keys(found->keys, segment_oid("events", i), latest, seen,
										   confirmed);
		UnregisterSnapshot(latest);
		if (!history_is_complete(HISTORY_OF_RESOURCES, seen))
			view_raise_unseen(NULL);
	}
	found->forget.func = forget_unseen;
	MemoryContextRegisterResetCallback(TopTransactionContext, &found->forget);
	unseen = found;
	MemoryContextSwitchTo(caller);
}

/* Conditions that cannot be evaluated by themselves count as true. */
static void
check_scan(ScanState *scan)
{
	ExprContext *context = scan->ps.ps_ExprContext;
	ExprState  *selects = ExecInitQual(view_scan_conditions(scan), &scan->ps);

	context->ecxt_scantuple = scan->ss_ScanTupleSlot;
	foreach_ptr(ResourceKey, key, unseen->keys)
	{
		MemoryContext caller = MemoryContextSwitchTo(context->ecxt_per_tuple_memory);
		Row			row;

		CHECK_FOR_INTERRUPTS();
		if (policy_may_read(key) && api_stored_row(key, &row))
		{
			view_row_store(&row, scan->ss_ScanTupleSlot);
			if (ExecQual(selects, context))
				view_raise_unseen(key);
			ExecClearTuple(scan->ss_ScanTupleSlot);
		}
		MemoryContextSwitchTo(caller);
		ResetExprContext(context);
	}
}

void
view_snapshot_check(QueryDesc *query, uint64 confirmed)
{
	MemoryContext caller;
	List	   *scans;

	if (unseen == NULL)
		find_unseen(state_machine_position(query->snapshot).index, confirmed);
	if (unseen->keys == NIL)
		return;
	caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	scans = view_scan_find(query);
	foreach_ptr(ScanState, scan, scans)
	{
		if (scan->ps.plan->qual != NIL)
			check_scan(scan);
	}
	MemoryContextSwitchTo(caller);
}

/*-------------------------------------------------------------------------
 *
 * old_ranges.c
 *	  The retention records of release 0.2: one range for each kind, for all origins.
 *
 * Each becomes a ledger that ends at the compaction revision, where the next compaction opens its
 * successor.  No row is recounted.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "migration/old_state.h"

#include "state/cluster_data.h"
#include "state/history/retention_ledger.h"
#include "utils/snapmgr.h"

/* A RetainedRange in native byte order, by the name of a kind. */
#define RANGE_SECTION	"history.retained"

static bool
collect_kind(void *kinds, Bytes name, Bytes value)
{
	*(List **) kinds = lappend(*(List **) kinds, pnstrdup(name.data, name.length));
	return true;
}

static List *
list_kinds(void)
{
	List	   *kinds = NIL;

	cluster_data_scan(SnapshotSelf, RANGE_SECTION, collect_kind, &kinds);
	return kinds;
}

bool
old_ranges_exist(void)
{
	return list_kinds() != NIL;
}

void
old_ranges_convert(uint64 floor)
{
	List	   *ledgers = ledgers_read(SnapshotSelf);
	ListCell   *cell;

	foreach(cell, list_kinds())
	{
		RetentionScope scope = {.kind = lfirst(cell)};
		RetainedRange range;
		Ledger	   *ledger;
		Bytes		value;

		(void) cluster_data_get(SnapshotSelf, RANGE_SECTION, bytes_from_string(scope.kind), &value);
		retention_decode(value.data, value.length, &range, sizeof(range));
		ledgers = ledgers_add(ledgers, &scope, range.start);
		ledger = llast(ledgers);
		ledger_account(ledger, NULL)->range = range;

		/* The members' clocks differ.  Without a time, the record stays as long as its rule. */
		ledger->end = (HistoryStart) {floor, DT_NOEND};
		ledger_write(ledger);
		(void) cluster_data_delete(RANGE_SECTION, bytes_from_string(scope.kind));
	}
}

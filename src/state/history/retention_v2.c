/*-------------------------------------------------------------------------
 *
 * retention_v2.c
 *	  Retention as command versions 1 and 2 apply it: one range for each kind.
 *
 * These rules are released and must not change.  The first compaction of version 3 turns the
 * ranges into ledgers.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/retention.h"

#include "state/cluster_data.h"
#include "utils/snapmgr.h"

typedef struct RetainedKind
{
	const char *name;
	const RetentionRule *rule;	/* NULL while the rows of a removed rule are deleted */
	bool		has_range;		/* false until the first compaction under the rule */
	RetainedRange range;
	RetainedRange stored;		/* as it was read */
} RetainedKind;

static RetainedKind *
find_kind(List *kinds, const char *name)
{
	ListCell   *cell;

	foreach(cell, kinds)
	{
		RetainedKind *kind = lfirst(cell);

		if (name != NULL && strcmp(kind->name, name) == 0)
			return kind;
	}
	return NULL;
}

static RetainedKind *
enter_kind(List **kinds, const char *name)
{
	RetainedKind *kind = find_kind(*kinds, name);

	if (kind == NULL)
	{
		kind = palloc0(sizeof(RetainedKind));
		kind->name = name;
		*kinds = lappend(*kinds, kind);
	}
	return kind;
}

static bool
enter_range(void *kinds, Bytes name, Bytes value)
{
	RetainedKind *kind = enter_kind(kinds, pnstrdup(name.data, name.length));

	retention_decode(value.data, value.length, &kind->stored, sizeof(RetainedRange));
	kind->range = kind->stored;
	kind->has_range = true;
	return true;
}

/* List the kinds that have a rule or rows. */
static List *
read_kinds(void)
{
	List	   *rules = retention_rules(SnapshotSelf);
	List	   *kinds = NIL;
	ListCell   *cell;

	foreach(cell, rules)
	{
		const RetentionRule *rule = lfirst(cell);

		enter_kind(&kinds, rule->name)->rule = rule;
	}
	cluster_data_scan(SnapshotSelf, V2_RANGE_SECTION, enter_range, &kinds);
	return kinds;
}

/* Copy the events in (after, upto] that are above their kind's floor.  Returns their size. */
static int64
copy_events(List *kinds, uint64 after, uint64 upto)
{
	TableWriter *writers[N_HISTORIES] = {NULL};
	EventCursor event;
	int64		total = 0;

	event_cursor_open_recent(&event, SnapshotSelf, after + 1);
	while (event_cursor_next(&event) && event.revision <= upto)
	{
		RetainedKind *kind = find_kind(kinds, event.kind);
		int64		n_bytes;

		if (kind == NULL || event.revision <= kind->range.start.floor)
			continue;
		n_bytes = event_cursor_size(&event);
		retention_charge(&kind->range, &event, n_bytes);
		total += n_bytes;
		event_cursor_retain(&event, writers);
	}
	event_cursor_close(&event);
	event_cursor_end_retaining(writers);
	return total;
}

/* Delete a kind's oldest rows from both tables, until its rule holds or the budget is spent. */
static void
trim(RetainedKind *kind, TimestampTz now, int64 *budget)
{
	RetainedRange *range = &kind->range;
	EventCursor event;

	event_cursor_open_retained(&event, SnapshotSelf, range->oldest, kind->name, NULL);
	while (event_cursor_next(&event))
	{
		int64		n_bytes = event_cursor_size(&event);

		range->oldest = event.revision;
		range->oldest_at = event.at;
		if (*budget <= 0 || !retention_exceeds(range, kind->rule, now))
			break;
		if (range->oldest > range->start.floor)
			range->start = (HistoryStart) {range->oldest, range->oldest_at};
		range->n_bytes -= n_bytes;
		*budget -= n_bytes;
		event_cursor_delete(&event);
	}
	event_cursor_close(&event);
}

void
retention_compact_v2(const Command *command, uint64 floor, bool purges)
{
	uint64		revision = (uint64) command->revision;
	List	   *kinds = read_kinds();
	int64		budget = RETENTION_TRIM_BYTES;
	ListCell   *cell;

	foreach(cell, kinds)
	{
		RetainedKind *kind = lfirst(cell);
		uint64		lowest = kind->has_range && kind->rule ? kind->range.start.floor : floor;

		if (purges || kind->rule == NULL)
			lowest = Max(lowest, revision);

		/* Version 1 starts no range.  A delayed command of that version must not leave a gap. */
		if (!kind->has_range && command->version < 2)
			kinds = foreach_delete_current(kinds, cell);
		else if (!kind->has_range || lowest > kind->range.start.floor)
			kind->range.start = retention_start_at(lowest, floor, command->time);
	}
	if (kinds != NIL && !purges)
		budget += copy_events(kinds, floor, revision);
	foreach(cell, kinds)
	{
		RetainedKind *kind = lfirst(cell);
		Bytes		name = bytes_from_string(kind->name);

		if (retention_exceeds(&kind->range, kind->rule, command->time))
			trim(kind, command->time, &budget);
		if (kind->rule == NULL && kind->range.n_bytes == 0)
			(void) cluster_data_delete(V2_RANGE_SECTION, name);
		else if (memcmp(&kind->range, &kind->stored, sizeof(RetainedRange)) != 0)
			cluster_data_put(V2_RANGE_SECTION, name,
							 (Bytes) {(char *) &kind->range, sizeof(RetainedRange)});
	}
}

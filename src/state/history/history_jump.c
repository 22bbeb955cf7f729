/*-------------------------------------------------------------------------
 *
 * history_jump.c
 *	  The history across the jumps in revisions at which clusters were founded.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/history_jump.h"

#include "access/xact.h"
#include "base/release.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "state/cluster_data.h"
#include "state/log/log_store.h"
#include "state/table/table_writer.h"
#include "utils/snapmgr.h"

/* A record is named by its base in big-endian order, so a scan finds the oldest first. */
#define JUMP_SECTION	"history.jumps"

/* A lossy jump has an empty record of the same name here.  "storectl recover" reads it, too. */
#define LOSSY_SECTION	"history.lossy"

static bool
append_jump(void *arg, Bytes name, Bytes value)
{
	List	  **jumps = arg;

	if (value.length != sizeof(HistoryJump))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("invalid history record in table \"store.cluster_data\"")));
	*jumps = lappend(*jumps, memcpy(palloc(value.length), value.data, value.length));
	return true;
}

static List *
read_jumps(Snapshot snapshot)
{
	List	   *jumps = NIL;

	cluster_data_scan(snapshot, JUMP_SECTION, append_jump, &jumps);
	return jumps;
}

/* ------------------------------------------------------------------------
 * The start of the history
 * ------------------------------------------------------------------------
 */

/* Return the time of the first applied command in the Raft log from the floor on, or infinity. */
static TimestampTz
first_command_time(const AppliedPosition *position)
{
	RaftLogReader *reader = log_store_reader_create(false);
	RaftState	state;
	LogEntry	entry;
	Command		command;

	log_store_read_state(&state);
	for (uint64 index = Max(position->floor, state.base_index + 1);
		 log_store_read(reader, index, position->index, 1, 0, &entry) == 1; index++)
	{
		CHECK_FOR_INTERRUPTS();
		if (entry.kind == ENTRY_COMMAND &&
			command_decode(entry.data, entry.length, &command) == NULL && command.time != 0)
			return command.time;
	}
	return DT_NOEND;
}

/*
 * After an idle period, all earlier events may be gone, and only the Raft log can tell.  A jump
 * discards the log, so its record keeps that time.
 */
TimestampTz
history_start_time(Snapshot snapshot, const AppliedPosition *position)
{
	HistoryStart purged = retention_purged(snapshot);
	TimestampTz times[] = {
		purged.floor == position->floor ? purged.at : DT_NOEND,
		retention_revision_time(snapshot, position->floor, 0),
		first_command_time(position)
	};
	TimestampTz start = GetCurrentStatementStartTimestamp();
	List	   *jumps = read_jumps(snapshot);
	ListCell   *cell;

	for (int i = 0; i < lengthof(times); i++)
		start = Min(start, times[i]);
	foreach(cell, jumps)
	{
		const KeptHistory *before = &((HistoryJump *) lfirst(cell))->before;

		if (before->last != 0 && before->start.floor == position->floor)
			start = Min(start, before->start.at);
	}
	return start;
}

KeptHistory
history_jump_describe(Snapshot snapshot)
{
	AppliedPosition position = state_machine_position(snapshot);

	return (KeptHistory) {
		position.index, {position.floor, history_start_time(snapshot, &position)}
	};
}

/* ------------------------------------------------------------------------
 * Jumping
 * ------------------------------------------------------------------------
 */

uint64
history_jump_add(uint64 base, const KeptHistory *kept, bool is_lossy)
{
	HistoryJump jump = {.base = base};
	uint64		name = pg_hton64(base);
	bool		keeps_history = kept->last != 0;

	Assert(kept->start.floor <= kept->last && kept->last < base);
	cluster_data_forget_cluster(keeps_history, true);
	if (keeps_history)
		jump.before = *kept;
	else
	{
		retention_truncate();
		table_truncate("events");
		table_truncate("key_events");
	}
	cluster_data_put(JUMP_SECTION, (Bytes) {(char *) &name, sizeof(name)},
					 (Bytes) {(char *) &jump, sizeof(jump)});
	if (is_lossy)
		cluster_data_put(LOSSY_SECTION, (Bytes) {(char *) &name, sizeof(name)}, (Bytes) {"", 0});
	return keeps_history ? kept->start.floor : base;
}

/* ------------------------------------------------------------------------
 * Revisions
 * ------------------------------------------------------------------------
 */

uint64
history_jump_base(Snapshot snapshot)
{
	List	   *jumps = read_jumps(snapshot);
	uint64		base = jumps == NIL ? 0 : ((HistoryJump *) llast(jumps))->base;

	list_free_deep(jumps);
	return base;
}

static bool
note_name(void *last, Bytes name, Bytes value)
{
	retention_decode(name.data, name.length, last, sizeof(uint64));
	return true;
}

uint64
history_jump_lossy_base(Snapshot snapshot)
{
	uint64		last = 0;

	cluster_data_scan(snapshot, LOSSY_SECTION, note_name, &last);
	return pg_ntoh64(last);
}

uint64
history_resume_floor(Snapshot snapshot, const AppliedPosition *position)
{
	/* A jump raises the floor of the keys to its base, which usually saves the lookup. */
	if (position->key_floor <= position->floor)
		return position->floor;
	return Max(position->floor, history_jump_base(snapshot));
}

const HistoryJump *
history_jump_over(Snapshot snapshot, uint64 revision)
{
	List	   *jumps = read_jumps(snapshot);
	ListCell   *cell;

	foreach(cell, jumps)
	{
		const HistoryJump *jump = lfirst(cell);

		if (jump->before.last < revision && revision < jump->base)
			return jump;
	}
	return NULL;
}

/* Return how many revisions between first and last a jump has skipped. */
static uint64
skipped_between(const HistoryJump *jump, uint64 first, uint64 last)
{
	return first <= jump->before.last && jump->base <= last ? jump->base - jump->before.last : 0;
}

uint64
history_interpolate(uint64 first, uint64 last, double fraction)
{
	List	   *jumps = read_jumps(SnapshotSelf);
	uint64		length = last - first;
	uint64		revision;
	ListCell   *cell;

	Assert(first <= last && fraction >= 0 && fraction <= 1);
	foreach(cell, jumps)
		length -= skipped_between(lfirst(cell), first, last);
	revision = first + (uint64) ((double) length * fraction);
	foreach(cell, jumps)
	{
		const HistoryJump *jump = lfirst(cell);

		if (revision > jump->before.last)
			revision += skipped_between(jump, first, last);
	}
	return revision;
}

/*-------------------------------------------------------------------------
 *
 * history_check.c
 *	  Whether a member's history is complete.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/integrity/history_check.h"

#include "base/compat.h"
#include "miscadmin.h"
#include "kube/hash.h"
#include "state/history/history_jump.h"
#include "state/history/retention.h"
#include "state/table/table_writer.h"
#include "utils/lsyscache.h"

/* The tables and columns of a history. */
typedef struct Names
{
	const char *events;
	const char *previous;		/* the revision of the state that an event replaced */
	const char *current;		/* the table of current states */
	const char *modified;		/* their revision */
	int			ordinal_column;
} Names;

static const Names histories[N_HISTORIES] = {
	[HISTORY_OF_RESOURCES] = {
		"events", "previous_version", "resources", "resource_version", EVENTS_ORDINAL
	},
	[HISTORY_OF_KEYS] = {
		"key_events", "previous_mod_revision", "keys", "mod_revision", KEY_EVENTS_ORDINAL
	}
};

/*
 * Each event but a deletion writes one state, which is either current or replaced by one later
 * event.  So the hashed revisions of the events and of the states above a floor have equal sums.
 */
typedef struct Balance
{
	Snapshot	snapshot;
	uint64		floor;
	RowCallback on_row;
	void	   *arg;
	uint64		events[N_HISTORIES];
	uint64		states[N_HISTORIES];

	/* The last event of each history, and whether any did not follow its predecessor. */
	uint64		revision[N_HISTORIES];
	int32		ordinal[N_HISTORIES];
	bool		is_out_of_sequence[N_HISTORIES];
} Balance;

static int
column_of(const char *table, const char *name)
{
	AttrNumber	number = get_attnum(table_oid(table), name);

	if (number == InvalidAttrNumber)
		elog(ERROR, "table \"%s\" has no column \"%s\"", table, name);
	return number - 1;
}

static uint64
hash_revision(const Balance *balance, const TupleTableSlot *row, int column)
{
	uint64		revision = row->tts_isnull[column] ? 0 : DatumGetInt64(row->tts_values[column]);

	return revision > balance->floor ? digest_bytes(0, &revision, sizeof(revision)) : 0;
}

static bool
is_deletion(HistoryKind history, const TupleTableSlot *event)
{
	if (history == HISTORY_OF_KEYS)
		return DatumGetBool(event->tts_values[KEY_EVENTS_DELETED]);
	return bytes_compare(bytes_from_datum(event->tts_values[EVENTS_TYPE]),
						 bytes_from_string(event_type_name(EVENT_DELETED))) == 0;
}

/*
 * The sums miss the deletion of a state from before the floor.  But the index entry of a lost row
 * leads to whichever row has taken its place, and the events of keys are numbered without gaps.
 * Those of resources have the number of their operation, and some operations change nothing.
 */
static void
check_sequence(Balance *balance, HistoryKind history, const TupleTableSlot *row)
{
	bool		of_keys = history == HISTORY_OF_KEYS;
	uint64		revision = DatumGetInt64(row->tts_values[0]);
	int32		ordinal = DatumGetInt32(row->tts_values[histories[history].ordinal_column]);
	int32		next = revision == balance->revision[history] ? balance->ordinal[history] + 1 : 0;

	if (revision < balance->revision[history] || ordinal < next || (of_keys && ordinal > next))
		balance->is_out_of_sequence[history] = true;
	balance->revision[history] = revision;
	balance->ordinal[history] = ordinal;
}

/* This reads by the primary keys, as a backup does, so it notices what they lack. */
static void
add_events(Balance *balance)
{
	int			previous[N_HISTORIES];
	EventCursor event;

	for (int i = 0; i < N_HISTORIES; i++)
		previous[i] = column_of(histories[i].events, histories[i].previous);
	event_cursor_open_recent(&event, balance->snapshot, balance->floor + 1);
	while (event_cursor_next(&event))
	{
		HistoryKind history = event.source->history;
		const TupleTableSlot *row = event.source->reader.slot;

		check_sequence(balance, history, row);
		if (!is_deletion(history, row))
			balance->events[history] += hash_revision(balance, row, 0);
		balance->states[history] += hash_revision(balance, row, previous[history]);
		balance->on_row(balance->arg);
	}
	event_cursor_close(&event);
}

static void
add_current_states(Balance *balance, HistoryKind history)
{
	int			modified = column_of(histories[history].current, histories[history].modified);
	TableReader reader;

	table_reader_open(&reader, table_oid(histories[history].current), balance->snapshot);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		CHECK_FOR_INTERRUPTS();
		balance->states[history] += hash_revision(balance, reader.slot, modified);
		balance->on_row(balance->arg);
	}
	table_reader_close(&reader);
}

static void
ignore_row(void *arg)
{
}

const char *
history_find_gap(Snapshot snapshot, uint64 floor, RowCallback on_row, void *arg)
{
	Balance		balance = {snapshot, floor, on_row ? on_row : ignore_row, arg};
	uint64		lossy_base = history_jump_lossy_base(snapshot);

	/* States from before a lossy jump may be gone, while their events are kept. */
	balance.floor = Max(floor, lossy_base);
	add_events(&balance);
	for (int i = 0; i < N_HISTORIES; i++)
	{
		add_current_states(&balance, (HistoryKind) i);
		if (balance.events[i] != balance.states[i] || balance.is_out_of_sequence[i])
			return psprintf("table \"store.%s\" has lost rows", histories[i].events);
	}
	if (!retention_is_complete(snapshot, balance.on_row, arg))
		return "the history that is retained by kind has lost rows";
	return NULL;
}

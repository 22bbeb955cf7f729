/*-------------------------------------------------------------------------
 *
 * event_history.h
 *	  The retained history: store.events and store.key_events.
 *
 * Both are parent tables without rows of their own.  Their children, such as
 * store.events_0 .. _7, are a ring (segment_ring.h), in which one is full when
 * it is large or old enough, and is emptied when it lies wholly at or below the
 * floor.
 *
 * The floor is the lowest index at which the past can be read: state at index
 * X is known for every X >= floor.  It moves by a replicated command, so it is
 * the same on every member at the same index.  When a segment is emptied is
 * each member's own affair; rows below the floor may or may not be there.
 *
 * Only the apply worker writes, inside its own transactions; but see large_deletion.h.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_EVENT_HISTORY_H
#define STORE_EVENT_HISTORY_H

#include "base/store.h"
#include "state/table/segment_ring.h"
#include "utils/timestamp.h"

#define HISTORY_SEGMENTS 8

/* Columns of the children, counted from 0. */
enum
{
	EVENTS_RESOURCE_VERSION,
	EVENTS_TYPE,
	EVENTS_KEY,					/* five columns */
	EVENTS_OBJECT = EVENTS_KEY + 5,
	EVENTS_REASON,
	EVENTS_AT,
	EVENTS_ORDINAL,
	EVENTS_PREVIOUS_VERSION,
	EVENTS_PREVIOUS,
	EVENTS_COLUMNS
};

/* Of store.key_events and its children; the last five are what was there before. */
enum
{
	KEY_EVENTS_REVISION,
	KEY_EVENTS_ORDINAL,
	KEY_EVENTS_KEY,
	KEY_EVENTS_DELETED,
	KEY_EVENTS_AT,
	KEY_EVENTS_PREVIOUS,
	KEY_EVENTS_OBJECT = KEY_EVENTS_PREVIOUS + 5,	/* which it is, from the origin to the name */
	KEY_EVENTS_COLUMNS = KEY_EVENTS_OBJECT + 6
};

typedef enum HistoryKind
{
	HISTORY_OF_RESOURCES,
	HISTORY_OF_KEYS
} HistoryKind;

#define N_HISTORIES		2

/* Look what the segments hold; the first call of all, in a transaction. */
extern void history_open(void);

/*
 * Add events of one batch, and its end.  Values as for table_writer_insert();
 * they are copied.
 */
extern void history_add(HistoryKind kind, Datum *values, bool *isnull);
extern void history_flush(HistoryKind kind);
extern void history_end(void);

/* Keep adding the events of keys to the current segment, however full it is; or stop that. */
extern void history_pin(bool pinned);

/*
 * Keep the history, for a session that reads it, from being emptied until the
 * end of the transaction.  False if events above the floor were emptied before.
 */
extern bool history_hold(uint64 floor);

/*
 * Tell whether this member still has every event after an index, even one below the floor.
 * A running watch uses this to outlast a compaction.  Ask after reading, or with the segments
 * locked and the snapshot taken: gaps are noted before the rows go.
 */
extern bool history_is_complete(HistoryKind kind, uint64 after);
extern void history_note_gap(HistoryKind kind, uint64 upto);

/*
 * Empty the segments at or below the floor that no session is reading; their
 * indexes are published (progress->history_gone) before the rows go.  Says
 * with history_is_waste() whether there are any.
 */
extern bool history_is_waste(uint64 floor);
extern void history_sweep(uint64 floor);

/*
 * Remove a batch of the events at or below a revision, which is not above the floor, even from
 * segments in use.  Returns false if there were none.
 */
extern bool history_purge(uint64 revision);

/*
 * Return a segment that could not be emptied, because sessions use it, while
 * the history has grown to a multiple of store.history_size; InvalidOid if
 * there is none.
 */
extern Oid	history_held_segment(uint64 floor);

/* Return the segments of a history, and the size of both histories, as this process knows them. */
extern SegmentRing *history_ring(HistoryKind kind);
extern Size history_total_size(void);

/* Return the index and the time of the first event after an index; 0 if there is none. */
extern uint64 history_event_after(HistoryKind kind, uint64 index, TimestampTz *time);

#endif							/* STORE_EVENT_HISTORY_H */

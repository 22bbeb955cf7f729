/*-------------------------------------------------------------------------
 *
 * event_cursor.h
 *	  The events of resources and keys together, in the order of their revisions.
 *
 * Members spread their events over the segments differently, so whatever the state machine
 * decides from the order of events must read them through a cursor.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_EVENT_CURSOR_H
#define STORE_EVENT_CURSOR_H

#include "base/store.h"

#include "lib/stringinfo.h"
#include "state/history/event_history.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"

/* Charged for a row's header and index entries.  Part of the rules. */
#define EVENT_ROW_BYTES 256

typedef struct EventSource
{
	HistoryKind history;
	TableReader reader;
	bool		has_row;
} EventSource;

typedef struct EventCursor
{
	/* The current event */
	uint64		revision;
	TimestampTz at;
	const char *kind;			/* NULL: a key that holds no object */
	const char *origin;			/* NULL if the kind is */
	EventSource *source;

	int			n_sources;
	EventSource sources[N_HISTORIES * HISTORY_SEGMENTS];
	StringInfoData kind_buffer;
	StringInfoData origin_buffer;
} EventCursor;

/* Read the segments from a revision on. */
extern void event_cursor_open_recent(EventCursor *cursor, Snapshot snapshot, uint64 from);

/* Read the retained events of a kind and an origin from a revision on; NULL matches any. */
extern void event_cursor_open_retained(EventCursor *cursor, Snapshot snapshot, uint64 from,
									   const char *kind, const char *origin);

/* Go to the next event; false at the end. */
extern bool event_cursor_next(EventCursor *cursor);

/* Return the size of the current event, which does not depend on this member's compression. */
extern int64 event_cursor_size(const EventCursor *cursor);

/* Copy the current event to its table of retained events.  For the state machine. */
extern void event_cursor_retain(const EventCursor *cursor, TableWriter *writers[N_HISTORIES]);

/* Close the writers that event_cursor_retain() has opened; they start as NULL. */
extern void event_cursor_end_retaining(TableWriter *writers[N_HISTORIES]);

/* Delete the current, retained event.  For the state machine. */
extern void event_cursor_delete(const EventCursor *cursor);

extern void event_cursor_close(EventCursor *cursor);

/* Return the name of a history's table of retained events. */
extern const char *retention_table(HistoryKind history);

/*
 * Return the time of the first event at or after a revision, or infinity.  Rows that linger
 * in segments at or below "floor" are ignored; they differ between members.
 */
extern TimestampTz retention_event_time(Snapshot snapshot, uint64 from, uint64 floor);

/* Return the time of the last event below a revision and above "floor", or -infinity. */
extern TimestampTz retention_time_before(Snapshot snapshot, uint64 limit, uint64 floor);

/* Return the earliest time at which events show a revision to have been current, likewise. */
extern TimestampTz retention_revision_time(Snapshot snapshot, uint64 revision, uint64 floor);

/* Open a reader on the secondary index TABLE_SUFFIX.  The caller supplies the scan keys. */
extern void table_reader_open_by(TableReader *reader, const char *table, const char *suffix,
								 Snapshot snapshot, int n_conditions);

#endif							/* STORE_EVENT_CURSOR_H */

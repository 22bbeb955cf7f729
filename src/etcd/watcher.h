/*-------------------------------------------------------------------------
 *
 * watcher.h
 *	  A watcher, as watch.c, which talks to its client, and changes.c, which finds
 *	  out what it has to know, share it.
 *
 * A watcher is level if it has all that the common stream of changes had so far.
 * Then it is in the index of ranges and costs nothing until a key of its range
 * changes.  One that begins in the past, or whose client reads too slowly, is behind:
 * it reads its own range at its own pace until it is level.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_WATCHER_H
#define STORE_ETCD_WATCHER_H

#include "etcd/range_index.h"
#include "etcd/watch.h"

typedef enum WatcherState
{
	WATCHER_LEVEL,				/* in the index */
	WATCHER_READING,			/* a query for its past is under way */
	WATCHER_BEHIND,				/* goes on when its client has read what there is */
	WATCHER_CANCELED			/* its client knows, and will cancel it, too */
} WatcherState;

typedef struct Watcher
{
	RangeNode	range;			/* the first member; the keys are its own */
	WatchStream *stream;		/* NULL if on_change is set: */
	void		(*on_change) (struct Watcher *watcher);	/* no client is told, but this */
	bool		has_changed;	/* and that is due */
	int64_t		id;
	bool		wants_previous;
	bool		wants_fragments;
	bool		wants_progress;
	bool		ignores_puts;
	bool		ignores_deletions;
	int64_t		asked_start;	/* start_revision of the request */

	WatcherState state;
	int64_t		start;			/* changes before this revision are not for it */
	int64_t		position;		/* unless level: it has everything up to here */
	int			ordinal;		/* and the events of the next revision before this one */
	size_t		held_bytes;		/* of its events that await the rest of their revision */
	Query	   *query;
	uint64_t	batch;			/* the last one that had a change for it */
	bool		is_skipping;	/* that one: it has no room */

	Buffer		events;			/* encoded, not yet sent */
	int64_t		last_revision;	/* of these */
	bool		is_quiet;		/* no event since the last notice of progress */
} Watcher;

/* ----------------------------------------------------------------- changes.c */

extern void changes_init(const char *conninfo);

/* Return the revision up to which all level watchers have everything. */
extern int64_t changes_position(void);

/* Say whether any watcher is not level. */
extern bool changes_has_behind(void);

/* Begin to tell a watcher of changes from its start on. */
extern void changes_follow(Watcher *watcher);

/* Stop telling it, and forget it. */
extern void changes_leave(Watcher *watcher);

/* Go on with a watcher that is behind, if its client has read enough. */
extern void changes_resume(Watcher *watcher);

/* ------------------------------------------------------------------- watch.c */

/* Keep a change, a row of store_internal.etcd_changes(), for a watcher. */
extern void watcher_add(Watcher *watcher, const PGresult *changes, int row);

/* Send what was kept; the watcher has everything up to this revision then. */
extern void watcher_flush(Watcher *watcher, int64_t revision);

/* Tell the client that it wants what has been compacted. */
extern void watcher_cancel_compacted(Watcher *watcher, int64_t compact_revision);

/* Say whether the client has read so little that the watcher should wait. */
extern bool watcher_is_full(const Watcher *watcher);

/* Answer requests of progress that waited for the position to move. */
extern void watch_position_moved(void);

#endif							/* STORE_ETCD_WATCHER_H */

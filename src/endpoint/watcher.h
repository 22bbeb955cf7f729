/*-------------------------------------------------------------------------
 *
 * watcher.h
 *	  A watcher, as watch.c, which talks to its client, changes.c, which finds
 *	  out what it has to know, and watch_access.c, which authorizes it, share it.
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

#include "endpoint/range_index.h"
#include "endpoint/watch.h"

typedef enum WatcherState
{
	WATCHER_LEVEL,				/* in the index */
	WATCHER_READING,			/* a query for its past is under way, or waits its turn */
	WATCHER_BEHIND,				/* goes on when its client has read what there is */
	WATCHER_CANCELED			/* its client knows, and will cancel it, too */
} WatcherState;

/* When the member was asked to authorize a watcher; see watch_access.c. */
typedef struct Authorization
{
	uint64_t	round;
	int64_t		revision;		/* that had been applied by then */
} Authorization;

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
	int64_t		uncompacted;	/* the first such revision when it began; 0: not known */

	Authorization authorization;
	int			check_position; /* in its stream's pending check, from 1; 0: not in it */
	bool		is_denied;		/* by that check */

	WatcherState state;
	int64_t		start;			/* changes before this revision are not for it */
	int64_t		position;		/* unless level: it has everything up to here */
	int			ordinal;		/* and the events of the next revision before this one */
	size_t		held_bytes;		/* of its events that await the rest of their revision */
	Query	   *query;
	struct Watcher *previous_reader;	/* in its stream's ring, while WATCHER_READING */
	struct Watcher *next_reader;
	uint64_t	batch;			/* the last one that had a change for it */
	bool		is_skipping;	/* that one: it has no room, or is not authorized */

	Buffer		events;			/* encoded, not yet sent */
	int64_t		last_revision;	/* of these */
	bool		is_quiet;		/* no event since the last notice of progress */
} Watcher;

/* A pass over the watchers of a stream that authorizes them again, some at a time. */
typedef struct AccessPass
{
	bool		is_urgent;		/* an event waits for the next pass */
	uint64_t	round;			/* in which the last complete pass began */
	int64_t		due_at;			/* of the next one, if the round lasts */
	Query	   *query;			/* the pending check; NULL between passes */
	uint64_t	first_round;	/* in which this pass began */
	Authorization asked;		/* of the pending check, as are the next two */
	int64_t		first_id;
	int64_t		last_id;
} AccessPass;

struct WatchStream
{
	WatchStream *previous;
	WatchStream *next;
	Call	   *call;
	Watcher   **watchers;		/* in the order of their ids */
	int			n_watchers;
	int			capacity;
	int64_t		next_id;
	int64_t		notify_at;		/* the next notice of progress */
	Watcher    *asked;			/* is judged by the member: it is to begin */
	Watcher    *reader;			/* of those that read their past, the one with a query */
	AccessPass	pass;
	Query	   *query;			/* for the revision that progress must reach */
	int64_t		wanted_progress;	/* that revision, or 0 */
};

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

/* Return how many watchers all streams have. */
extern int	watch_count(void);

/* Return where a watcher of this id is, or would be. */
extern int	watch_find_place(const WatchStream *stream, int64_t id);

/* Cancel the watchers with is_denied, among those from one place up to before another. */
extern void watch_cancel_denied(WatchStream *stream, int first, int end);

/* ------------------------------------------------------------ watch_access.c */

/* Note the access stamp of a result, before any of its events is delivered. */
extern void access_note_stamp(const PGresult *changes, int row, int column);

/* Ask the member whether a new watcher can begin.  This may end the call. */
extern void access_ask(Watcher *watcher, QueryDone done);

/* Return the last revision that a watcher may get; INT64_MAX if its authorization is current. */
extern int64_t access_limit(const Watcher *watcher);

/* Authorize a stream again soon: an event is being withheld.  It changes no watcher by itself. */
extern void access_hurry(WatchStream *stream);

/* Begin a pass if one is due, and say whether it was. */
extern bool access_tend(WatchStream *stream);

/* Say whether the member refused a stream's credentials, so that its client must log in again. */
extern bool access_needs_login(EtcdCode status, const char *error);

extern void access_open(WatchStream *stream);
extern void access_close(WatchStream *stream);

#endif							/* STORE_ETCD_WATCHER_H */

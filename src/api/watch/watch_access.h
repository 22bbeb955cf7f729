/*-------------------------------------------------------------------------
 *
 * watch_access.h
 *	  Whether a watcher may be given an event without a query.
 *
 * Events from shared memory (ipc/recent_events.h) pass no privilege check and no policy.  A
 * watcher gets them only where the query is certain to return both of their states.  In all
 * other cases, including a refusal, the query decides.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WATCH_ACCESS_H
#define STORE_WATCH_ACCESS_H

#include "base/store.h"
#include "protocol/command.h"

/* Tell whether the current role may take any event from memory.  Call this for each read. */
extern bool watch_access_begin(void);

/* Then tell whether it may take the events of this key. */
extern bool watch_access_allows(const ResourceKey *key);

#endif							/* STORE_WATCH_ACCESS_H */

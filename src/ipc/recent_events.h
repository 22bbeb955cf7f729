/*-------------------------------------------------------------------------
 *
 * recent_events.h
 *	  The latest events of resources, for store.watch().
 *
 * This is a change ring (change_ring.h) whose revisions are applied indexes.  Of an API server's
 * objects it has only the kind and namespace, which tell a reader to query the history instead.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RECENT_EVENTS_H
#define STORE_RECENT_EVENTS_H

#include "base/shared_memory.h"
#include "nodes/pg_list.h"
#include "kube/event_filter.h"

extern const SharedMemory recent_events_memory;

typedef struct RecentEvent
{
	WatchEvent	event;			/* the object is NULL if it is an API server's */
	int32		ordinal;
} RecentEvent;

/* For the apply worker; see change_ring.h. */
extern void recent_events_discard(void);
extern void recent_events_add(const WatchEvent *event, int32 ordinal);
extern void recent_events_publish(uint64 epoch, uint64 after, uint64 index);

/*
 * Copy the events after an index into a list of RecentEvent, and return the index up to which
 * that is complete; 0 if the ring cannot tell.  No privilege is checked.
 */
extern uint64 recent_events_read(uint64 after, List **events);

#endif							/* STORE_RECENT_EVENTS_H */

/*-------------------------------------------------------------------------
 *
 * watch_rows.h
 *	  The rows of store.watch(): events after an index, or the current state.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WATCH_ROWS_H
#define STORE_WATCH_ROWS_H

#include "base/store.h"
#include "nodes/execnodes.h"
#include "kube/selector.h"
#include "tcop/dest.h"

typedef struct WatchRequest
{
	uint64		since;
	List	   *kinds;			/* of ResourceKeys; NIL: all */
	const char *api_group;		/* NULL: all, in these four */
	const char *version;
	const char *namespace;
	const char *origin;
	Selector   *selector;
	int			limit;			/* 0: none */
	long		timeout_ms;
} WatchRequest;

/* Takes the rows of a query; see dest.h. */
typedef struct WatchReceiver
{
	DestReceiver pub;
	const WatchRequest *request;
	ReturnSetInfo *result;
	MemoryContext row_context;
	uint64		n_rows;			/* returned so far */
	uint64		last;			/* index of the last of them */
	HeapTuple	held;			/* that row, until it is known to end its transaction or not */
	bool		is_cut;			/* the limit was reached */
	bool		is_synced;		/* it has caught up and waited */
} WatchReceiver;

extern void watch_open_receiver(WatchReceiver *receiver, const WatchRequest *request,
								ReturnSetInfo *result);

/* Add rows to the result, and return the index up to which it is complete. */
extern uint64 watch_read_changes(const WatchRequest *request, uint64 after,
								 WatchReceiver *receiver);
extern uint64 watch_read_state(const WatchRequest *request, WatchReceiver *receiver);

/* End the result. */
extern void watch_return_bookmark(WatchReceiver *receiver, uint64 index);

#endif							/* STORE_WATCH_ROWS_H */

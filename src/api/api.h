/*-------------------------------------------------------------------------
 *
 * api.h
 *	  What the SQL functions share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_API_H
#define STORE_API_H

#include "base/store.h"
#include "api/read/selector_sql.h"
#include "fmgr.h"
#include "state/state_machine.h"
#include "utils/jsonb.h"
#include "utils/snapshot.h"
#include "utils/timestamp.h"

/*
 * Raise an ERROR unless this server can take part in a cluster (it is no standby), and
 * the session can wait for the apply worker without waiting for itself.
 */
extern void api_check_member(const char *function);

/* Check the same, that the transaction is not read-only, and write_call_check(). */
extern void api_check_write(const char *function);

/*
 * Do as api_check_write(), for a function that has the tables truncated: this node
 * may have been removed, and the transaction must not even have read them.
 */
extern void api_check_rebuild(const char *function);

/* Raise an ERROR if the transaction keeps its snapshot while a function waits for a change. */
extern void api_check_can_wait(const char *function, const char *hint);

/*
 * Raise RS503 if the state of this node differs from that of a majority of the members:
 * it may be wrong.  Likewise if this node has not joined and caught up.
 */
extern void api_check_serving(void);

/*
 * Wait until this node has applied all that was acknowledged anywhere before
 * the call, and return that index.
 */
extern uint64 api_barrier(void);

/* Return that index without waiting until it is applied. */
extern uint64 api_read_index(void);

/* Wait at the barrier, if store.read_consistency asks for it. */
extern void api_begin_read(void);

/* Return how far this node has applied the log, or a standby has replayed that. */
extern uint64 api_applied_index(void);

/* Sleep until that has reached an index; false if the deadline comes first. */
extern bool api_sleep_until_applied(uint64 index, uint64 deadline);

/* Sleep until this node has applied an index, or ERROR RS504 after timeout_ms. */
extern void api_wait_applied(int64 index, long timeout_ms);

/*
 * Begin to read at an index: a barrier as above, then wait for the index, and
 * take a snapshot that has it.  The snapshot is registered; *position says
 * where the tables are in it.  Does not judge whether the index is below the
 * floor.
 */
extern Snapshot api_snapshot_at(int64 index, AppliedPosition *position);

/*
 * Raise RS410 if the history begins above the index.  Call it with the resume floor of the
 * snapshot before reading, and with api_floor() after it: segments that were emptied
 * meanwhile look empty to the snapshot, too.
 */
extern void api_check_floor(int64 index, uint64 floor);
extern uint64 api_floor(void);

/* Return the resource as store.get() has it, NULL if there is none. */
extern Jsonb *api_get(const ResourceKey *key);

/*
 * Wait for locks no longer than a request may take, until AtEOXact_GUC(true, level) with the
 * level that this returns.  Who holds a lock on the tables is ended when the apply worker
 * waits for it, and it does not if a write waits first.
 */
extern int	api_limit_locks(void);

/* The same for a lookup on behalf of a request, which fails with RS503 at that limit. */
typedef struct LimitedLookup
{
	int			level;
	ErrorContextCallback callback;
} LimitedLookup;

extern void api_begin_lookup(LimitedLookup *lookup);
extern void api_end_lookup(LimitedLookup *lookup);

/*
 * Begin and end queries of our own, by SPI.  They are never compiled: the planner
 * counts what the history costs as a whole, and they read little of it.
 */
extern int	api_open_queries(void);
extern void api_close_queries(int level);

/*
 * Return the rows of a query from a function that returns a set, and was begun with
 * InitMaterializedSRF().  The query reads the tables with the rights of the caller, as the
 * snapshot has them.  A query "by_index" notices holes in them (checked_scan.h).
 */
extern void api_return_query(FunctionCallInfo fcinfo, const char *query,
							 const SqlArguments *arguments, Snapshot snapshot, bool by_index);

/* Raise an ERROR if an argument is null, or a number is negative; returns the number. */
extern void api_check_argument(FunctionCallInfo fcinfo, int argno, const char *name);
extern int64 api_check_number(int64 value, const char *name);

/* Return an argument that must not be null, or ERROR. */
extern char *api_text_argument(FunctionCallInfo fcinfo, int argno, const char *name);

/* Return the same, but NULL if it is null. */
extern char *api_optional_text(FunctionCallInfo fcinfo, int argno);

/* Return an interval in milliseconds; ERROR if negative.  Months count 30 days. */
extern long api_interval_ms(Interval *interval, const char *name);

#endif							/* STORE_API_H */

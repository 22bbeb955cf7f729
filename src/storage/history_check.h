/*-------------------------------------------------------------------------
 *
 * history_check.h
 *	  Whether a member's history is fit to be inherited by a new cluster.
 *
 * The founding member becomes the source of all Raft snapshots.  A row that cannot be read
 * would keep the others from joining, and a missing one would falsify history queries.
 *
 * Damage raises an error that worker_try() catches.  The request is kept from timing out.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_CHECK_H
#define STORE_HISTORY_CHECK_H

#include "ipc/request.h"
#include "storage/state_machine.h"

/* Read the indexes of the history tables, or rebuild them. */
extern void history_check_indexes(const RequestId *request);
extern void history_rebuild_indexes(const RequestId *request);

/* Read all rows, and check that they are complete at a position. */
extern void history_check_rows(const AppliedPosition *position, const RequestId *request);

#endif							/* STORE_HISTORY_CHECK_H */

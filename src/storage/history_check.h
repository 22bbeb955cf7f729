/*-------------------------------------------------------------------------
 *
 * history_check.h
 *	  Whether a member's history is fit to be saved, or inherited by a new cluster.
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
#include "storage/retention.h"
#include "storage/state_machine.h"

/* Read the indexes of the history tables, or rebuild them. */
extern void history_check_indexes(const RequestId *request);
extern void history_rebuild_indexes(const RequestId *request);

/* Read all rows, and check that they are complete from a floor to the applied index. */
extern void history_check_rows(uint64 floor, uint64 index, const RequestId *request);

/*
 * Describe what the retained history, or that above a floor, provably lacks; NULL: nothing.
 * The current states must be sound.  Events that leave no trace in other rows, such as a
 * revision's last deletions of states from before the floor, can be checked only against
 * another member.  Row security is bypassed.  on_row may be NULL.
 */
extern const char *history_find_gap(Snapshot snapshot, uint64 floor, RowCallback on_row, void *arg);

#endif							/* STORE_HISTORY_CHECK_H */

/*-------------------------------------------------------------------------
 *
 * history_check.h
 *	  Whether a member's history is complete.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_CHECK_H
#define STORE_HISTORY_CHECK_H

#include "state/history/retention.h"
#include "state/state_machine.h"

/*
 * Describe what the retained history, or that above a floor, provably lacks; NULL: nothing.
 * The current states must be sound.  Events that leave no trace in other rows, such as a
 * revision's last deletions of states from before the floor, can be checked only against
 * another member.  Row security is bypassed.  on_row may be NULL.
 */
extern const char *history_find_gap(Snapshot snapshot, uint64 floor, RowCallback on_row, void *arg);

#endif							/* STORE_HISTORY_CHECK_H */

/*-------------------------------------------------------------------------
 *
 * leader_changes.h
 *	  Counts elections, and logs why a leader was lost and who followed it.
 *
 * Only changes of the known leader are logged, so a member that is cut off
 * writes one message, however often it asks for votes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LEADER_CHANGES_H
#define STORE_LEADER_CHANGES_H

#include "base/store.h"
#include "raft/raft.h"

/* To be called after every step of the core. */
extern void leader_changes_note(const struct raft_event *event, const struct raft_update *update);

#endif							/* STORE_LEADER_CHANGES_H */

/*-------------------------------------------------------------------------
 *
 * state_machine.h
 *	  The state machine's tables: resources, events, and how far they are.
 *
 * Only the apply worker writes, a batch of log entries in one transaction:
 * rows, events and the applied position change together or not at all.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STATE_MACHINE_H
#define STORE_STATE_MACHINE_H

#include "base/store.h"
#include "ipc/applied_digests.h"
#include "protocol/command.h"
#include "protocol/peer_message.h"
#include "kube/rules.h"
#include "nodes/pg_list.h"
#include "state/applied_position.h"
#include "utils/snapshot.h"
#include "utils/uuid.h"
#include "kube/event_filter.h"

/* Return the applied position as of now; the writer begins with this, and then writes on. */
extern AppliedPosition state_machine_open(void);

/* Go on from there after another process has applied an entry, and discarded no history. */
extern AppliedPosition state_machine_reopen(void);

/*
 * Return which of the tables must have had rows at that position, with last_event the
 * newest event, and has none any more; in words (static), or NULL.  A crash empties
 * unlogged tables, and a superuser who insists can empty any.
 */
extern const char *state_machine_loss(const AppliedPosition *position, uint64 last_event);

/* Return the tables that the apply worker changes with a resource:  OIDs, in a new list. */
extern List *state_machine_tables(void);

/*
 * Look what users attached to the tables (table_writer.h).  A worker does that before it
 * asks anything of them in SQL.
 */
extern void state_machine_inspect(void);

/* Return the floor, with what the current batch has done to it. */
extern uint64 state_machine_floor(void);

/* Return the newest index with an event, 0 if there is none. */
extern uint64 state_machine_last_event(void);

/* Open and close the tables for a batch, inside the caller's transaction. */
extern void state_machine_begin(const pg_uuid_t *cluster_id);
extern void state_machine_end(uint64 applied_index);

/*
 * Enclose whatever an entry of a batch does, even if that is nothing: it becomes a link
 * of the chain, and the link is published (applied_digests.h).
 */
extern void state_machine_begin_entry(const LogEntry *entry);
extern void state_machine_end_entry(const LogEntry *entry);

/* Return the kinds and namespaces that this batch, or the last one, has changed. */
extern const WatchSet *state_machine_changes(void);

/*
 * Apply one command at a log index.  The outcome is palloc'd in the current
 * memory context.  Refusals are outcomes; an ERROR is trouble of this server,
 * and the batch is to be tried again.
 */
extern void state_machine_apply(const Command *command, uint64 index, Outcome *outcome);

/* Apply the entry at the reserved index of a prepared deletion, whatever it has in it. */
extern void state_machine_conclude_deletion(const LogEntry *entry);

/* Tell whether there is no resource, no key, no event and no etcd user. */
extern bool state_machine_is_empty(void);

/* Sum the digests of all of the digested state but resources and keys. */
extern uint64 state_machine_auxiliary_digest(Snapshot snapshot);

/* Go on at a later index, the rows of which have replaced ours. */
extern void state_machine_move_to(const AppliedPosition *position);

/*
 * Delete what an empty machine may still hold, and start from the beginning of another log.
 * That includes the access records, unless they are to be kept.
 */
extern void state_machine_clear(bool keep_access);

/* Forget the applied position, and the history that is retained by kind. */
extern void state_machine_forget_applied(void);

/*
 * Make the state as it is, whatever was lost of it, that of a later index, with the
 * history that is kept (history_jump.h).  For the raft worker, while everything is applied
 * and the apply worker is about to start anew.
 */
struct KeptHistory;
extern void state_machine_jump(uint64 index, const struct KeptHistory *kept, bool is_lossy);

/* Compute AppliedPosition.digest from all rows that a snapshot sees. */
extern uint64 state_machine_tables_digest(Snapshot snapshot);

/* Apply an entry with a membership. */
extern void state_machine_apply_membership(void);

#endif							/* STORE_STATE_MACHINE_H */

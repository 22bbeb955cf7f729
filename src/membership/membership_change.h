/*-------------------------------------------------------------------------
 *
 * membership_change.h
 *	  Changes to the cluster itself, as the raft worker carries them out.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MEMBERSHIP_CHANGE_H
#define STORE_MEMBERSHIP_CHANGE_H

#include "base/store.h"
#include "ipc/raft_queue.h"
#include "protocol/peer_message.h"
#include "raft/raft.h"

/*
 * Begin what a session asks of the leader: QUEUED_ADMIT, QUEUED_REMOVE,
 * QUEUED_TRANSFER.  Fills the event and the entry that it appends, if any, and
 * claims the request; or answers it and returns false.  After the step,
 * membership_change_stepped() is told how it went; if well, the apply worker
 * answers.
 *
 * The removal of the leader begins with a transfer, and so does not happen
 * here: it is put off, and granted by the next leader.
 */
extern bool membership_change_begin(const QueuedRecord *record, const struct raft *node,
									const struct raft_update *update, struct raft_event *event,
									LogEntry *entry);
extern void membership_change_stepped(const QueuedRecord *record, const struct raft_event *event,
									  enum raft_status status);

/*
 * Answer waiting sessions, in each iteration: one that waits for a change of
 * the membership by this leader, when it leads no more, is told to ask again.
 */
extern void membership_change_tend(const struct raft_update *update);

/*
 * Propose a membership by the leader's own will: fills the event, and the
 * entry, whose data is palloc'd.  Any membership in place of the current one;
 * one in which a learner that has caught up is a voter; one in which a member
 * is reached at another address.  The last two return false if there is nothing
 * to do.
 */
extern void membership_change_propose(Membership *next, struct raft_event *event, LogEntry *entry);
extern bool membership_change_promote(raft_id id, struct raft_event *event, LogEntry *entry);
extern bool membership_change_move(uint64 id, const char *conninfo, struct raft_event *event,
								   LogEntry *entry);

/* The same, to give the only member the name in store.node_name. */
extern bool membership_change_rename(struct raft_event *event, LogEntry *entry);

/*
 * Raise the version of commands that the cluster uses, if it may.
 *
 * While the members of a cluster are upgraded one after the other, some of them
 * understand a newer version of commands (command.h) than others.  An entry of
 * the log is for all of them, so no member proposes in a version before every
 * member understands it:
 *
 * 	- every message says which version its sender understands;
 *
 * 	- when the leader has heard from every member, learners too, that it
 * 	  understands a version above the cluster's, it proposes a membership with
 * 	  that version (member_list.h);
 *
 * 	- once that is committed, nodes that have learned of it propose in it
 * 	  (status_version()), and the leader admits no node that does not understand
 * 	  it.
 *
 * The version never falls.  A member that is started with an older library
 * afterwards stops applying at the first entry that it cannot read, and says
 * so.
 *
 * This proposes the next version, if the cluster may go on to it, and soon again if
 * that was refused: a leader that has just been elected changes no membership yet.
 */
extern bool membership_change_upgrade(uint64 now_ms, struct raft_event *event, LogEntry *entry);

/*
 * Serve QUEUED_ADOPT: become a member of another cluster, with an empty log and
 * empty tables.  Answers the request and starts a new epoch, which ends this
 * worker.  A pledge (api/membership/bootstrap.c) is only recorded.
 */
extern void membership_change_adopt(const QueuedRecord *record);

/* Tell whether nothing is stored, and nothing is under way that would be. */
extern bool membership_change_is_idle_and_empty(void);

#endif							/* STORE_MEMBERSHIP_CHANGE_H */

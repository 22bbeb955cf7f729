/*-------------------------------------------------------------------------
 *
 * core.h
 *	  What the files of the core ask of each other.
 *
 * raft.c takes an event in, hands it to the file in charge, and checks what comes
 * out.  Every function below acts on one member within one step, and adds to the
 * update of that step.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef RAFT_CORE_H
#define RAFT_CORE_H

#include "raft.h"

/* What a quorum is asked for; see raft_quorum_reached(). */
enum raft_measure
{
	RAFT_BY_VOTE,				/* 1: granted, 0: not */
	RAFT_BY_MATCH,
	RAFT_BY_CONTACT,
	RAFT_BY_ROUND,
	RAFT_BY_PROMISE
};

/* Act on an event, or on a message that is sane; the status is that of the update. */
typedef enum raft_status raft_event_handler(struct raft *node, const struct raft_event *event,
											struct raft_update *update);
typedef enum raft_status raft_message_handler(struct raft *node,
											  const struct raft_message *message,
											  struct raft_update *update);

/* ------------------------------------------------------------------------
 * raft.c: the step
 * ------------------------------------------------------------------------
 */

/* Note which invariant does not hold, and return RAFT_BROKEN. */
extern enum raft_status raft_broken(struct raft_update *update, const char *rule,
									uint64_t expected, uint64_t found);

/* ------------------------------------------------------------------------
 * quorum.c: what a majority has reached
 * ------------------------------------------------------------------------
 */

/* Return the largest value of a measure that a majority of the voters has reached. */
extern uint64_t raft_quorum_reached(const struct raft *node, enum raft_measure measure);

/* Return the number of voters in the configuration in force. */
extern uint32_t raft_count_voters(const struct raft *node);

/* Tell whether this member decides everything alone. */
extern bool raft_is_sole_voter(const struct raft *node);

/* ------------------------------------------------------------------------
 * message.c: making messages, and judging received ones
 * ------------------------------------------------------------------------
 */

/* Add a message with nothing but its addresses and term; NULL: there is no room for it. */
extern struct raft_message *raft_message_new(const struct raft *node,
											 struct raft_update *update,
											 enum raft_message_type type, raft_id to);

/* Tell whether a received message makes sense at all. */
extern bool raft_message_is_sane(const struct raft *node, const struct raft_event *event);

/* ------------------------------------------------------------------------
 * election.c: terms, votes and the timers that lead to them
 * ------------------------------------------------------------------------
 */

/* Draw the time of the next election. */
extern void raft_reset_election_timer(struct raft *node);

/* Follow the leader of a term; 0: it is not known yet. */
extern void raft_become_follower(struct raft *node, struct raft_update *update,
								 raft_term term, raft_id leader);

/* Ask whether this member could win, for no leader was heard for an election timeout. */
extern void raft_election_timeout(struct raft *node, struct raft_update *update);

/* Stand for the next term; by_transfer: the leader ordered it. */
extern void raft_campaign(struct raft *node, struct raft_update *update, bool by_transfer);

/* Tell whether a leader must be able to rely on it that a candidate gets no vote from here. */
extern bool raft_is_bound(const struct raft *node, raft_id candidate);

extern raft_message_handler raft_on_prevote;	/* say whether it would get our vote */
extern raft_message_handler raft_on_prevote_reply;	/* stand, if a majority would vote for us */
extern raft_message_handler raft_on_vote;	/* vote, once in a term */
extern raft_message_handler raft_on_vote_reply; /* lead, if a majority voted for us */

/* ------------------------------------------------------------------------
 * leader.c: replication as the leader sees it, and commit
 * ------------------------------------------------------------------------
 */

/* Begin a term as its leader, with an empty entry. */
extern void raft_become_leader(struct raft *node, struct raft_update *update);

/* Begin with a member of which nothing is known. */
extern void raft_start_peer(struct raft *node, uint32_t slot);

/* Do what the timers of a leader say. */
extern void raft_leader_timeout(struct raft *node, struct raft_update *update);

/* Append entries of our own; false, and no change, if the log has no room for them. */
extern bool raft_append_own(struct raft *node, struct raft_update *update,
							enum raft_append kind, uint32_t count);

/* Send every member what it lacks. */
extern void raft_replicate_to_all(struct raft *node, struct raft_update *update);

/* Send the announcements that are new. */
extern void raft_announce(struct raft *node, struct raft_update *update);

/* Commit what a majority holds. */
extern void raft_advance_commit(struct raft *node, struct raft_update *update);

/* Ask a majority whether this member still leads. */
extern void raft_begin_round(struct raft *node, struct raft_update *update);

/* Tell whether a member answered within an election timeout. */
extern bool raft_in_contact(const struct raft *node, uint32_t slot);

/* Tell whether a member holds what was the end of the log a short while ago. */
extern bool raft_has_caught_up(const struct raft *node, uint32_t slot);

/* Begin again where we know what a member has: what was on its way to it may be lost. */
extern enum raft_status raft_on_link_down(struct raft *node, raft_id id,
										  struct raft_update *update);

extern raft_event_handler raft_on_proposed; /* append commands, and send them */
extern raft_message_handler raft_on_append_reply;	/* count what a member holds, send it more */
extern raft_message_handler raft_on_snapshot_reply; /* go on from where its copy ends */

/* ------------------------------------------------------------------------
 * follower.c: replication as the other members see it
 * ------------------------------------------------------------------------
 */

/* Return up to where the log is durable, and known to agree with the leader's. */
extern raft_index raft_agreed_and_durable(const struct raft *node);

/* Tell the leader that the disk has more than before. */
extern void raft_acknowledge_durable(struct raft *node, struct raft_update *update);

extern raft_event_handler raft_on_append;	/* make our log agree with the leader's */
extern raft_message_handler raft_on_snapshot;	/* ask the shell for a copy, if we need one */
extern raft_event_handler raft_on_installed;	/* go on from a copy */

/* ------------------------------------------------------------------------
 * announce.c: committing on a follower
 * ------------------------------------------------------------------------
 */

/* Tell whether this leader and another member commit what both hold durably. */
extern bool raft_may_announce(const struct raft *node, uint32_t slot);

/* Return what to announce to a peer now, or 0. */
extern raft_index raft_announcement(const struct raft *node, uint32_t slot);

/* Return, on a leader, an index beyond which no member has committed in this term. */
extern raft_index raft_read_floor(const struct raft *node);

/* Commit, on a follower, what it holds of what was announced now (0: nothing) or earlier. */
extern void raft_commit_announced(struct raft *node, raft_index announced);

extern raft_event_handler raft_on_awaited;	/* note for whom entries are to be announced */

/* ------------------------------------------------------------------------
 * membership.c: which configuration is in force, and changing it
 * ------------------------------------------------------------------------
 */

/* Tell whether it has a voter, and members in ascending order, each once. */
extern bool raft_config_is_sane(const struct raft_config *config);

/* Return a member's slot in the configuration in force, or RAFT_NO_SLOT. */
extern uint32_t raft_slot_of(const struct raft *node, raft_id id);

/* Tell whether the member in this slot has a vote.  RAFT_NO_SLOT has none. */
extern bool raft_is_voter(const struct raft *node, uint32_t slot);

/* Tell whether this member may stand for election. */
extern bool raft_may_campaign(const struct raft *node);

/* Put the configuration of an appended entry in force. */
extern void raft_adopt_config(struct raft *node, struct raft_update *update,
							  const struct raft_config_entry *entry);

/* Return to the configuration before, if that in force was truncated. */
extern void raft_roll_back_config(struct raft *node, struct raft_update *update,
								  raft_index truncate_from);

/* Return a learner that may be proposed as a voter now, or 0. */
extern raft_id raft_promotable(const struct raft *node);

/* Step down if the change that took our vote has committed. */
extern void raft_leave_if_removed(struct raft *node, struct raft_update *update);

extern raft_event_handler raft_on_config_proposed;	/* append a configuration, if it is legal */

/* ------------------------------------------------------------------------
 * read.c: linearizable reads
 * ------------------------------------------------------------------------
 */

/* Refuse all reads that wait. */
extern void raft_drop_reads(struct raft *node, struct raft_update *update);

/* Refuse those that have waited for an election timeout. */
extern void raft_expire_reads(struct raft *node, struct raft_update *update);

/* Return when the next of them will have. */
extern uint64_t raft_reads_deadline(const struct raft *node);

/* Answer the reads that are confirmed, and begin a round for those that wait. */
extern void raft_poll_reads(struct raft *node, struct raft_update *update);

/* Answer a follower's reads whose index is committed, by its own log or up to "commit". */
extern void raft_release_reads(struct raft *node, struct raft_update *update, raft_index commit);

extern raft_event_handler raft_on_read_requested;	/* answer, or ask the leader */
extern raft_message_handler raft_on_read;	/* answer a member that asks */
extern raft_message_handler raft_on_read_reply; /* pass on what the leader answered */

/* ------------------------------------------------------------------------
 * lease.c: reads without a round
 * ------------------------------------------------------------------------
 */

/* Promise the leader that was just heard not to vote for another for a while. */
extern void raft_promise(struct raft *node);

/* Return until when this member, as the leader, knows of no other. */
extern uint64_t raft_own_promise(const struct raft *node);

/* Return until when this leader knows that there is no other; 0: it does not. */
extern uint64_t raft_alone_until(const struct raft *node);

/* Number a round, and remember when it began. */
extern void raft_number_round(struct raft *node);

/* Note how long a member that answered a round keeps its promise. */
extern void raft_note_promise(struct raft *node, struct raft_peer *peer,
							  const struct raft_message *message);

/* ------------------------------------------------------------------------
 * transfer.c: giving leadership to another member
 * ------------------------------------------------------------------------
 */

/* Order the best successor to stand now, if one holds all there is. */
extern void raft_hand_over(struct raft *node, struct raft_update *update);

/* Order the target of a transfer to stand, once it holds all there is. */
extern void raft_poll_transfer(struct raft *node, struct raft_update *update);

extern raft_event_handler raft_on_transfer_requested;	/* begin a transfer to a fit member */
extern raft_message_handler raft_on_timeout_now;	/* stand at once, by order of the leader */

/* ------------------------------------------------------------------------
 * log.c: which entry has which term
 * ------------------------------------------------------------------------
 */

/* Return whether the term of an entry (or of the base) is known. */
extern bool raft_log_knows(const struct raft_log *log, raft_index index);

/* Return the term of an entry, or 0 if it is not known. */
extern raft_term raft_log_term_at(const struct raft_log *log, raft_index index);

extern raft_term raft_log_last_term(const struct raft_log *log);

/*
 * Return whether n_runs more runs fit without forgetting the term of an entry at or
 * after keep_index.
 */
extern bool raft_log_has_room(const struct raft_log *log, uint32_t n_runs,
							  raft_index keep_index);

/* Append "count" entries of one term, not below the last term. */
extern void raft_log_extend(struct raft_log *log, raft_index count,
							raft_term term);

/* Remove every entry from "from" on; base_index < from <= last_index. */
extern void raft_log_truncate(struct raft_log *log, raft_index from);

/* Make (index, term) the base; base_index <= index <= last_index. */
extern void raft_log_compact(struct raft_log *log, raft_index index,
							 raft_term term);

/* Make the log empty after (index, term). */
extern void raft_log_reset(struct raft_log *log, raft_index index,
						   raft_term term);

/*
 * Write the terms of the entries from "first" on, at most "count" of them, into runs[].
 * Returns how many entries these runs cover: less than asked for where the runs did not
 * suffice or the log ends.
 */
extern uint32_t raft_log_describe(const struct raft_log *log, raft_index first,
								  uint32_t count, struct raft_run *runs,
								  uint32_t *n_runs);

/*
 * Return the last index at or before "index" at which a log could agree with one that
 * has "term" there: the last whose own term is not above it.
 */
extern raft_index raft_log_may_agree(const struct raft_log *log,
									 raft_index index, raft_term term);

/*
 * Return the first entry of an APPEND that the log lacks or holds with another term, or
 * one past the last entry if there is none.  Entries whose term the log has forgotten
 * are taken to be equal: they are committed.
 */
extern raft_index raft_log_first_difference(const struct raft_log *log,
											const struct raft_message *message);

/* Append the entries of an APPEND from "first" = last_index + 1 on. */
extern void raft_log_append_message(struct raft_log *log,
									const struct raft_message *message,
									raft_index first);

#endif							/* RAFT_CORE_H */

/*-------------------------------------------------------------------------
 *
 * announce.c
 *	  Committing on a follower, one round trip after it forwarded a write.
 *
 * Of three voters, the leader and any follower are a majority.  So a leader
 * whose disk has entries for which a follower waits announces their last index
 * to it, and the follower commits as much of them as its own disk has.
 *
 * Why such an entry is committed.  Paper 5.4.3 asks that a majority has stored
 * it in the term in which it was made, and not that the leader knows this.
 *
 *	- The entry is of the current term.  Nothing is announced before the term's
 *	  first entry has committed, so whatever is earlier is committed already.
 *	- The leader had stored it when it announced it, and was then in that term.
 *	- The follower has stored it, and is still in that term: it forgets the
 *	  announcement when it enters another, which is before it can vote there.
 *	- The two are a majority of the configuration at that index.  Nothing is
 *	  announced while a change is uncommitted.  A change that is proposed later
 *	  follows the entry in the log, so no member has it without the entry.
 *
 * Why reads stay linearizable.  A client can now know of a commit that the
 * leader has not heard of, but only up to what the leader has announced.  So
 * that is the least index of a read, and a lease does not vouch for a lower
 * commit index.  An announced entry can still be lost, and a reader would then
 * wait for an index that may never come.  So a read is answered only when its
 * index is committed, and is dropped with the term like any other.  The
 * acknowledgement is by then on its way, and the wait overlaps the read's round.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "core.h"

bool
raft_may_announce(const struct raft *node, uint32_t slot)
{
	return slot < node->config.config.n_members && raft_is_voter(node, slot) &&
		raft_is_voter(node, node->self) && raft_count_voters(node) == 3 &&
		node->term_start <= node->commit_index &&
		node->config.index <= node->commit_index;
}

raft_index
raft_announcement(const struct raft *node, uint32_t slot)
{
	raft_index	index = node->peers[slot].awaited_index;

	if (index > node->log.durable_index)
		index = node->log.durable_index;
	return index > node->commit_index && raft_may_announce(node, slot) ? index : 0;
}

raft_index
raft_read_floor(const struct raft *node)
{
	return node->announced_index > node->commit_index ?
		node->announced_index : node->commit_index;
}

enum raft_status
raft_on_awaited(struct raft *node, const struct raft_event *event, struct raft_update *update)
{
	uint32_t	slot = raft_slot_of(node, event->u.peer.peer);

	if (node->state != RAFT_LEADER || slot == RAFT_NO_SLOT || slot == node->self)
		return RAFT_STALE;

	node->peers[slot].awaited_index = node->log.last_index;
	raft_announce(node, update);
	return RAFT_OK;
}

void
raft_commit_announced(struct raft *node, raft_index announced)
{
	raft_index	index = raft_agreed_and_durable(node);

	if (node->announced_index < announced)
		node->announced_index = announced;
	if (index > node->announced_index)
		index = node->announced_index;
	if (node->commit_index < index)
		node->commit_index = index;
}

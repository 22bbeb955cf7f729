/*-------------------------------------------------------------------------
 *
 * status_report.c
 *	  What the raft worker knows of the other members, for people.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/status_report.h"

#include "access/xlog.h"
#include "base/clock.h"
#include "ipc/node_status.h"
#include "membership/disk_health.h"
#include "membership/divergence.h"
#include "membership/address_discovery.h"
#include "miscadmin.h"
#include "consensus/proposals.h"
#include "consensus/configuration.h"
#include "ipc/callers.h"
#include "ipc/copy_status.h"
#include "ipc/read_index.h"
#include "base/stats.h"
#include "consensus/log_cache.h"
#include "consensus/ready.h"
#include "utils/timestamp.h"

static void
report_queues(void)
{
	uint64		uncommitted;

	stats_set(STAT_PENDING_WRITES, proposals.n_waiting);
	stats_set(STAT_PENDING_BYTES, proposals.bytes);
	stats_set(STAT_PENDING_READS, read_index_count());
	(void) log_cache_bytes_after(ready_committed(), &uncommitted);
	stats_set(STAT_UNCOMMITTED_BYTES, uncommitted);
}

static void
report_members(const struct raft *node, NodeStatus *status)
{
	const Membership *membership = configuration_current();
	TimestampTz now = GetCurrentTimestamp();

	Assert(membership->n_members <= lengthof(status->members));
	report_queues();
	status->n_members = membership->n_members;
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		MemberStatus *member = &status->members[i];
		struct raft_peer_progress peer;
		MemberNotes *notes = configuration_notes(membership->members[i].id);

		memset(member, 0, sizeof(*member));
		member->member = membership->members[i];
		member->lag_bytes = -1;
		member->connection = *transport_status(this_node.transport, member->member.id);
		if (member->member.id == this_node.id)
		{
			member->last_contact = now;
			member->connection.connected = true;
			member->understands = this_node.origin.understands;
			member->low_on_disk = disk_health_is_low();
			continue;
		}
		member->received_bytes = notes->received_bytes;
		member->understands = notes->understands;
		member->low_on_disk = (notes->flags & MESSAGE_DISK_LOW) != 0;
		if (raft_progress(node, member->member.id, &peer))
		{
			uint64		lag_bytes;

			member->behind_since_ms = status_lag_since(&notes->lag, peer.match_index,
													   ready_written());
			member->match_index = peer.match_index;
			member->next_index = peer.next_index;
			if (log_cache_bytes_after(peer.match_index, &lag_bytes))
				member->lag_bytes = (int64) lag_bytes;
			member->copying = peer.snapshotting;
			if (peer.last_contact_ms != 0)
				member->last_contact = now - (TimestampTz)
					(monotonic_ms() - peer.last_contact_ms) * 1000;
		}
	}
}

/* Return why this node cannot do what it should, NULL if it can. */
static Problem *
find_problem(raft_id leader, bool removed)
{
	const Membership *membership = configuration_current();

	if (removed)
		return problem_make(HEALTH_REMOVED,
							"this node was removed from its cluster: call store.rejoin() to join again, or run DROP EXTENSION store");
	if (!enableFsync)
		return problem_of_object(HEALTH_UNSAFE_SETTING, "fsync",
								 "fsync is off: a crash might lose acknowledged writes");
	if (!fullPageWrites)
		return problem_of_object(HEALTH_UNSAFE_SETTING, "full_page_writes",
								 "full_page_writes is off: a crash may corrupt the store");
	for (uint32 i = 0; i < membership->n_members && leader != this_node.id; i++)
	{
		const Member *member = &membership->members[i];
		const char *error = transport_status(this_node.transport, member->id)->last_error;

		if (member->id == this_node.id || (leader != 0 && leader != member->id))
			continue;
		if (error[0] != '\0')
			return problem_of_members(leader == 0 ? HEALTH_NO_LEADER : HEALTH_LEADER_UNREACHABLE,
									  list_make1(pstrdup(member->name)),
									  psprintf("%smessages to %s \"%s\" are refused or lost: %s",
											   leader == 0 ? "no leader is known; " : "",
											   leader == 0 ? "member" : "leader",
											   member->name, error));
	}
	if (leader == 0 && !callers_address_is_confirmed())
		return problem_make(HEALTH_NO_LEADER,
							"no leader is known; no member has reached this node at its address since the server started");
	return leader == 0 ? problem_make(HEALTH_NO_LEADER, "no leader is known") : discovery_problem();
}

static void
report_problems(raft_id leader, bool removed, uint64 now_ms)
{
	CopyRequest request;
	uint64		delay_ms;

	/* What went wrong with a copy is no problem once we can do without. */
	if (!copy_is_wanted(&request, now_ms,
						COPY_REQUEST_BEATS * store_heartbeat_interval, &delay_ms))
		status_clear_problem(WORKER_COPY);
	status_publish_problem(PROBLEM_DIVERGENCE, divergence_problem());
	status_publish_problem(WORKER_RAFT, find_problem(leader, removed));
}

void
status_report(const struct raft *node, const struct raft_update *update, bool removed,
			  uint64 now_ms)
{
	static NodeStatus status;
	const char *leader = configuration_name(update->leader);
	Member	   *self = membership_find(configuration_current(), this_node.id);

	Assert(status_is_worker(WORKER_RAFT));
	if (leader[0] != '\0')
		strlcpy(status.last_leader, leader, sizeof(status.last_leader));

	status.cluster_id = this_node.origin.cluster_id;
	status.node_id = this_node.id;
	if (self != NULL)
		strlcpy(status.name, self->name, sizeof(status.name));
	else
		strlcpy(status.name, settings_node_name(), sizeof(status.name));
	status.state = update->state;
	status.learner = (self != NULL && self->role == RAFT_LEARNER);
	status.leader = update->leader;
	status.removed = removed;
	if (removed)
	{
		status.state = RAFT_DETACHED;
		status.leader = 0;
	}
	else if (update->state == RAFT_DETACHED && self == NULL)
	{
		/* catching up, in a past that did not know it yet */
		status.state = RAFT_FOLLOWER;
		status.learner = true;
	}
	status.next_id = configuration_index() <= update->commit_index ?
		configuration_current()->next_id : 0;
	status.term = update->term;
	status.first_index = raft_first_index(node);
	status.start_index = this_node.origin.log_end;
	report_members(node, &status);
	status_publish(&status);
	report_problems(update->leader, removed, now_ms);
}

/*-------------------------------------------------------------------------
 *
 * configuration.c
 *	  The membership in force, with names and addresses.
 *
 * A member that catches up from the beginning of the log walks through every
 * membership the cluster ever had, and needs the address of today's leader all
 * the while.  So an address, once known, is forgotten only when a member that
 * has it is replaced by a newer address.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/configuration.h"

#include "access/xact.h"
#include "base/release.h"
#include "ipc/worker.h"

/* How often a member with older SQL objects checks whether they were updated. */
#define UPDATE_CHECK_MS		100

ThisNode	this_node;

static uint64 current_index;
static Membership current;
static uint64 previous_index;
static Membership previous;

static void
learn_addresses(const Membership *membership)
{
	for (uint32 i = 0; i < membership->n_members; i++)
		transport_set_peer(this_node.transport, membership->members[i].id,
						   membership->members[i].conninfo);
}

uint8
configuration_supported_version(void)
{
	return release_installed() == RELEASE_0_4 ? OLDEST_COMMAND_VERSION : COMMAND_VERSION;
}

static void
read_supported_version(void)
{
	worker_begin("checking the extension version");
	this_node.origin.understands = configuration_supported_version();
	worker_commit();
}

void
configuration_notice_update(uint64 now_ms)
{
	static uint64 checked_ms = 0;

	Assert(status_is_worker(WORKER_RAFT) && !IsTransactionState());
	if (this_node.origin.understands == COMMAND_VERSION || now_ms - checked_ms < UPDATE_CHECK_MS)
		return;
	checked_ms = now_ms;
	read_supported_version();
}

void
configuration_init(const RaftLogContents *contents)
{
	Assert(status_is_worker(WORKER_RAFT) && this_node.transport == NULL);
	Assert(contents->previous_membership_index <= contents->membership_index);
	this_node = (ThisNode) {
		.id = contents->state.node_id,
		.origin = {
			.cluster_id = contents->state.cluster_id,
			.incarnation = contents->state.start,
			.log_end = contents->last_index
		},
		.transport = transport_create()
	};
	read_supported_version();
	current_index = contents->membership_index;
	current = contents->membership;
	previous_index = contents->previous_membership_index;
	previous = contents->previous_membership;
	learn_addresses(&contents->state.base_membership);
	learn_addresses(&current);
}

void
configuration_append(uint64 index, const char *data, uint32 length)
{
	Membership	next;
	const char *problem = membership_decode(data, length, &next);

	Assert(index > current_index);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("membership in log entry " UINT64_FORMAT " is malformed: %s",
						index, problem)));
	previous_index = current_index;
	previous = current;
	current_index = index;
	current = next;
	learn_addresses(&current);
}

void
configuration_truncate(uint64 from)
{
	Assert(from > 0);
	if (current_index < from)
		return;
	if (previous_index >= from)
		elog(ERROR, "truncation of the log from " UINT64_FORMAT
			 " would undo two memberships, " UINT64_FORMAT " and " UINT64_FORMAT,
			 from, previous_index, current_index);
	current_index = previous_index;
	current = previous;
}

Membership *
configuration_current(void)
{
	return &current;
}

uint64
configuration_index(void)
{
	return current_index;
}

const Membership *
configuration_at(uint64 index)
{
	if (index == current_index)
		return &current;
	return index == previous_index ? &previous : NULL;
}

const char *
configuration_name(uint64 id)
{
	Member	   *member = membership_find(&current, id);

	return member == NULL ? "" : member->name;
}

MemberNotes *
configuration_notes(uint64 id)
{
	static MemberNotes all[RAFT_MAX_MEMBERS];
	MemberNotes *unused = NULL;

	Assert(status_is_worker(WORKER_RAFT));
	for (int i = 0; i < lengthof(all); i++)
	{
		if (id != 0 && all[i].id == id)
			return &all[i];
		if (unused == NULL && membership_find(&current, all[i].id) == NULL)
			unused = &all[i];
	}
	if (unused == NULL || membership_find(&current, id) == NULL)
		return NULL;
	*unused = (MemberNotes) {.id = id};
	return unused;
}

void
configuration_heard(const MessageHeader *header, Size length, uint64 now_ms)
{
	MemberNotes *notes = configuration_notes(header->from);

	if (notes == NULL)
		return;
	notes->understands = header->origin.understands;
	notes->flags = header->origin.flags;
	notes->received_bytes += length;
	if ((notes->flags & MESSAGE_AWAITED) != 0)
		notes->awaited_ms = now_ms;
}

/*-------------------------------------------------------------------------
 *
 * forward.c
 *	  Writes on their way from a member to its leader.
 *
 * What a leader remembers of its term is, for each slot of each member, the
 * newest request that it took on.  A slot has one request at a time, with ever
 * higher numbers while its server runs, so whatever is not newer is a
 * repetition, or is not waited for any more.  The clock may have gone back before
 * the server started again, with a higher incarnation (incarnation.h); but the same
 * number is the same request, whichever raft worker sends it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/forward.h"

#include "consensus/ready.h"
#include "protocol/command.h"
#include "consensus/configuration.h"
#include "consensus/group_commit.h"
#include "consensus/proposals.h"
#include "raft/raft.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

/* More slots than members can have are none. */
#define MAX_SLOTS	(RAFT_MAX_MEMBERS * 16384)

typedef struct SlotKey
{
	uint64		origin;
	uint64		slot;			/* no padding in a key */
} SlotKey;

typedef struct SlotEntry
{
	SlotKey		key;
	uint64		incarnation;			/* of the member that sent it */
	uint64		sequence;
} SlotEntry;

static HTAB *taken;				/* NULL: nothing in this term */
static uint64 taken_term;

/* ------------------------------------------------------------------------
 * Sending
 * ------------------------------------------------------------------------
 */

void
forward_send(uint64 leader, uint64 term, uint64 now_ms, LogEntry *batch)
{
	StringInfoData buffer;

	Assert(leader != 0 && leader != this_node.id);
	Assert(ready_term_is_durable());
	if (!proposals_is_due(now_ms))
		return;
	initStringInfo(&buffer);
	for (;;)
	{
		Size		space = Min(transport_space(this_node.transport, leader), GROUP_COMMIT_BYTES);
		uint32		n;
		bool		again;

		if (space == 0)
			return;
		n = proposals_repeat(term, now_ms, RAFT_MAX_BATCH, space, batch);
		again = n > 0;
		if (!again)
			n = proposals_writes(0, RAFT_MAX_BATCH, space, batch);
		if (n == 0)
			return;
		resetStringInfo(&buffer);
		message_encode_forward(&buffer, &this_node.origin, this_node.id, leader, term, batch, n);
		if (!transport_send(this_node.transport, leader, buffer.data, buffer.len))
		{
			if (!again)
				proposals_refused(n);
			return;
		}
		if (!again)
			proposals_forwarded(n, term, now_ms);
	}
}

/* ------------------------------------------------------------------------
 * Receiving
 * ------------------------------------------------------------------------
 */

static void
begin_term(uint64 term)
{
	HASHCTL		control = {
		.keysize = sizeof(SlotKey),
		.entrysize = sizeof(SlotEntry),
		.hcxt = TopMemoryContext
	};

	Assert(term > taken_term);
	if (taken != NULL)
		hash_destroy(taken);
	taken = hash_create("store forwarded requests", 256, &control,
						HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	taken_term = term;
}

/* Tell whether it is newer than all that its slot sent in this term.  Remembers it. */
static bool
is_new(const RequestId *request, uint64 incarnation)
{
	SlotKey		key = {.origin = request->origin, .slot = request->slot};
	SlotEntry  *entry = hash_search(taken, &key, HASH_FIND, NULL);

	if (entry == NULL)
	{
		if (hash_get_num_entries(taken) >= MAX_SLOTS)
			return false;
		entry = hash_search(taken, &key, HASH_ENTER, NULL);
	}
	else if (incarnation < entry->incarnation || request->sequence == entry->sequence ||
			 (incarnation == entry->incarnation && request->sequence < entry->sequence))
		return false;
	entry->incarnation = incarnation;
	entry->sequence = request->sequence;
	return true;
}

void
forward_receive(const Message *message, uint64 term)
{
	Assert(message->header.kind == MESSAGE_FORWARD);
	if (message->term != term)
		return;
	if (taken == NULL || taken_term != term)
		begin_term(term);
	for (uint32 i = 0; i < message->n_entries; i++)
	{
		const LogEntry *entry = &message->entries[i];
		RequestId	request;

		/* what there is no space for may come again */
		if (command_request(entry->data, entry->length, &request) &&
			request.origin == message->header.from &&
			proposals_has_space(entry->length) &&
			is_new(&request, message->header.origin.incarnation))
			proposals_add_forwarded(entry, term);
	}
}

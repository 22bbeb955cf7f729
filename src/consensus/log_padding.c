/*-------------------------------------------------------------------------
 *
 * log_padding.c
 *	  The leader's empty entries up to the reserved index of a large deletion.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/log_padding.h"

#include "ipc/deletion_status.h"
#include "consensus/configuration.h"

/* If no deletion worker has run for so long in all, the apply worker does the work. */
#define WORKER_PATIENCE_MS	5000

/* The least time for which other members are waited for. */
#define MEMBER_PATIENCE_MS	1000

/* Writes queue behind so many empty entries at most. */
#define PADDING_BATCH	256

/* While others write, batches pause, or they would use all CPU time of raft and apply workers. */
#define PADDING_INTERVAL_MS	20

/* What this worker has seen of the pending deletion. */
static struct
{
	uint64		index;
	uint64		first_ms;
	uint64		last_ms;
	uint64		unattended_ms;	/* how long it was DELETION_WANTED */
	uint64		ready_ms;		/* since when it is prepared; 0: it is not */
	uint64		last_index;		/* of the log, with the padding so far */
	uint64		shared_until_ms;	/* until when other writes count as recent */
	uint64		padded;			/* the last entry of the latest batch */
	uint64		next_ms;		/* the earliest time for the next one */
}			seen;

static void
observe(DeletionStatus status, uint64 last_index, uint64 now_ms)
{
	if (seen.index != status.index)
	{
		memset(&seen, 0, sizeof(seen));
		seen.index = status.index;
		seen.first_ms = seen.last_ms = now_ms;
		seen.last_index = last_index;
	}
	if (seen.last_index != last_index)
		seen.shared_until_ms = now_ms + DELETION_NEIGHBOR_MS;
	seen.last_index = last_index;
	if (status.phase == DELETION_WANTED)
		seen.unattended_ms += now_ms - seen.last_ms;
	seen.last_ms = now_ms;
	if (status.phase < DELETION_PREPARED && seen.unattended_ms < WORKER_PATIENCE_MS)
		seen.ready_ms = 0;
	else if (seen.ready_ms == 0)
		seen.ready_ms = now_ms;
}

static bool
waits_for_members(uint64 now_ms)
{
	const Membership *membership = configuration_current();

	Assert(seen.ready_ms >= seen.first_ms);
	if (now_ms >= seen.ready_ms + Max(seen.ready_ms - seen.first_ms, MEMBER_PATIENCE_MS))
		return false;
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		const MemberNotes *notes = configuration_notes(membership->members[i].id);

		if (notes != NULL && (notes->flags & MESSAGE_PREPARING) != 0)
			return true;
	}
	return false;
}

uint32
log_padding_due(const struct raft *node, const struct raft_update *update, uint64 now_ms,
				LogEntry *batch)
{
	DeletionStatus status = deletion_status();
	uint64		last = raft_last_index(node);
	uint32		n;

	if (status.index <= last || update->state != RAFT_LEADER)
		return 0;
	observe(status, last, Max(now_ms, seen.last_ms));
	if (status.index > last + 1 &&
		(seen.ready_ms == 0 || waits_for_members(now_ms) || now_ms < seen.next_ms ||
		 update->commit_index < Min(seen.padded, last)))
		return 0;
	n = (uint32) Min(status.index - last, PADDING_BATCH);
	Assert(n > 0 && n <= RAFT_MAX_BATCH);
	if (batch == NULL)
		return n;
	for (uint32 i = 0; i < n; i++)
		batch[i] = (LogEntry) {.kind = ENTRY_NOOP};
	seen.padded = seen.last_index = last + n;
	seen.next_ms = now_ms < seen.shared_until_ms ? now_ms + PADDING_INTERVAL_MS : 0;
	return n;
}

uint64
log_padding_deadline(uint64 now_ms)
{
	return seen.next_ms > now_ms ? seen.next_ms : 0;
}

uint32
log_padding_room(const struct raft *node)
{
	uint64		index = deletion_status().index;
	uint64		last = raft_last_index(node);

	return index <= last ? RAFT_MAX_BATCH : (uint32) Min(index - last - 1, RAFT_MAX_BATCH);
}

uint8
log_padding_flags(void)
{
	DeletionPhase phase = deletion_status().phase;

	return phase == DELETION_WANTED || phase == DELETION_PREPARING ? MESSAGE_PREPARING : 0;
}

/*-------------------------------------------------------------------------
 *
 * incarnation.c
 *	  The newest incarnation of each other member, and what follows from it.
 *
 * An incarnation is noted once, when it is first heard of, which costs a flush then.
 * What it has applied is written with the next entries of the log, at most once a
 * second.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/incarnation.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "base/compat.h"
#include "ipc/node_status.h"
#include "storage/lmgr.h"
#include "storage/spin.h"
#include "state/table/table_writer.h"
#include "utils/snapmgr.h"

/* Twice the members there can be: at least half of them are of the past. */
#define MAX_INCARNATIONS	(2 * RAFT_MAX_MEMBERS)

/* Columns of store.raft_starts, from 0. */
enum
{
	STARTS_NODE_ID,
	STARTS_START,
	STARTS_LOST_DATA,
	STARTS_APPLIED,
	STARTS_COLUMNS
};

typedef struct MemberIncarnation
{
	uint64		member;			/* 0: unused */
	uint64		incarnation;
	bool		lost_data;
	uint64		applied;		/* what it is known to have had in its log */
	uint64		saved;			/* of that, what the table has */

	/* of its messages, in memory only; bit i of seen: newest - i was here */
	uint64		newest;
	uint64		seen;
} MemberIncarnation;

typedef struct IncarnationsShared
{
	slock_t		mutex;
	MemberIncarnation incarnations[MAX_INCARNATIONS];
} IncarnationsShared;

static IncarnationsShared *shared = NULL;

static void
init_memory(void)
{
	SpinLockInit(&shared->mutex);
}

const SharedMemory incarnation_memory = {
	.name = "store incarnations",
	.address = (void **) &shared,
	.size = sizeof(IncarnationsShared),
	.init = init_memory
};

/* Return the place of a member; -1: none. */
static int
find(uint64 member)
{
	for (int i = 0; i < MAX_INCARNATIONS; i++)
		if (shared->incarnations[i].member == member)
			return i;
	return -1;
}

IncarnationVerdict
incarnation_check(uint64 member, uint64 incarnation, uint64 log_end)
{
	MemberIncarnation known = {0};
	int			place;

	SpinLockAcquire(&shared->mutex);
	place = find(member);
	if (place >= 0)
		known = shared->incarnations[place];
	SpinLockRelease(&shared->mutex);

	/* The incarnation before the one that lost data has lost nothing: say so. */
	if (INCARNATION_COUNT(incarnation) < INCARNATION_COUNT(known.incarnation))
		return INCARNATION_OLDER;
	if (known.lost_data)
		return INCARNATION_LOST_DATA;
	if (incarnation == known.incarnation)
		return INCARNATION_KNOWN;
	if (INCARNATION_COUNT(incarnation) == INCARNATION_COUNT(known.incarnation))
		return INCARNATION_TWIN;
	if (log_end < known.applied)
		return INCARNATION_LOST_DATA;
	return INCARNATION_NEWER;
}

bool
incarnation_is_unheard(uint64 member, uint64 incarnation, uint64 number)
{
	MemberIncarnation *known;
	uint64		bit;
	bool		unheard = true;
	int			place;

	SpinLockAcquire(&shared->mutex);
	place = find(member);
	known = place >= 0 ? &shared->incarnations[place] : NULL;
	if (known == NULL || known->incarnation != incarnation)
		;
	else if (number > known->newest)
	{
		uint64		ahead = number - known->newest;

		known->seen = (ahead < 64 ? known->seen << ahead : 0) | 1;
		known->newest = number;
	}
	else
	{
		bit = known->newest - number < 64 ? UINT64CONST(1) << (known->newest - number) : 0;
		unheard = bit != 0 && (known->seen & bit) == 0;
		known->seen |= bit;
	}
	SpinLockRelease(&shared->mutex);
	return unheard;
}

static void
publish(int place, const MemberIncarnation *noted)
{
	Assert(status_is_worker(WORKER_RAFT));
	Assert(place >= 0 && place < MAX_INCARNATIONS);
	SpinLockAcquire(&shared->mutex);
	shared->incarnations[place] = *noted;
	SpinLockRelease(&shared->mutex);
}

void
incarnation_load(void)
{
	TableReader reader;
	MemberIncarnation incarnations[MAX_INCARNATIONS] = {{0}};
	int			n = 0;

	Assert(status_is_worker(WORKER_RAFT) && IsTransactionState());
	table_reader_open(&reader, table_oid("raft_starts"), NULL);
	while (n < MAX_INCARNATIONS && table_reader_next(&reader, ForwardScanDirection))
	{
		MemberIncarnation *noted = &incarnations[n++];
		const Datum *values = reader.slot->tts_values;

		noted->member = DatumGetInt64(values[STARTS_NODE_ID]);
		noted->incarnation = DatumGetInt64(values[STARTS_START]);
		noted->lost_data = DatumGetBool(values[STARTS_LOST_DATA]);
		noted->applied = noted->saved = DatumGetInt64(values[STARTS_APPLIED]);
	}
	table_reader_close(&reader);

	SpinLockAcquire(&shared->mutex);
	memcpy(shared->incarnations, incarnations, sizeof(incarnations));
	SpinLockRelease(&shared->mutex);
}

/* Write the row of a member; noted NULL: delete it. */
static void
save(uint64 member, const MemberIncarnation *noted)
{
	TableWriter *writer = table_writer_open(table_oid("raft_starts"), RowExclusiveLock);
	Datum		key = Int64GetDatum((int64) member);
	Datum		values[STARTS_COLUMNS];
	bool		isnull[STARTS_COLUMNS] = {false};
	TupleTableSlot *slot;

	Assert(status_is_worker(WORKER_RAFT) && IsTransactionState());
	Assert(noted == NULL || noted->member == member);
	slot = table_writer_find(writer, table_writer_index(writer, "raft_starts_pkey"), &key, isnull);
	if (noted != NULL)
	{
		values[STARTS_NODE_ID] = key;
		values[STARTS_START] = Int64GetDatum((int64) noted->incarnation);
		values[STARTS_LOST_DATA] = BoolGetDatum(noted->lost_data);
		values[STARTS_APPLIED] = Int64GetDatum((int64) noted->applied);
		if (slot != NULL)
			table_writer_update(writer, &slot->tts_tid, values, isnull);
		else
			table_writer_insert(writer, values, isnull);
	}
	else if (slot != NULL)
		table_writer_delete(writer, &slot->tts_tid);
	table_writer_close(writer);
	CommandCounterIncrement();
}

/* Return a place that is free, or that of a member which is one no more. */
static int
make_room(Membership *current)
{
	int			place = find(0);

	for (int i = 0; place < 0 && i < MAX_INCARNATIONS; i++)
	{
		if (membership_find(current, shared->incarnations[i].member) == NULL)
		{
			save(shared->incarnations[i].member, NULL);
			place = i;
		}
	}
	return place;
}

void
incarnation_note(uint64 member, uint64 incarnation, Membership *current)
{
	MemberIncarnation noted = {.member = member, .incarnation = incarnation};
	int			place = find(member);

	Assert(place < 0 ||
		   INCARNATION_COUNT(incarnation) >=
		   INCARNATION_COUNT(shared->incarnations[place].incarnation));
	Assert(place < 0 || !shared->incarnations[place].lost_data);
	if (place >= 0)
		noted.applied = noted.saved = shared->incarnations[place].applied;
	else
		place = make_room(current);
	if (place < 0)
		elog(ERROR, "more members than a cluster can have");
	save(member, &noted);
	publish(place, &noted);
}

void
incarnation_note_loss(uint64 member)
{
	int			place = find(member);
	MemberIncarnation noted;

	if (place < 0)
		return;
	noted = shared->incarnations[place];
	noted.lost_data = true;
	noted.saved = noted.applied;
	save(member, &noted);
	publish(place, &noted);
}

void
incarnation_note_applied(uint64 member, uint64 index)
{
	int			place = find(member);

	Assert(status_is_worker(WORKER_RAFT));
	if (place < 0 || index <= shared->incarnations[place].applied)
		return;
	SpinLockAcquire(&shared->mutex);
	shared->incarnations[place].applied = index;
	SpinLockRelease(&shared->mutex);
}

/* Save it if the table is free: a user's lock must not hold up the log every second. */
void
incarnation_save_applied(void)
{
	bool		locked = false;

	for (int i = 0; i < MAX_INCARNATIONS; i++)
	{
		MemberIncarnation *noted = &shared->incarnations[i];

		if (noted->saved == noted->applied)
			continue;
		Assert(noted->saved < noted->applied);
		if (!locked && !ConditionalLockRelationOid(table_oid("raft_starts"), RowExclusiveLock))
			return;
		locked = true;
		save(noted->member, noted);
		noted->saved = noted->applied;
	}
}

void
incarnation_forget(void)
{
	Assert(status_is_worker(WORKER_RAFT) && IsTransactionState());
	table_truncate("raft_starts");
	SpinLockAcquire(&shared->mutex);
	memset(shared->incarnations, 0, sizeof(shared->incarnations));
	SpinLockRelease(&shared->mutex);
}

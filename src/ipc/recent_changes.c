/*-------------------------------------------------------------------------
 *
 * recent_changes.c
 *	  The latest changes of keys, encoded for watchers.
 *
 * Batches lie in a ring of bytes, whose positions never wrap.  A change is a ChangeHeader and
 * two varlenas, each MAXALIGNed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/recent_changes.h"

#include "common/clock.h"
#include "common/compat.h"
#include "ipc/node_status.h"
#include "utils/memutils.h"

#define RING_BYTES		((Size) 2 * 1024 * 1024)
#define N_BATCHES		256

/* The change feed reads more often than this, even if nothing changes. */
#define READER_MS		10000

typedef struct ChangeHeader
{
	int64		revision;
	bool		deleted;
} ChangeHeader;

typedef struct BatchStart
{
	int64		after;			/* the revision before the batch */
	uint64		position;
} BatchStart;

static struct
{
	pg_atomic_uint64 wanted_until_ms;

	/* protected by the lock */
	uint64		epoch;
	uint64		n_batches;		/* published without a gap */
	int64		revision;		/* after the last of them */
	uint64		end;
	BatchStart	batches[N_BATCHES];
	char		ring[RING_BYTES];
}		   *shared = NULL;
static LWLock *lock = NULL;

const SharedMemory recent_changes_memory = {
	.name = "store recent changes",
	.address = (void **) &shared,
	.size = sizeof(*shared),
	.lock = &lock
};

/* The batch that is being applied. */
static struct
{
	bool		is_discarded;
	uint64		epoch;
	int64		after;
	int64		revision;
	StringInfoData bytes;
}			batch;

void
recent_changes_discard(void)
{
	batch.is_discarded = true;
	batch.bytes.len = 0;
	LWLockAcquire(lock, LW_EXCLUSIVE);
	shared->n_batches = 0;
	LWLockRelease(lock);
}

static void
begin_batch(int64 after)
{
	if (batch.bytes.data == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(&batch.bytes);
		MemoryContextSwitchTo(caller);
	}
	/* The epoch cannot end while the batch has the tables locked. */
	batch.epoch = pg_atomic_read_u64(&progress->epoch);
	batch.after = after;
}

static void
append_key(StringInfo buf, const KeyValue *kv)
{
	int			start = buf->len;

	appendStringInfoSpaces(buf, VARHDRSZ);
	if (kv != NULL)
		response_fields_of_key(buf, kv);
	SET_VARSIZE(buf->data + start, buf->len - start);
	appendStringInfoSpaces(buf, (int) MAXALIGN(buf->len) - buf->len);
}

void
recent_changes_add(int64 after, const KeyValue *kv, const KeyValue *previous)
{
	ChangeHeader header = {kv->mod_revision, kv->version == 0};
	Size		size = kv->value.length + (previous ? previous->value.length : 0);

	if (batch.is_discarded)
		return;

	/* The second change of a key in one revision reports the value before the first. */
	if (batch.bytes.len + size > RING_BYTES / 2 ||
		(previous != NULL && previous->mod_revision == kv->mod_revision) ||
		(batch.bytes.len == 0 && monotonic_ms() > pg_atomic_read_u64(&shared->wanted_until_ms)))
	{
		recent_changes_discard();
		return;
	}
	if (batch.bytes.len == 0)
		begin_batch(after);
	batch.revision = kv->mod_revision;
	appendBinaryStringInfo(&batch.bytes, (char *) &header, sizeof(header));
	append_key(&batch.bytes, kv);
	append_key(&batch.bytes, previous);
}

/* Return how many of the bytes at a position lie before the end of the ring. */
static Size
before_wrap(uint64 position, Size length)
{
	return Min(length, RING_BYTES - position % RING_BYTES);
}

void
recent_changes_publish(void)
{
	Size		length = batch.bytes.len;
	Size		first;

	batch.is_discarded = false;
	batch.bytes.len = 0;
	if (length == 0)
		return;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	Assert(shared->n_batches == 0 || shared->revision == batch.after);
	first = before_wrap(shared->end, length);
	memcpy(shared->ring + shared->end % RING_BYTES, batch.bytes.data, first);
	memcpy(shared->ring, batch.bytes.data + first, length - first);
	shared->batches[shared->n_batches++ % N_BATCHES] = (BatchStart) {batch.after, shared->end};
	shared->end += length;
	shared->revision = batch.revision;
	shared->epoch = batch.epoch;
	LWLockRelease(lock);
}

/* Find where the changes after a revision begin, if they are all still there. */
static bool
find_position(int64 after, uint64 *position)
{
	if (shared->n_batches == 0 || shared->epoch != pg_atomic_read_u64(&progress->epoch))
		return false;
	*position = shared->end;
	if (after == shared->revision)
		return true;
	for (uint64 age = 1; age <= Min(shared->n_batches, N_BATCHES); age++)
	{
		const BatchStart *start = &shared->batches[(shared->n_batches - age) % N_BATCHES];

		*position = start->position;
		if (start->after == after)
			return shared->end - start->position <= RING_BYTES;
	}
	return false;
}

static bytea *
take_key(char **next)
{
	bytea	   *kv = (bytea *) *next;

	*next += MAXALIGN(VARSIZE(kv));
	return VARSIZE(kv) > VARHDRSZ ? kv : NULL;
}

bool
recent_changes_read(int64 after, List **changes)
{
	uint64		position;
	Size		length;
	Size		first;
	char	   *copy;

	pg_atomic_write_u64(&shared->wanted_until_ms, monotonic_ms() + READER_MS);
	LWLockAcquire(lock, LW_SHARED);
	if (!find_position(after, &position))
	{
		LWLockRelease(lock);
		return false;
	}
	length = shared->end - position;
	first = before_wrap(position, length);
	copy = palloc(length);
	memcpy(copy, shared->ring + position % RING_BYTES, first);
	memcpy(copy + first, shared->ring, length - first);
	LWLockRelease(lock);

	*changes = NIL;
	for (char *next = copy; next < copy + length;)
	{
		RecentChange *change = palloc(sizeof(RecentChange));

		change->revision = ((ChangeHeader *) next)->revision;
		change->deleted = ((ChangeHeader *) next)->deleted;
		next += sizeof(ChangeHeader);
		change->kv = take_key(&next);
		change->previous = take_key(&next);
		*changes = lappend(*changes, change);
	}
	return true;
}

/*-------------------------------------------------------------------------
 *
 * raft_queue.c
 *	  The ring through which everything reaches the raft worker.
 *
 * Positions count bytes since server start and never wrap; the offset in the
 * ring is the position modulo its size.  A record lies in one piece: one that
 * would cross the end is preceded by a filler.  Records are multiples of
 * their header's size, so that there is always space for a filler's header.
 *
 *		tail <= taken <= head, head - tail <= size
 *
 * The mutex protects these three.  The kind of a record is written by its
 * producer alone, after the bytes; head moves past a record before it is ready,
 * and a record that is not ready holds up those behind it for the length of a
 * memcpy.  A producer cannot be interrupted in between, except by a crash,
 * which makes a new ring.
 *
 * A request that is told to let the consumer doze must wake it all the same if
 * it was not ready when the consumer came by and something else lies behind it:
 * the consumer woke up for that, and could not get past us.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/raft_queue.h"

#include "base/clock.h"
#include "ipc/node_status.h"
#include "storage/condition_variable.h"
#include "storage/spin.h"

#define RECORD_HEADER	offsetof(QueuedRecord, data)

/* An empty ring starts over from this offset on, so only a backlog takes more memory. */
#define REWIND_BYTES	(256 * 1024)

typedef struct RaftQueue
{
	slock_t		mutex;
	uint64		head;			/* end of the newest record */
	uint64		taken;			/* end of the newest record the consumer saw */
	uint64		tail;			/* start of the oldest record not released */
	ConditionVariable space;
	pg_atomic_uint64 dropped;
	pg_atomic_uint32 wanted;	/* writes that the consumer dozes for; 0: awake */
	uint64		size;			/* of the ring */
	char		ring[FLEXIBLE_ARRAY_MEMBER];	/* MAXALIGNed */
} RaftQueue;

static RaftQueue *queue = NULL;

StaticAssertDecl(RECORD_HEADER == 32 && offsetof(RaftQueue, ring) % MAXIMUM_ALIGNOF == 0,
				 "records have a header of 32 bytes, and their data is aligned");

static Size
record_size(Size length)
{
	return TYPEALIGN(RECORD_HEADER, RECORD_HEADER + length);
}

static QueuedRecord *
record_at(uint64 position)
{
	return (QueuedRecord *) (queue->ring + position % queue->size);
}

static void
init_memory(void)
{
	SpinLockInit(&queue->mutex);
	ConditionVariableInit(&queue->space);
	queue->size = (uint64) store_inbox_size * 1024;
}

const SharedMemory raft_queue_memory = {
	.name = "store raft queue",
	.address = (void **) &queue,
	.size = offsetof(RaftQueue, ring),
	.more_kb = &store_inbox_size,
	.init = init_memory
};

Size
raft_queue_max_length(void)
{
	/* A filler may take as much again, and still it must fit. */
	return queue->size / 2 - RECORD_HEADER;
}

/*
 * Return how full the ring may be made.  Requests leave a quarter to messages,
 * so that no flood of them holds up a heartbeat.
 */
static uint64
limit_of(QueuedKind kind)
{
	return kind == QUEUED_MESSAGE ? queue->size : queue->size - queue->size / 4;
}

/* Reserve space for a record, which then ends at *end; NULL if there is none. */
static QueuedRecord *
reserve(Size size, uint64 limit, uint64 *end)
{
	QueuedRecord *record = NULL;
	uint64		to_end;
	uint64		filler;

	SpinLockAcquire(&queue->mutex);
	to_end = queue->size - queue->head % queue->size;
	filler = (to_end < size) ? to_end : 0;
	if (queue->head + filler + size - queue->tail <= limit)
	{
		if (filler > 0)
		{
			record = record_at(queue->head);
			record->length = (uint32) (filler - RECORD_HEADER);
			record->kind = QUEUED_FILLER;
			queue->head += filler;
		}
		record = record_at(queue->head);
		record->kind = QUEUED_NOTHING;
		queue->head += size;
		*end = queue->head;
	}
	SpinLockRelease(&queue->mutex);
	return record;
}

/* Count one more write.  False if the consumer does not doze, or for just this one. */
static bool
count_down(void)
{
	uint32		wanted = pg_atomic_read_u32(&queue->wanted);

	while (wanted > 0)
	{
		if (pg_atomic_compare_exchange_u32(&queue->wanted, &wanted, wanted - 1))
			return wanted > 1;
	}
	return false;
}

static bool
is_dozed_through(QueuedKind kind)
{
	return kind == QUEUED_WRITE && count_down();
}

/*
 * Tell whether the consumer may sleep on, with this record ready: if it dozes, or if the
 * record can wait; but not if it cannot get past us to what lies behind, or if
 * the ring fills up.  The barrier pairs with that of raft_queue_doze(): we see that it woke
 * up, or it sees our record.
 */
static bool
may_sleep(QueuedKind kind, uint64 end, bool can_wait)
{
	uint64		n_bytes;
	bool		newest;

	pg_memory_barrier();
	if (!is_dozed_through(kind) && !can_wait)
		return false;
	SpinLockAcquire(&queue->mutex);
	n_bytes = queue->head - queue->tail;
	newest = (end == queue->head);
	SpinLockRelease(&queue->mutex);
	return newest && n_bytes < queue->size / 4;
}

static bool
put(QueuedKind kind, const RequestId *request, const char *data, Size length,
	bool can_wait)
{
	QueuedRecord *record;
	uint64		end;

	Assert(length <= raft_queue_max_length());
	record = reserve(record_size(length), limit_of(kind), &end);
	if (record == NULL)
		return false;

	record->length = (uint32) length;
	record->request = request ? *request : (RequestId) {0};
	if (length > 0)
		memcpy(record->data, data, length);
	pg_write_barrier();
	record->kind = kind;

	if (!may_sleep(kind, end, can_wait))
		status_wake(WORKER_RAFT);
	return true;
}

static bool
count_loss(QueuedKind kind, bool done)
{
	if (!done && kind == QUEUED_MESSAGE)
		pg_atomic_fetch_add_u64(&queue->dropped, 1);
	return done;
}

bool
raft_queue_put(QueuedKind kind, const RequestId *request, const char *data, Size length)
{
	return count_loss(kind, put(kind, request, data, length, false));
}

bool
raft_queue_put_by(uint64 deadline, QueuedKind kind, const RequestId *request,
				  const char *data, Size length, bool can_wait)
{
	bool		done;

	while (!(done = put(kind, request, data, length, can_wait)))
	{
		/* it may not know yet of what was put before */
		status_wake(WORKER_RAFT);
		if (!condition_sleep(&queue->space, deadline))
			break;
	}
	ConditionVariableCancelSleep();
	return count_loss(kind, done);
}

void
raft_queue_begin(void)
{
	SpinLockAcquire(&queue->mutex);
	queue->tail = queue->taken;
	SpinLockRelease(&queue->mutex);
	pg_atomic_write_u32(&queue->wanted, 0);
	ConditionVariableBroadcast(&queue->space);
}

void
raft_queue_doze(uint32 n_writes)
{
	static bool dozing = false;
	bool		doze = (n_writes > 0);

	if (!doze && !dozing)
		return;
	dozing = doze;
	pg_atomic_write_u32(&queue->wanted, n_writes);
	pg_memory_barrier();
}

QueuedRecord *
raft_queue_next(void)
{
	for (;;)
	{
		uint64		head;
		QueuedRecord *record;

		SpinLockAcquire(&queue->mutex);
		head = queue->head;
		SpinLockRelease(&queue->mutex);

		if (queue->taken == head)
			return NULL;
		record = record_at(queue->taken);
		if (record->kind == QUEUED_NOTHING)
			return NULL;
		pg_read_barrier();

		SpinLockAcquire(&queue->mutex);
		queue->taken += record_size(record->length);
		SpinLockRelease(&queue->mutex);

		if (record->kind != QUEUED_FILLER)
			return record;
	}
}

void
raft_queue_release(void)
{
	SpinLockAcquire(&queue->mutex);
	if (queue->taken == queue->head && queue->head % queue->size >= REWIND_BYTES)
		queue->taken = queue->head += queue->size - queue->head % queue->size;
	queue->tail = queue->taken;
	SpinLockRelease(&queue->mutex);
	ConditionVariableBroadcast(&queue->space);
}

uint64
raft_queue_dropped(void)
{
	return pg_atomic_read_u64(&queue->dropped);
}

Size
raft_queue_used(void)
{
	Size		used;

	SpinLockAcquire(&queue->mutex);
	used = queue->head - queue->tail;
	SpinLockRelease(&queue->mutex);
	return used;
}

/*-------------------------------------------------------------------------
 *
 * check_status.c
 *	  When the background integrity check runs, and when it last completed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/check_status.h"

#include "base/record_file.h"
#include "port/atomics.h"
#include "storage/spin.h"
#include "utils/timestamp.h"

#define RECORD_FILE "store_last_check"

typedef struct CheckStatus
{
	pg_atomic_uint32 is_requested;
	slock_t		mutex;			/* protects the rest */
	CheckSchedule schedule;
	CheckRecord record;
} CheckStatus;

static CheckStatus *shared = NULL;

static void
init_memory(void)
{
	pg_atomic_init_u32(&shared->is_requested, 0);
	SpinLockInit(&shared->mutex);
	record_file_read(RECORD_FILE, &shared->record, sizeof(CheckRecord));
}

const SharedMemory check_status_memory = {
	.name = "store integrity check",
	.address = (void **) &shared,
	.size = sizeof(CheckStatus),
	.init = init_memory
};

CheckSchedule
check_status_schedule(void)
{
	CheckSchedule schedule;

	SpinLockAcquire(&shared->mutex);
	schedule = shared->schedule;
	SpinLockRelease(&shared->mutex);
	return schedule;
}

void
check_status_set_schedule(const CheckSchedule *schedule)
{
	SpinLockAcquire(&shared->mutex);
	shared->schedule = *schedule;
	SpinLockRelease(&shared->mutex);
}

void
check_status_request(void)
{
	pg_atomic_write_u32(&shared->is_requested, 1);
}

bool
check_status_is_requested(void)
{
	return pg_atomic_read_u32(&shared->is_requested) != 0;
}

void
check_status_take_request(void)
{
	pg_atomic_write_u32(&shared->is_requested, 0);
}

CheckRecord
check_status_record(void)
{
	CheckRecord record;

	SpinLockAcquire(&shared->mutex);
	record = shared->record;
	SpinLockRelease(&shared->mutex);
	return record;
}

void
check_status_complete(int64 duration_ms)
{
	CheckRecord record = {GetCurrentTimestamp(), duration_ms};

	SpinLockAcquire(&shared->mutex);
	shared->record = record;
	SpinLockRelease(&shared->mutex);
	record_file_write(RECORD_FILE, &record, sizeof(record));
}

/*-------------------------------------------------------------------------
 *
 * user_code.c
 *	  Running what users attached to the store's tables.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "state/table/user_code.h"

#include "access/xact.h"
#include "base/clock.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

/* Who waits is charged for a part of that: a busy machine lets everything wait. */
#define WAIT_SHARE	20

static struct
{
	bool		running;
	bool		expired;		/* it was canceled because it takes too long */
	int64		patience_us;
	uint64		begun_us;		/* by processor_us() */
	uint64		begun_ms;		/* by monotonic_ms() */
} code;

static int64
taken_us(void)
{
	return Max((int64) (processor_us() - code.begun_us),
			   (int64) (monotonic_ms() - code.begun_ms) * 1000 / WAIT_SHARE);
}

/* Cancel what runs if it has taken its time, about; else it is asked again later. */
static void
look_at_time(void)
{
	if (taken_us() < code.patience_us / 2)
		return;
	code.expired = true;
	QueryCancelPending = true;
	InterruptPending = true;
	SetLatch(MyLatch);
}

static TimeoutId
timeout_id(void)
{
	static TimeoutId id = MAX_TIMEOUTS;

	if (id == MAX_TIMEOUTS)
		id = RegisterTimeout(USER_TIMEOUT, look_at_time);
	return id;
}

void
user_code_begin(int64 patience_us)
{
	int			patience_ms = (int) Max(patience_us / 1000, 1);

	code.running = true;
	code.expired = false;
	code.patience_us = patience_us;
	code.begun_us = processor_us();
	code.begun_ms = monotonic_ms();
	enable_timeout_every(timeout_id(),
						 TimestampTzPlusMilliseconds(GetCurrentTimestamp(), patience_ms),
						 patience_ms);
}

int64
user_code_end(void)
{
	disable_timeout(timeout_id(), false);
	CHECK_FOR_INTERRUPTS();
	code.running = false;
	return taken_us();
}

/* End the timeout, in the order that leaves no cancel behind for those who come after. */
static void
forget_timeout(ErrorData *error)
{
	if (!code.running)
		return;
	disable_timeout(timeout_id(), false);
	QueryCancelPending = false;
	if (error->sqlerrcode == ERRCODE_QUERY_CANCELED && code.expired)
		error->message = "its functions take too long";
	code.running = false;
}

ErrorData *
user_code_run(Relation table, void (*function) (void *), void *argument)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;
	Oid			user;
	int			security;

	GetUserIdAndSecContext(&user, &security);
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		int			settings = NewGUCNestLevel();

		SetUserIdAndSecContext(table->rd_rel->relowner,
							   security | SECURITY_RESTRICTED_OPERATION);
		function(argument);
		AtEOXact_GUC(false, settings);
		SetUserIdAndSecContext(user, security);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		error = take_error(context);
		forget_timeout(error);
		RollbackAndReleaseCurrentSubTransaction();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return error;
}

bool
user_code_may_succeed(const ErrorData *error)
{
	switch (ERRCODE_TO_CATEGORY(error->sqlerrcode))
	{
		case ERRCODE_INSUFFICIENT_RESOURCES:
		case ERRCODE_OPERATOR_INTERVENTION:
		case ERRCODE_SYSTEM_ERROR:
		case ERRCODE_TRANSACTION_ROLLBACK:
			return true;
		default:
			return false;
	}
}

void
user_code_repeat(ErrorData *error)
{
	uint64		here = pg_atomic_read_u64(&progress->applied_index) + 1;

	if (pg_atomic_exchange_u64(&progress->user_code_failed_at, here) != here)
		ReThrowError(error);
}

/*-------------------------------------------------------------------------
 *
 * token_secret.c
 *	  The secret with which tokens for clients of etcd are signed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/token_secret.h"

#include "base/clock.h"
#include "storage/lwlock.h"

#define ASK_INTERVAL_MS	1000

typedef struct TokenSecret
{
	bool		is_known;
	uint8		bytes[TOKEN_SECRET_SIZE];
	uint64		asked_at;		/* by monotonic_ms() */
} TokenSecret;

static TokenSecret *shared = NULL;
static LWLock *lock = NULL;

const SharedMemory token_secret_memory = {
	.name = "store token secret",
	.address = (void **) &shared,
	.size = sizeof(TokenSecret),
	.lock = &lock
};

bool
token_secret_get(uint8 *secret)
{
	bool		is_known;

	LWLockAcquire(lock, LW_SHARED);
	is_known = shared->is_known;
	memcpy(secret, shared->bytes, TOKEN_SECRET_SIZE);
	LWLockRelease(lock);
	return is_known;
}

void
token_secret_set(const uint8 *secret)
{
	LWLockAcquire(lock, LW_EXCLUSIVE);
	memcpy(shared->bytes, secret, TOKEN_SECRET_SIZE);
	shared->is_known = true;
	LWLockRelease(lock);
}

void
token_secret_make(uint8 *secret)
{
	uint8		made[TOKEN_SECRET_SIZE];

	if (!pg_strong_random(made, sizeof(made)))
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate a random secret")));
	LWLockAcquire(lock, LW_EXCLUSIVE);
	if (!shared->is_known)
		memcpy(shared->bytes, made, sizeof(made));
	shared->is_known = true;
	memcpy(secret, shared->bytes, TOKEN_SECRET_SIZE);
	LWLockRelease(lock);
}

bool
token_secret_is_due(void)
{
	uint64		now = monotonic_ms();
	bool		is_due;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	is_due = shared->asked_at == 0 || now - shared->asked_at >= ASK_INTERVAL_MS;
	if (is_due)
		shared->asked_at = now;
	LWLockRelease(lock);
	return is_due;
}

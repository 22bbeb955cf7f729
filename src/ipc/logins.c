/*-------------------------------------------------------------------------
 *
 * logins.c
 *	  How sessions have logged in, and the requests to the access worker.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/logins.h"

#include "catalog/pg_authid.h"
#include "base/clock.h"
#include "base/compat.h"
#include "common/hashfn.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

typedef struct Requests
{
	pg_atomic_uint64 requested;
	pg_atomic_uint64 served;
	ConditionVariable pass_ended;
	AccessScope scope;			/* protected by the lock of the logins */
} Requests;

static Login *logins = NULL;	/* by process number */
static LWLock *lock = NULL;
static Requests *requests = NULL;
static Login own;

const SharedMemory logins_memory = {
	.name = "store logins",
	.address = (void **) &logins,
	.per_backend = sizeof(Login),
	.lock = &lock
};

static void
init_requests(void)
{
	ConditionVariableInit(&requests->pass_ended);
}

const SharedMemory access_requests_memory = {
	.name = "store access requests",
	.address = (void **) &requests,
	.size = sizeof(Requests),
	.init = init_requests
};

static void
withdraw(int code, Datum arg)
{
	LWLockAcquire(lock, LW_EXCLUSIVE);
	logins[MyProcNumber].pid = 0;
	LWLockRelease(lock);
}

void
login_publish(const Login *login)
{
	Assert(own.pid == 0 && login->pid != 0 && MyProcNumber < MaxBackends);
	own = *login;
	before_shmem_exit(withdraw, (Datum) 0);
	LWLockAcquire(lock, LW_EXCLUSIVE);
	logins[MyProcNumber] = own;
	LWLockRelease(lock);
}

const Login *
login_own(void)
{
	return own.pid != 0 ? &own : NULL;
}

bool
login_read(int number, Login *login)
{
	LWLockAcquire(lock, LW_SHARED);
	*login = logins[number];
	LWLockRelease(lock);
	return login->pid != 0;
}

uint64
login_password_hash(const char *verifier)
{
	if (verifier == NULL)
		return 0;
	return hash_bytes_extended((const unsigned char *) verifier, strlen(verifier), 0) | 1;
}

uint64
login_password_of(const char *role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHNAME, CStringGetDatum(role));
	uint64		hash;
	Datum		verifier;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return 0;
	verifier = SysCacheGetAttr(AUTHNAME, tuple, Anum_pg_authid_rolpassword, &isnull);
	hash = login_password_hash(isnull ? NULL : TextDatumGetCString(verifier));
	ReleaseSysCache(tuple);
	return hash;
}

void
access_scope_add(AccessScope *scope, Bytes role)
{
	if (role.length >= NAMEDATALEN ||
		(scope->role[0] != '\0' && bytes_compare(bytes_from_string(scope->role), role) != 0))
		scope->is_all = true;
	else if (role.length > 0)
		memcpy(scope->role, role.data, role.length);
}

uint64
access_worker_take_requests(AccessScope *scope)
{
	uint64		request;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	*scope = requests->scope;
	requests->scope = (AccessScope) {0};
	request = access_worker_requested();
	LWLockRelease(lock);
	return request;
}

uint64
access_worker_request(AccessScope scope)
{
	uint64		request;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	requests->scope.is_all |= scope.is_all;
	access_scope_add(&requests->scope, bytes_from_string(scope.role));
	request = pg_atomic_add_fetch_u64(&requests->requested, 1);
	LWLockRelease(lock);
	status_wake(status_worker_pid(WORKER_ACCESS) != 0 ? WORKER_ACCESS : WORKER_LAUNCHER);
	return request;
}

uint64
access_worker_requested(void)
{
	return pg_atomic_read_u64(&requests->requested);
}

uint64
access_worker_served(void)
{
	return pg_atomic_read_u64(&requests->served);
}

void
access_worker_set_served(uint64 request)
{
	pg_atomic_write_u64(&requests->served, request);
	ConditionVariableBroadcast(&requests->pass_ended);
}

bool
access_worker_await(uint64 request, uint64 deadline)
{
	bool		is_in_time = true;

	while (is_in_time && access_worker_served() < request)
		is_in_time = condition_sleep(&requests->pass_ended, deadline);
	ConditionVariableCancelSleep();
	return is_in_time;
}

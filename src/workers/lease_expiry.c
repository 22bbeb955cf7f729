/*-------------------------------------------------------------------------
 *
 * lease_expiry.c
 *	  Revocation of expired etcd leases, by the leader's apply worker.
 *
 * ipc/lease_clock.h explains why this is safe for locks.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/worker.h"
#include "workers/lease_expiry.h"

#include "access/xact.h"
#include "base/clock.h"
#include "ipc/lease_clock.h"
#include "state/keys/frozen_keys.h"
#include "state/keys/key_request.h"
#include "state/keys/large_deletion.h"
#include "state/keys/lease_store.h"
#include "state/table/table_writer.h"
#include "utils/snapmgr.h"
#include "workers/housekeeping.h"

/* Between two rounds of expiry, and until a revocation is proposed again. */
#define PAUSE_MS	50
#define RETRY_MS	1000

/*
 * Keep-alives wait during an election, and may have waited for whatever has stalled this
 * worker.  Afterwards they get GRACE_MS to catch up.  A round that is STALL_MS late is a stall.
 */
#define GRACE_MS	1000
#define STALL_MS	250

static uint64 not_before_ms = 0;
static bool in_grace = false;

/* The reserved index of the deletion for which leases were set aside; 0: unknown. */
static uint64 awaited_index = 0;

static void
load_leases(void)
{
	TableReader reader;
	bool		fits = true;

	worker_begin("starting the lease clock");
	table_reader_open(&reader, table_oid("leases"), NULL);
	while (fits && table_reader_next(&reader, ForwardScanDirection))
	{
		const Datum *row = reader.slot->tts_values;
		uint64		ttl_ms = (uint64) DatumGetInt64(row[LEASES_TTL]) * 1000;

		fits = lease_clock_add(DatumGetInt64(row[LEASES_ID]), monotonic_ms() + ttl_ms + GRACE_MS);
	}
	table_reader_close(&reader);
	worker_commit();
	if (fits)
		lease_clock_set_complete();
}

static bool
find_frozen(void *is_frozen, const KeyValue *kv)
{
	*(bool *) is_frozen = large_deletion_freezes_key(kv->key, kv->lease);
	return !*(bool *) is_frozen;
}

/* Propose a revocation, unless it would be refused until a large deletion has ended. */
static bool
propose_expiry(KeyStore *keys, uint64 term, int64 id)
{
	bool		must_wait = large_deletion_freezes_lease(id);
	StringInfoData request;
	Command		command = {.op = COMMAND_KEYS, .key_method = KEY_LEASE_EXPIRE};

	initStringInfo(&request);
	response_number(&request, PB_EXPIRE_ID, id);
	response_number(&request, PB_EXPIRE_GRANTED_AT, lease_store_granted_at(id));
	command.key_request = (Bytes) {request.data, request.len};
	if (!must_wait && large_deletion_wrap(keys, KEY_LEASE_EXPIRE, &command.key_request))
	{
		command.key_method = KEY_SCHEDULE;
		must_wait = large_deletion_index() != 0;
	}
	if (!must_wait && large_deletion_index() != 0)
		key_store_scan_lease(keys, id, find_frozen, &must_wait);
	if (!must_wait)
		(void) housekeeping_propose(&command, term);
	return !must_wait;
}

static void
expire_leases(uint64 term, uint64 now_ms)
{
	int64		ids[LEASE_CLOCK_MAX_EXPIRED];
	int			n = lease_clock_expire(now_ms, now_ms + RETRY_MS, ids);
	KeyStore   *keys;

	if (n == 0)
		return;
	Assert(term != 0 && n <= lengthof(ids));
	worker_begin("revoking expired leases");
	keys = key_store_open(SnapshotSelf, 0, 0);
	for (int i = 0; i < n; i++)
	{
		if (propose_expiry(keys, term, ids[i]))
			continue;

		/* Otherwise enough of these would keep all other leases from expiring. */
		lease_clock_set_aside(ids[i]);
		awaited_index = large_deletion_index();
	}
	key_store_close(keys);
	worker_commit();
}

static uint64
next_round_ms(void)
{
	return Max(lease_clock_next_ms(), not_before_ms);
}

void
lease_expiry_tend(void)
{
	uint64		term = status_leader_term();
	uint64		now_ms;

	Assert(status_is_worker(WORKER_APPLY) && !IsTransactionState());
	lease_clock_set_term(term);
	if (awaited_index == 0 || awaited_index != large_deletion_index())
		lease_clock_take_back();

	/* No lease can be renewed before the first entry of the term, which wakes this worker. */
	if (lease_clock_needs_load() && pg_atomic_read_u64(&progress->applied_term) == term)
		load_leases();

	now_ms = monotonic_ms();
	if (now_ms <= next_round_ms())
		return;

	/* Never twice in a row, or leases would not expire on an overloaded leader. */
	in_grace = !in_grace && now_ms > next_round_ms() + STALL_MS;
	if (!in_grace && status_version() != 0)
		expire_leases(term, now_ms);
	not_before_ms = monotonic_ms() + (in_grace ? GRACE_MS : PAUSE_MS);
}

long
lease_expiry_sleep_ms(void)
{
	return next_round_ms() == NO_DEADLINE ? -1 : deadline_left_ms(next_round_ms() + 1);
}

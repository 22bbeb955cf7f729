/*-------------------------------------------------------------------------
 *
 * init.c
 *	  Module initialization: settings, shared memory, hooks, the launcher.
 *
 * doc/design.md has the way of a write through the rooms.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "membership/bloat.h"
#include "membership/damage_log.h"
#include "ipc/answer_data.h"
#include "ipc/applied_digests.h"
#include "ipc/check_status.h"
#include "ipc/end_session.h"
#include "ipc/endpoint_status.h"
#include "fmgr.h"
#include "hooks.h"
#include "host/host.h"
#include "state/table/checked_scan.h"
#include "transport/socket_passing.h"
#include "ipc/lease_clock.h"
#include "ipc/lease_sightings.h"
#include "ipc/raft_queue.h"
#include "api/view/pending_writes.h"
#include "ipc/listeners.h"
#include "ipc/local_commits.h"
#include "ipc/logins.h"
#include "miscadmin.h"
#include "state/resources/tid_cache.h"
#include "ipc/range_counts.h"
#include "ipc/recent_changes.h"
#include "ipc/recent_events.h"
#include "ipc/read_index.h"
#include "ipc/request.h"
#include "membership/reserved_connections.h"
#include "transport/resolver.h"
#include "ipc/callers.h"
#include "ipc/copy_status.h"
#include "consensus/incarnation.h"
#include "base/stats.h"
#include "ipc/node_status.h"
#include "state/access/row_policy.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "ipc/watchers.h"
#include "workers/worker_start.h"

PG_MODULE_MAGIC;

extern PGDLLEXPORT void _PG_init(void);

static shmem_request_hook_type prev_shmem_request_hook = NULL;
static shmem_startup_hook_type prev_shmem_startup_hook = NULL;

static const SharedMemory *const memory[] = {
	&stats_memory, &progress_memory, &status_memory, &raft_queue_memory, &request_memory,
	&answer_data_memory, &read_index_memory, &applied_digests_memory, &watchers_memory,
	&listeners_memory, &copy_memory, &end_session_memory, &incarnation_memory,
	&reserved_connections_memory, &resolver_memory, &tid_cache_memory, &range_counts_memory,
	&lease_clock_memory, &lease_sightings_memory, &endpoint_memory,
	&recent_events_memory,
	&recent_changes_memory, &callers_memory, &check_status_memory, &damage_log_memory,
	&local_commits_memory, &logins_memory, &access_requests_memory, &bloat_memory
};

static Size
size_of(const SharedMemory *part)
{
	Size		size = add_size(part->size, mul_size(MaxBackends, part->per_backend));

	return part->more_kb == NULL ? size : add_size(size, mul_size(*part->more_kb, 1024));
}

static void
request_shmem(void)
{
	if (prev_shmem_request_hook)
		prev_shmem_request_hook();

	for (int i = 0; i < lengthof(memory); i++)
	{
		RequestAddinShmemSpace(size_of(memory[i]));
		if (memory[i]->lock != NULL)
			RequestNamedLWLockTranche(memory[i]->name, 1);
	}
}

static void
startup_shmem(void)
{
	if (prev_shmem_startup_hook)
		prev_shmem_startup_hook();

	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	for (int i = 0; i < lengthof(memory); i++)
	{
		const SharedMemory *part = memory[i];
		bool		found;

		*part->address = ShmemInitStruct(part->name, size_of(part), &found);
		if (part->lock != NULL)
			*part->lock = &GetNamedLWLockTranche(part->name)->lock;
		if (!found && part->init != NULL)
			part->init();
	}
	LWLockRelease(AddinShmemInitLock);
}

void
_PG_init(void)
{
	if (!process_shared_preload_libraries_in_progress)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("store must be loaded when the server starts"),
				 errhint("Add \"store\" to shared_preload_libraries in postgresql.conf and restart the server.")));

	pending_writes_init();
	settings_define();
	pass_by_init();
	states_policy_init();
	socket_passing_init();
	checked_scan_init();
	hooks_install();
	launcher_register();

	prev_shmem_request_hook = shmem_request_hook;
	shmem_request_hook = request_shmem;
	prev_shmem_startup_hook = shmem_startup_hook;
	shmem_startup_hook = startup_shmem;
}

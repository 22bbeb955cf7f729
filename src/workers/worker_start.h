/*-------------------------------------------------------------------------
 *
 * worker_start.h
 *	  How the background workers begin.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WORKER_START_H
#define STORE_WORKER_START_H

#include "ipc/worker.h"
#include "fmgr.h"

/* Run the workers; found by name by the postmaster. */
extern PGDLLEXPORT void store_launcher_main(Datum arg);
extern PGDLLEXPORT void store_raft_main(Datum arg);
extern PGDLLEXPORT void store_flush_main(Datum arg);
extern PGDLLEXPORT void store_apply_main(Datum arg);
extern PGDLLEXPORT void store_notify_main(Datum arg);
extern PGDLLEXPORT void store_copy_main(Datum arg);
extern PGDLLEXPORT void store_deletion_main(Datum arg);
extern PGDLLEXPORT void store_etcd_main(Datum arg);

/* Register the launcher with the postmaster (_PG_init). */
extern void launcher_register(void);

/* Call worker_connect(), then wait until the extension is there, with its tables in order. */
extern void worker_start(WorkerKind kind, const char *synchronous_commit);

#endif							/* STORE_WORKER_START_H */

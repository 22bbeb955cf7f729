/*-------------------------------------------------------------------------
 *
 * check_worker.h
 *	  The check worker, which looks for damage in the background.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CHECK_WORKER_H
#define STORE_CHECK_WORKER_H

#include "base/store.h"

/* Tell the launcher whether to start it. */
extern bool check_worker_is_due(uint64 now_ms);

extern PGDLLEXPORT void store_check_main(Datum arg);

#endif							/* STORE_CHECK_WORKER_H */

/*-------------------------------------------------------------------------
 *
 * access_worker.h
 *	  When the access worker runs.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ACCESS_WORKER_H
#define STORE_ACCESS_WORKER_H

#include "base/store.h"

/* Tell the launcher whether to start it. */
extern bool access_worker_is_due(void);

/* Tell the apply worker whether this server has, or may have had, any access record. */
extern bool access_worker_has_work(void);

#endif							/* STORE_ACCESS_WORKER_H */

/*-------------------------------------------------------------------------
 *
 * health.h
 *	  The problems of this node.  Both functions need a transaction.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HEALTH_H
#define STORE_HEALTH_H

#include "base/store.h"
#include "ipc/node_status.h"

/* Return the rows of store.problems. */
extern List *health_problems(const StatusReading *reading);

/* Tell whether store.health() would say CRITICAL, without reading the store's tables. */
extern bool health_is_critical(void);

#endif							/* STORE_HEALTH_H */

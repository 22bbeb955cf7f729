/*-------------------------------------------------------------------------
 *
 * history_health.h
 *	  Warnings of store.health() about history that is being lost, quotas and alarms.
 *
 * They describe replicated state, so all members report the same, and they must never make
 * one unready.  Each function returns a problem or NULL, and waits for no lock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_HEALTH_H
#define STORE_HISTORY_HEALTH_H

#include "base/store.h"
#include "base/problem.h"

/* Name the mirrors that have stalled, or whose checkpoint is unreadable. */
extern Problem *history_health_mirrors(void);

/* Name the retention rules that are not met. */
extern Problem *history_health_retention(void);

/* Name the quotas that are full or nearly full. */
extern Problem *history_health_quotas(void);

/* Name an etcd alarm that a client has raised. */
extern Problem *history_health_alarm(void);

#endif							/* STORE_HISTORY_HEALTH_H */

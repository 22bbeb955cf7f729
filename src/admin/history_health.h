/*-------------------------------------------------------------------------
 *
 * history_health.h
 *	  Warnings of store.health() about history that is being lost, and about quotas.
 *
 * They describe replicated state, so all members report the same, and they must never make
 * one unready.  Each function returns a message or NULL, and waits for no lock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HISTORY_HEALTH_H
#define STORE_HISTORY_HEALTH_H

#include "common/store.h"

/* Name the mirrors that have stalled, or whose checkpoint is unreadable. */
extern const char *history_health_mirrors(void);

/* Name the retention rules that are not met. */
extern const char *history_health_retention(void);

/* Name the quotas that are nearly full. */
extern const char *history_health_quotas(void);

#endif							/* STORE_HISTORY_HEALTH_H */

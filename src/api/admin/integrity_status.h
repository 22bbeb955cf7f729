/*-------------------------------------------------------------------------
 *
 * integrity_status.h
 *	  What store.health() says about the integrity check.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_INTEGRITY_STATUS_H
#define STORE_INTEGRITY_STATUS_H

#include "base/problem.h"

/* Return warnings about damage that could go unnoticed. */
extern List *integrity_status_problems(void);

#endif							/* STORE_INTEGRITY_STATUS_H */

/*-------------------------------------------------------------------------
 *
 * member_check.h
 *	  Find what will break next, for store.problems.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MEMBER_CHECK_H
#define STORE_MEMBER_CHECK_H

#include "base/store.h"

/* Drop all findings. */
extern void member_check_forget(void);

/* Run the check, publish the findings and schedule the next run.  Needs a transaction. */
extern void member_check_run(void);

#endif							/* STORE_MEMBER_CHECK_H */

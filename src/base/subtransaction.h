/*-------------------------------------------------------------------------
 *
 * subtransaction.h
 *	  Reading tables without keeping locks.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SUBTRANSACTION_H
#define STORE_SUBTRANSACTION_H

#include "base/store.h"

/*
 * Run a function in a subtransaction that is always rolled back, which releases its locks and
 * restores the role and the settings.  Returns the error that it raised, or NULL.
 */
extern ErrorData *subtransaction_inspect(void (*function) (void *), void *argument);

#endif							/* STORE_SUBTRANSACTION_H */

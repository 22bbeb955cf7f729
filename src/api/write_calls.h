/*-------------------------------------------------------------------------
 *
 * write_calls.h
 *	  Recognizes calls of functions whose effect ROLLBACK does not undo.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WRITE_CALLS_H
#define STORE_WRITE_CALLS_H

#include "common/store.h"
#include "nodes/nodes.h"

/*
 * Tell whether a function writes.  Besides the store's own, that is every PARALLEL UNSAFE function
 * that returns store.result, which is how a wrapper declares itself.
 */
extern bool write_call_is(Oid function);

/* Tell whether an expression or a Query calls such a function.  Plans are not searched. */
extern bool write_call_exists(Node *node);

#endif							/* STORE_WRITE_CALLS_H */

/*-------------------------------------------------------------------------
 *
 * pending_writes.h
 *	  The writes that a transaction has made through store.writable_resources.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PENDING_WRITES_H
#define STORE_PENDING_WRITES_H

#include "common/store.h"
#include "nodes/pg_list.h"
#include "resource/rules.h"

/* What a write leaves under a key, if the transaction commits. */
typedef struct PendingState
{
	ResourceKey key;
	CommandId	statement;		/* that wrote it; only later ones see it */

	/*
	 * Without an object, it was deleted.  The versions and the uid are those that were read, or 0
	 * if this transaction has created the object.
	 */
	StoredObject stored;
} PendingState;

/*
 * Add a part to the store transaction that COMMIT will propose.  after is NULL for a comparison.
 * The arguments are copied.  Raises 54000 if the transaction would be too large.
 */
extern void pending_writes_add(const Command *part, const StoredObject *after);

/* Return the newest state of a key, or NULL if it has not been written. */
extern const PendingState *pending_writes_find(const ResourceKey *key);

/* Return, for each key, the newest PendingState that the active snapshot sees. */
extern List *pending_writes_visible(void);

#endif							/* STORE_PENDING_WRITES_H */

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

#include "base/store.h"
#include "nodes/pg_list.h"
#include "kube/rules.h"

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

typedef enum PendingKind
{
	PENDING_WRITE,
	PENDING_UPSERT,				/* a create with ON CONFLICT */
	PENDING_CHECK,				/* a comparison */
	PENDING_LOCK,				/* the same, needed only if the transaction writes something */
	PENDING_NOTHING				/* the deletion of an object that this transaction has created */
} PendingKind;

typedef struct PendingWrite
{
	PendingKind kind;
	Command		command;
	StoredObject base;			/* to which the command applies; no object: nothing */
	bool		replaces;		/* it includes the effect of the previous write of its key */
	PendingState state;			/* of a write */
} PendingWrite;

/*
 * Add a copy of a write to the store transaction that COMMIT will propose.  The key and statement
 * of its state are set here.  Raises 54000 if the transaction would be too large.
 */
extern void pending_writes_add(const PendingWrite *write);

/* Add the condition that an object keeps a version, unless an earlier write implies it. */
extern void pending_writes_compare(PendingKind kind, const ResourceKey *key, int64 version);

/* Return the newest write of a key, not counting comparisons, or NULL. */
extern const PendingWrite *pending_writes_find(const ResourceKey *key);

/* Tell whether the current statement has written a key, even if that changed nothing. */
extern bool pending_writes_has_row(const ResourceKey *key);

/* Return the newest PendingState that the active snapshot sees of each key, or of one name. */
extern List *pending_writes_visible(const char *name);

extern bool pending_writes_exist(void);
extern bool pending_writes_are_committed(void);

/* Tell whether one more write would exceed the limits of store.txn(). */
extern bool pending_writes_are_many(const Command *write);

/*
 * Commit the writes now, because the transaction is about to end.  After a conflict, this raises
 * the error or, if may_repeat, discards the writes and returns false.
 */
extern bool pending_writes_commit(bool may_repeat);

/* After that, return the stored state of an object; NULL if it was not written or is deleted. */
extern const StoredObject *pending_writes_committed(const ResourceKey *key);

/* Define store.committed_version. */
extern void pending_writes_init(void);

#endif							/* STORE_PENDING_WRITES_H */

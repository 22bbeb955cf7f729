/*-------------------------------------------------------------------------
 *
 * pending_writes.c
 *	  The writes that a transaction has made through store.writable_resources.
 *
 * They stay in this session's memory, in their order, already validated and encoded.
 * Rolling back a savepoint cuts off the end of the list.  COMMIT proposes all of them as
 * one store transaction, just before the local commit record is written, so that a
 * conflict still aborts the local transaction.  The reverse is impossible: if the local
 * commit fails afterwards, the store's writes stay.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/pending_writes.h"

#include "access/xact.h"
#include "api/api.h"
#include "api/write.h"
#include "resource/resource.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

typedef struct PendingWrite
{
	PendingState state;
	bool		is_compare;
	SubTransactionId savepoint;
	struct PendingWrite *previous;	/* the earlier write of the same key */
	struct PendingWrite *next;
	StringInfoData part;		/* encoded */
	Size		total_size;		/* of the parts up to this one */
} PendingWrite;

/* These are allocated in TopTransactionContext. */
static List *writes = NIL;

/* The index of the store transaction, from its commit until the local one. */
static uint64 committed_index = 0;

/* ------------------------------------------------------------------------
 * The end of the transaction
 * ------------------------------------------------------------------------
 */

/* Comparisons come first in a store transaction.  Return the number of parts. */
static uint32
append_parts(StringInfo bytes, bool compares)
{
	uint32		n_parts = 0;

	foreach_ptr(PendingWrite, write, writes)
	{
		if (write->is_compare != compares)
			continue;
		appendBinaryStringInfo(bytes, write->part.data, write->part.len);
		n_parts++;
	}
	return n_parts;
}

static void
commit_writes(void)
{
	Command		command = {
		.op = COMMAND_TXN,
		.key = {.api_group = "", .version = "", .kind = "", .name = ""}
	};
	StringInfoData bytes;
	Answer		answer;
	bool		has_conflict;

	api_check_member("COMMIT");
	initStringInfo(&bytes);
	command.parts.n_compares = append_parts(&bytes, true);
	command.parts.n_success = append_parts(&bytes, false);
	command.parts.data = bytes.data;
	command.parts.length = bytes.len;

	PushActiveSnapshot(GetTransactionSnapshot());
	has_conflict = !api_propose(&command, &answer);
	PopActiveSnapshot();
	if (!has_conflict)
		request_check_write(&answer);
	if (has_conflict || answer.op == OUTCOME_TXN_FAILURE)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not commit due to a concurrent write%s%s",
						has_conflict ? ": " : "", has_conflict ? answer.data : ""),
				 errdetail("An object has changed since this transaction read it. Nothing was written."),
				 errhint("Repeat the transaction.")));
	committed_index = answer.index;
}

static void
end_transaction(XactEvent event, void *argument)
{
	if (writes == NIL)
		return;
	switch (event)
	{
		case XACT_EVENT_PRE_COMMIT:
			commit_writes();
			return;
		case XACT_EVENT_PRE_PREPARE:
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot PREPARE a transaction that has written store.writable_resources"),
					 errdetail("The store cannot promise that these writes will commit later."),
					 errhint("Use COMMIT.")));
			return;
		case XACT_EVENT_ABORT:
			if (committed_index != 0)
				ereport(WARNING,
						(errmsg("the writes to store.writable_resources were committed, and the rest of the transaction was not"),
						 errdetail("Their resource version is " UINT64_FORMAT ".", committed_index)));
			break;
		default:
			break;
	}
	writes = NIL;
	committed_index = 0;
}

/* A subtransaction has a higher ID than every one that began before it. */
static void
end_savepoint(SubXactEvent event, SubTransactionId ending, SubTransactionId parent, void *argument)
{
	while (event == SUBXACT_EVENT_ABORT_SUB && writes != NIL)
	{
		PendingWrite *write = llast(writes);

		if (write->savepoint < ending)
			break;
		if (write->previous != NULL)
			write->previous->next = NULL;
		writes = list_delete_last(writes);
		if (write->state.stored.object != NULL)
			pfree(write->state.stored.object);
		pfree(write->part.data);
		pfree(write);
	}
}

/* ------------------------------------------------------------------------
 * Collecting
 * ------------------------------------------------------------------------
 */

static PendingWrite *
find_write(const ResourceKey *key)
{
	for (int i = list_length(writes) - 1; i >= 0; i--)
	{
		PendingWrite *write = list_nth(writes, i);

		if (!write->is_compare && strcmp(write->state.key.name, key->name) == 0 &&
			key_equals(&write->state.key, key))
			return write;
	}
	return NULL;
}

void
pending_writes_add(const Command *part, const StoredObject *after)
{
	static bool is_registered = false;
	PendingWrite added = {
		.is_compare = after == NULL,
		.state.statement = GetActiveSnapshot()->curcid,
		.savepoint = GetCurrentSubTransactionId()
	};
	const PendingWrite *last = writes != NIL ? llast(writes) : NULL;
	PendingWrite *write;
	MemoryContext caller;
	Command		decoded;

	Assert(added.is_compare == (part->op == COMMAND_COMPARE));
	if (!is_registered)
	{
		RegisterXactCallback(end_transaction, NULL);
		RegisterSubXactCallback(end_savepoint, NULL);
		is_registered = true;
	}
	(void) GetCurrentCommandId(true);	/* so that the next statement gets another */
	initStringInfo(&added.part);
	txn_append(&added.part, part);
	added.total_size = (last != NULL ? last->total_size : 0) + added.part.len;
	api_check_txn_size(&(TxnParts) {.n_success = list_length(writes) + 1,
					   .length = added.total_size});

	caller = MemoryContextSwitchTo(TopTransactionContext);
	write = memcpy(palloc(sizeof(added)), &added, sizeof(added));
	write->part.data = memcpy(palloc(added.part.len), added.part.data, added.part.len);

	/* The key then points into the encoded part. */
	(void) txn_next(&(Command) {.parts = {.data = write->part.data, .length = write->part.len}},
					&(Size) {0}, &decoded);
	write->state.key = decoded.key;
	if (after != NULL)
	{
		write->state.stored = *after;
		if (after->object != NULL)
			write->state.stored.object = DatumGetJsonbPCopy(JsonbPGetDatum(after->object));
		write->previous = find_write(&part->key);
	}
	writes = lappend(writes, write);
	if (write->previous != NULL)
		write->previous->next = write;
	MemoryContextSwitchTo(caller);
}

const PendingState *
pending_writes_find(const ResourceKey *key)
{
	PendingWrite *write = find_write(key);

	return write != NULL ? &write->state : NULL;
}

static bool
is_visible(const PendingWrite *write)
{
	return write->state.statement < GetActiveSnapshot()->curcid;
}

List *
pending_writes_visible(void)
{
	List	   *states = NIL;

	foreach_ptr(PendingWrite, write, writes)
	{
		if (!write->is_compare && is_visible(write) &&
			(write->next == NULL || !is_visible(write->next)))
			states = lappend(states, &write->state);
	}
	return states;
}

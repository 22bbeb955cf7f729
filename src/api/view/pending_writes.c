/*-------------------------------------------------------------------------
 *
 * pending_writes.c
 *	  The writes that a transaction has made through store.writable_resources.
 *
 * They stay in this session's memory, in their order and already validated.  A write can
 * replace the previous one of its key, which stays in the list for savepoints and cursors.
 * Rolling back a savepoint cuts off the end of the list.
 *
 * COMMIT proposes the writes as one store transaction, just before the local commit record is
 * written, so that a conflict still aborts the local transaction.  The reverse is impossible:
 * if the local commit fails afterwards, the store's writes stay.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/view/pending_writes.h"

#include "access/xact.h"
#include "api/write/admission.h"
#include "api/api.h"
#include "api/write/write.h"
#include "base/compat.h"
#include "ipc/local_commits.h"
#include "kube/resource.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

/* Nothing here needs Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/libpq.h"

#define COMMITTED_VERSION	"store.committed_version"

/* The memory for all versions, including those that were replaced. */
#define MAX_KEPT_MB		1024

/* The bytes that a command counts besides its parts. */
#define TXN_OVERHEAD	64

typedef struct Entry
{
	PendingWrite write;
	SubTransactionId savepoint;
	struct Entry *previous;		/* of the same key */
	struct Entry *next;
	char	   *encoded;		/* the command points into it */
	int			length;			/* 0: it is no part of the store transaction */
	StoredObject committed;

	/* Of the whole list, up to this entry. */
	int			n_parts;
	Size		part_bytes;
	Size		kept_bytes;
} Entry;

typedef struct KeyEntry
{
	ResourceKey key;			/* points into the oldest entry */
	Entry	   *newest;
	CommandId	unchanged_by;	/* the last statement that wrote it without a change */
} KeyEntry;

static struct
{
	MemoryContext memory;		/* a child of TopTransactionContext, or NULL */
	List	   *entries;
	HTAB	   *keys;
	uint64		index;			/* of the store transaction, once that has committed */
}			pending;

/* The index of this session's last store transaction. */
static uint64 committed_version = 0;

/* ------------------------------------------------------------------------
 * The list
 * ------------------------------------------------------------------------
 */

static uint32
hash_key(const void *key, Size size)
{
	return (uint32) key_hash(key, 0);
}

static int
match_key(const void *a, const void *b, Size size)
{
	return !key_equals(a, b);
}

static bool
is_comparison(const Entry *entry)
{
	return entry->write.kind == PENDING_CHECK || entry->write.kind == PENDING_LOCK;
}

/* A write that replaces another one has the same base. */
static bool
shares_base(const Entry *entry)
{
	return entry->write.replaces && !is_comparison(entry->previous);
}

static KeyEntry *
find_key(const ResourceKey *key)
{
	return pending.keys != NULL ? hash_search(pending.keys, key, HASH_FIND, NULL) : NULL;
}

static Entry *
find_newest(const ResourceKey *key)
{
	KeyEntry   *found = find_key(key);

	return found != NULL ? found->newest : NULL;
}

static void
discard_all(void)
{
	if (pending.memory != NULL)
		MemoryContextDelete(pending.memory);
	memset(&pending, 0, sizeof(pending));
}

static void
discard_last(void)
{
	Entry	   *entry = llast(pending.entries);
	KeyEntry   *of_key = hash_search(pending.keys, &entry->write.state.key,
									 entry->previous ? HASH_FIND : HASH_REMOVE, NULL);

	if (entry->previous != NULL)
	{
		entry->previous->next = NULL;
		of_key->newest = entry->previous;
	}
	pending.entries = list_delete_last(pending.entries);
	if (entry->write.state.stored.object != NULL)
		pfree(entry->write.state.stored.object);
	if (entry->write.base.object != NULL && !shares_base(entry))
		pfree(entry->write.base.object);
	pfree(entry->encoded);
	pfree(entry);
}

/* ------------------------------------------------------------------------
 * The end of the transaction
 * ------------------------------------------------------------------------
 */

/* Return the entries that make up the store transaction, each in the place of those it replaces. */
static List *
list_parts(bool comparisons)
{
	List	   *parts = NIL;

	foreach_ptr(Entry, entry, pending.entries)
	{
		Entry	   *last = entry;

		if (entry->write.replaces)
			continue;
		while (last->next != NULL && last->next->write.replaces)
			last = last->next;
		if (last->length > 0 && is_comparison(last) == comparisons)
			parts = lappend(parts, last);
	}
	return parts;
}

static void
append_parts(StringInfo bytes, List *parts, TimestampTz now)
{
	foreach_ptr(Entry, entry, parts)
	{
		Command		part = entry->write.command;

		if (part.has_ttl)
			part.ttl = Max(entry->write.state.stored.expires_at - now, 1);
		txn_append(bytes, &part);
	}
}

/* Row locks that protect no write end with the transaction. */
static bool
is_needed(List *comparisons, List *writes)
{
	foreach_ptr(Entry, entry, comparisons)
	{
		if (entry->write.kind == PENDING_CHECK)
			return true;
	}
	return writes != NIL ||
		(comparisons != NIL && TransactionIdIsValid(GetTopTransactionIdIfAny()));
}

/* An upsert that has lost a race can succeed next time, and a plain INSERT cannot. */
static bool
is_duplicate(const Answer *answer, List *writes)
{
	foreach_ptr(Entry, entry, writes)
	{
		if (entry->write.kind == PENDING_UPSERT)
			return false;
	}
	return answer->kind == ANSWER_REFUSED && answer->sqlstate == ERRCODE_UNIQUE_VIOLATION;
}

pg_noreturn static void
raise_conflict(const Answer *answer, List *writes)
{
	bool		is_refused = answer->kind == ANSWER_REFUSED;

	if (is_duplicate(answer, writes))
		ereport(ERROR,
				(errcode(ERRCODE_UNIQUE_VIOLATION),
				 errmsg("%s", answer->data),
				 errdetail("A concurrent transaction has created it. Nothing was written.")));
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not commit due to a concurrent write%s%s",
					is_refused ? ": " : "", is_refused ? answer->data : ""),
			 errdetail("An object has changed since this transaction read it. Nothing was written."),
			 errhint("Repeat the transaction.")));
}

/* Return false after a conflict. */
static bool
propose(List *comparisons, List *writes, Answer *answer)
{
	Command		command = {
		.op = COMMAND_TXN,
		.key = {.api_group = "", .version = "", .kind = "", .name = ""},
		.time = GetCurrentTimestamp()
	};
	StringInfoData bytes;
	bool		has_conflict;

	api_check_member("COMMIT");
	initStringInfo(&bytes);
	append_parts(&bytes, comparisons, command.time);
	append_parts(&bytes, writes, command.time);
	command.parts = (TxnParts) {
		list_length(comparisons), list_length(writes), 0, bytes.len, bytes.data
	};

	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		local_commit_begin();
	PushActiveSnapshot(GetTransactionSnapshot());
	has_conflict = !api_propose(&command, answer) ||
		(answer->kind == ANSWER_REFUSED && answer->sqlstate == ERRCODE_STORE_NOT_FOUND);
	PopActiveSnapshot();
	if (has_conflict)
		return false;
	request_check_write(answer);
	if (answer->op == OUTCOME_TXN_FAILURE)
		return false;
	pending.index = answer->index;
	local_commit_set_index(answer->index);
	return true;
}

/* The results are in the order of the writes. */
static void
read_results(List *writes, Jsonb *results)
{
	for (int i = 0; i < list_length(writes); i++)
	{
		Entry	   *entry = list_nth(writes, i);
		const StoredObject *expected = &entry->write.state.stored;
		JsonbValue *result = getIthJsonbValueFromContainer(&results->root, i);
		JsonbValue *object = getKeyJsonValueFromContainer(result->val.binary.data, "object",
														  strlen("object"), NULL);

		if (expected->object == NULL)
			continue;
		admission_read_stamps(JsonbValueToJsonb(object), &entry->committed);
		entry->committed.create_revision = expected->resource_version != 0 ?
			expected->create_revision : (int64) pending.index;
		entry->committed.expires = expected->expires;
		entry->committed.expires_at = expected->expires_at;
	}
}

static bool
commit_writes(bool may_repeat, bool with_results)
{
	MemoryContext caller = MemoryContextSwitchTo(pending.memory);
	List	   *comparisons = list_parts(true);
	List	   *writes = list_parts(false);
	Answer		answer = {0};
	bool		is_done = !is_needed(comparisons, writes) || propose(comparisons, writes, &answer);

	if (!is_done && !may_repeat)
		raise_conflict(&answer, writes);
	if (with_results && pending.index != 0)
		read_results(writes, (Jsonb *) answer.data);
	MemoryContextSwitchTo(caller);
	if (!is_done)
		discard_all();
	return is_done;
}

bool
pending_writes_commit(bool may_repeat)
{
	Assert(pending.index == 0 && !TransactionIdIsValid(GetTopTransactionIdIfAny()));
	return pending.entries == NIL || commit_writes(may_repeat, true);
}

static const char *
show_committed_version(void)
{
	return committed_version != 0 ? psprintf(UINT64_FORMAT, committed_version) : "";
}

/*
 * Behind a pooler, the client's next query can reach another session.  So send the version with
 * the commit.  GUC_REPORT would send it to all sessions of the server when they begin.  This must
 * not wait for the client, because the transaction still has its locks and cannot be canceled.
 */
static void
report_version(void)
{
	char		message[sizeof(COMMITTED_VERSION) + MAXINT8LEN + 1] = COMMITTED_VERSION;
	int			n_digits = pg_ulltoa_n(pending.index, message + sizeof(COMMITTED_VERSION));

	committed_version = pending.index;
	if (whereToSendOutput == DestRemote)
		pq_putmessage_noblock('S', message, sizeof(COMMITTED_VERSION) + n_digits + 1);
}

static void
end_transaction(XactEvent event, void *argument)
{
	if (pending.memory == NULL)
		return;
	switch (event)
	{
		case XACT_EVENT_PRE_COMMIT:
			if (pending.index == 0)
				(void) commit_writes(false, false);
			return;
		case XACT_EVENT_PRE_PREPARE:
			if (pending.entries != NIL)
				ereport(ERROR,
						(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						 errmsg("cannot PREPARE a transaction that has written store.writable_resources"),
						 errdetail("The store cannot promise that these writes will commit later."),
						 errhint("Use COMMIT.")));
			return;
		case XACT_EVENT_ABORT:
			local_commit_end();
			if (pending.index != 0)
				ereport(WARNING,
						(errmsg("the writes to store.writable_resources were committed, and the rest of the transaction was not"),
						 errdetail("Their resource version is " UINT64_FORMAT ".", pending.index)));
			break;
		default:
			/* Other sessions see the transaction's rows by now. */
			local_commit_end();
			if (pending.index != 0)
				report_version();
			break;
	}
	memset(&pending, 0, sizeof(pending));
}

/* A subtransaction has a higher ID than every one that began before it. */
static void
end_savepoint(SubXactEvent event, SubTransactionId ending, SubTransactionId parent, void *argument)
{
	while (event == SUBXACT_EVENT_ABORT_SUB && pending.entries != NIL &&
		   ((Entry *) llast(pending.entries))->savepoint >= ending)
		discard_last();
}

void
pending_writes_init(void)
{
	static char *unused;

	DefineCustomStringVariable(COMMITTED_VERSION,
							   "Revision of this session's last commit to store.writable_resources.",
							   NULL,
							   &unused,
							   "",
							   PGC_INTERNAL, GUC_DISALLOW_IN_FILE,
							   NULL, NULL, show_committed_version);
}

/* ------------------------------------------------------------------------
 * Collecting
 * ------------------------------------------------------------------------
 */

static void
begin_list(void)
{
	static bool is_registered = false;
	HASHCTL		control = {
		.keysize = sizeof(ResourceKey), .entrysize = sizeof(KeyEntry),
		.hash = hash_key, .match = match_key
	};

	if (!is_registered)
	{
		RegisterXactCallback(end_transaction, NULL);
		RegisterSubXactCallback(end_savepoint, NULL);
		is_registered = true;
	}
	control.hcxt = AllocSetContextCreate(TopTransactionContext, "store pending writes",
										 ALLOCSET_DEFAULT_SIZES);
	pending.keys = hash_create("store pending keys", 16, &control,
							   HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
	pending.memory = control.hcxt;
}

static void
check_size(const Entry *entry)
{
	const char *detail;

	if (entry->n_parts > LARGE_TXN_MAX_PARTS)
		detail = psprintf("It must not write or lock more than %d objects.", LARGE_TXN_MAX_PARTS);
	else if (entry->part_bytes + TXN_OVERHEAD > LARGE_TXN_MAX_BYTES)
		detail = psprintf("Its objects must not take more than %d bytes together.",
						  LARGE_TXN_MAX_BYTES);
	else if (entry->kept_bytes > (Size) MAX_KEPT_MB * 1024 * 1024)
		detail = psprintf("The versions that it has written take more than %d MB.", MAX_KEPT_MB);
	else
		return;
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("transaction is too large"),
			 errdetail("%s", detail),
			 errhint("Split it into several transactions.")));
}

static Jsonb *
keep_object(Jsonb *object, Entry *entry)
{
	if (object == NULL)
		return NULL;
	entry->kept_bytes += VARSIZE(object);
	return DatumGetJsonbPCopy(JsonbPGetDatum(object));
}

static void
count_entry(Entry *entry)
{
	const Entry *last = pending.entries != NIL ? llast(pending.entries) : &(Entry) {0};
	int			replaced = entry->write.replaces ? entry->previous->length : 0;

	entry->n_parts = last->n_parts + (entry->length > 0) - (replaced > 0);
	entry->part_bytes = last->part_bytes + entry->length - replaced;
	entry->kept_bytes = last->kept_bytes + sizeof(Entry) + entry->length;
}

void
pending_writes_add(const PendingWrite *write)
{
	Entry		added = {
		.write = *write,
		.savepoint = GetCurrentSubTransactionId(),
		.previous = find_newest(&write->command.key)
	};
	StringInfoData part;
	MemoryContext caller;
	KeyEntry   *of_key;
	Entry	   *entry;

	Assert(!write->replaces || added.previous != NULL);
	if (pending.index != 0)
		elog(ERROR, "the store transaction has already committed");
	if (pending.memory == NULL)
		begin_list();
	(void) GetCurrentCommandId(true);	/* so that the next statement gets another */
	initStringInfo(&part);
	txn_append(&part, &write->command);
	added.length = write->kind == PENDING_NOTHING ? 0 : part.len;

	/* The write's precondition makes an equal comparison redundant. */
	if (added.previous != NULL && is_comparison(added.previous) && write->command.has_expected &&
		write->command.expected == added.previous->write.command.expected)
		added.write.replaces = true;
	count_entry(&added);
	check_size(&added);

	caller = MemoryContextSwitchTo(pending.memory);
	entry = memcpy(palloc(sizeof(Entry)), &added, sizeof(Entry));
	entry->encoded = memcpy(palloc(part.len), part.data, part.len);
	(void) txn_next(&(Command) {.parts = {.data = entry->encoded, .length = part.len}},
					&(Size) {0}, &entry->write.command);
	entry->write.state.key = entry->write.command.key;
	entry->write.state.statement = GetActiveSnapshot()->curcid;
	entry->write.state.stored.object = keep_object(write->state.stored.object, entry);
	if (shares_base(entry))
		entry->write.base = entry->previous->write.base;
	else
		entry->write.base.object = keep_object(write->base.object, entry);

	pending.entries = lappend(pending.entries, entry);
	of_key = hash_search(pending.keys, &entry->write.state.key, HASH_ENTER, NULL);
	of_key->newest = entry;
	if (entry->previous != NULL)
		entry->previous->next = entry;
	else
		of_key->unchanged_by = InvalidCommandId;
	MemoryContextSwitchTo(caller);
}

void
pending_writes_compare(PendingKind kind, const ResourceKey *key, int64 version)
{
	const Entry *newest = find_newest(key);
	PendingWrite comparison = {
		.kind = kind,
		.command = {
			.version = api_version(), .op = COMMAND_COMPARE, .key = *key,
			.has_expected = true, .expected = version
		}
	};

	if (newest == NULL ||
		(is_comparison(newest) && (newest->write.command.expected != version ||
								   (newest->write.kind == PENDING_LOCK && kind == PENDING_CHECK))))
		pending_writes_add(&comparison);
	if (kind == PENDING_CHECK)
	{
		(void) GetCurrentCommandId(true);
		find_key(key)->unchanged_by = GetActiveSnapshot()->curcid;
	}
}

bool
pending_writes_has_row(const ResourceKey *key)
{
	const KeyEntry *of_key = find_key(key);
	CommandId	statement = GetActiveSnapshot()->curcid;

	return of_key != NULL && (of_key->unchanged_by == statement ||
							  (!is_comparison(of_key->newest) &&
							   of_key->newest->write.state.statement == statement));
}

const PendingWrite *
pending_writes_find(const ResourceKey *key)
{
	const Entry *newest = find_newest(key);

	/* No comparison follows a write of its key. */
	return newest != NULL && !is_comparison(newest) ? &newest->write : NULL;
}

const StoredObject *
pending_writes_committed(const ResourceKey *key)
{
	const Entry *newest = find_newest(key);

	return newest != NULL && newest->committed.object != NULL ? &newest->committed : NULL;
}

bool
pending_writes_exist(void)
{
	return pending.entries != NIL;
}

bool
pending_writes_are_committed(void)
{
	return pending.index != 0;
}

bool
pending_writes_are_many(const Command *write)
{
	const Entry *last = llast(pending.entries);
	StringInfoData part;

	initStringInfo(&part);
	txn_append(&part, write);
	return last->n_parts >= TXN_MAX_PARTS ||
		last->part_bytes + part.len + TXN_OVERHEAD > TXN_MAX_BYTES;
}

static bool
is_visible(const Entry *entry)
{
	return entry->write.state.statement < GetActiveSnapshot()->curcid;
}

List *
pending_writes_visible(const char *name)
{
	List	   *states = NIL;

	foreach_ptr(Entry, entry, pending.entries)
	{
		if ((name == NULL || strcmp(entry->write.state.key.name, name) == 0) &&
			!is_comparison(entry) && is_visible(entry) &&
			(entry->next == NULL || !is_visible(entry->next)))
			states = lappend(states, &entry->write.state);
	}
	return states;
}

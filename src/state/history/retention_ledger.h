/*-------------------------------------------------------------------------
 *
 * retention_ledger.h
 *	  The replicated account of what each rule has retained.
 *
 * A ledger has an account for each origin, which holds every event of that origin in the
 * ledger's scope, from the account's start to the ledger's end.  Rules do not affect each other:
 * an event is stored once, charged to every ledger that covers it, and deleted when no account
 * holds it.  So the history of a kind in an origin is complete as far back as accounts adjoin.
 *
 * When a rule's exceptions change, its ledger ends and another begins, and the old one expires
 * under the rule's limits.  Thus no command has to recount rows.  Only the purge of a kind changes
 * the scope of a ledger, and it visits that kind's rows anyway.
 *
 * Clients can invent origins, so only MAX_OWN_ACCOUNTS get an account of their own.  The others
 * share the first account.  Accounts come and go only while that one is empty, so that no row
 * ever changes its account.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RETENTION_LEDGER_H
#define STORE_RETENTION_LEDGER_H

#include "state/history/retention_rule.h"

/* Part of the rules. */
#define MAX_OWN_ACCOUNTS	100

#define LEDGER_OPEN			PG_UINT64_MAX

/* The ledgers in store.cluster_data.  Their names and values are in network byte order. */
#define LEDGER_SECTION		"history.ledgers"

/* Where a history begins: a revision, and a time at which it was current. */
typedef struct HistoryStart
{
	uint64		floor;
	TimestampTz at;
} HistoryStart;

/* Rows at or below the start await deletion. */
typedef struct RetainedRange
{
	HistoryStart start;
	int64		n_bytes;		/* of its rows, uncompressed */
	uint64		oldest;			/* if n_bytes > 0: it holds no row before this revision */
	TimestampTz oldest_at;
} RetainedRange;

typedef struct Account
{
	const char *origin;			/* NULL in the first account: all other origins of the scope */
	RetainedRange range;
	int64		full_at_bytes;	/* the size limit that last moved the start; 0: none did */
} Account;

typedef struct Ledger
{
	uint64		number;			/* names its record */
	RetentionScope scope;
	HistoryStart end;			/* the last revision that it covers, or LEDGER_OPEN */
	List	   *accounts;		/* never empty */
} Ledger;

extern List *ledgers_read(Snapshot snapshot);

/* Append an open ledger to a list; it is not stored yet. */
extern List *ledgers_add(List *ledgers, const RetentionScope *scope, HistoryStart start);

/* Store a ledger if it has changed, or delete it.  For the state machine. */
extern void ledger_write(const Ledger *ledger);
extern void ledger_delete(const Ledger *ledger);

/* Return the account of an origin, which is the first if it has none of its own. */
extern Account *ledger_account(const Ledger *ledger, const char *origin);

/* Add up the sizes of a list of accounts. */
extern int64 accounts_bytes(List *accounts);

/*
 * Extend the start of the default history as far as a kind is complete in an origin.  A NULL
 * origin means in all.  A NULL kind means all that ledgers_omitted_kinds() does not list.
 */
extern HistoryStart ledgers_start(List *ledgers, const char *kind, const char *origin,
								  HistoryStart start);

/* List the exceptions, as String, that are incomplete at a revision. */
extern List *ledgers_omitted_kinds(List *ledgers, const char *origin, HistoryStart start,
								   uint64 revision);

/* List the accounts in which a rule's size limit has cost history that is still wanted. */
extern List *ledgers_shortfalls(List *ledgers, const RetentionRule *rule, TimestampTz now);

/* Check the size of a record in native byte order, and copy it. */
extern void retention_decode(const char *data, Size length, void *record, Size size);

#endif							/* STORE_RETENTION_LEDGER_H */

/*-------------------------------------------------------------------------
 *
 * retention_ledger.c
 *	  The replicated account of what each rule has retained.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/retention_ledger.h"

#include "libpq/pqformat.h"
#include "nodes/value.h"
#include "port/pg_bswap.h"
#include "state/cluster_data.h"
#include "utils/snapmgr.h"

/* ------------------------------------------------------------------------
 * Records
 * ------------------------------------------------------------------------
 */

void
retention_decode(const char *data, Size length, void *record, Size size)
{
	if (length != size)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("invalid history record in table \"store.cluster_data\"")));
	memcpy(record, data, size);
}

static void
send_string(StringInfo record, const char *string)
{
	pq_sendbyte(record, string != NULL);
	if (string != NULL)
		appendBinaryStringInfo(record, string, (int) strlen(string) + 1);
}

static char *
get_string(StringInfo record)
{
	return pq_getmsgbyte(record) ? pstrdup(pq_getmsgrawstring(record)) : NULL;
}

static void
send_start(StringInfo record, HistoryStart start)
{
	pq_sendint64(record, start.floor);
	pq_sendint64(record, start.at);
}

static HistoryStart
get_start(StringInfo record)
{
	uint64		floor = pq_getmsgint64(record);

	return (HistoryStart) {floor, pq_getmsgint64(record)};
}

static Bytes
encode(const Ledger *ledger)
{
	StringInfoData record;
	ListCell   *cell;

	initStringInfo(&record);
	send_string(&record, ledger->scope.kind);
	send_string(&record, ledger->scope.origin);
	foreach(cell, ledger->scope.except_kinds)
		send_string(&record, strVal(lfirst(cell)));
	send_string(&record, NULL);
	send_start(&record, ledger->end);
	foreach(cell, ledger->accounts)
	{
		const Account *account = lfirst(cell);

		send_string(&record, account->origin);
		send_start(&record, account->range.start);
		pq_sendint64(&record, account->range.n_bytes);
		pq_sendint64(&record, account->range.oldest);
		pq_sendint64(&record, account->range.oldest_at);
		pq_sendint64(&record, account->full_at_bytes);
	}
	return (Bytes) {record.data, record.len};
}

static bool
append_ledger(void *arg, Bytes name, Bytes value)
{
	List	  **ledgers = arg;
	Ledger	   *ledger = palloc0(sizeof(Ledger));
	StringInfoData record;
	char	   *kind;

	retention_decode(name.data, name.length, &ledger->number, sizeof(uint64));
	ledger->number = pg_ntoh64(ledger->number);
	initStringInfo(&record);
	appendBinaryStringInfo(&record, value.data, (int) value.length);
	ledger->scope.kind = get_string(&record);
	ledger->scope.origin = get_string(&record);
	while ((kind = get_string(&record)) != NULL)
		ledger->scope.except_kinds = lappend(ledger->scope.except_kinds, makeString(kind));
	ledger->end = get_start(&record);
	do
	{
		Account    *account = palloc(sizeof(Account));

		account->origin = get_string(&record);
		account->range.start = get_start(&record);
		account->range.n_bytes = pq_getmsgint64(&record);
		account->range.oldest = pq_getmsgint64(&record);
		account->range.oldest_at = pq_getmsgint64(&record);
		account->full_at_bytes = pq_getmsgint64(&record);
		ledger->accounts = lappend(ledger->accounts, account);
	} while (record.cursor < record.len);
	pfree(record.data);
	*ledgers = lappend(*ledgers, ledger);
	return true;
}

static Ledger *
make_ledger(const RetentionScope *scope, const RetainedRange *range)
{
	Ledger	   *ledger = palloc(sizeof(Ledger));
	Account    *account = palloc(sizeof(Account));

	*account = (Account) {.range = *range};
	*ledger = (Ledger) {0, *scope, {LEDGER_OPEN, DT_NOEND}, list_make1(account)};
	return ledger;
}

List *
ledgers_read(Snapshot snapshot)
{
	List	   *ledgers = NIL;

	cluster_data_scan(snapshot, LEDGER_SECTION, append_ledger, &ledgers);
	return ledgers;
}

static uint64
next_number(List *ledgers)
{
	uint64		highest = 0;
	ListCell   *cell;

	foreach(cell, ledgers)
		highest = Max(highest, ((Ledger *) lfirst(cell))->number);
	return highest + 1;
}

List *
ledgers_add(List *ledgers, const RetentionScope *scope, HistoryStart start)
{
	Ledger	   *ledger = make_ledger(scope, &(RetainedRange) {.start = start});

	ledger->number = next_number(ledgers);
	return lappend(ledgers, ledger);
}

void
ledger_write(const Ledger *ledger)
{
	uint64		number = pg_hton64(ledger->number);
	Bytes		name = {(char *) &number, sizeof(number)};
	Bytes		value = encode(ledger);
	Bytes		stored;

	Assert(ledger->number != 0 && list_length(ledger->accounts) <= 1 + MAX_OWN_ACCOUNTS);
	if (!cluster_data_get(SnapshotSelf, LEDGER_SECTION, name, &stored) ||
		bytes_compare(stored, value) != 0)
		cluster_data_put(LEDGER_SECTION, name, value);
}

void
ledger_delete(const Ledger *ledger)
{
	uint64		number = pg_hton64(ledger->number);

	(void) cluster_data_delete(LEDGER_SECTION, (Bytes) {(char *) &number, sizeof(number)});
}

/* ------------------------------------------------------------------------
 * How far the history goes
 * ------------------------------------------------------------------------
 */

Account *
ledger_account(const Ledger *ledger, const char *origin)
{
	ListCell   *cell;

	for_each_from(cell, ledger->accounts, 1)
	{
		Account    *account = lfirst(cell);

		if (origin != NULL && strcmp(account->origin, origin) == 0)
			return account;
	}
	return linitial(ledger->accounts);
}

int64
accounts_bytes(List *accounts)
{
	int64		n_bytes = 0;
	ListCell   *cell;

	foreach(cell, accounts)
		n_bytes += ((Account *) lfirst(cell))->range.n_bytes;
	return n_bytes;
}

static bool
is_earlier(HistoryStart a, HistoryStart b)
{
	return a.floor < b.floor || (a.floor == b.floor && a.at < b.at);
}

/* Follow adjoining accounts back.  Here, a NULL origin is one that no ledger names. */
static HistoryStart
start_in_origin(List *ledgers, const char *kind, const char *origin, HistoryStart start)
{
	HistoryStart reached = start;
	ListCell   *cell;

	do
	{
		start = reached;
		foreach(cell, ledgers)
		{
			const Ledger *ledger = lfirst(cell);
			HistoryStart own;

			if (!retention_scope_covers(&ledger->scope, kind, origin))
				continue;
			own = ledger_account(ledger, origin)->range.start;
			if (ledger->end.floor >= reached.floor && is_earlier(own, reached))
				reached = own;
		}
	} while (is_earlier(reached, start));
	return reached;
}

/*
 * A rule for one origin only extends that origin's history.  So the latest start is that of an
 * unnamed origin, or of one with an account of its own.
 */
HistoryStart
ledgers_start(List *ledgers, const char *kind, const char *origin, HistoryStart start)
{
	HistoryStart latest = start_in_origin(ledgers, kind, origin, start);
	ListCell   *cell;

	foreach(cell, ledgers)
	{
		const Ledger *ledger = lfirst(cell);

		if (origin != NULL || !retention_scope_covers(&ledger->scope, kind, NULL))
			continue;
		for (int i = 1; i < list_length(ledger->accounts); i++)
		{
			const Account *account = list_nth(ledger->accounts, i);
			HistoryStart own = start_in_origin(ledgers, kind, account->origin, start);

			if (is_earlier(latest, own))
				latest = own;
		}
	}
	return latest;
}

List *
ledgers_omitted_kinds(List *ledgers, const char *origin, HistoryStart start, uint64 revision)
{
	List	   *omitted = NIL;
	ListCell   *cell;

	foreach(cell, ledgers)
	{
		const RetentionScope *scope = &((Ledger *) lfirst(cell))->scope;
		ListCell   *kind;

		if (origin != NULL && !retention_scope_covers(scope, NULL, origin))
			continue;
		foreach(kind, scope->except_kinds)
		{
			if (revision < ledgers_start(ledgers, strVal(lfirst(kind)), origin, start).floor)
				omitted = list_append_unique(omitted, lfirst(kind));
		}
	}
	return omitted;
}

/* Tell whether other ledgers reach further back than an account, for all kinds of its scope. */
static bool
is_made_up_for(List *ledgers, const RetentionScope *scope, const char *origin, HistoryStart own)
{
	if (start_in_origin(ledgers, scope->kind, origin, own).floor == own.floor)
		return false;
	Assert(own.floor > 0);
	return scope->kind != NULL ||
		list_difference(ledgers_omitted_kinds(ledgers, origin, own, own.floor - 1),
						scope->except_kinds) == NIL;
}

/* A raised limit counts as the repair, although it brings nothing back.  So does another rule. */
List *
ledgers_shortfalls(List *ledgers, const RetentionRule *rule, TimestampTz now)
{
	List	   *accounts = NIL;
	ListCell   *cell;

	foreach(cell, ledgers)
	{
		const Ledger *ledger = lfirst(cell);

		if (!retention_scopes_match(&ledger->scope, &rule->scope))
			continue;
		for (int i = 0; i < list_length(ledger->accounts); i++)
		{
			Account    *account = list_nth(ledger->accounts, i);
			HistoryStart own = account->range.start;
			const char *origin = account->origin ? account->origin : ledger->scope.origin;

			if (account->full_at_bytes >= rule->max_bytes &&
				!retention_has_expired(rule, own.at, now) &&
				!is_made_up_for(ledgers, &rule->scope, origin, own))
				accounts = lappend(accounts, account);
		}
	}
	return accounts;
}

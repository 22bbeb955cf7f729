/*-------------------------------------------------------------------------
 *
 * retention.c
 *	  History that is retained beyond the compaction revision.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/retention.h"

#include "base/release.h"
#include "nodes/value.h"
#include "kube/scope.h"
#include "state/cluster_data.h"
#include "utils/snapmgr.h"

#define PURGE_SECTION	"history.purged"

/* What a compaction should copy; a revision is never split.  Part of the rules of version 4. */
#define STEP_BYTES		(INT64CONST(4) << 20)

typedef struct Compaction
{
	List	   *rules;
	List	   *ledgers;
	uint64		floor;			/* before the command */
	uint64		revision;		/* that the command names */
	TimestampTz now;
	int64		budget;			/* bytes that may still be deleted */
} Compaction;

List *
retention_tables(void)
{
	List	   *tables = NIL;

	for (int i = 0; i < N_HISTORIES; i++)
		tables = lappend_oid(tables, table_oid(retention_table((HistoryKind) i)));
	return tables;
}

void
retention_truncate(void)
{
	for (int i = 0; i < N_HISTORIES; i++)
		table_truncate(retention_table((HistoryKind) i));
}

HistoryStart
retention_purged(Snapshot snapshot)
{
	HistoryStart purged = {0, DT_NOEND};
	Bytes		value;

	if (cluster_data_get(snapshot, PURGE_SECTION, bytes_from_string(""), &value))
		retention_decode(value.data, value.length, &purged, sizeof(purged));
	return purged;
}

static HistoryStart
retention_start_at(uint64 revision, uint64 floor, TimestampTz now)
{
	TimestampTz at = retention_revision_time(SnapshotSelf, revision, floor);

	return (HistoryStart) {revision, Min(at, now)};
}

/* ------------------------------------------------------------------------
 * Accounts
 * ------------------------------------------------------------------------
 */

/* Return the account of a ledger that holds a retained event, or NULL. */
static Account *
holder_of(const Ledger *ledger, const EventCursor *event)
{
	Account    *account;

	if (event->revision > ledger->end.floor ||
		!retention_scope_covers(&ledger->scope, event->kind, event->origin))
		return NULL;
	account = ledger_account(ledger, event->origin);
	return account->range.n_bytes > 0 && event->revision >= account->range.oldest ? account : NULL;
}

static int
count_holders(List *ledgers, const EventCursor *event)
{
	int			n_holders = 0;
	ListCell   *cell;

	foreach(cell, ledgers)
		n_holders += holder_of(lfirst(cell), event) != NULL;
	return n_holders;
}

static List *
all_accounts(List *ledgers)
{
	List	   *accounts = NIL;
	ListCell   *cell;

	foreach(cell, ledgers)
		accounts = list_concat(accounts, ((Ledger *) lfirst(cell))->accounts);
	return accounts;
}

bool
retention_is_complete(Snapshot snapshot, RowCallback on_row, void *arg)
{
	List	   *ledgers = ledgers_read(snapshot);
	int64		n_bytes = accounts_bytes(all_accounts(ledgers));
	bool		are_held = true;
	EventCursor event;

	if (retention_tables() == NIL)
		return true;
	event_cursor_open_retained(&event, snapshot, 0, NULL, NULL);
	while (are_held && event_cursor_next(&event))
	{
		int			n_holders = count_holders(ledgers, &event);

		are_held = n_holders > 0;
		n_bytes -= n_holders * event_cursor_size(&event);
		on_row(arg);
	}
	event_cursor_close(&event);
	return are_held && n_bytes == 0;
}

bool
retention_awaits_deletion(Snapshot snapshot, uint64 revision)
{
	List	   *accounts = all_accounts(ledgers_read(snapshot));
	ListCell   *cell;

	foreach(cell, accounts)
	{
		const RetainedRange *range = &((Account *) lfirst(cell))->range;

		if (range->n_bytes > 0 && range->oldest <= Min(revision, range->start.floor))
			return true;
	}
	return false;
}

static void
retention_charge(RetainedRange *range, const EventCursor *event, int64 n_bytes)
{
	if (range->n_bytes == 0)
	{
		range->oldest = event->revision;
		range->oldest_at = event->at;
	}
	Assert(range->oldest <= event->revision);
	range->n_bytes += n_bytes;
}

/* Tell whether the oldest row has to go.  Without a rule, the start is above all rows. */
static bool
retention_exceeds(const RetainedRange *range, const RetentionRule *rule, TimestampTz now)
{
	return range->n_bytes > 0 &&
		(range->oldest <= range->start.floor || rule == NULL || range->n_bytes > rule->max_bytes ||
		 retention_has_expired(rule, range->oldest_at, now));
}

/* ------------------------------------------------------------------------
 * What the leader proposes
 * ------------------------------------------------------------------------
 */

bool
retention_is_due(List *rules, List *ledgers, TimestampTz now)
{
	ListCell   *cell;

	foreach(cell, ledgers)
	{
		const Ledger *ledger = lfirst(cell);
		const RetentionRule *rule = retention_rule_for(rules, &ledger->scope);

		for (int i = 0; i < list_length(ledger->accounts); i++)
		{
			const Account *account = list_nth(ledger->accounts, i);

			if (rule == NULL || retention_exceeds(&account->range, rule, now))
				return true;
		}
	}
	return false;
}

/* A key under "sql/" is no object, and must not use up the budget of the SQL resources. */
static bool
is_object(const EventCursor *event)
{
	return event->kind != NULL &&
		(event->source->history == HISTORY_OF_RESOURCES || strcmp(event->origin, SQL_ORIGIN) != 0);
}

static bool
is_wanted(List *rules, const EventCursor *event)
{
	ListCell   *cell;

	foreach(cell, rules)
	{
		if (retention_scope_covers(&((RetentionRule *) lfirst(cell))->scope, event->kind,
								   event->origin))
			return is_object(event);
	}
	return false;
}

uint64
retention_step(List *rules, uint64 floor, uint64 wanted)
{
	int64		n_bytes = 0;
	EventCursor event;

	if (rules == NIL || wanted <= floor)
		return wanted;
	event_cursor_open_recent(&event, SnapshotSelf, floor + 1);
	while (event_cursor_next(&event) && event.revision < wanted)
	{
		n_bytes += is_wanted(rules, &event) ? event_cursor_size(&event) : EVENT_ROW_BYTES;
		if (n_bytes >= STEP_BYTES)
			wanted = event.revision;
	}
	event_cursor_close(&event);
	return wanted;
}

/* ------------------------------------------------------------------------
 * Compaction
 * ------------------------------------------------------------------------
 */

static void
raise_starts(List *accounts, HistoryStart start)
{
	ListCell   *cell;

	foreach(cell, accounts)
	{
		Account    *account = lfirst(cell);

		if (account->range.start.floor >= start.floor)
			continue;
		account->range.start = start;
		account->full_at_bytes = 0;
	}
}

/* Give each rule one open ledger with its scope, and end all others. */
static void
follow_rules(Compaction *compaction)
{
	HistoryStart here = retention_start_at(compaction->floor, compaction->floor, compaction->now);
	HistoryStart end = {compaction->floor, compaction->now};
	List	   *served = NIL;
	ListCell   *cell;

	foreach(cell, compaction->ledgers)
	{
		Ledger	   *ledger = lfirst(cell);
		const RetentionRule *rule = retention_rule_for(compaction->rules, &ledger->scope);

		if (rule == NULL)
			raise_starts(ledger->accounts, here);
		if (ledger->end.floor != LEDGER_OPEN)
			continue;
		if (rule != NULL && equal(rule->scope.except_kinds, ledger->scope.except_kinds))
			served = lappend(served, unconstify(RetentionRule *, rule));
		else
			ledger->end = end;
	}
	foreach(cell, compaction->rules)
	{
		const RetentionRule *rule = lfirst(cell);

		if (!list_member_ptr(served, rule) &&
			retention_rule_for(compaction->rules, &rule->scope) == rule)
			compaction->ledgers = ledgers_add(compaction->ledgers, &rule->scope, here);
	}
}

/* Make room by closing the accounts whose history has expired.  The first one takes over. */
static void
close_idle_accounts(const Compaction *compaction, Ledger *ledger)
{
	const RetentionRule *rule = retention_rule_for(compaction->rules, &ledger->scope);
	List	   *first = list_make1(linitial(ledger->accounts));
	ListCell   *cell;

	Assert(rule != NULL && accounts_bytes(first) == 0);
	for_each_from(cell, ledger->accounts, 1)
	{
		const RetainedRange *range = &((Account *) lfirst(cell))->range;

		if (range->n_bytes > 0 || !retention_has_expired(rule, range->start.at, compaction->now))
			continue;
		raise_starts(first, range->start);
		ledger->accounts = foreach_delete_current(ledger->accounts, cell);
	}
}

/* Return the account to charge for an origin, and open one if possible. */
static Account *
open_account(const Compaction *compaction, Ledger *ledger, const char *origin)
{
	Account    *found = ledger_account(ledger, origin);
	Account    *own;

	if (ledger->scope.origin != NULL || found->origin != NULL || found->range.n_bytes > 0)
		return found;
	if (list_length(ledger->accounts) > MAX_OWN_ACCOUNTS)
		close_idle_accounts(compaction, ledger);
	if (list_length(ledger->accounts) > MAX_OWN_ACCOUNTS)
		return found;

	/* The first account is empty, so this origin has had no event since its start. */
	own = palloc(sizeof(Account));
	*own = (Account) {.origin = pstrdup(origin), .range.start = found->range.start};
	ledger->accounts = lappend(ledger->accounts, own);
	return own;
}

static void
copy_events(Compaction *compaction)
{
	TableWriter *writers[N_HISTORIES] = {NULL};
	EventCursor event;

	event_cursor_open_recent(&event, SnapshotSelf, compaction->floor + 1);
	while (event_cursor_next(&event) && event.revision <= compaction->revision)
	{
		int64		n_bytes = 0;
		ListCell   *cell;

		if (!is_object(&event))
			continue;
		foreach(cell, compaction->ledgers)
		{
			Ledger	   *ledger = lfirst(cell);

			if (ledger->end.floor != LEDGER_OPEN ||
				!retention_scope_covers(&ledger->scope, event.kind, event.origin))
				continue;
			n_bytes = event_cursor_size(&event);
			retention_charge(&open_account(compaction, ledger, event.origin)->range, &event,
							 n_bytes);
			compaction->budget += n_bytes;
		}
		if (n_bytes > 0)
			event_cursor_retain(&event, writers);
	}
	event_cursor_close(&event);
	event_cursor_end_retaining(writers);
}

/*
 * Release an account's oldest rows, until its rule holds or the budget is spent.  Rows that
 * other accounts hold stay, so a revision is never split: "oldest" must tell where to go on.
 */
static void
trim(Compaction *compaction, const Ledger *ledger, Account *account, const RetentionRule *rule)
{
	RetainedRange *range = &account->range;
	EventCursor event;

	event_cursor_open_retained(&event, SnapshotSelf, range->oldest, ledger->scope.kind,
							   account->origin ? account->origin : ledger->scope.origin);
	while (range->n_bytes > 0 && event_cursor_next(&event))
	{
		int64		n_bytes;

		if (event.revision > range->oldest)
		{
			range->oldest = event.revision;
			range->oldest_at = event.at;
			if (compaction->budget <= 0 || !retention_exceeds(range, rule, compaction->now))
				break;
		}
		if (holder_of(ledger, &event) != account)
		{
			compaction->budget -= EVENT_ROW_BYTES;
			continue;
		}
		if (event.revision > range->start.floor)
		{
			Assert(rule != NULL);
			range->start = (HistoryStart) {event.revision, event.at};
			account->full_at_bytes = range->n_bytes > rule->max_bytes ? rule->max_bytes : 0;
		}
		if (count_holders(compaction->ledgers, &event) == 1)
			event_cursor_delete(&event);
		n_bytes = event_cursor_size(&event);
		range->n_bytes -= n_bytes;
		compaction->budget -= n_bytes;
	}
	event_cursor_close(&event);
}

/* Trim a ledger and store it.  One that has ended still vouches for its period while empty. */
static void
settle(Compaction *compaction, const Ledger *ledger)
{
	const RetentionRule *rule = retention_rule_for(compaction->rules, &ledger->scope);
	ListCell   *cell;

	foreach(cell, ledger->accounts)
	{
		Account    *account = lfirst(cell);

		if (compaction->budget > 0 && retention_exceeds(&account->range, rule, compaction->now))
			trim(compaction, ledger, account, rule);
	}
	if (accounts_bytes(ledger->accounts) == 0 &&
		(rule == NULL || retention_has_expired(rule, ledger->end.at, compaction->now)))
		ledger_delete(ledger);
	else
		ledger_write(ledger);
}

/* Release the rows of a kind from a ledger for all kinds, and make it an exception. */
static void
except_kind(Compaction *compaction, Ledger *ledger, const char *kind)
{
	EventCursor event;

	event_cursor_open_retained(&event, SnapshotSelf, 0, kind, ledger->scope.origin);
	while (event_cursor_next(&event))
	{
		Account    *account = holder_of(ledger, &event);

		if (account == NULL)
			continue;
		if (count_holders(compaction->ledgers, &event) == 1)
			event_cursor_delete(&event);
		account->range.n_bytes -= event_cursor_size(&event);
	}
	event_cursor_close(&event);
	ledger->scope.except_kinds = lappend(ledger->scope.except_kinds, makeString(pstrdup(kind)));
}

/* Discard a kind's retained events, at least in one origin; NULL means in all. */
static void
discard_kind(Compaction *compaction, const char *kind, const char *origin)
{
	HistoryStart here = retention_start_at(compaction->floor, compaction->floor, compaction->now);
	ListCell   *cell;

	foreach(cell, compaction->ledgers)
	{
		Ledger	   *ledger = lfirst(cell);
		List	   *accounts = origin ? list_make1(ledger_account(ledger, origin)) :
			ledger->accounts;

		if (!retention_scope_covers(&ledger->scope, kind, origin ? origin : ledger->scope.origin))
			continue;
		if (ledger->scope.kind == NULL)
			except_kind(compaction, ledger, kind);
		else if (accounts_bytes(accounts) > 0)
			raise_starts(accounts, here);
	}
}

uint64
retention_compact(const Command *command, uint64 floor)
{
	Compaction	compaction = {
		.floor = floor,
		.revision = (uint64) command->revision,
		.now = command->time,
		.budget = RETENTION_TRIM_BYTES
	};
	bool		names_kind = command->key.kind != NULL && command->key.kind[0] != '\0';
	bool		purges = names_kind ? compaction.revision <= floor :
		command->reason != REASON_GARBAGE_COLLECTOR;
	ListCell   *cell;

	history_flush(HISTORY_OF_RESOURCES);
	history_flush(HISTORY_OF_KEYS);
	if (names_kind)
		compaction.revision = retention_step(retention_rules(SnapshotSelf), floor,
											 Max(compaction.revision, floor));
	if (purges && compaction.revision > retention_purged(SnapshotSelf).floor)
	{
		HistoryStart purged = retention_start_at(compaction.revision, floor, command->time);

		cluster_data_put(PURGE_SECTION, bytes_from_string(""),
						 (Bytes) {(char *) &purged, sizeof(purged)});
	}

	compaction.rules = retention_rules(SnapshotSelf);
	compaction.ledgers = ledgers_read(SnapshotSelf);
	if (compaction.rules == NIL && compaction.ledgers == NIL)
		return compaction.revision;
	if (purges && names_kind)
		discard_kind(&compaction, command->key.kind,
					 command->key.name[0] != '\0' ? command->key.name : NULL);
	follow_rules(&compaction);
	if (!purges)
		copy_events(&compaction);
	else if (!names_kind)
		raise_starts(all_accounts(compaction.ledgers),
					 retention_start_at(compaction.revision, floor, command->time));
	foreach(cell, compaction.ledgers)
		settle(&compaction, lfirst(cell));
	return compaction.revision;
}

/*-------------------------------------------------------------------------
 *
 * key_policy.c
 *	  What row-level security lets a role do with a range of keys.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/key_policy.h"

#include "access/table.h"
#include "catalog/pg_class.h"
#include "nodes/nodeFuncs.h"
#include "rewrite/rowsecurity.h"
#include "state/access/access_cache.h"
#include "state/access/grant_policy.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/rls.h"

/* The column "key" of store.keys. */
#define KEY_ATTRIBUTE	1

/* Keys from one on, and before another one unless it is open. */
typedef struct KeySpan
{
	Bytes		low;
	Bytes		high;
	bool		is_open;
} KeySpan;

/*
 * What each use needs: a privilege on the table, and a policy for each of these commands,
 * as pg_policy has them.  INSERT stands for all writing: with DELETE a role could lock the
 * table.
 */
static const struct
{
	AclMode		privilege;
	const char *commands;
}			needs[] = {
	[KEY_USE_READ] = {ACL_SELECT, "r"},
	[KEY_USE_PUT] = {ACL_INSERT, "aw"},
	[KEY_USE_DELETE] = {ACL_INSERT, "d"}
};

/* Return the first key behind this one. */
static Bytes
next_key(Bytes key)
{
	char	   *next = palloc0(key.length + 1);

	memcpy(next, key.data, key.length);
	return (Bytes) {next, key.length + 1};
}

static KeySpan
span_of(const KeyRange *range)
{
	if (range->end.length == 0)
		return (KeySpan) {range->key, next_key(range->key), false};
	return (KeySpan) {range->key, range->end, key_range_is_open(range)};
}

static void
raise_low(KeySpan *span, Bytes low)
{
	if (bytes_compare(low, span->low) > 0)
		span->low = low;
}

static void
lower_high(KeySpan *span, Bytes high)
{
	if (span->is_open || bytes_compare(high, span->high) < 0)
		span->high = high;
	span->is_open = false;
}

static bool
narrow_by_comparison(KeySpan *span, const OpExpr *comparison)
{
	const Var  *column = linitial(comparison->args);
	const Const *constant = lsecond(comparison->args);
	bytea	   *value;
	Bytes		key;

	if (!IsA(column, Var) || column->varattno != KEY_ATTRIBUTE || !IsA(constant, Const) ||
		constant->constisnull)
		return false;
	value = DatumGetByteaPP(constant->constvalue);
	key = (Bytes) {VARDATA_ANY(value), VARSIZE_ANY_EXHDR(value)};
	switch (get_opcode(comparison->opno))
	{
		case F_BYTEAGE:
			raise_low(span, key);
			return true;
		case F_BYTEALT:
			lower_high(span, key);
			return true;
		case F_BYTEAEQ:
			raise_low(span, key);
			lower_high(span, next_key(key));
			return true;
		default:
			return false;
	}
}

/* Narrow a span to what a condition admits; false if it is about more than the key. */
static bool
narrow(KeySpan *span, Node *condition)
{
	ListCell   *lc;

	if (condition == NULL)
		return true;
	if (IsA(condition, Const))
		return !((Const *) condition)->constisnull &&
			DatumGetBool(((Const *) condition)->constvalue);
	if (IsA(condition, OpExpr) && list_length(((OpExpr *) condition)->args) == 2)
		return narrow_by_comparison(span, (OpExpr *) condition);
	if (!is_andclause(condition))
		return false;
	foreach(lc, ((BoolExpr *) condition)->args)
	{
		if (!narrow(span, lfirst(lc)))
			return false;
	}
	return true;
}

static bool
reaches(const KeySpan *span, const KeySpan *wanted)
{
	return span->is_open ||
		(!wanted->is_open && bytes_compare(span->high, wanted->high) >= 0);
}

/* Tell whether these spans together have all of another one. */
static bool
cover(const List *spans, KeySpan wanted)
{
	ListCell   *lc;
	bool		advanced = true;

	while (advanced)
	{
		advanced = false;
		foreach(lc, spans)
		{
			const KeySpan *span = lfirst(lc);

			if (bytes_compare(span->low, wanted.low) > 0)
				continue;
			if (reaches(span, &wanted))
				return true;
			if (bytes_compare(span->high, wanted.low) > 0)
			{
				wanted.low = span->high;
				advanced = true;
			}
		}
	}
	return false;
}

List *
key_spans_add(List *spans, const KeyRange *range)
{
	KeySpan    *span = palloc(sizeof(KeySpan));

	*span = span_of(range);
	return lappend(spans, span);
}

bool
key_spans_cover(const List *spans, const KeyRange *range)
{
	return cover(spans, span_of(range));
}

/* Tell whether the policies for a command admit all of a span, or any if that is NULL. */
static bool
admit(const List *policies, Oid role, char command, const KeySpan *wanted)
{
	List	   *permitted = NIL;
	ListCell   *lc;

	foreach(lc, policies)
	{
		RowSecurityPolicy *policy = lfirst(lc);
		KeySpan   *span;
		bool		is_range;

		if (!policy_is_for(policy, command, role))
			continue;
		span = palloc0(sizeof(KeySpan));
		span->low.data = "";
		span->is_open = true;
		is_range = narrow(span, (Node *) policy->qual) &&
			(command == ACL_SELECT_CHR || narrow(span, (Node *) policy->with_check_qual));
		if (policy->permissive && is_range)
			permitted = lappend(permitted, span);
		else if (!policy->permissive && wanted != NULL &&
				 !(is_range && cover(list_make1(span), *wanted)))
			return false;
	}
	return wanted != NULL ? cover(permitted, *wanted) : permitted != NIL;
}

bool
key_policy_is_unrestricted(Oid role)
{
	AclMode		all = ACL_SELECT | ACL_INSERT;
	Oid			keys = table_oid("keys");

	return pg_class_aclmask(keys, role, all, ACLMASK_ALL) == all &&
		check_enable_rls(keys, role, true) != RLS_ENABLED;
}

/*
 * A replicated grant counts before the access worker has given the role its privileges.  The
 * table's own policies permit nothing without them.
 */
static bool
admits(Oid role, KeyUse use, const KeyRange *range, HistoryLimit limit)
{
	Oid			table = table_oid("keys");
	bool		has_privilege = pg_class_aclcheck(table, role, needs[use].privilege) == ACLCHECK_OK;
	bool		admitted = true;
	KeySpan		wanted;
	Relation	keys;
	List	   *policies;
	ListCell   *lc;

	if (has_privilege && check_enable_rls(table, role, true) != RLS_ENABLED)
		return true;
	if (range != NULL)
		wanted = span_of(range);
	keys = table_open(table, AccessShareLock);
	policies = list_copy(grant_policies(keys, role, limit));
	foreach(lc, keys->rd_rsdesc ? keys->rd_rsdesc->policies : NIL)
	{
		if (has_privilege || !((RowSecurityPolicy *) lfirst(lc))->permissive)
			policies = lappend(policies, lfirst(lc));
	}
	for (const char *command = needs[use].commands; *command != '\0' && admitted; command++)
		admitted = admit(policies, role, *command, range == NULL ? NULL : &wanted);
	table_close(keys, AccessShareLock);
	return admitted;
}

bool
key_policy_admits(Oid role, KeyUse use, const KeyRange *range)
{
	return admits(role, use, range, HISTORY_LIMIT_IGNORE);
}

int64
key_policy_history_start(Oid role, const KeyRange *range)
{
	int64		start = 0;
	ListCell   *lc;

	foreach(lc, access_of(role)->grants)
		start = Max(start, ((const AccessGrant *) lfirst(lc))->history_start);
	return start == 0 || admits(role, KEY_USE_READ, range, HISTORY_LIMIT_EXCLUDE) ? 0 : start;
}

static Oid	watched_table = InvalidOid;
static uint64 table_changes = 0;

static void
count_table_change(Datum arg, Oid table)
{
	if (!OidIsValid(table) || table == watched_table)
		table_changes++;
}

uint64
key_policy_changes(void)
{
	Oid			table;

	AcceptInvalidationMessages();
	table = table_oid("keys");
	if (!OidIsValid(watched_table))
		CacheRegisterRelcacheCallback(count_table_change, (Datum) 0);
	watched_table = table;
	return table_changes + policy_catalog_changes();
}

/*-------------------------------------------------------------------------
 *
 * grant_policy.c
 *	  The replicated grants, as row-level security policies.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/grant_policy.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/hook_flags.h"
#include "base/release.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "kube/scope.h"
#include "rewrite/rowsecurity.h"
#include "state/access/access_cache.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/plancache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

static const struct
{
	const char *name;
	bool		has_keys;
	bool		is_history;
}			tables[] = {
	{"resources", false, false}, {"events", false, true},
	{"keys", true, false}, {"key_events", true, true}
};

StaticAssertDecl(N_DERIVED_POLICIES == 2 * lengthof(tables), "each table has two variants");

/* The owners of the views that read the tables. */
static List *view_owners = NIL;
static bool are_view_owners_known = false;

/* A plan was perhaps being made while the cached ones were reset, which it then survives. */
static bool may_have_stale_plans = false;

/* ------------------------------------------------------------------------
 * Conditions
 * ------------------------------------------------------------------------
 */

static Var *
column(Relation rel, const char *name)
{
	AttrNumber	number = get_attnum(RelationGetRelid(rel), name);
	Form_pg_attribute attribute;

	if (number == InvalidAttrNumber)
		elog(ERROR, "table \"%s\" has no column \"%s\"", RelationGetRelationName(rel), name);
	attribute = TupleDescAttr(RelationGetDescr(rel), number - 1);
	return makeVar(1, number, attribute->atttypid, attribute->atttypmod,
				   attribute->attcollation, 0);
}

static List *
add_comparison(List *terms, Var *var, Oid operator, Datum value)
{
	bool		is_number = var->vartype == INT8OID;
	Const	   *constant = makeConst(var->vartype, -1,
									 var->vartype == TEXTOID ? DEFAULT_COLLATION_OID : InvalidOid,
									 is_number ? sizeof(int64) : -1, value, false,
									 is_number && FLOAT8PASSBYVAL);
	Expr	   *term = make_opclause(operator, BOOLOID, false, (Expr *) var, (Expr *) constant,
									 InvalidOid, var->varcollid);

	set_opfuncid((OpExpr *) term);
	return lappend(terms, term);
}

static List *
add_equality(List *terms, Relation rel, const char *name, const char *value)
{
	if (value == NULL)
		return terms;
	return add_comparison(terms, column(rel, name), TextEqualOperator, CStringGetTextDatum(value));
}

/* As store_internal.object_condition(). */
static List *
object_terms(Relation rel, const AccessGrant *grant, bool has_keys)
{
	List	   *terms = add_equality(NIL, rel, "kind", grant->kind);
	NullTest   *test;

	if (grant->kind == NULL)
		terms = add_comparison(terms, column(rel, "kind"), get_negator(TextEqualOperator),
							   CStringGetTextDatum(SECRET_KIND));
	if (has_keys)
		terms = add_equality(terms, rel, "origin", grant->origin);
	terms = add_equality(terms, rel, "api_group", grant->api_group);
	if (grant->namespace == NULL || grant->namespace[0] != '\0')
		return add_equality(terms, rel, "namespace", grant->namespace);
	test = makeNode(NullTest);
	test->arg = (Expr *) column(rel, "namespace");
	test->nulltesttype = IS_NULL;
	test->location = -1;
	return lappend(terms, test);
}

/* As store_internal.key_condition(). */
static List *
key_terms(Relation rel, const AccessGrant *grant)
{
	List	   *terms = NIL;

	if (grant->key.length > 0)
		terms = add_comparison(terms, column(rel, "key"), ByteaGreaterEqualOperator,
							   bytes_to_datum(grant->key));
	if (grant->end.length > 0)
		terms = add_comparison(terms, column(rel, "key"), ByteaLessOperator,
							   bytes_to_datum(grant->end));
	return terms;
}

bool
grant_concerns(const AccessGrant *grant, bool keys)
{
	bool		is_of_sql = grant->origin != NULL && strcmp(grant->origin, SQL_ORIGIN) == 0;

	switch (grant->access)
	{
		case GRANT_READ:
		case GRANT_WRITE:
			return keys ? !is_of_sql && grant->access == GRANT_READ : is_of_sql;
		case GRANT_READ_KEYS:
		case GRANT_WRITE_KEYS:
			return keys;
		case GRANT_BACKUP:
			return true;
		case GRANT_MONITOR:
		case GRANT_ADMIN:
			break;
	}
	return false;
}

/* Return the terms by which a grant concerns a table. */
static List *
grant_terms(Relation rel, int table, const AccessGrant *grant)
{
	if (grant->access == GRANT_READ || grant->access == GRANT_WRITE)
		return object_terms(rel, grant, tables[table].has_keys);
	return grant->access == GRANT_BACKUP ? NIL : key_terms(rel, grant);
}

static List *
derive_policies(Relation rel, int table, const RoleAccess *access, HistoryLimit limit)
{
	Datum		role = ObjectIdGetDatum(access->role);
	List	   *policies = NIL;

	foreach_ptr(const AccessGrant, grant, access->grants)
	{
		bool		writes = grant->access == GRANT_WRITE || grant->access == GRANT_WRITE_KEYS;
		RowSecurityPolicy *policy;
		List	   *terms;

		if ((grant->history_start != 0 && limit == HISTORY_LIMIT_EXCLUDE) ||
			!grant_concerns(grant, tables[table].has_keys))
			continue;
		terms = grant_terms(rel, table, grant);
		if (grant->history_start != 0 && limit == HISTORY_LIMIT_APPLY &&
			tables[table].has_keys && tables[table].is_history)
			terms = add_comparison(terms, column(rel, "revision"), get_commutator(Int8LessOperator),
								   Int64GetDatum(grant->history_start));
		policy = palloc0(sizeof(RowSecurityPolicy));
		policy->policy_name = "replicated grant";
		policy->polcmd = writes && !tables[table].is_history ? '*' : ACL_SELECT_CHR;
		policy->roles = construct_array(&role, 1, OIDOID, sizeof(Oid), true, TYPALIGN_INT);
		policy->permissive = true;
		policy->qual = make_ands_explicit(terms);
		policies = lappend(policies, policy);
	}
	return policies;
}

static int
find_table(Relation rel)
{
	for (int i = 0; i < lengthof(tables); i++)
	{
		if (strcmp(RelationGetRelationName(rel), tables[i].name) == 0)
			return release_owns_schema(RelationGetNamespace(rel)) ? i : -1;
	}
	return -1;
}

List *
grant_policies(Relation rel, Oid role, HistoryLimit limit)
{
	int			table = find_table(rel);
	RoleAccess *access;
	int			place;

	if (table < 0)
		return NIL;
	AcceptInvalidationMessages();
	access = access_of(role);
	if (limit == HISTORY_LIMIT_EXCLUDE)
		return derive_policies(rel, table, access, limit);
	place = 2 * table + (limit == HISTORY_LIMIT_APPLY);
	if (!access->is_derived[place])
	{
		MemoryContext caller = MemoryContextSwitchTo(GetMemoryChunkContext(access));

		access->policies[place] = derive_policies(rel, table, access, limit);
		access->is_derived[place] = true;
		MemoryContextSwitchTo(caller);
	}
	return access->policies[place];
}

/* ------------------------------------------------------------------------
 * Queries
 * ------------------------------------------------------------------------
 */

/* Add the owner of the view or table that has a rule. */
static List *
add_rule_owner(List *owners, Relation rules, Oid rule)
{
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			view;

	ScanKeyInit(&key, Anum_pg_rewrite_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(rule));
	scan = systable_beginscan(rules, RewriteOidIndexId, true, NULL, 1, &key);
	tuple = systable_getnext(scan);
	view = tuple != NULL ? ((Form_pg_rewrite) GETSTRUCT(tuple))->ev_class : InvalidOid;
	systable_endscan(scan);
	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(view));
	if (tuple == NULL)
		return owners;
	return list_append_unique_oid(owners, ((Form_pg_class) GETSTRUCT(tuple))->relowner);
}

static List *
add_view_owners(List *owners, Oid table)
{
	Relation	dependencies = table_open(DependRelationId, AccessShareLock);
	Relation	rules = table_open(RewriteRelationId, AccessShareLock);
	List	   *seen = NIL;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(RelationRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(table));
	scan = systable_beginscan(dependencies, DependReferenceIndexId, true, NULL, 2, keys);
	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Form_pg_depend dependency = (Form_pg_depend) GETSTRUCT(tuple);

		if (dependency->classid != RewriteRelationId || list_member_oid(seen, dependency->objid))
			continue;
		seen = lappend_oid(seen, dependency->objid);
		owners = add_rule_owner(owners, rules, dependency->objid);
	}
	systable_endscan(scan);
	table_close(rules, AccessShareLock);
	table_close(dependencies, AccessShareLock);
	return owners;
}

/*
 * A view reads with its owner's policies, but the hook is not told whose are wanted.  So it
 * offers those of all such owners too, and the server chooses by the role in each policy.
 */
static List *
find_view_owners(Oid schema)
{
	static const char *const names[] = {
		"resources", "events", "states", "keys", "key_events",
		"retained_events", "retained_states", "retained_key_events"
	};

	while (!are_view_owners_known || view_owners == NIL)
	{
		List	   *owners = list_make1_oid(BOOTSTRAP_SUPERUSERID);
		MemoryContext caller;

		list_free(view_owners);
		view_owners = NIL;
		are_view_owners_known = true;
		for (int i = 0; i < lengthof(names); i++)
			owners = add_view_owners(owners, get_relname_relid(names[i], schema));
		caller = MemoryContextSwitchTo(CacheMemoryContext);
		view_owners = list_copy(owners);
		MemoryContextSwitchTo(caller);
	}
	return list_copy(view_owners);
}

static void
forget_view_owners(Datum arg, int cache, uint32 hash)
{
	are_view_owners_known = false;
}

static void
reset_plans(void)
{
	may_have_stale_plans = true;
	ResetPlanCache();
}

static void
reset_stale_plans(void)
{
	if (may_have_stale_plans)
		ResetPlanCache();
	may_have_stale_plans = false;
}

static void
end_of_transaction(XactEvent event, void *arg)
{
	reset_stale_plans();
}

static void
watch_plans(void)
{
	if (hook_flags.has_grant_plans)
		return;
	hook_flags.has_grant_plans = true;
	access_call_on_change(reset_plans);
	RegisterXactCallback(end_of_transaction, NULL);
	CacheRegisterSyscacheCallback(RELOID, forget_view_owners, (Datum) 0);
	CacheRegisterSyscacheCallback(RULERELNAME, forget_view_owners, (Datum) 0);
}

List *
grant_policies_for_query(Relation rel)
{
	List	   *policies = NIL;
	ListCell   *lc;

	if (find_table(rel) < 0)
		return NIL;
	watch_plans();
	foreach(lc, list_append_unique_oid(find_view_owners(RelationGetNamespace(rel)), GetUserId()))
	{
		if (!superuser_arg(lfirst_oid(lc)))
			policies = list_concat(policies,
								   grant_policies(rel, lfirst_oid(lc), HISTORY_LIMIT_APPLY));
	}
	return policies;
}

static bool
reads_store(const PlannedStmt *plan)
{
	ListCell   *lc;

	foreach(lc, plan->relationOids)
	{
		if (release_owns_schema(get_rel_namespace(lfirst_oid(lc))))
			return true;
	}
	return false;
}

pg_noreturn static void
raise_stale_plan(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the grants of role \"%s\" have changed since the statement was planned",
					GetUserNameFromId(GetUserId(), false)),
			 errhint("Repeat the transaction.")));
}

/* A cached plan has been chosen by now, so it is too late to replace it. */
void
grant_policy_check_start(const PlannedStmt *plan)
{
	int64		generation;
	const RoleAccess *cached = access_cached(GetUserId(), &generation);
	uint64		before = access_changes();

	AcceptInvalidationMessages();
	reset_stale_plans();
	if (before == access_changes() || cached == NULL || cached->grants == NIL || !reads_store(plan))
		return;
	if (generation != access_generation() && cached->digest != access_of(GetUserId())->digest)
		raise_stale_plan();
}

uint64
grant_policy_digest(void)
{
	int64		generation;
	const RoleAccess *cached = access_cached(GetUserId(), &generation);

	return (cached != NULL ? cached : access_of(GetUserId()))->digest;
}

void
grant_policy_check_plan(const PlannedStmt *plan, uint64 digest)
{
	AcceptInvalidationMessages();
	if (access_of(GetUserId())->digest == digest || has_bypassrls_privilege(GetUserId()))
		return;

	/* An INSERT into the view scans no table, and its trigger checks the current grants. */
	foreach_ptr(RangeTblEntry, entry, plan->rtable)
	{
		if (entry->rtekind == RTE_RELATION && entry->relkind != RELKIND_VIEW &&
			release_owns_schema(get_rel_namespace(entry->relid)))
			raise_stale_plan();
	}
}

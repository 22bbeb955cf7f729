/*-------------------------------------------------------------------------
 *
 * row_policy.c
 *	  What row-level security lets a role do with a resource, by its key.
 *
 * As in rewrite/rowsecurity.c: at least one permissive policy must admit, and
 * no restrictive one may refuse.  Superusers, the tables' owner and roles with
 * BYPASSRLS are not asked.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/row_policy.h"

#include "access/sysattr.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "base/bytes.h"
#include "base/compat.h"
#include "ipc/node_status.h"
#include "ipc/request.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "rewrite/rowsecurity.h"
#include "state/access/access_cache.h"
#include "state/access/grant_policy.h"
#include "state/access/write_checks.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/rls.h"
#include "utils/syscache.h"

/* A column whose value is known; NULL is a value, too. */
typedef struct Known
{
	const char *column;
	const char *value;
} Known;

typedef struct Facts
{
	int			n;
	Known		known[5];
	bool		is_no_secret;	/* of the kind, if that is not known */
	const char *origin;			/* of rows with a column "key", if known */
	bool		lasting;		/* the answer has to hold until a catalog changes */
} Facts;

static void
add_fact(Facts *facts, const char *column, const char *value)
{
	facts->known[facts->n].column = column;
	facts->known[facts->n].value = value;
	facts->n++;
}

static Facts
facts_of_key(const ResourceKey *key)
{
	Facts		facts = {0};

	add_fact(&facts, "api_group", key->api_group);
	add_fact(&facts, "version", key->version);
	add_fact(&facts, "kind", key->kind);
	add_fact(&facts, "namespace", key->namespace);
	add_fact(&facts, "name", key->name);
	return facts;
}

/* Make a row of what is known of it; *columns says where. */
static TupleTableSlot *
row_of_facts(Relation rel, const Facts *facts, Bitmapset **columns)
{
	TupleDesc	desc = RelationGetDescr(rel);
	TupleTableSlot *slot = MakeSingleTupleTableSlot(desc, &TTSOpsVirtual);

	*columns = NULL;
	ExecClearTuple(slot);
	memset(slot->tts_isnull, true, desc->natts * sizeof(bool));
	for (int column = 0; column < desc->natts; column++)
	{
		const char *name = NameStr(TupleDescAttr(desc, column)->attname);

		for (int i = 0; i < facts->n; i++)
		{
			const Known *known = &facts->known[i];

			if (strcmp(name, known->column) != 0)
				continue;
			*columns = bms_add_member(*columns, column + 1 -
									  FirstLowInvalidHeapAttributeNumber);
			slot->tts_isnull[column] = (known->value == NULL);
			if (known->value != NULL)
				slot->tts_values[column] = CStringGetTextDatum(known->value);
		}
	}
	return ExecStoreVirtualTuple(slot);
}

/* Return a table's own policies, and those of the current role's replicated grants. */
static List *
all_policies(Relation rel)
{
	List	   *granted = grant_policies(rel, GetUserId(), HISTORY_LIMIT_IGNORE);

	return list_concat_copy(granted, rel->rd_rsdesc ? rel->rd_rsdesc->policies : NIL);
}

bool
policy_is_for(const RowSecurityPolicy *policy, char command, Oid role)
{
	Oid		   *roles = (Oid *) ARR_DATA_PTR(policy->roles);
	int			n = ArrayGetNItems(ARR_NDIM(policy->roles), ARR_DIMS(policy->roles));

	if (policy->polcmd != '*' && policy->polcmd != command)
		return false;
	for (int i = 0; i < n; i++)
	{
		if (roles[i] == ACL_ID_PUBLIC || has_privs_of_role(role, roles[i]))
			return true;
	}
	return false;
}

static bool
is_mutable(Oid function, void *context)
{
	return func_volatile(function) != PROVOLATILE_IMMUTABLE;
}

/*
 * Tell whether a condition may say something else of the same row and role later, or in
 * another session.  current_user does not, nor do its other names.
 */
static bool
may_change(Node *condition, void *context)
{
	if (condition == NULL)
		return false;
	if (IsA(condition, SQLValueFunction))
	{
		SQLValueFunctionOp op = ((SQLValueFunction *) condition)->op;

		return op != SVFOP_CURRENT_ROLE && op != SVFOP_CURRENT_USER && op != SVFOP_USER;
	}
	return check_functions_in_node(condition, is_mutable, context) ||
		expression_tree_walker(condition, may_change, context);
}

/* A condition that compares a column with a constant. */
typedef struct Comparison
{
	const char *column;
	Oid			function;
	Datum		constant;
} Comparison;

static const char *
column_name(Relation rel, const Expr *expression)
{
	const Var  *column = (const Var *) expression;

	if (!IsA(expression, Var) || column->varattno <= 0)
		return "";
	return NameStr(TupleDescAttr(RelationGetDescr(rel), column->varattno - 1)->attname);
}

static bool
read_comparison(Relation rel, const Expr *condition, Comparison *comparison)
{
	const OpExpr *operation = (const OpExpr *) condition;
	const Const *constant;

	if (!IsA(condition, OpExpr) || list_length(operation->args) != 2)
		return false;
	constant = lsecond(operation->args);
	if (!IsA(constant, Const) || constant->constisnull ||
		(OidIsValid(operation->inputcollid) &&
		 !get_collation_isdeterministic(operation->inputcollid)))
		return false;
	comparison->column = column_name(rel, linitial(operation->args));
	comparison->function = get_opcode(operation->opno);
	comparison->constant = constant->constvalue;
	return true;
}

/* Decide "kind <> 'Secret'" or "kind = 'Secret'" for all kinds but Secrets. */
static Access
compare_other_kinds(const Comparison *comparison)
{
	if ((comparison->function != F_TEXTNE && comparison->function != F_TEXTEQ) ||
		strcmp(TextDatumGetCString(comparison->constant), SECRET_KIND) != 0)
		return ACCESS_SOME;
	return comparison->function == F_TEXTNE ? ACCESS_ALL : ACCESS_NONE;
}

/* Decide a bound of store.grant_keys() for the objects of an origin, which are in ORIGIN/. */
static Access
compare_keys(const Comparison *comparison, const char *origin)
{
	bool		is_low = comparison->function == F_BYTEAGE;
	Bytes		bound;

	if (!is_low && comparison->function != F_BYTEALT)
		return ACCESS_SOME;
	bound = bytes_from_datum(comparison->constant);
	if (bytes_compare(bound, bytes_from_string(psprintf("%s/", origin))) <= 0)
		return is_low ? ACCESS_ALL : ACCESS_NONE;
	if (bytes_compare(bound, bytes_from_string(psprintf("%s%c", origin, '/' + 1))) >= 0)
		return is_low ? ACCESS_NONE : ACCESS_ALL;
	return ACCESS_SOME;
}

/* The rows of a table that have some facts in common. */
typedef struct Rows
{
	Relation	rel;
	const Facts *facts;
	EState	   *estate;
	TupleTableSlot *slot;
	Bitmapset  *columns;		/* those of the slot that are known */
} Rows;

/* Tell for how many of the rows a condition without subqueries is true. */
static Access
decide(const Rows *rows, Expr *condition)
{
	ExprContext *context = GetPerTupleExprContext(rows->estate);
	const Facts *facts = rows->facts;
	Bitmapset  *used = NULL;
	Comparison	comparison;
	Datum		value;
	bool		isnull;

	pull_varattnos((Node *) condition, 1, &used);
	if (bms_is_subset(used, rows->columns) &&
		!(facts->lasting && may_change((Node *) condition, NULL)))
	{
		context->ecxt_scantuple = rows->slot;
		value = ExecEvalExprSwitchContext(ExecPrepareExpr(copyObject(condition), rows->estate),
										  context, &isnull);
		return !isnull && DatumGetBool(value) ? ACCESS_ALL : ACCESS_NONE;
	}

	/* Only the questions about a scope distinguish "some" from "none". */
	if (facts->lasting && is_andclause(condition))
	{
		Access		result = ACCESS_ALL;
		ListCell   *lc;

		foreach(lc, ((BoolExpr *) condition)->args)
		{
			Access		part = decide(rows, lfirst(lc));

			if (part == ACCESS_NONE)
				return part;
			result = Min(result, part);
		}
		return result;
	}
	if (!read_comparison(rows->rel, condition, &comparison))
		return ACCESS_SOME;
	if (facts->is_no_secret && strcmp(comparison.column, "kind") == 0)
		return compare_other_kinds(&comparison);
	if (facts->origin != NULL && strcmp(comparison.column, "key") == 0)
		return compare_keys(&comparison, facts->origin);
	return ACCESS_SOME;
}

/*
 * Tell how many of the rows with these facts the policies for a command (a pg_policy.polcmd)
 * admit.  new_row: as they will be, not as they are.
 */
static Access
admitted(Relation rel, char command, bool new_row, const Facts *facts)
{
	Rows		rows = {.rel = rel, .facts = facts, .estate = CreateExecutorState()};
	Access		permitted = ACCESS_NONE;
	Access		limit = ACCESS_ALL;
	ListCell   *lc;

	rows.slot = row_of_facts(rel, facts, &rows.columns);
	foreach(lc, all_policies(rel))
	{
		RowSecurityPolicy *policy = lfirst(lc);
		Expr	   *condition = policy->qual;
		Access		access;

		if (new_row && policy->with_check_qual != NULL)
			condition = policy->with_check_qual;

		/* PostgreSQL ignores a policy without a condition, even a permissive one. */
		if (condition == NULL || !policy_is_for(policy, command, GetUserId()))
			continue;
		access = policy->hassublinks ? ACCESS_SOME : decide(&rows, condition);
		if (policy->permissive)
			permitted = Max(permitted, access);
		else
			limit = Min(limit, access);
	}
	ExecDropSingleTupleTableSlot(rows.slot);
	FreeExecutorState(rows.estate);
	return Min(permitted, limit);
}

static bool
admit(Relation rel, char command, bool new_row, const Facts *facts)
{
	return admitted(rel, command, new_row, facts) == ACCESS_ALL;
}

typedef enum Table
{
	TABLE_RESOURCES,
	TABLE_EVENTS,
	TABLE_EVENTS_ALL,
	TABLE_STATES,
	TABLE_KEYS,
	TABLE_KEY_EVENTS,
	TABLE_STATE
} Table;

/* As they were found last. */
static Oid	tables[] = {
	[TABLE_RESOURCES] = InvalidOid,
	[TABLE_EVENTS] = InvalidOid,
	[TABLE_EVENTS_ALL] = InvalidOid,
	[TABLE_STATES] = InvalidOid,
	[TABLE_KEYS] = InvalidOid,
	[TABLE_KEY_EVENTS] = InvalidOid,
	[TABLE_STATE] = InvalidOid
};

static Oid
find_table(Table table)
{
	static const char *const names[] = {
		[TABLE_RESOURCES] = "resources",
		[TABLE_EVENTS] = "events",
		[TABLE_EVENTS_ALL] = "events_all",
		[TABLE_STATES] = "states",
		[TABLE_KEYS] = "keys",
		[TABLE_KEY_EVENTS] = "key_events",
		[TABLE_STATE] = "raft_state"
	};
	Oid			schema = get_namespace_oid(STORE_SCHEMA, true);

	tables[table] = OidIsValid(schema) ? get_relname_relid(names[table], schema) : InvalidOid;
	return tables[table];
}

static bool
is_restricted(Oid table)
{
	return check_enable_rls(table, InvalidOid, true) == RLS_ENABLED;
}

/*
 * A role that has a right is not looked at again until a catalog changes that could
 * end it: the tables above, schemas, functions, roles and their memberships.
 */
static uint64 catalog_changes = 1;

typedef struct Right
{
	Oid			role;
	uint64		as_of;			/* catalog_changes, before it was looked up */
} Right;

static Right unrestricted;
static Right peer;

static void
count_table_change(Datum arg, Oid table)
{
	for (int i = 0; i < lengthof(tables); i++)
	{
		if (!OidIsValid(table) || table == tables[i])
		{
			catalog_changes++;
			return;
		}
	}
}

static void
count_catalog_change(Datum arg, int cache, uint32 hash)
{
	catalog_changes++;
}

static void
watch_catalogs(void)
{
	static const int caches[] = {NAMESPACEOID, PROCOID, AUTHOID, AUTHMEMMEMROLE, DATABASEOID};
	static bool watched = false;

	if (watched)
		return;
	CacheRegisterRelcacheCallback(count_table_change, (Datum) 0);
	for (int i = 0; i < lengthof(caches); i++)
		CacheRegisterSyscacheCallback(caches[i], count_catalog_change, (Datum) 0);
	watched = true;
}

static bool
is_known(const Right *right)
{
	return right->role == GetUserId() && right->as_of == catalog_changes;
}

/* Tell whether this role may read and write all resources. */
static bool
is_unrestricted(void)
{
	Right		right = {GetUserId(), catalog_changes};
	Oid			table;

	if (is_known(&unrestricted))
		return true;
	watch_catalogs();
	table = find_table(TABLE_RESOURCES);
	if (!OidIsValid(table) || is_restricted(table) ||
		pg_class_aclcheck(table, right.role, ACL_SELECT) != ACLCHECK_OK)
		return false;
	unrestricted = right;
	return true;
}

static Access
selectable(Oid table, const Facts *facts)
{
	Relation	rel;
	Access		limit = ACCESS_ALL;
	Access		access;

	if (pg_class_aclcheck(table, GetUserId(), ACL_SELECT) != ACLCHECK_OK)
	{
		if (pg_attribute_aclcheck_all(table, GetUserId(), ACL_SELECT, ACLMASK_ANY) != ACLCHECK_OK)
			return ACCESS_NONE;
		limit = ACCESS_SOME;
	}
	if (!is_restricted(table))
		return limit;
	rel = table_open(table, AccessShareLock);
	access = admitted(rel, ACL_SELECT_CHR, false, facts);
	table_close(rel, AccessShareLock);
	return Min(access, limit);
}

static bool
may_select(Oid table, const Facts *facts)
{
	return selectable(table, facts) == ACCESS_ALL;
}

static bool
may_write(Relation rel, CommandOp op, const Facts *facts)
{
	bool		creates = (op == COMMAND_CREATE || op == COMMAND_PUT);
	bool		changes = (op != COMMAND_CREATE && op != COMMAND_DELETE);

	if (creates && !admit(rel, ACL_INSERT_CHR, true, facts))
		return false;
	return !changes || (admit(rel, ACL_UPDATE_CHR, false, facts) &&
						admit(rel, ACL_UPDATE_CHR, true, facts));
}

static void
refuse(const char *what, const ResourceKey *key)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to %s %s %s%s%s", what, key->kind,
					key->namespace ? key->namespace : "", key->namespace ? "/" : "",
					key->name),
			 errdetail("No row-level security policy of store.resources lets role \"%s\" do that by the key alone.",
					   GetUserNameFromId(GetUserId(), false)),
			 errhint("Policies are made by store.grant_read() and store.grant_write().")));
}

/* Return NULL, or the verb for what the current role may not do. */
static const char *
find_refusal(Oid table, const Command *command)
{
	/* an apply creates what is missing, as a put does */
	CommandOp	op = command->patch_type == PATCH_APPLY ? COMMAND_PUT : command->op;
	/* and a time to live is a deletion that is asked for beforehand */
	bool		deletes = op == COMMAND_DELETE || command->has_ttl;
	Facts		facts = facts_of_key(&command->key);
	Relation	rel = table_open(table, AccessShareLock);
	bool		written = may_write(rel, op, &facts);
	bool		deleted = !deletes || admit(rel, ACL_DELETE_CHR, false, &facts);

	table_close(rel, AccessShareLock);
	if (!written)
		return op == COMMAND_CREATE ? "create" : "write";
	return deleted ? NULL : "delete";
}

void
policy_recheck_write(const Command *command)
{
	Oid			table = find_table(TABLE_RESOURCES);
	const char *refused = find_refusal(table, command);

	/* This member may lack a grant that another one has acknowledged. */
	if (refused != NULL && access_of(GetUserId())->record != NULL && status_copy()->leader != 0 &&
		access_catch_up())
		refused = find_refusal(table, command);
	if (refused != NULL)
		refuse(refused, &command->key);
}

void
policy_check_write(const Command *command)
{
	Oid			table;
	int64		generation;

	if (is_unrestricted())
		return;
	table = find_table(TABLE_RESOURCES);
	if (!OidIsValid(table) || !is_restricted(table))
		return;
	generation = access_generation();
	policy_recheck_write(command);
	write_checks_note(command, generation);
}

bool
policy_may_delete(const ResourceKey *key)
{
	Oid			table = find_table(TABLE_RESOURCES);
	Facts		facts = facts_of_key(key);
	Relation	rel;
	bool		allowed;

	if (is_unrestricted() || !OidIsValid(table) || !is_restricted(table))
		return true;
	rel = table_open(table, AccessShareLock);
	allowed = admit(rel, ACL_DELETE_CHR, false, &facts);
	table_close(rel, AccessShareLock);
	return allowed;
}

bool
policy_may_read(const ResourceKey *key)
{
	Oid			table;
	Facts		facts;

	if (is_unrestricted())
		return true;
	table = find_table(TABLE_RESOURCES);
	facts = facts_of_key(key);
	return OidIsValid(table) && may_select(table, &facts);
}

void
policy_check_read(const ResourceKey *key)
{
	if (!policy_may_read(key))
		refuse("read", key);
}

/*
 * Tell whether a policy of store.raft_state whose name begins like this holds for the current
 * role.  inherited: also by belonging to another role.
 */
static bool
has_mark(Oid table, const char *prefix, bool inherited)
{
	Relation	rel = table_open(table, AccessShareLock);
	bool		found = false;
	ListCell   *lc;

	foreach(lc, rel->rd_rsdesc ? rel->rd_rsdesc->policies : NIL)
	{
		RowSecurityPolicy *policy = lfirst(lc);
		Oid		   *roles = (Oid *) ARR_DATA_PTR(policy->roles);

		if (strncmp(policy->policy_name, prefix, strlen(prefix)) != 0)
			continue;
		for (int i = 0; i < ArrayGetNItems(ARR_NDIM(policy->roles), ARR_DIMS(policy->roles)); i++)
			found = found || roles[i] == GetUserId() ||
				(inherited && has_privs_of_role(GetUserId(), roles[i]));
	}
	table_close(rel, AccessShareLock);
	return found;
}

/*
 * Tell whether store.grant_peer() lets this role speak as a member.  A role that belongs to
 * another one inherits that, but not from one that is bound to a single member: the setting
 * that says to which is not inherited, so it could speak as any.
 */
static bool
is_peer(Oid table)
{
	return has_mark(table, "peer_", true) || has_mark(table, "member_", false);
}

void
policy_check_peer(void)
{
	Right		right = {GetUserId(), catalog_changes};
	Facts		facts = {0};
	Oid			table;

	if (is_known(&peer))
		return;
	watch_catalogs();
	table = find_table(TABLE_STATE);
	if (!OidIsValid(table) || !may_select(table, &facts) ||
		(is_restricted(table) && !is_peer(table)))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to act as a member"),
				 errdetail("Neither privileges nor belonging to the role of one member let role \"%s\" do that.",
						   GetUserNameFromId(right.role, false)),
				 errhint("Use store.grant_peer().")));
	peer = right;
}

static bool
is_local_admin(void)
{
	Oid			table = find_table(TABLE_STATE);

	return OidIsValid(table) && (!is_restricted(table) || has_mark(table, "admin_", true));
}

bool
policy_is_admin(void)
{
	return is_local_admin() || access_includes(GetUserId(), GRANT_ADMIN);
}

void
policy_check_admin(const char *function)
{
	/* A change of the membership is no command, so it cannot carry an access generation. */
	if (!is_local_admin() && access_includes(GetUserId(), GRANT_ADMIN) && !access_catch_up())
		request_raise_unavailable("the grants of the role could not be confirmed");
	if (!policy_is_admin())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to call %s", function),
				 errdetail("Privileges alone do not let role \"%s\" administer the cluster.",
						   GetUserNameFromId(GetUserId(), false)),
				 errhint("Use store.grant_admin().")));
}

void
policy_check_superuser(const char *function)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to call %s", function),
				 errdetail("Only superusers can add and recover nodes.")));
}

/* Return the access to two sets together. */
static Access
of_both(Access a, Access b)
{
	return a == b ? a : ACCESS_SOME;
}

/* Tell how much of a scope the current role can read in one table. */
static Access
access_in_table(Table name, const Scope *scope)
{
	Oid			table = find_table(name);
	Facts		facts = {.origin = scope->origin, .lasting = true};
	Facts		others;

	if (!OidIsValid(table) || !store_may_use_schema(get_rel_namespace(table), GetUserId()))
		return ACCESS_NONE;
	if (scope->origin != NULL)
		add_fact(&facts, "origin", scope->origin);
	if (scope->api_group != NULL)
		add_fact(&facts, "api_group", scope->api_group);
	if (scope->namespace != NULL)
		add_fact(&facts, "namespace", scope->namespace[0] != '\0' ? scope->namespace : NULL);
	others = facts;
	others.is_no_secret = true;
	add_fact(&facts, "kind", scope->kind ? scope->kind : SECRET_KIND);
	if (scope->kind != NULL)
		return selectable(table, &facts);
	if (scope->with_secrets)
		return of_both(selectable(table, &facts), selectable(table, &others));
	return selectable(table, &others);
}

static Access
access_in_tables(Table of_sql, Table of_api, const Scope *scope)
{
	Assert(scope->origin == NULL || scope->sources == SOURCE_API);
	if (scope->sources == SOURCE_ALL)
		return of_both(access_in_table(of_sql, scope), access_in_table(of_api, scope));
	return access_in_table(scope->sources == SOURCE_SQL ? of_sql : of_api, scope);
}

Access
policy_event_access(const Scope *scope)
{
	if (!OidIsValid(find_table(TABLE_EVENTS)) || !OidIsValid(get_extension_oid("store", true)))
		return superuser() ? ACCESS_ALL : ACCESS_NONE;
	return access_in_tables(TABLE_EVENTS, TABLE_KEY_EVENTS, scope);
}

Access
policy_read_access(const Scope *scope)
{
	return of_both(access_in_tables(TABLE_RESOURCES, TABLE_KEYS, scope),
				   policy_event_access(scope));
}

/* Narrow a scope by a term of a policy, if store.grant_read() can make such a term. */
static void
narrow_scope(Scope *scope, Relation rel, const Expr *term)
{
	const NullTest *test = (const NullTest *) term;
	Comparison	comparison;
	const char *value;

	if (IsA(term, NullTest) && test->nulltesttype == IS_NULL &&
		strcmp(column_name(rel, test->arg), "namespace") == 0)
		scope->namespace = "";
	if (!read_comparison(rel, term, &comparison) || comparison.function != F_TEXTEQ)
		return;
	value = TextDatumGetCString(comparison.constant);
	if (strcmp(comparison.column, "origin") == 0)
		scope->origin = value;
	else if (strcmp(comparison.column, "api_group") == 0)
		scope->api_group = value;
	else if (strcmp(comparison.column, "kind") == 0)
		scope->kind = value;
	else if (strcmp(comparison.column, "namespace") == 0)
		scope->namespace = value;
}

static List *
add_named_scopes(List *scopes, Oid table, Sources source)
{
	Relation	rel;
	ListCell   *lc;

	if (!OidIsValid(table))
		return scopes;
	rel = table_open(table, AccessShareLock);
	foreach(lc, all_policies(rel))
	{
		RowSecurityPolicy *policy = lfirst(lc);
		Scope	   *scope;
		ListCell   *term;

		if (!policy_is_for(policy, ACL_SELECT_CHR, GetUserId()))
			continue;
		scope = palloc0(sizeof(Scope));
		scope->sources = source;
		foreach(term, make_ands_implicit(policy->qual))
			narrow_scope(scope, rel, lfirst(term));
		scopes = lappend(scopes, scope);
	}
	table_close(rel, AccessShareLock);
	return scopes;
}

List *
policy_named_scopes(void)
{
	List	   *scopes = NIL;

	if (!OidIsValid(get_extension_oid("store", true)))
		return NIL;
	scopes = add_named_scopes(scopes, find_table(TABLE_EVENTS), SOURCE_SQL);
	return add_named_scopes(scopes, find_table(TABLE_KEY_EVENTS), SOURCE_API);
}

uint64
policy_catalog_changes(void)
{
	watch_catalogs();
	return catalog_changes + access_changes();
}

bool
policy_may_read_all_events(bool lasting)
{
	Oid			table = find_table(TABLE_EVENTS_ALL);
	Facts		facts = {.lasting = lasting};

	return OidIsValid(table) && may_select(table, &facts);
}

/* Tell whether a policy is like that of store.states as installed: "constant IS NOT NULL". */
static bool
is_always_true(const RowSecurityPolicy *policy)
{
	const NullTest *test = (const NullTest *) policy->qual;

	return test != NULL && IsA(test, NullTest) && test->nulltesttype == IS_NOT_NULL &&
		IsA(test->arg, Const) && !((const Const *) test->arg)->constisnull;
}

bool
policy_states_follow_events(void)
{
	Oid			events = find_table(TABLE_EVENTS);
	Oid			states = find_table(TABLE_STATES);
	Relation	rel;
	bool		follows;

	if (!OidIsValid(events) || !OidIsValid(states) || !is_restricted(events) ||
		pg_class_aclcheck(events, GetUserId(), ACL_SELECT) != ACLCHECK_OK ||
		pg_class_aclcheck(states, GetUserId(), ACL_SELECT) != ACLCHECK_OK)
		return false;

	/* It borrows the policies of store.events; see states_policy.c. */
	rel = table_open(states, AccessShareLock);
	follows = rel->rd_rsdesc != NULL && list_length(rel->rd_rsdesc->policies) == 1 &&
		is_always_true(linitial(rel->rd_rsdesc->policies));
	table_close(rel, AccessShareLock);
	return follows;
}

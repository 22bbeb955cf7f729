/*-------------------------------------------------------------------------
 *
 * guard.c
 *	  Lets only the store's workers change its tables.
 *
 * A row changed on one member alone would make it another store.  The triggers
 * always fire, so they stop superusers and sessions in replica mode too.  There
 * is one for statements, TRUNCATE among them, and one for rows, because the
 * apply worker of a subscription fires only those.  Our own workers write below
 * the executor, where no trigger fires, or are let through here.
 *
 * That is why the shape of the tables is the store's, too.  Whatever expects to
 * be asked or told by the executor would not be: triggers of any kind, foreign
 * keys, constraints, generated columns.  The object access hook sees every change
 * of the catalogs that PostgreSQL makes, whichever statement, function or tool
 * asked for it.  Objects of their own, such as indexes, statistics and policies, and
 * what only concerns files pass.
 *
 * The same hook keeps the store's schema free of functions and operators of others.
 * PostgreSQL chooses among those of one name by their arguments: a superuser who
 * calls store.grant_read('auditor') would run a grant_read(text).
 *
 * allow_system_table_mods is PostgreSQL's own setting for superusers who insist.
 * It lets them change and lock rows, and makes of the refusal of another shape a warning.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "host/host.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaccess.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_attribute.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "base/compat.h"
#include "base/release.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "state/table/table_shape.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "ipc/worker.h"

STORE_FUNCTION(store_guard);

/* Tell whether a script of this extension runs, and not one of another. */
static bool
is_own_script(void)
{
	return creating_extension && CurrentExtensionObject == get_extension_oid("store", true);
}

/* ------------------------------------------------------------------------
 * Rows
 * ------------------------------------------------------------------------
 */

Datum
store_guard(PG_FUNCTION_ARGS)
{
	TriggerData *trigger = (TriggerData *) fcinfo->context;
	const char *table;

	if (!CALLED_AS_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("store_internal.guard() was not called as a trigger")));
	if (worker_is_me() || allowSystemTableMods || is_own_script())
		return PointerGetDatum(TRIGGER_FIRED_BY_UPDATE(trigger->tg_event) ?
							   trigger->tg_newtuple : trigger->tg_trigtuple);

	table = RelationGetRelationName(trigger->tg_relation);
	if (strncmp(table, "raft_", strlen("raft_")) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot change table \"store.%s\" directly", table),
				 errdetail("The table holds this member's Raft state."),
				 errhint("It belongs to the store's workers.")));
	ereport(ERROR,
			(errcode(ERRCODE_WRONG_OBJECT_TYPE),
			 errmsg("cannot change table \"store.%s\" directly", table),
			 errdetail("Its rows are the same on every member, so only the replicated state machine writes them."),
			 strcmp(table, "keys") == 0 || strcmp(table, "leases") == 0 ||
			 strncmp(table, "key_events", strlen("key_events")) == 0 ?
			 errhint("Keys are written by etcd clients; see store.etcd_listen.") :
			 strcmp(table, "resources") != 0 ?
			 errhint("Events are recorded by the write functions and removed by compaction.") :
			 errhint("Use the view store.writable_resources, or a function such as store.put().")));
}

/* ------------------------------------------------------------------------
 * Locks on rows
 * ------------------------------------------------------------------------
 */

static const char *store_table(Oid relation);

/* Refuse SELECT ... FOR UPDATE and its kin: the apply worker would have to end the session. */
void
guard_check_row_locks(const PlannedStmt *statement, int flags)
{
	ListCell   *lc;

	if (allowSystemTableMods || (flags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	foreach(lc, statement->rowMarks)
	{
		PlanRowMark *mark = lfirst_node(PlanRowMark, lc);
		RangeTblEntry *entry = rt_fetch(mark->rti, statement->rtable);
		const char *table;

		if (!RowMarkRequiresRowShareLock(mark->markType) || entry->rtekind != RTE_RELATION ||
			(table = store_table(entry->relid)) == NULL)
			continue;
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot lock rows of \"store.%s\"", table),
				 errdetail("The lock would apply only to this member, and the session would be "
						   "terminated when the row changes."),
				 errhint("Use optimistic locking: write with the resourceVersion that you read, or "
						 "use store.txn() to check several objects.")));
	}
}

/* ------------------------------------------------------------------------
 * Shape
 * ------------------------------------------------------------------------
 */

/* Something about a table or schema that belongs to the store, and what to do instead. */
typedef struct Part
{
	const char *name;			/* "%s" is the table or schema */
	const char *hint;
} Part;

static const Part columns = {
	"the columns of \"store.%s\"",
	"Use a view or an expression index for object fields. Keep other data in a separate table, "
	"updated with store.watch()."
};
static const Part constraints = {
	"the constraints of \"store.%s\"",
	"Check objects before they are written, or in a table of your own, kept up to date by store.watch()."
};
static const Part foreign_keys = {
	"the foreign keys to \"store.%s\"",
	"Store the uid in a column without a constraint, and use store.watch() to detect deletions."
};
static const Part triggers = {
	"the triggers of \"store.%s\"",
	"Use store.watch() or LISTEN to follow changes. Exclude the store from trigger-based tools, as "
	"in pg_repack --exclude-extension=store."
};
static const Part rules = {
	"the rules of \"store.%s\"",
	"Create the rule on a view of the table."
};
static const Part inheritance = {
	"the parents and children of \"store.%s\"",
	"Copy its columns with LIKE, or combine tables in a view with UNION ALL."
};
static const Part indexes = {
	"the indexes that came with \"store.%s\"",
	"Use REINDEX to rebuild them. You can create and drop additional indexes."
};
static const Part storage = {
	"how \"store.%s\" is stored",
	"An unlogged table is empty after a crash. Tablespace and storage parameters can be changed."
};
static const Part name = {
	"the name of \"store.%s\"",
	"Create a view with the name that you want."
};
static const Part schema_name = {
	"the name of schema \"%s\"",
	"Create views with the names that you want in another schema."
};
static const Part whole = {
	"\"store.%s\"",
	"It belongs to extension \"store\" and is dropped with it."
};

/* Tell whether the extension is being dropped: DROP EXTENSION locks it first. */
static bool
is_being_dropped(Oid extension)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, ExtensionRelationId, extension, 0);
	return LockHeldByMe(&tag, AccessExclusiveLock, false);
}

static void
refuse_change(const Part *part, const char *table)
{
	Oid			extension = get_extension_oid("store", true);

	/* Another database may have a schema and a table of the same names. */
	if (!OidIsValid(extension) || is_being_dropped(extension) || is_own_script())
		return;
	if (allowSystemTableMods)
		ereport(WARNING,
				(errmsg("changing %s, as allow_system_table_mods permits",
						psprintf(part->name, table))));
	else
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot change %s", psprintf(part->name, table)),
				 errdetail("The store's workers bypass triggers, rules and constraints, and "
						   "require the same table definition on every member."),
				 errhint("%s", part->hint)));
}

/* Return the name of a table of the store, or NULL if this is none. */
static const char *
store_table(Oid relation)
{
	const char *table;

	if (!OidIsValid(relation) || !release_owns_schema(get_rel_namespace(relation)))
		return NULL;
	table = get_rel_name(relation);
	return table != NULL && shape_n_columns(table) > 0 ? table : NULL;
}

/* Refuse it if the relation is a table of the store. */
static void
protect(const Part *part, Oid relation)
{
	const char *table = store_table(relation);

	if (table != NULL)
		refuse_change(part, table);
}

/* Refuse it if the relation is an index that the store cannot do without. */
static void
protect_index(Oid relation)
{
	const char *table = store_table(IndexGetRelation(relation, true));
	const char *index = get_rel_name(relation);

	if (table != NULL && index != NULL && shape_has_index(table, index))
		refuse_change(&indexes, table);
}

/*
 * Return a copy of a catalog's row with this OID, or pg_attribute's of this
 * column, as the running command leaves it; the caches still have the one
 * before.  NULL if there is none.
 */
static void *
read_row(Oid catalog, Oid oid, int column)
{
	Relation	rel = table_open(catalog, AccessShareLock);
	Oid			index = column != 0 ? AttributeRelidNumIndexId : get_object_oid_index(catalog);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&keys[0], 1, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(oid));
	ScanKeyInit(&keys[1], Anum_pg_attribute_attnum, BTEqualStrategyNumber, F_INT2EQ,
				Int16GetDatum(column));
	scan = systable_beginscan(rel, index, true, SnapshotSelf, column != 0 ? 2 : 1, keys);
	row = systable_getnext(scan);
	if (row != NULL)
		row = heap_copytuple(row);
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return row != NULL ? GETSTRUCT(row) : NULL;
}

static void
check_constraint(Oid constraint)
{
	Form_pg_constraint new = read_row(ConstraintRelationId, constraint, 0);

	if (new == NULL)
		return;
	protect(&constraints, new->conrelid);
	protect(&foreign_keys, new->confrelid);
}

/* Refuse to change our triggers.  A trigger that is not ours got there somehow, and may go. */
static void
check_trigger(Oid trigger, bool drop)
{
	Form_pg_trigger new = read_row(TriggerRelationId, trigger, 0);
	const char *function = new && drop ? get_func_name(new->tgfoid) : NULL;

	if (new != NULL && (!drop || (function != NULL && strcmp(function, "guard") == 0)))
		protect(&triggers, new->tgrelid);
}

static void
check_rule(Oid rule)
{
	Form_pg_rewrite new = read_row(RewriteRelationId, rule, 0);

	if (new != NULL)
		protect(&rules, new->ev_class);
}

/*
 * Compare a column with what it was.  Statistics, options, defaults and storage
 * may change, unless large values would find no place.
 */
static void
check_column(Oid relation, int column)
{
	Form_pg_attribute new;
	Form_pg_attribute old;
	HeapTuple	row;

	if (store_table(relation) == NULL)
		return;
	new = read_row(AttributeRelationId, relation, column);
	row = SearchSysCache2(ATTNUM, ObjectIdGetDatum(relation), Int16GetDatum(column));
	if (new == NULL || row == NULL)
		return;
	old = (Form_pg_attribute) GETSTRUCT(row);
	if (strcmp(NameStr(new->attname), NameStr(old->attname)) != 0 ||
		new->atttypid != old->atttypid || new->atttypmod != old->atttypmod ||
		new->attcollation != old->attcollation || new->attnotnull != old->attnotnull ||
		new->attidentity != old->attidentity || new->attgenerated != old->attgenerated ||
		(new->attstorage != old->attstorage && new->attstorage == TYPSTORAGE_PLAIN))
		protect(&columns, relation);
	ReleaseSysCache(row);
}

/*
 * Refuse REPACK (CONCURRENTLY) of PostgreSQL 19, the only rewrite that does not lock its table.
 * Afterwards, older snapshots would find the table empty, and take that for the store's state.
 */
static void
check_rewrite(Oid relation)
{
	const char *table = store_table(relation);
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relation);
	if (table != NULL && !LockHeldByMe(&tag, AccessExclusiveLock, false))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot repack \"store.%s\" concurrently", table),
				 errdetail("Transactions that are running would then see an empty table."),
				 errhint("Omit CONCURRENTLY.")));
}

/* Compare a relation with what it was, or with the table by which a rewrite replaces it. */
static void
check_relation(Oid relation, bool create)
{
	Form_pg_class new = read_row(RelationRelationId, relation, 0);
	Form_pg_class old;
	HeapTuple	row;

	if (new == NULL)
		return;
	row = SearchSysCache1(RELOID, ObjectIdGetDatum(create ? new->relrewrite : relation));
	if (row == NULL)
		return;
	old = (Form_pg_class) GETSTRUCT(row);
	if (create)
		check_rewrite(old->oid);
	if (new->relpersistence != old->relpersistence || new->relam != old->relam)
		protect(&storage, old->oid);
	if (!create && (strcmp(NameStr(new->relname), NameStr(old->relname)) != 0 ||
					new->relnamespace != old->relnamespace))
	{
		protect(&name, relation);
		protect_index(relation);
	}
	if (!create && new->reloftype != old->reloftype)
		protect(&columns, relation);
	ReleaseSysCache(row);
}

static bool
is_own_schema(Oid schema)
{
	return schema == get_namespace_oid(STORE_SCHEMA, true) ||
		schema == get_namespace_oid(STORE_INTERNAL_SCHEMA, true);
}

static void
check_schema(Oid schema)
{
	Form_pg_namespace new = read_row(NamespaceRelationId, schema, 0);

	if (new != NULL && is_own_schema(schema) &&
		strcmp(NameStr(new->nspname), get_namespace_name(schema)) != 0)
		refuse_change(&schema_name, get_namespace_name(schema));
}

static void
check_overload(Oid class, Oid object)
{
	Oid			extension = get_extension_oid("store", true);
	void	   *new = read_row(class, object, 0);
	bool		is_operator = class == OperatorRelationId;
	Oid			schema;

	if (new == NULL || !OidIsValid(extension) || is_own_script() || allowSystemTableMods)
		return;
	schema = is_operator ? ((Form_pg_operator) new)->oprnamespace :
		((Form_pg_proc) new)->pronamespace;
	if (!is_own_schema(schema) || getExtensionOfObject(class, object) == extension)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_WRONG_OBJECT_TYPE),
			 errmsg("cannot add %s to schema \"%s\"",
					is_operator ? "an operator" : "a function", get_namespace_name(schema)),
			 errdetail("It could shadow one of the extension's objects."),
			 errhint("Use another schema.")));
}

/* Refuse to let a column be null, which drops a constraint in newer versions. */
static void
check_dropped_constraint(Oid constraint)
{
	Form_pg_constraint old = read_row(ConstraintRelationId, constraint, 0);

	if (old != NULL && old->contype == CONSTRAINT_NOTNULL)
		protect(&columns, old->conrelid);
}

static void
check_drop(Oid class, Oid object, int column)
{
	const char *table;

	if (class == TriggerRelationId)
		check_trigger(object, true);
	if (class == ConstraintRelationId)
		check_dropped_constraint(object);
	if (class != RelationRelationId)
		return;
	table = store_table(object);
	if (table != NULL && column <= shape_n_columns(table))
		refuse_change(column != 0 ? &columns : &whole, table);
	protect_index(object);
}

static void
check_change(ObjectAccessType access, Oid class, Oid object, int column, Oid parent)
{
	bool		create = access == OAT_POST_CREATE;

	switch (class)
	{
		case RelationRelationId:
			if (column == 0)
				check_relation(object, create);
			else if (create)
				protect(&columns, object);
			else
				check_column(object, column);
			break;
		case InheritsRelationId:
			protect(&inheritance, object);
			protect(&inheritance, parent);
			break;
		case ConstraintRelationId:
			check_constraint(object);
			break;
		case TriggerRelationId:
			check_trigger(object, false);
			break;
		case RewriteRelationId:
			check_rule(object);
			break;
		case NamespaceRelationId:
			check_schema(object);
			break;
		case ProcedureRelationId:
		case OperatorRelationId:
			check_overload(class, object);
			break;
	}
}

void
guard_check_object(ObjectAccessType access, Oid class, Oid object, int column, void *arg)
{
	Assert(access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP);

	/* pg_upgrade makes the tables piece by piece. */
	if (IsBinaryUpgrade || !OidIsValid(get_namespace_oid(STORE_SCHEMA, true)))
		return;
	if (access == OAT_DROP)
		check_drop(class, object, column);
	else
		check_change(access, class, object, column,
					 access == OAT_POST_ALTER ?
					 ((ObjectAccessPostAlter *) arg)->auxiliary_id : InvalidOid);
}

/*-------------------------------------------------------------------------
 *
 * table_shape.c
 *	  What the store's own tables look like.
 *
 * The columns here are those of the scripts in sql/, in the same order.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/table/table_shape.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/release.h"
#include "state/keys/key_columns.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

typedef struct Column
{
	const char *name;
	Oid			type;
} Column;

typedef struct TableShape
{
	const char *name;			/* of a segment: without its number */
	int			n_segments;		/* 0: one table, without a number */
	TablePart	part;
	char		kind;
	bool		staged;			/* unlogged, with jsonb as the bytes that it is */
	int			n_columns;
	const Column *columns;
} TableShape;

#define STATE_BEFORE_STAGE \
	{"only_row", BOOLOID}, {"cluster_id", UUIDOID}, {"node_id", INT8OID}, {"term", INT8OID}, \
	{"vote", INT8OID}, {"base_index", INT8OID}, {"base_term", INT8OID}, \
	{"base_membership", BYTEAOID}, {"system_identifier", INT8OID}, {"timeline", INT8OID}, \
	{"database", OIDOID}, {"place", TEXTOID}, {"start", INT8OID}

static const Column state[] = {
	STATE_BEFORE_STAGE, {"detach_message", TEXTOID},
	{"stage", TEXTOID}, {"detach_cause", TEXTOID}, {"may_resume", BOOLOID}, {"successor", UUIDOID},
	{"start_index", INT8OID}, {"evidence", TEXTOID}
};

/* See state/log/stage_sentence.c. */
static const Column state_0_4[] = {STATE_BEFORE_STAGE, {"shut_out", TEXTOID}};

static const Column starts[] = {
	{"node_id", INT8OID}, {"start", INT8OID}, {"lost_data", BOOLOID}, {"applied", INT8OID}
};

static const Column log_segment[] = {
	{"index", INT8OID}, {"term", INT8OID}, {"kind", INT2OID}, {"data", BYTEAOID}
};

static const Column applied[] = {
	{"index", INT8OID}, {"floor", INT8OID}, {"chain", INT8OID}, {"digest", INT8OID},
	{"key_revision", INT8OID}, {"key_floor", INT8OID}
};

static const Column resources[] = {
	{"api_group", TEXTOID}, {"version", TEXTOID}, {"kind", TEXTOID}, {"namespace", TEXTOID},
	{"name", TEXTOID}, {"object", JSONBOID}, {"uid", UUIDOID}, {"create_revision", INT8OID},
	{"resource_version", INT8OID}, {"generation", INT8OID}, {"labels", JSONBOID},
	{"expires_at", TIMESTAMPTZOID}, {"owners", JSONBOID}
};

/* What store.events and store.states have: one state of a resource each. */
#define EVENT(state) \
	{"resource_version", INT8OID}, {"type", TEXTOID}, {"api_group", TEXTOID}, \
	{"version", TEXTOID}, {"kind", TEXTOID}, {"namespace", TEXTOID}, {"name", TEXTOID}, \
	{state, JSONBOID}, {"reason", TEXTOID}, {"at", TIMESTAMPTZOID}, \
	{"ordinal", INT4OID}, {"previous_version", INT8OID}

static const Column events[] = {EVENT("object")};
static const Column states[] = {EVENT("previous")};
static const Column segment[] = {EVENT("object"), {"previous", JSONBOID}};

static const Column keys[] = {
	{"key", BYTEAOID}, {"value", BYTEAOID}, {"create_revision", INT8OID},
	{"mod_revision", INT8OID}, {"version", INT8OID}, {"lease", INT8OID},
	{"origin", TEXTOID}, {"api_group", TEXTOID}, {"kind_version", TEXTOID}, {"kind", TEXTOID},
	{"namespace", TEXTOID}, {"name", TEXTOID}, {"uid", UUIDOID}, {"generation", INT8OID},
	{"labels", JSONBOID}
};

static const Column leases[] = {
	{"id", INT8OID}, {"ttl", INT8OID}, {"granted_at", TIMESTAMPTZOID}, {"role", TEXTOID}
};

static const Column key_events[] = {
	{"revision", INT8OID}, {"ordinal", INT4OID}, {"key", BYTEAOID}, {"deleted", BOOLOID},
	{"at", TIMESTAMPTZOID}, {"previous_value", BYTEAOID},
	{"previous_create_revision", INT8OID}, {"previous_mod_revision", INT8OID},
	{"previous_version", INT8OID}, {"previous_lease", INT8OID},
	{"origin", TEXTOID}, {"api_group", TEXTOID}, {"kind_version", TEXTOID}, {"kind", TEXTOID},
	{"namespace", TEXTOID}, {"name", TEXTOID}
};

static const Column cluster_data[] = {
	{"section", TEXTOID}, {"name", BYTEAOID}, {"value", BYTEAOID}
};

static const Column result[] = {
	{"op", TEXTOID}, {"resource_version", INT8OID}, {"object", JSONBOID}
};

#define COLUMNS(columns) lengthof(columns), columns

/* Those of consensus first. */
static const TableShape shapes[] = {
	{"raft_state", 0, PART_LOG, RELKIND_RELATION, false, COLUMNS(state)},
	{"raft_starts", 0, PART_LOG, RELKIND_RELATION, false, COLUMNS(starts)},
	{"raft_log", 4, PART_LOG, RELKIND_RELATION, false, COLUMNS(log_segment)},
	{"raft_applied", 2, PART_STATE, RELKIND_RELATION, false, COLUMNS(applied)},
	{"resources", 0, PART_STATE, RELKIND_RELATION, false, COLUMNS(resources)},
	{"events", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(events)},
	{"states", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(states)},
	{"events_all", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(segment)},
	{"events", 8, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(segment)},
	{"keys", 0, PART_STATE, RELKIND_RELATION, false, COLUMNS(keys)},
	{"leases", 0, PART_STATE, RELKIND_RELATION, false, COLUMNS(leases)},
	{"key_events", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(key_events)},
	{"key_events", 8, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(key_events)},
	{"raft_copied_resources", 0, PART_NONE, RELKIND_RELATION, true, COLUMNS(resources)},
	{"raft_copied_events", 0, PART_NONE, RELKIND_RELATION, true, COLUMNS(segment)},
	{"raft_copied_keys", 0, PART_NONE, RELKIND_RELATION, true, KEYS_STORED, keys},
	{"raft_copied_leases", 0, PART_NONE, RELKIND_RELATION, true, COLUMNS(leases)},
	{"raft_copied_key_events", 0, PART_NONE, RELKIND_RELATION, true, COLUMNS(key_events)},
	{"cluster_data", 0, PART_STATE, RELKIND_RELATION, false, COLUMNS(cluster_data)},
	{"raft_copied_cluster_data", 0, PART_NONE, RELKIND_RELATION, true, COLUMNS(cluster_data)},
	{"retained_events", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(events)},
	{"retained_states", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(states)},
	{"retained_events_all", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(segment)},
	{"retained_key_events", 0, PART_HISTORY, RELKIND_RELATION, false, COLUMNS(key_events)},
	{"result", 0, PART_NONE, RELKIND_COMPOSITE_TYPE, false, COLUMNS(result)}
};

#define N_OF_CONSENSUS 4

static bool
is_name_of(const TableShape *shape, const char *name)
{
	size_t		length = strlen(shape->name);

	if (strncmp(name, shape->name, length) != 0)
		return false;
	name += length;
	if (shape->n_segments == 0)
		return name[0] == '\0';
	return name[0] == '_' && name[1] >= '0' && name[1] < '0' + shape->n_segments &&
		name[2] == '\0';
}

static const TableShape *
find_shape(const char *name)
{
	for (int i = 0; i < lengthof(shapes); i++)
	{
		if (is_name_of(&shapes[i], name))
			return &shapes[i];
	}
	return NULL;
}

/*
 * The table itself tells which store.raft_state it is: the update script already counts as the
 * new release before it has added the columns.
 */
static const TableShape *
shape_of(Relation table)
{
	static const TableShape shape_0_4 = {
		"raft_state", 0, PART_LOG, RELKIND_RELATION, false, COLUMNS(state_0_4)
	};
	const TableShape *shape = find_shape(RelationGetRelationName(table));
	TupleDesc	desc = RelationGetDescr(table);
	int			last = lengthof(state_0_4) - 1;

	if (shape != NULL && shape->columns == state && desc->natts > last &&
		strcmp(NameStr(TupleDescAttr(desc, last)->attname), state_0_4[last].name) == 0)
		return &shape_0_4;
	return shape;
}

int
shape_width(Relation table)
{
	const TableShape *shape = shape_of(table);

	return shape ? shape->n_columns : 0;
}

int
shape_n_columns(const char *table)
{
	const TableShape *shape = find_shape(table);

	return shape ? shape->n_columns : 0;
}

TablePart
shape_part(const char *table)
{
	const TableShape *shape = find_shape(table);

	return shape ? shape->part : PART_NONE;
}

List *
shape_tables(void)
{
	List	   *names = NIL;

	for (int i = 0; i < lengthof(shapes); i++)
	{
		const TableShape *shape = &shapes[i];

		if (shape->part == PART_NONE)
			continue;
		if (shape->n_segments == 0)
			names = lappend(names, pstrdup(shape->name));
		for (int k = 0; k < shape->n_segments; k++)
			names = lappend(names, psprintf("%s_%d", shape->name, k));
	}
	return names;
}

bool
shape_is_installed(Relation table)
{
	return release_owns_schema(RelationGetNamespace(table)) &&
		find_shape(RelationGetRelationName(table)) != NULL && settings_in_store_database();
}

bool
shape_has_index(const char *table, const char *index)
{
	static const char *const suffixes[] = {
		"_pkey", "_key", "_labels", "_expiry", "_owners", "_lease", "_object", "_role", "_by_time",
		"_origin", "_kind_origin"
	};
	size_t		length = strlen(table);

	if (strncmp(index, table, length) != 0)
		return false;
	for (int i = 0; i < lengthof(suffixes); i++)
	{
		if (strcmp(index + length, suffixes[i]) == 0)
			return true;
	}
	return false;
}

static const char *
column_difference(const TableShape *shape, const char *table, int i, Form_pg_attribute found)
{
	const Column *wanted = &shape->columns[i];
	Oid			type = shape->staged && wanted->type == JSONBOID ? BYTEAOID : wanted->type;

	if (found != NULL && !found->attisdropped && found->atttypid == type &&
		strcmp(NameStr(found->attname), wanted->name) == 0)
		return NULL;
	return psprintf("column %d of table \"store.%s\" is not \"%s\" any more", i + 1, table,
					wanted->name);
}

const char *
shape_difference(Relation table)
{
	const char *name = RelationGetRelationName(table);
	const TableShape *shape = shape_of(table);
	TupleDesc	desc = RelationGetDescr(table);

	/* Those of TOAST are PostgreSQL's own. */
	if (table->rd_rel->relkind == RELKIND_TOASTVALUE)
		return NULL;
	if (shape == NULL)
		return psprintf("a table of the store has become \"%s\"", name);
	for (int i = 0; i < Max(desc->natts, shape->n_columns); i++)
	{
		Form_pg_attribute found = i < desc->natts ? TupleDescAttr(desc, i) : NULL;
		const char *difference = NULL;

		if (i < shape->n_columns)
			difference = column_difference(shape, name, i, found);
		else if (!found->attisdropped)
			difference = psprintf("column \"%s\" of table \"store.%s\" is not the store's",
								  NameStr(found->attname), name);
		if (difference != NULL)
			return difference;
	}
	if (table->rd_rel->relkind != shape->kind)
		return psprintf("\"store.%s\" is no longer a table", name);
	if (!shape->staged && table->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT)
		return psprintf("table \"store.%s\" is unlogged, so a crash empties it", name);
	return NULL;
}

static const char *
problem_of(const char *name)
{
	Oid			oid = get_relname_relid(name, get_namespace_oid(STORE_SCHEMA, false));
	Relation	table = OidIsValid(oid) ? try_relation_open(oid, AccessShareLock) : NULL;
	const char *difference;

	if (table == NULL)
		return psprintf("table \"store.%s\" is missing", name);
	difference = shape_difference(table);
	relation_close(table, AccessShareLock);
	return difference;
}

const char *
shape_problem(bool only_consensus)
{
	int			n = only_consensus ? N_OF_CONSENSUS : lengthof(shapes);
	const char *problem = NULL;

	for (int i = 0; i < n && problem == NULL; i++)
	{
		const TableShape *shape = &shapes[i];

		if (shape->n_segments == 0)
			problem = problem_of(shape->name);
		for (int k = 0; k < shape->n_segments && problem == NULL; k++)
			problem = problem_of(psprintf("%s_%d", shape->name, k));
	}
	return problem;
}

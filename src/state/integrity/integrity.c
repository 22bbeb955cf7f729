/*-------------------------------------------------------------------------
 *
 * integrity.c
 *	  The check that a member's tables are what it has written.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/integrity/integrity.h"

#include "access/detoast.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "base/compat.h"
#include "common/pg_prng.h"
#include "base/subtransaction.h"
#include "ipc/damage.h"
#include "miscadmin.h"
#include "state/integrity/history_check.h"
#include "state/integrity/index_check.h"
#include "storage/lmgr.h"
#include "state/log/log_store.h"
#include "state/integrity/page_check.h"
#include "state/resources/resource_row.h"
#include "state/table/segment_ring.h"
#include "state/state_machine.h"
#include "state/table/table_writer.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

typedef struct Step
{
	IntegrityCheck *check;
	const char *table;			/* NULL: the step compares the rows of a part */
	TablePart	part;
	NameData	relation;		/* set once it is known */
	bool		reads_pages;
	CheckPosition next;
} Step;

/* After the tables, the positions continue with these. */
static const TablePart last_steps[] = {PART_STATE, PART_HISTORY, PART_LOG};

static void
note_progress(void *arg)
{
	const IntegrityCheck *check = arg;

	CHECK_FOR_INTERRUPTS();
	if (check->on_progress != NULL)
		check->on_progress(check->arg);
}

static void
require(bool condition, const char *problem)
{
	if (!condition)
		ereport(ERROR, (errcode(ERRCODE_DATA_CORRUPTED), errmsg_internal("%s", problem)));
}

/* ------------------------------------------------------------------------
 * One table
 * ------------------------------------------------------------------------
 */

/*
 * Return the table, the store's own indexes of it, and the same of its TOAST table.  The primary
 * key comes first, because the rows are read through it.
 */
static List *
relations_of(Relation table)
{
	List	   *relations = list_make1_oid(RelationGetRelid(table));
	List	   *indexes = RelationGetIndexList(table);
	bool		is_toast = table->rd_rel->relkind == RELKIND_TOASTVALUE;

	for (int i = 0; i < list_length(indexes); i++)
	{
		Oid			index = list_nth_oid(indexes, i);
		const char *name = get_rel_name(index);

		if (name == NULL || !get_index_isvalid(index))
			continue;
		if (index == table_primary_key(table))
			relations = lcons_oid(index, relations);
		else if (is_toast || shape_has_index(RelationGetRelationName(table), name))
			relations = lappend_oid(relations, index);
	}
	if (OidIsValid(table->rd_rel->reltoastrelid))
	{
		Relation	toast = table_open(table->rd_rel->reltoastrelid, AccessShareLock);

		relations = list_concat(relations, relations_of(toast));
		table_close(toast, NoLock);
	}
	return relations;
}

/* Fetch every TOAST value.  The primary key leads to holes, too (checked_scan.h). */
static void
read_rows(const Step *step, Relation table)
{
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "store checked row",
													  ALLOCSET_DEFAULT_SIZES);
	bool		are_resources = strcmp(step->table, "resources") == 0;
	TableReader reader;

	table_reader_open_all(&reader, RelationGetRelid(table), GetActiveSnapshot());
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		const TupleTableSlot *row = reader.slot;
		MemoryContext caller = MemoryContextSwitchTo(row_context);

		for (int i = 0; i < row->tts_tupleDescriptor->natts; i++)
		{
			if (!row->tts_isnull[i] && TupleDescAttr(row->tts_tupleDescriptor, i)->attlen == -1)
				(void) PG_DETOAST_DATUM_PACKED(row->tts_values[i]);
		}
		require(!are_resources || resource_row_fits_object(row->tts_values, row->tts_isnull),
				"the columns of a resource do not match its object");
		MemoryContextSwitchTo(caller);
		MemoryContextReset(row_context);
		note_progress(step->check);
	}
	table_reader_close(&reader);
}

/*
 * The relations of a table take two rounds: first all pages, then the contents.  So a finding names
 * the relation with the bad page, and not one that depends on it.
 */
static void
check_table(Step *step)
{
	Relation	table = table_open_existing(table_oid(step->table), AccessShareLock);
	List	   *relations = relations_of(table);
	int			n_relations = list_length(relations);
	CheckPosition *next = &step->next;
	Relation	relation;

	if (next->relation >= 2 * n_relations)
	{
		*next = (CheckPosition) {.table = next->table + 1, .seed = next->seed};
		return;
	}
	relation = relation_open(list_nth_oid(relations, next->relation % n_relations),
							 AccessShareLock);
	step->relation = relation->rd_rel->relname;
	PushActiveSnapshot(GetLatestSnapshot());
	step->reads_pages = next->relation < n_relations;
	if (step->reads_pages)
	{
		/* Another table access method has its own format. */
		next->block = table->rd_rel->relam == HEAP_TABLE_AM_OID ?
			page_check(relation, next->block) : InvalidBlockNumber;
		if (BlockNumberIsValid(next->block))
			return;
	}
	else if (relation->rd_rel->relkind == RELKIND_INDEX)
		index_check(relation, next->seed);
	else if (relation == table)
		read_rows(step, table);
	next->relation++;
	next->block = 0;
}

/* ------------------------------------------------------------------------
 * One part
 * ------------------------------------------------------------------------
 */

/* The entries must be those from the base on, without a gap, and include all applied ones. */
static void
check_log(IntegrityCheck *check, Snapshot snapshot, uint64 applied)
{
	RaftState  *state = palloc(sizeof(RaftState));
	uint64		first = PG_UINT64_MAX;
	uint64		n_entries = 0;
	uint64		last;

	log_store_read_state(state);
	last = state->base_index;
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
	{
		TableReader reader;

		table_reader_open_all(&reader, segment_oid("raft_log", i), snapshot);
		for (; table_reader_next(&reader, ForwardScanDirection); n_entries++)
		{
			first = Min(first, (uint64) DatumGetInt64(reader.slot->tts_values[0]));
			last = Max(last, (uint64) DatumGetInt64(reader.slot->tts_values[0]));
			note_progress(check);
		}
		table_reader_close(&reader);
	}
	require(first > state->base_index && n_entries == last - state->base_index && last >= applied,
			"entries of the Raft log are missing");
}

static void
check_part(Step *step)
{
	IntegrityCheck *check = step->check;
	List	   *tables = shape_tables();
	AppliedPosition position;
	Snapshot	snapshot;

	/* TRUNCATE ignores snapshots, so lock first. */
	foreach_ptr(char, table, tables)
	{
		if (shape_part(table) == step->part)
			LockRelationOid(table_oid(table), AccessShareLock);
	}
	PushActiveSnapshot(check->snapshot != NULL ? check->snapshot : GetLatestSnapshot());
	snapshot = GetActiveSnapshot();
	position = state_machine_position(snapshot);
	if (step->part == PART_STATE)
		require(state_machine_tables_digest(snapshot) == position.digest,
				"its resources do not match its applied log entries");
	else if (step->part == PART_LOG)
		check_log(check, snapshot, position.index);
	else if ((check->damaged_parts & PART_STATE) == 0)
	{
		/* Corrupt states prove nothing about the events, which may be all that is left of them. */
		const char *gap = history_find_gap(snapshot, position.floor, note_progress, check);

		require(gap == NULL, gap);
	}
	step->next.table++;
}

/* ------------------------------------------------------------------------
 * Steps
 * ------------------------------------------------------------------------
 */

static void
run_step(void *arg)
{
	Step	   *step = arg;

	step->next = step->check->position;
	if (step->table != NULL)
		check_table(step);
	else
		check_part(step);
}

/* Return the damage that a step finds, or NULL.  Other errors are raised. */
static ErrorData *
try_step(Step *step)
{
	ErrorData  *error = subtransaction_inspect(run_step, step);

	/* A session gets RS503 from damage_raise(). */
	if (error != NULL && !error_may_be_damage(error->sqlerrcode) &&
		error->sqlerrcode != ERRCODE_STORE_UNAVAILABLE)
		ReThrowError(error);
	return error;
}

bool
integrity_step(IntegrityCheck *check, Finding **finding)
{
	List	   *tables = shape_tables();
	CheckPosition *position = &check->position;
	Step		step = {check};
	ErrorData  *error;

	*finding = NULL;
	if (position->seed == 0)
		position->seed = pg_prng_uint32(&pg_global_prng_state) | 1;
	for (;; *position = (CheckPosition) {.table = position->table + 1, .seed = position->seed})
	{
		int			after_tables = position->table - list_length(tables);

		if (after_tables >= (int) lengthof(last_steps))
			return false;
		step.table = after_tables < 0 ? list_nth(tables, position->table) : NULL;
		step.part = after_tables < 0 ? shape_part(step.table) : last_steps[after_tables];
		if ((check->parts & step.part) != 0)
			break;
	}
	note_progress(check);
	if (try_step(&step) == NULL || (error = try_step(&step)) == NULL)
	{
		*position = step.next;
		return true;
	}

	check->damaged_parts |= step.part;
	*finding = palloc(sizeof(Finding));
	**finding = (Finding) {step.part, NULL, error->message, step.reads_pages, step.table};
	if (step.table != NULL)
	{
		(*finding)->relation = NameStr(step.relation)[0] != '\0' ?
			pstrdup(NameStr(step.relation)) : step.table;
		if (strstr(error->message, (*finding)->relation) == NULL)
			(*finding)->message = psprintf("\"%s\": %s", (*finding)->relation, error->message);
	}
	*position = (CheckPosition) {.table = position->table + 1, .seed = position->seed};
	return true;
}

List *
integrity_check(IntegrityCheck *check)
{
	MemoryContext step_context = AllocSetContextCreate(CurrentMemoryContext, "store check step",
													   ALLOCSET_DEFAULT_SIZES);
	List	   *findings = NIL;
	bool		has_stepped = true;

	/* A busy member would truncate the position of that snapshot before the last steps. */
	for (int i = 0; i < lengthof(marks_tables) && check->snapshot != NULL; i++)
		LockRelationOid(table_oid(marks_tables[i]), AccessShareLock);

	check->position = (CheckPosition) {0};
	check->damaged_parts = 0;
	while (has_stepped)
	{
		MemoryContext caller = MemoryContextSwitchTo(step_context);
		Finding    *finding;

		has_stepped = integrity_step(check, &finding);
		MemoryContextSwitchTo(caller);
		if (finding != NULL)
		{
			Finding    *copy = palloc(sizeof(Finding));

			*copy = (Finding) {
				finding->part, finding->relation ? pstrdup(finding->relation) : NULL,
				pstrdup(finding->message), finding->is_in_page,
				finding->table ? pstrdup(finding->table) : NULL
			};
			findings = lappend(findings, copy);
			damage_suspect();
		}
		MemoryContextReset(step_context);
	}
	MemoryContextDelete(step_context);
	return findings;
}

void
integrity_require(int parts, Snapshot snapshot, const char *action, const char *hint)
{
	List	   *findings = integrity_check(&(IntegrityCheck) {parts, snapshot});

	if (findings != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("cannot %s corrupt member \"%s\"", action, settings_node_name()),
				 errdetail("Reason: %s.", ((Finding *) linitial(findings))->message),
				 errhint("%s", hint)));
}

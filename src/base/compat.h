/*-------------------------------------------------------------------------
 *
 * compat.h
 *	  PostgreSQL 15 to 19 from one source.
 *
 * The code is written for the newest version; what an older one lacks is
 * made here out of what it has.  Each shim says which version made it
 * necessary, so that it can go when that version is the oldest supported.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_COMPAT_H
#define STORE_COMPAT_H

#include "postgres.h"

/* The store uses internals that can change their rules without changing their declarations. */
#if PG_VERSION_NUM < 150000 || PG_VERSION_NUM >= 200000
#error "store supports PostgreSQL 15 to 19; set PG_CONFIG to the pg_config of one of these"
#endif

/* Since 16, postgres.h leaves this to those who look into a varlena. */
#if PG_VERSION_NUM >= 160000
#include "varatt.h"
#endif

/* Before the macros that take their functions' names. */
#include "access/genam.h"
#include "catalog/namespace.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "nodes/nodeFuncs.h"
#include "nodes/pg_list.h"
#include "nodes/tidbitmap.h"
#include "storage/lock.h"
#include "storage/lwlock.h"
#include "storage/proc.h"

/*
 * Since 16, an update tells apart whether all indexes need a new entry, none,
 * or just the summarizing ones (BRIN), which a HOT update leaves behind.
 */
#if PG_VERSION_NUM >= 160000
#define UPDATE_ONLY_SUMMARIZING(update_indexes) \
	((update_indexes) == TU_Summarizing)
#else
typedef bool TU_UpdateIndexes;

#define TU_None			false
#define UPDATE_ONLY_SUMMARIZING(update_indexes)	false
#endif

/* Since 16, too, an index says whether it is one of these. */
#if PG_VERSION_NUM >= 160000
#define IS_SUMMARIZING(info)	((info)->ii_Summarizing)
#else
#define IS_SUMMARIZING(info)	false
#endif

/* Since 16, the caller can ask for no ERROR. */
#if PG_VERSION_NUM >= 160000
#define qualified_name(string) stringToQualifiedNameList(string, NULL)
#else
#define qualified_name(string) stringToQualifiedNameList(string)
#endif

/*
 * Since 16, the tree walkers are macros that cast their callback.  Before, it is
 * declared with "()", which means no arguments in C23.
 */
#if PG_VERSION_NUM < 160000
#define AS_WALKER(callback) ((bool (*) ()) (pg_funcptr_t) (callback))
#define expression_tree_walker(node, callback, context) \
	expression_tree_walker(node, AS_WALKER(callback), context)
#define planstate_tree_walker(state, callback, context) \
	planstate_tree_walker(state, AS_WALKER(callback), context)
#define query_tree_walker(query, callback, context, flags) \
	query_tree_walker(query, AS_WALKER(callback), context, flags)
#define raw_expression_tree_walker(node, callback, context) \
	raw_expression_tree_walker(node, AS_WALKER(callback), context)
#endif

/* Since 17, an index may keep something from one insertion to the next. */
#if PG_VERSION_NUM < 170000
#define index_insert_cleanup(index, info)	((void) 0)
#endif

/* Since 16, the lists in shared memory are like the others. */
#if PG_VERSION_NUM >= 160000
#define shared_list_is_empty(list) dlist_is_empty(list)
#else
#define shared_list_is_empty(list) SHMQueueEmpty(list)
#endif

/* Since 17, a loop over a list can declare its variable. */
#if PG_VERSION_NUM < 170000
#define foreach_ptr(type, var, lst) \
	for (type *var = NULL, *var##__once = (type *) 1; var##__once; var##__once = NULL) \
		for (ForEachState var##__state = {(lst), 0}; \
			 var##__state.i < list_length(var##__state.l) && \
			 (var = (type *) list_nth(var##__state.l, var##__state.i), true); \
			 var##__state.i++)
#endif

/* Since 18, what does not return says so first. */
#if PG_VERSION_NUM < 180000
#define pg_noreturn		__attribute__((noreturn))
#endif

/* Since 17, there are constraints for what is NOT NULL; since 18, for columns, too. */
#if PG_VERSION_NUM < 170000
#define CONSTRAINT_NOTNULL	'n'
#endif

/* Since 18, an index scan can count what it does, for EXPLAIN.  Since 19, it takes options. */
#if PG_VERSION_NUM < 180000
#define index_beginscan(heap, index, snapshot, instrument, nkeys, norderbys, options) \
	index_beginscan(heap, index, snapshot, nkeys, norderbys)
#elif PG_VERSION_NUM < 190000
#define index_beginscan(heap, index, snapshot, instrument, nkeys, norderbys, options) \
	index_beginscan(heap, index, snapshot, instrument, nkeys, norderbys)
#endif

/* Since 18, the iterator of a bitmap has another name, and fills in the caller's result. */
#if PG_VERSION_NUM < 180000
#define TBMPrivateIterator			TBMIterator
#define tbm_begin_private_iterate	tbm_begin_iterate
#define tbm_end_private_iterate		tbm_end_iterate
#endif

static inline BlockNumber
tbm_next_block(TBMPrivateIterator *iterator)
{
#if PG_VERSION_NUM < 180000
	const TBMIterateResult *page = tbm_iterate(iterator);

	return page != NULL ? page->blockno : InvalidBlockNumber;
#else
	TBMIterateResult page;

	return tbm_private_iterate(iterator, &page) ? page.blockno : InvalidBlockNumber;
#endif
}

/* Since 17, one can ask for a stronger lock, too. */
#if PG_VERSION_NUM < 170000
#define LockHeldByMe(tag, mode, or_stronger) \
	((void) (or_stronger), LockHeldByMe(tag, mode))
#endif

/* Since 16, the name says that it is the place and not the number of a backend. */
#if PG_VERSION_NUM >= 160000
#define store_local_beentry(place) pgstat_get_local_beentry_by_index(place)
#else
#define store_local_beentry(place) pgstat_fetch_stat_local_beentry(place)
#endif

/* Since 17, a process knows its place among all without asking its PGPROC. */
#if PG_VERSION_NUM < 170000
#define MyProcNumber	(MyProc->pgprocno)
#define GetNumberFromPGProc(proc) ((proc)->pgprocno)
#define INVALID_PROC_NUMBER	InvalidBackendId
#endif

/* Since 16, one function knows the owners of all kinds of objects. */
#if PG_VERSION_NUM >= 160000
#define store_owns_database(database, role) \
	object_ownercheck(DatabaseRelationId, database, role)
#define store_owns_table(table, role) object_ownercheck(RelationRelationId, table, role)
#else
#define store_owns_database(database, role) pg_database_ownercheck(database, role)
#define store_owns_table(table, role) pg_class_ownercheck(table, role)
#endif

/*
 * Since 16, the server reserves connections not just for superusers, and counts
 * the free ones.
 */
#if PG_VERSION_NUM >= 160000
#define SERVER_RESERVED_CONNECTIONS	(SuperuserReservedConnections + ReservedConnections)
#define HaveNFreeProcs(n)	HaveNFreeProcs(n, &(int) {0})
#else
#define SERVER_RESERVED_CONNECTIONS	ReservedBackends
#endif

/* Since 16, one function knows the privileges on all kinds of objects. */
#if PG_VERSION_NUM >= 160000
#define store_may_use_schema(schema, role) \
	(object_aclcheck(NamespaceRelationId, schema, role, ACL_USAGE) == ACLCHECK_OK)
#define pg_proc_aclcheck(function, role, mode) \
	object_aclcheck(ProcedureRelationId, function, role, mode)
#else
#define store_may_use_schema(schema, role) \
	(pg_namespace_aclcheck(schema, role, ACL_USAGE) == ACLCHECK_OK)
#endif

/* Since 16, a member of a role may be kept from SET ROLE. */
#if PG_VERSION_NUM < 160000
#define member_can_set_role(member, role) is_member_of_role(member, role)
#endif

/* Since 18, the executor is not told whether it will be run again. */
#if PG_VERSION_NUM >= 180000
#define EXECUTE_ONCE_PARAMETER
#define EXECUTE_ONCE_ARGUMENT
#else
#define EXECUTE_ONCE_PARAMETER	, bool execute_once
#define EXECUTE_ONCE_ARGUMENT	, execute_once
#endif

/* Since 19, the planner is told of the EXPLAIN that it works for. */
#if PG_VERSION_NUM >= 190000
#define EXPLAIN_PARAMETER	, ExplainState *explain
#define EXPLAIN_ARGUMENT	, explain
#else
#define EXPLAIN_PARAMETER
#define EXPLAIN_ARGUMENT
#endif

/* Since 19, the hook after parse analysis must not change the JumbleState. */
#if PG_VERSION_NUM >= 190000
#define JUMBLE_CONST	const
#else
#define JUMBLE_CONST
#endif

/* Since 19, the hook for a table's indexes is called for all of the planner's base relations. */
#if PG_VERSION_NUM >= 190000
#define SIMPLE_REL_PARAMETERS	RelOptInfo *rel, RangeTblEntry *entry
#define SIMPLE_REL_ARGUMENTS	rel, entry
#else
#define build_simple_rel_hook		get_relation_info_hook
#define build_simple_rel_hook_type	get_relation_info_hook_type
#define SIMPLE_REL_PARAMETERS	Oid relation, bool is_parent, RelOptInfo *rel
#define SIMPLE_REL_ARGUMENTS	relation, is_parent, rel
#endif

/* Since 19, a relation can have a second set of paths, which aggregate before the joins. */
#if PG_VERSION_NUM >= 190000
#define forget_grouped_paths(rel)	((rel)->grouped_rel = NULL)
#else
#define forget_grouped_paths(rel)	((void) 0)
#endif

/* Since 19, ON CONFLICT can also select. */
#if PG_VERSION_NUM < 190000
#define OnConflictActionState	OnConflictSetState
#endif

/* Since 19, the measurement of a whole query is not that of a plan node, and counts no rows. */
#if PG_VERSION_NUM >= 190000
#define store_instr_stop(instr, n_rows)	InstrStop(instr)
#else
#define query_instr		totaltime
#define InstrStart		InstrStartNode
#define store_instr_stop(instr, n_rows)	InstrStopNode(instr, n_rows)
#endif

/* Since 19, the search for a function also tells why it has found none. */
#if PG_VERSION_NUM >= 190000
#define FuncnameGetCandidates(...)	FuncnameGetCandidates(__VA_ARGS__, &(int) {0})
#endif

/* Since 19, each type of process has its own log level. */
#if PG_VERSION_NUM >= 190000
#define MY_LOG_MIN_MESSAGES	log_min_messages[MyBackendType]
#else
#define MY_LOG_MIN_MESSAGES	log_min_messages
#endif

/* Since 19, a tranche is named once, in shared memory, and not by each process. */
#if PG_VERSION_NUM >= 190000
#define LWLockRegisterTranche(tranche, name)	((void) 0)
#else
#define LWLockNewTrancheId(name)	LWLockNewTrancheId()
#endif

/* Since 19, each host name of the server can have its own command for the key's passphrase. */
#if PG_VERSION_NUM >= 190000
#define store_run_passphrase_command(...) \
	run_ssl_passphrase_command(ssl_passphrase_command, __VA_ARGS__)
#else
#define store_run_passphrase_command(...)	run_ssl_passphrase_command(__VA_ARGS__)
#endif

/*
 * Since 19, a page is not copied before it is checksummed and written.  The writer needs this lock,
 * which keeps others from setting hint bits.  Only an assertion would notice a share lock.
 */
#if PG_VERSION_NUM < 190000
#define BUFFER_LOCK_SHARE_EXCLUSIVE	BUFFER_LOCK_SHARE
#endif

/* Since 19, a buffer's state has 64 bits, and can change while its header is locked. */
#if PG_VERSION_NUM >= 190000
#define buffer_state(descriptor)	pg_atomic_read_u64(&(descriptor)->state)
#else
#define buffer_state(descriptor)	pg_atomic_read_u32(&(descriptor)->state)
#define UnlockBufHdrExt(descriptor, state, set, unset, more_pins) \
	UnlockBufHdr(descriptor, (((state) & ~(unset)) | (set)) + (more_pins) * BUF_REFCOUNT_ONE)
#endif

/* Since 19, there is no list of free buffers.  Only the clock sweep finds an unused one. */
#if PG_VERSION_NUM >= 190000
#define StrategyFreeBuffer(descriptor)	((void) 0)
#endif

/* Since 19, pruning can pin a page of the visibility map, which the caller must release. */
#if PG_VERSION_NUM >= 190000
#define store_prune_for_update(table, buffer, map)	heap_page_prune_opt(table, buffer, map, false)
#else
#define store_prune_for_update(table, buffer, map)	heap_page_prune_opt(table, buffer)
#endif

/* What RETURNING reads.  Since 17, that includes MERGE's action; since 18, the old and new rows. */
typedef struct ReturningInputs
{
	TupleTableSlot *source;
	TupleTableSlot *row;
	TupleTableSlot *old_row;
	TupleTableSlot *new_row;
	MergeActionState *action;
	uint8		flags;
} ReturningInputs;

static inline ReturningInputs
get_returning_inputs(const ProjectionInfo *returning)
{
	const ExprContext *context = returning->pi_exprContext;
	ReturningInputs inputs = {.source = context->ecxt_outertuple,.row = context->ecxt_scantuple};

#if PG_VERSION_NUM >= 170000
	inputs.action = castNode(ModifyTableState, returning->pi_state.parent)->mt_merge_action;
#endif
#if PG_VERSION_NUM >= 180000
	inputs.old_row = context->ecxt_oldtuple;
	inputs.new_row = context->ecxt_newtuple;
	inputs.flags = returning->pi_state.flags;
#endif
	return inputs;
}

static inline void
set_returning_inputs(ProjectionInfo *returning, const ReturningInputs *inputs)
{
	ExprContext *context = returning->pi_exprContext;

	context->ecxt_outertuple = inputs->source;
	context->ecxt_scantuple = inputs->row;
#if PG_VERSION_NUM >= 170000
	castNode(ModifyTableState, returning->pi_state.parent)->mt_merge_action = inputs->action;
#endif
#if PG_VERSION_NUM >= 180000
	context->ecxt_oldtuple = inputs->old_row;
	context->ecxt_newtuple = inputs->new_row;
	returning->pi_state.flags = inputs->flags;
#endif
}

/* Since 16, a subquery that has replaced a view keeps its OID.  Before, the rule's OLD has it. */
static inline Oid
expanded_view(const RangeTblEntry *entry)
{
	if (entry->rtekind != RTE_SUBQUERY)
		return InvalidOid;
#if PG_VERSION_NUM < 160000
	if (entry->subquery->rtable == NIL)
		return InvalidOid;
	entry = linitial(entry->subquery->rtable);
	if (entry->inFromCl)
		return InvalidOid;
#endif
	return entry->relid;
}

/* Since PostgreSQL 16, pg_stat_statements reads a second counter, which adds up all fetches. */
static inline void
set_rows_processed(EState *estate, uint64 n_rows)
{
	estate->es_processed = n_rows;
#if PG_VERSION_NUM >= 160000
	estate->es_total_processed = n_rows;
#endif
}

/*
 * Since 16, PG_FUNCTION_INFO_V1 exports the function, not just its record; we
 * compile with hidden visibility, so that nothing else leaves the library.
 */
#define STORE_FUNCTION(name) \
	extern PGDLLEXPORT Datum name(PG_FUNCTION_ARGS); \
	PG_FUNCTION_INFO_V1(name)

#endif							/* STORE_COMPAT_H */

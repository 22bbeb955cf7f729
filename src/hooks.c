/*-------------------------------------------------------------------------
 *
 * hooks.c
 *	  The store's functions for PostgreSQL's hooks.
 *
 * Each hook has one function, which calls the modules in the order that is written here.  No
 * other file installs a hook, except that init.c has the two for shared memory.
 *
 * Most queries of the server have nothing to do with the store.  For a short one, entering a
 * module costs more in cache misses than the module's own work (bench/hooks).  So each function
 * first decides from what is at hand whether a module can be concerned:
 *
 * - A database is concerned if it has the extension.  Its name does not tell, because a copy of
 *	 the store's database needs the same guards.
 * - A query's range table does not show what it will read or call, since the planner inlines SQL
 *	 functions.  So only its form decides before planning, and the plan decides afterwards.
 * - A plan's range table has every relation, including those of views, inlined functions and
 *	 policies.  The queries inside other functions pass through the hooks by themselves.
 * - What earlier queries have left behind is in base/hook_flags.h.
 *
 * The functions that every query passes are marked hot, which puts them side by side.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "hooks.h"

#include "access/transam.h"
#include "api/plan_guard/plan_guard.h"
#include "api/plan_guard/write_calls.h"
#include "api/read/history.h"
#include "api/view/view_key.h"
#include "api/view/view_plan.h"
#include "api/view/view_statement.h"
#include "api/watch/listen_hook.h"
#include "base/compat.h"
#include "base/hook_flags.h"
#include "base/release.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_extension.h"
#include "host/host.h"
#include "ipc/damage.h"
#include "ipc/end_session.h"
#include "ipc/listeners.h"
#include "ipc/member_sessions.h"
#include "jit/jit.h"
#include "membership/reserved_connections.h"
#include "optimizer/geqo.h"
#include "optimizer/pathnode.h"
#include "optimizer/paths.h"
#include "optimizer/plancat.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "rewrite/rowsecurity.h"
#include "state/access/grant_policy.h"
#include "state/access/row_policy.h"
#include "state/access/row_security_gaps.h"
#include "state/table/checked_scan.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"

/* A Port looks the same without Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/auth.h"

/* What each hook was before: another library's function, PostgreSQL's standard one, or NULL. */
static struct
{
	ExecutorStart_hook_type executor_start;
	ExecutorRun_hook_type executor_run;
	ExecutorFinish_hook_type executor_finish;
	object_access_hook_type object_access;
	post_parse_analyze_hook_type post_parse_analyze;
	planner_hook_type planner;
	build_simple_rel_hook_type simple_rel;
	set_rel_pathlist_hook_type rel_pathlist;
	join_search_hook_type join_search;
	row_security_policy_hook_type permissive_policies;
	row_security_policy_hook_type restrictive_policies;
	needs_fmgr_hook_type needs_fmgr;
	fmgr_hook_type fmgr;
	ProcessUtility_hook_type process_utility;
	ClientAuthentication_hook_type client_authentication;
	emit_log_hook_type emit_log;
}			next;

/* Set during planning, in a session that has marked calls. */
static bool is_planning = false;

static inline bool
database_has_store(void)
{
	return OidIsValid(release_schema());
}

static inline bool
is_in_schema(Oid relation, Oid schema)
{
	return relation >= FirstNormalObjectId && get_rel_namespace(relation) == schema;
}

/* ------------------------------------------------------------------------
 * Parser and rewriter
 * ------------------------------------------------------------------------
 */

static pg_attribute_hot void
on_post_parse_analyze(ParseState *pstate, Query *query, JUMBLE_CONST JumbleState *jstate)
{
	if (next.post_parse_analyze != NULL)
		next.post_parse_analyze(pstate, query, jstate);

	/* A utility statement can run in an aborted transaction, which cannot read the catalogs. */
	if (query->utilityStmt != NULL)
		repeated_call_check_utility(pstate, query->utilityStmt);
	else if (database_has_store())
		repeated_call_check_query(pstate, query);
}

static List *
on_permissive_policies(CmdType command, Relation rel)
{
	List	   *policies = next.permissive_policies ? next.permissive_policies(command, rel) : NIL;

	if (command == CMD_SELECT)
		policies = list_concat(policies, grant_policies_for_query(rel));
	return list_concat(policies, states_policies(command, rel, true));
}

static List *
on_restrictive_policies(CmdType command, Relation rel)
{
	List	   *others = next.restrictive_policies ? next.restrictive_policies(command, rel) : NIL;

	return list_concat(others, states_policies(command, rel, false));
}

/* ------------------------------------------------------------------------
 * Planner
 * ------------------------------------------------------------------------
 */

static pg_attribute_hot PlannedStmt *
plan_and_check(Query *parse, const char *text, int options, ParamListInfo params EXPLAIN_PARAMETER)
{
	QueryTraits traits = {0};
	PlannedStmt *plan;

	if (parse->hasDistinctOn || query_has_subqueries(parse))
		traits = filtered_write_inspect(parse);
	plan = next.planner(parse, text, options, params EXPLAIN_ARGUMENT);
	if (plan->jitFlags != PGJIT_NONE)
		history_avoid_jit(plan);

	/* Each function that is not built in has an entry there. */
	if (plan->invalItems != NIL)
		filtered_write_check(plan, &traits);
	return plan;
}

/* The planner would not inline a function for which on_needs_fmgr() is true. */
static PlannedStmt *
plan_with_marks_hidden(Query *parse, const char *text, int options,
					   ParamListInfo params EXPLAIN_PARAMETER)
{
	PlannedStmt *volatile plan = NULL;

	is_planning = true;
	PG_TRY();
	{
		plan = plan_and_check(parse, text, options, params EXPLAIN_ARGUMENT);
	}
	PG_CATCH();
	{
		is_planning = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
	is_planning = false;
	return plan;
}

static pg_attribute_hot PlannedStmt *
on_planner(Query *parse, const char *text, int options, ParamListInfo params EXPLAIN_PARAMETER)
{
	bool		is_keyed = false;
	PlannedStmt *plan;

	if (!database_has_store())
		return next.planner(parse, text, options, params EXPLAIN_ARGUMENT);

	/* First, so that the checks see the calls that this adds.  The view is a subquery by now. */
	if (parse->onConflict != NULL || query_has_subqueries(parse))
		is_keyed = view_plan_prepare(parse);
	if (hook_flags.has_marked_calls && !is_planning)
		plan = plan_with_marks_hidden(parse, text, options, params EXPLAIN_ARGUMENT);
	else
		plan = plan_and_check(parse, text, options, params EXPLAIN_ARGUMENT);

	/* Last, because the mark is an entry of invalItems, and no function. */
	if (is_keyed)
		view_key_mark_plan(plan);
	return plan;
}

static pg_attribute_hot void
on_simple_rel(PlannerInfo *root, SIMPLE_REL_PARAMETERS)
{
	/* First, because another library can add hypothetical indexes. */
	if (rel->indexlist != NIL && database_has_store())
	{
		Oid			table = root->simple_rte_array[rel->relid]->relid;

		if (is_in_schema(table, release_schema()))
			checked_scan_attach_indexes(table, rel->indexlist);
	}
	if (next.simple_rel != NULL)
		next.simple_rel(root, SIMPLE_REL_ARGUMENTS);
}

static pg_attribute_hot void
on_rel_pathlist(PlannerInfo *root, RelOptInfo *rel, Index index, RangeTblEntry *entry)
{
	if (next.rel_pathlist != NULL)
		next.rel_pathlist(root, rel, index, entry);

	/* Last, so that no other library adds a path again. */
	if (entry->rtekind == RTE_RELATION && entry->relkind == RELKIND_TOASTVALUE)
		row_security_gaps_hide_toast(root, rel, entry->relid);
}

static RelOptInfo *
on_join_search(PlannerInfo *root, int levels_needed, List *rels)
{
	if (database_has_store())
		write_order_prepare(root, rels);
	if (next.join_search != NULL)
		return next.join_search(root, levels_needed, rels);
	if (enable_geqo && levels_needed >= geqo_threshold)
		return geqo(root, levels_needed, rels);
	return standard_join_search(root, levels_needed, rels);
}

/* ------------------------------------------------------------------------
 * Executor
 * ------------------------------------------------------------------------
 */

static inline bool
plan_concerns_store(const PlannedStmt *plan)
{
	Oid			schema = release_schema();

	if (!OidIsValid(schema))
		return false;

	/* Such a session looks for changed grants before each of its statements. */
	if (hook_flags.has_grant_plans)
		return true;
	for (int i = 0; i < list_length(plan->rtable); i++)
	{
		if (is_in_schema(list_nth_node(RangeTblEntry, plan->rtable, i)->relid, schema))
			return true;
	}
	return false;
}

static inline void
start_any_query(QueryDesc *query, int flags)
{
	if (unlikely(hook_flags.is_passed_by))
		pass_by_check();
	next.executor_start(query, flags);
}

/* This runs after the barrier of a statement that writes, and under its new snapshot. */
static void
start_store_query(QueryDesc *query, int flags)
{
	if (hook_flags.has_grant_plans)
		grant_policy_check_start(query->plannedstmt);
	guard_check_row_locks(query->plannedstmt, flags);
	start_any_query(query, flags);
}

static pg_attribute_hot void
on_executor_start(QueryDesc *query, int flags)
{
	if (likely(!plan_concerns_store(query->plannedstmt)))
	{
		start_any_query(query, flags);
		return;
	}
	view_statement_start(query, flags, start_store_query);

	/* Last, because this needs the plan's final nodes. */
	checked_scan_attach_plan(query->planstate);
}

static pg_attribute_hot void
on_executor_run(QueryDesc *query, ScanDirection direction, uint64 count EXECUTE_ONCE_PARAMETER)
{
	if (unlikely(hook_flags.has_view_statements))
		view_statement_run(next.executor_run, query, direction, count EXECUTE_ONCE_ARGUMENT);
	else
		next.executor_run(query, direction, count EXECUTE_ONCE_ARGUMENT);
}

static pg_attribute_hot void
on_executor_finish(QueryDesc *query)
{
	if (unlikely(hook_flags.has_view_statements))
		view_statement_finish(query, next.executor_finish);
	else
		next.executor_finish(query);
}

/* ------------------------------------------------------------------------
 * Functions and other objects
 * ------------------------------------------------------------------------
 */

static pg_attribute_hot bool
on_needs_fmgr(Oid function)
{
	return (hook_flags.has_marked_calls && !is_planning && write_call_was_marked(function)) ||
		(next.needs_fmgr != NULL && next.needs_fmgr(function));
}

/* Last at the start and first at the end, so that no error of another library parts the two. */
static void
on_fmgr(FmgrHookEventType event, FmgrInfo *function, Datum *argument)
{
	if (next.fmgr != NULL && event == FHET_START)
		next.fmgr(event, function, argument);
	write_call_follow(event, function);
	if (next.fmgr != NULL && event != FHET_START)
		next.fmgr(event, function, argument);
}

static pg_attribute_hot void
on_object_access(ObjectAccessType access, Oid class, Oid object, int column, void *argument)
{
	if (next.object_access != NULL)
		next.object_access(access, class, object, column, argument);

	if (access == OAT_FUNCTION_EXECUTE)
	{
		if (object >= FirstNormalObjectId)
			release_guard_check_function(object);
		if (unlikely(hook_flags.counts_functions))
			view_statement_count_function(object);
	}
	else if (access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP)
	{
		if (access == OAT_DROP && class == ExtensionRelationId)
			extension_note_drop(object);
		guard_check_object(access, class, object, column, argument);
	}
}

/* ------------------------------------------------------------------------
 * Utility statements
 * ------------------------------------------------------------------------
 */

static void
on_process_utility(PlannedStmt *pstmt, const char *text, bool is_read_only,
				   ProcessUtilityContext context, ParamListInfo params,
				   QueryEnvironment *environment, DestReceiver *dest, QueryCompletion *completion)
{
	const Node *stmt = pstmt->utilityStmt;
	ListenAction action;
	bool		concerns_listening;

	/* These are by far the most frequent, and no module looks at them. */
	if (IsA(stmt, TransactionStmt))
	{
		next.process_utility(pstmt, text, is_read_only, context, params, environment, dest,
							 completion);
		return;
	}

	login_guard_check_utility(stmt);
	dump_upgrade_guard_check(stmt);

	/* Before the next two, which read the extension's tables and call its functions. */
	pstmt = release_guard_before_utility(pstmt);
	concerns_listening = listen_hook_prepare(&pstmt, text, &action);
	extension_before_utility(pstmt->utilityStmt);
	pstmt = dump_guard_prepare(pstmt, text);

	next.process_utility(pstmt, text, is_read_only, context, params, environment, dest, completion);

	extension_after_utility(stmt);
	if (concerns_listening)
		listen_hook_record(&action);
	release_guard_after_utility(stmt);
}

/* ------------------------------------------------------------------------
 * Sessions
 * ------------------------------------------------------------------------
 */

static void
on_client_authentication(Port *port, int status)
{
	listeners_exclude_client();

	/* Before anything reads a catalog, which could replace the cached password. */
	if (status == STATUS_OK)
		login_guard_note_password(port);
	settings_reserve_prefix(port->database_name);

	if (next.client_authentication != NULL)
		next.client_authentication(port, status);
	if (status != STATUS_OK)
		return;

	reserved_connections_check(port->user_name);
	member_sessions_configure(port->application_name, port->user_name);
	login_guard_begin(port);
}

static void
on_emit_log(ErrorData *error)
{
	damage_note_error(error);

	/* Before other libraries, so that their logs have the reason too. */
	end_session_add_reason(error);
	if (next.emit_log != NULL)
		next.emit_log(error);
}

#define INSTALL(hook, name, standard) \
	(next.name = (hook) != NULL ? (hook) : (standard), (hook) = on_##name)

void
hooks_install(void)
{
	INSTALL(post_parse_analyze_hook, post_parse_analyze, NULL);
	INSTALL(row_security_policy_hook_permissive, permissive_policies, NULL);
	INSTALL(row_security_policy_hook_restrictive, restrictive_policies, NULL);
	INSTALL(planner_hook, planner, standard_planner);
	INSTALL(build_simple_rel_hook, simple_rel, NULL);
	INSTALL(set_rel_pathlist_hook, rel_pathlist, NULL);
	INSTALL(join_search_hook, join_search, NULL);
	INSTALL(ExecutorStart_hook, executor_start, standard_ExecutorStart);
	INSTALL(ExecutorRun_hook, executor_run, standard_ExecutorRun);
	INSTALL(ExecutorFinish_hook, executor_finish, standard_ExecutorFinish);
	INSTALL(needs_fmgr_hook, needs_fmgr, NULL);
	INSTALL(fmgr_hook, fmgr, NULL);
	INSTALL(object_access_hook, object_access, NULL);
	INSTALL(ProcessUtility_hook, process_utility, standard_ProcessUtility);
	INSTALL(ClientAuthentication_hook, client_authentication, NULL);
	INSTALL(emit_log_hook, emit_log, NULL);
}

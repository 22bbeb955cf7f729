/*-------------------------------------------------------------------------
 *
 * member_state.c
 *	  store.member_state(): what this server is to its cluster, and why.
 *
 * The state and the problems are in one row, because they come from one reading of shared
 * memory.  Two calls could combine the state before a restart of the workers with the
 * problems after it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "access/xlog.h"
#include "api/admin/health.h"
#include "api/admin/status.h"
#include "api/row_builder.h"
#include "membership/standing.h"
#include "base/compat.h"
#include "utils/builtins.h"
#include "utils/json.h"

STORE_FUNCTION(store_member_state);

/* Programs depend on these names.  Each needs a row in doc/monitoring.md. */
static const char *
state_name(const NodeStatus *node)
{
	Standing	standing = standing_published();

	if (RecoveryInProgress())
		return "standby";
	if (!node->running || standing == STANDING_UNKNOWN)
		return "starting";
	if (node->unjoined)
		return "unjoined";
	if (node->detached)
		return "detached";

	/* store.rejoin() resets a member only after the leader has removed it. */
	if (node->removed || standing == STANDING_RESETTING)
		return "removed";
	if (node->learner || standing != STANDING_JOINED)
		return "joining";
	return "active";
}

static void
append_names(StringInfo json, const char *key, const List *names)
{
	appendStringInfo(json, ", \"%s\": [", key);
	for (int i = 0; i < list_length(names); i++)
	{
		if (i > 0)
			appendStringInfoChar(json, ',');
		escape_json(json, list_nth(names, i));
	}
	appendStringInfoChar(json, ']');
}

static Datum
problems_to_jsonb(const List *problems)
{
	StringInfoData json;

	initStringInfo(&json);
	foreach_ptr(Problem, problem, problems)
	{
		appendStringInfo(&json, "%s{\"code\": \"%s\", \"severity\": \"%s\", \"message\": ",
						 json.len > 0 ? "," : "", problem_code_name(problem->code),
						 severity_name(problem_severity(problem)));
		escape_json(&json, problem->message);
		append_names(&json, "members", problem->members);
		append_names(&json, "objects", problem->objects);
		appendStringInfoChar(&json, '}');
	}
	return DirectFunctionCall1(jsonb_in, CStringGetDatum(psprintf("[%s]", json.data)));
}

Datum
store_member_state(PG_FUNCTION_ARGS)
{
	StatusReading *reading = status_copy_with_problems();
	NodeStatus *node = &reading->node;
	Row			row = {0};

	row_put_text(&row, state_name(node));
	row_put(&row, UUIDPGetDatum(&node->cluster_id), !api_identity_is_known(node));
	row_put(&row, Int64GetDatum((int64) node->node_id), !api_identity_is_known(node));
	row_put(&row, problems_to_jsonb(health_problems(reading)), false);
	return row_return(fcinfo, &row);
}

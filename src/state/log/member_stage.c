/*-------------------------------------------------------------------------
 *
 * member_stage.c
 *	  What a member is to its cluster, as store.raft_state keeps it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/log/member_stage.h"

#include "base/compat.h"
#include "mb/pg_wchar.h"

static const char *const stage_names[] = {
	[STAGE_JOINED] = "joined",
	[STAGE_UNJOINED] = "unjoined",
	[STAGE_CATCHING_UP] = "catching_up",
	[STAGE_REMOVED] = "removed",
	[STAGE_DETACHED] = "detached"
};

/* By ascending rank: bad data matters most. */
static const ProblemCode causes[] = {
	HEALTH_FENCED, HEALTH_CLUSTER_REPLACED, HEALTH_DETACHED_BY_OPERATOR, HEALTH_CLONE,
	HEALTH_FOUNDED_SECOND_CLUSTER, HEALTH_LOG_FORKED, HEALTH_STATE_DIVERGED,
	HEALTH_DATA_DAMAGED, HEALTH_LOG_DAMAGED
};

pg_noreturn static void report_unknown(const char *column, const char *name);

static void
report_unknown(const char *column, const char *name)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("column \"%s\" of table \"store.raft_state\" has the unknown value \"%s\"",
					column, name)));
}

const char *
member_stage_name(MemberStage stage)
{
	Assert(stage < lengthof(stage_names));
	return stage_names[stage];
}

MemberStage
member_stage_by_name(const char *name)
{
	for (int i = 0; i < lengthof(stage_names); i++)
	{
		if (strcmp(name, stage_names[i]) == 0)
			return (MemberStage) i;
	}
	report_unknown("stage", name);
}

ProblemCode
detach_cause_by_name(const char *name)
{
	for (int i = 0; i < lengthof(causes); i++)
	{
		if (strcmp(name, problem_code_name(causes[i])) == 0)
			return causes[i];
	}
	report_unknown("detach_cause", name);
}

int
detach_cause_rank(ProblemCode cause)
{
	for (int i = 0; i < lengthof(causes); i++)
	{
		if (causes[i] == cause)
			return i + 1;
	}
	return 0;
}

void
detach_text_set(char field[DETACH_TEXT_SIZE], const char *text)
{
	strlcpy(field, text, pg_mbcliplen(text, strlen(text), DETACH_TEXT_SIZE - 1) + 1);
}

/*-------------------------------------------------------------------------
 *
 * detach_reason.c
 *	  Why a member is detached, as stored in store.raft_state.shut_out.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/detach_reason.h"

#define UUID_TEXT_LENGTH	36

/* Of two joined reasons, the one that comes first here counts: bad data matters most. */
static const struct
{
	const char *mark;
	ProblemCode code;
}			marks[] = {
	{DAMAGED_MARK, HEALTH_LOG_DAMAGED},
	{DATA_DAMAGED_MARK, HEALTH_DATA_DAMAGED},
	{DIVERGED_MARK, HEALTH_STATE_DIVERGED},
	{FORKED_MARK, HEALTH_LOG_FORKED},
	{SECOND_CLUSTER_MARK, HEALTH_FOUNDED_SECOND_CLUSTER},
	{DETACHED_AS_CLONE, HEALTH_CLONE},
	{DETACHED_BY_OPERATOR, HEALTH_DETACHED_BY_OPERATOR}
};

char *
detach_reason_cluster(const char *text, const char *mark)
{
	const char *found = strstr(text, mark);

	return found != NULL ? pnstrdup(found + strlen(mark), UUID_TEXT_LENGTH) : NULL;
}

Problem *
detach_reason_decode(const char *reason)
{
	char	   *successor = detach_reason_cluster(reason, REPLACED_MARK);

	for (int i = 0; i < lengthof(marks); i++)
	{
		if (strncmp(reason, marks[i].mark, strlen(marks[i].mark)) == 0 ||
			strstr(reason, psprintf(EARLIER_REASON_MARK "%s", marks[i].mark)) != NULL)
			return problem_make(marks[i].code, reason);
	}
	if (successor != NULL)
		return problem_of_object(HEALTH_CLUSTER_REPLACED, successor, reason);
	return problem_make(HEALTH_FENCED, reason);
}

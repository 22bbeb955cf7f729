/*-------------------------------------------------------------------------
 *
 * stage_sentence.c
 *	  A member's stage in the SQL objects of release 0.4 and before.
 *
 * Their store.raft_state has one English sentence, in column "shut_out", in place of the typed
 * columns.  This library uses that column until ALTER EXTENSION UPDATE converts it, and up to
 * then the library of 0.4 may come back to read it.  Only raft_state.c calls this file, and no
 * other code interprets a stored sentence.
 *
 * A detached member's sentence is its message, so the messages must keep the words below for
 * as long as this file exists.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/log/stage_sentence.h"

#include "protocol/cluster_id.h"

#define BY_OPERATOR		"an administrator has detached it"
#define AS_CLONE		"it is a clone: its original runs at the address of the member"
#define DATA_DAMAGED	"its data is damaged"
#define SUCCESSOR		"its cluster was replaced by the recovered cluster "
#define START_INDEX		", and it had started at index "

/* This joins a reason to the sentence that was stored before. */
#define EARLIER			", and "

static const char *const stages[] = {
	[STAGE_JOINED] = "",
	[STAGE_UNJOINED] = "it has not joined a cluster",
	[STAGE_CATCHING_UP] = "it has not caught up with its cluster",
	[STAGE_REMOVED] = "it was removed from its cluster"
};

/* By descending rank.  A sentence without any of them is another member's refusal. */
static const struct
{
	const char *words;
	ProblemCode cause;
}			openings[] = {
	{"its Raft log is damaged", HEALTH_LOG_DAMAGED},
	{DATA_DAMAGED, HEALTH_DATA_DAMAGED},
	{"its state differs", HEALTH_STATE_DIVERGED},
	{"its Raft log has forked", HEALTH_LOG_FORKED},
	{"it founded a second cluster", HEALTH_FOUNDED_SECOND_CLUSTER},
	{AS_CLONE, HEALTH_CLONE},
	{BY_OPERATOR, HEALTH_DETACHED_BY_OPERATOR}
};

static bool
begins_with(const char *sentence, const char *words)
{
	return strncmp(sentence, words, strlen(words)) == 0;
}

static void
parse_cause(const char *sentence, DetachReason *reason)
{
	for (int i = 0; i < lengthof(openings); i++)
	{
		const char *clause = begins_with(sentence, openings[i].words) ? sentence :
			strstr(sentence, psprintf(EARLIER "%s", openings[i].words));
		const char *colon;

		if (clause == NULL)
			continue;
		reason->cause = openings[i].cause;
		colon = strstr(clause, ": ");
		if (colon != NULL &&
			(reason->cause == HEALTH_LOG_DAMAGED || reason->cause == HEALTH_DATA_DAMAGED))
			detach_text_set(reason->evidence, colon + 2);
		return;
	}
	reason->cause = cluster_id_find(sentence, SUCCESSOR, &reason->successor) ?
		HEALTH_CLUSTER_REPLACED : HEALTH_FENCED;
}

MemberStage
stage_sentence_parse(const char *sentence, DetachReason *reason)
{
	const char *start = strstr(sentence, START_INDEX);

	memset(reason, 0, sizeof(DetachReason));
	for (int i = 0; i < lengthof(stages); i++)
	{
		if (strcmp(sentence, stages[i]) == 0)
			return (MemberStage) i;
	}
	parse_cause(sentence, reason);
	reason->may_resume = strcmp(sentence, BY_OPERATOR) == 0 || strcmp(sentence, AS_CLONE) == 0 ||
		begins_with(sentence, DATA_DAMAGED ": ");
	reason->has_start_index = start != NULL && isdigit((unsigned char) start[strlen(START_INDEX)]);
	if (reason->has_start_index)
		reason->start_index = strtou64(start + strlen(START_INDEX), NULL, 10);
	detach_text_set(reason->message, sentence);
	return STAGE_DETACHED;
}

const char *
stage_sentence_make(MemberStage stage, const DetachReason *reason)
{
	return stage == STAGE_DETACHED ? reason->message : stages[stage];
}

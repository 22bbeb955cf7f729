/*-------------------------------------------------------------------------
 *
 * member_stage.h
 *	  What a member is to its cluster, as store.raft_state keeps it.
 *
 *		UNJOINED -> CATCHING_UP -> JOINED
 *
 * A member that takes part can become REMOVED or DETACHED, and either replaces its stage.
 * Only store.keep_identity() leads back from DETACHED, to JOINED.  Founding a cluster and
 * discarding the data begin anew from any stage.  See membership/standing.h and recovery.h.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MEMBER_STAGE_H
#define STORE_MEMBER_STAGE_H

#include "base/store.h"
#include "base/problem.h"
#include "utils/uuid.h"

/* The names are stored, not the numbers.  A founder is JOINED from the beginning. */
typedef enum MemberStage
{
	STAGE_JOINED,
	STAGE_UNJOINED,
	STAGE_CATCHING_UP,
	STAGE_REMOVED,
	STAGE_DETACHED
} MemberStage;

#define DETACH_TEXT_SIZE	256

typedef struct DetachReason
{
	ProblemCode cause;			/* one for which detach_cause_rank() is not 0 */
	bool		may_resume;		/* it was JOINED, and has forgotten no vote or entry */
	pg_uuid_t	successor;		/* of HEALTH_CLUSTER_REPLACED */

	/*
	 * The end of a diverged member's log when it started.  Later entries came from the others,
	 * so a fork is at or before that index.
	 */
	bool		has_start_index;
	uint64		start_index;

	/* These are only shown. */
	char		evidence[DETACH_TEXT_SIZE]; /* of damage; otherwise empty */
	char		message[DETACH_TEXT_SIZE];	/* follows "this node is detached: " */
} DetachReason;

extern const char *member_stage_name(MemberStage stage);

/* These raise an ERROR (data corrupted) for any other name. */
extern MemberStage member_stage_by_name(const char *name);
extern ProblemCode detach_cause_by_name(const char *name);

/* Of two causes, the one with the higher rank counts.  0: this is not stored as a cause. */
extern int	detach_cause_rank(ProblemCode cause);

/* Fill the evidence or the message with as many characters as fit. */
extern void detach_text_set(char field[DETACH_TEXT_SIZE], const char *text);

#endif							/* STORE_MEMBER_STAGE_H */

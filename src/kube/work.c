/*-------------------------------------------------------------------------
 *
 * work.c
 *	  How much work one log entry may ask of the state machine.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/work.h"

Work		work;

void
work_begin(void)
{
	work.steps = work.bytes = 0;
}

void
work_refuse(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("the change takes too much work"),
			 work.bytes > WORK_MAX_BYTES ?
			 errdetail("It takes more than %d MB of memory, which is the limit for one write or transaction.",
					   WORK_MAX_BYTES / (1024 * 1024)) :
			 errdetail("It takes more than %d million steps, which is the limit for one write or transaction.",
					   WORK_MAX_STEPS / (1000 * 1000)),
			 errhint("Split it into several smaller changes.")));
}

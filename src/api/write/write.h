/*-------------------------------------------------------------------------
 *
 * write.h
 *	  What the functions that write share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WRITE_H
#define STORE_WRITE_H

#include "base/store.h"
#include "protocol/command.h"
#include "fmgr.h"
#include "ipc/request.h"

/*
 * Return what is to be written, without managedFields if it would be too large with
 * them; ERROR if it is larger than store.max_object_size all the same.
 */
extern Jsonb *api_limit_size(Jsonb *body, const char *name);

/* Return the same of a jsonb argument that must not be null. */
extern Jsonb *api_body_argument(FunctionCallInfo fcinfo, int argno, const char *name);

/* Set body, key and client_side from the first argument of store.apply() or store.diff(). */
extern void api_apply_argument(FunctionCallInfo fcinfo, Command *command);

extern Reason api_reason_argument(FunctionCallInfo fcinfo, int argno);

/* Set how long what is written lives; an argument may be null. */
extern void api_ttl(const Interval *interval, Command *command);
extern void api_ttl_argument(FunctionCallInfo fcinfo, int argno, Command *command);

/* Take the names of who writes, and through which subresource; both may be null. */
extern void api_manager_arguments(FunctionCallInfo fcinfo, int manager, int subresource,
								  Command *command);

/* Read the name of a patch type; false if there is none of this name. */
extern bool api_patch_type(const char *name, PatchType *type);

/*
 * Return the version of commands that the cluster uses; waits until this node knows it.
 * ERROR RS503 if that takes too long.
 */
extern uint8 api_version(void);

/* Authorize an operation of a transaction, and validate it if its kind is built in. */
extern void api_check_txn_operation(const Command *part);

/*
 * Raise 53100 if the command makes the store grow and the raft worker has found that it
 * must not (disk_health.h).  While there is room it costs a look at an atomic.
 */
extern void api_check_room(const Command *command);

/*
 * Stamp the command with the time and the version, unless it has them, and append it
 * as the raft worker takes it.  ERROR if this node or the cluster cannot.
 */
extern void api_encode(Command *command, StringInfo buf);

/*
 * Do the same, then send it, and wait until it is applied here, or for another answer, which
 * request_check_write() makes an error.  False if it was refused because the stored object is
 * not the one that was expected.
 */
extern bool api_propose(Command *command, Answer *answer);

/* Do the same, and raise the error. */
extern void api_submit(Command *command, Answer *answer);

typedef enum PerformFlags
{
	PERFORM_PLAIN = 0,
	PERFORM_UNNAMED = 1,		/* the call did not say of which group the kind is */
	PERFORM_WHOLE = 2			/* take the status, too, also where it is a subresource */
} PerformFlags;

/*
 * Check whether the role may write, judge the object if its kind is registered (admission.h),
 * and do the same; returns store.result, as the calling SQL function does.
 */
extern Datum api_perform(FunctionCallInfo fcinfo, Command *command);
extern Datum api_perform_as(FunctionCallInfo fcinfo, Command *command, PerformFlags flags);

#endif							/* STORE_WRITE_H */

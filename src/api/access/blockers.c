/*-------------------------------------------------------------------------
 *
 * blockers.c
 *	  Lets a grant end a transaction that keeps it from locking the tables.
 *
 * Unlike pg_terminate_backend(), this tells the client why, and spares the
 * sessions that work for the store.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "catalog/pg_class.h"
#include "membership/lock_conflict.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"

STORE_FUNCTION(store_end_blocker);

/* store_internal.end_blocker(pid) */
Datum
store_end_blocker(PG_FUNCTION_ARGS)
{
	/* Only the owner can change policies.  GRANT ON ALL FUNCTIONS must not be enough. */
	if (!store_owns_table(table_oid("keys"), GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_TABLE, "keys");
	lock_conflict_stop(PG_GETARG_INT32(0), END_BLOCKS_GRANT);
	PG_RETURN_VOID();
}

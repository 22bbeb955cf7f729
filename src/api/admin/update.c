/*-------------------------------------------------------------------------
 *
 * update.c
 *	  Support functions for the update scripts.
 *
 * A script declares these functions, calls them, and drops them again.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "access/table.h"
#include "access/xact.h"
#include "membership/lock_conflict.h"
#include "commands/extension.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "consensus/configuration.h"
#include "kube/owners.h"
#include "state/log/log_store.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/rel.h"

STORE_FUNCTION(store_begin_update);
STORE_FUNCTION(store_begin_update_0_4);
STORE_FUNCTION(store_begin_update_0_5);
STORE_FUNCTION(store_execute_outside_extension);
STORE_FUNCTION(store_object_owners);

Datum
store_begin_update(PG_FUNCTION_ARGS)
{
	Relation	table = table_open_existing(table_oid("raft_state"), AccessShareLock);
	bool		is_new = table->rd_createSubid != InvalidSubTransactionId;

	table_close(table, AccessShareLock);

	/* Once this member has announced the new protocol version, a crash must not undo it. */
	ForceSyncCommit();

	/* Indexing the history can take longer than store.max_apply_delay. */
	if (!is_new)
		lock_conflict_spare_me();

	/*
	 * CREATE EXTENSION runs the update scripts too, and its cluster starts at the newest
	 * version.  A migration also has new tables, but of a member that has run before.
	 */
	if (is_new && table_query_number("SELECT start FROM store.raft_state") == 0)
	{
		RaftState	state;

		log_store_read_state(&state);
		state.base_membership.version = configuration_supported_version();
		log_store_write_state(&state);
	}
	PG_RETURN_VOID();
}

/* Older libraries lack this symbol, which tells the script that the server needs a restart. */
Datum
store_begin_update_0_4(PG_FUNCTION_ARGS)
{
	return store_begin_update(fcinfo);
}

Datum
store_begin_update_0_5(PG_FUNCTION_ARGS)
{
	return store_begin_update(fcinfo);
}

/*
 * Run a statement as if it were not part of the script.  A GRANT to a user's role would
 * otherwise be recorded in pg_init_privs, and pg_dump and pg_upgrade would omit it.
 */
Datum
store_execute_outside_extension(PG_FUNCTION_ARGS)
{
	char	   *statement = text_to_cstring(PG_GETARG_TEXT_PP(0));
	bool		was_creating = creating_extension;

	SPI_connect();
	creating_extension = false;
	PG_TRY();
	{
		if (SPI_execute(statement, false, 0) < 0)
			elog(ERROR, "could not execute \"%s\"", statement);
	}
	PG_FINALLY();
	{
		creating_extension = was_creating;
	}
	PG_END_TRY();
	SPI_finish();
	PG_RETURN_VOID();
}

/* Compute the column store.resources.owners. */
Datum
store_object_owners(PG_FUNCTION_ARGS)
{
	Jsonb	   *owners = object_owners(PG_GETARG_JSONB_P(0));

	if (owners == NULL)
		PG_RETURN_NULL();
	PG_RETURN_JSONB_P(owners);
}

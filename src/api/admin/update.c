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

#include "access/xact.h"
#include "membership/lock_conflict.h"
#include "commands/extension.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "utils/builtins.h"

STORE_FUNCTION(store_begin_update_0_5);
STORE_FUNCTION(store_execute_outside_extension);
STORE_FUNCTION(store_raft_secret);

/* Older libraries lack this symbol, which tells the script that the server needs a restart. */
Datum
store_begin_update_0_5(PG_FUNCTION_ARGS)
{
	/* Once this member has announced the new protocol version, a crash must not undo it. */
	ForceSyncCommit();

	/* An update can take longer than store.max_apply_delay. */
	lock_conflict_spare_me();
	PG_RETURN_VOID();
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

/* The installation script of 0.4 needs the symbol.  No supported peer calls it. */
Datum
store_raft_secret(PG_FUNCTION_ARGS)
{
	PG_RETURN_NULL();
}

/*-------------------------------------------------------------------------
 *
 * subtransaction.c
 *	  Reading tables without keeping locks.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/subtransaction.h"

#include "access/xact.h"
#include "utils/resowner.h"

ErrorData *
subtransaction_inspect(void (*function) (void *), void *argument)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		function(argument);
	}
	PG_CATCH();
	{
		error = take_error(context);
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return error;
}

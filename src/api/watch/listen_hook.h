/*-------------------------------------------------------------------------
 *
 * listen_hook.h
 *	  Follows LISTEN and UNLISTEN of this session.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LISTEN_HOOK_H
#define STORE_LISTEN_HOOK_H

#include "base/store.h"

#include "ipc/listeners.h"
#include "nodes/plannodes.h"

/* LISTEN or UNLISTEN, of one channel or all. */
typedef struct ListenAction
{
	int			level;			/* of the transaction's nesting */
	bool		listen;
	bool		all;
	Listening	which;
} ListenAction;

/*
 * Check any utility statement, and perhaps replace it.  If this returns true, the statement
 * concerns listening: record its action when it has succeeded.
 */
extern bool listen_hook_prepare(PlannedStmt **pstmt, const char *query, ListenAction *action);
extern void listen_hook_record(const ListenAction *action);

/* Tell whether this session gets only the SQL resources of a plain channel. */
extern bool listen_hook_uses_twin(const char *channel);

#endif							/* STORE_LISTEN_HOOK_H */

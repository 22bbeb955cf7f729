/*-------------------------------------------------------------------------
 *
 * host.h
 *	  The guards of the host server.  hooks.c calls them, and each has its own file.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HOST_H
#define STORE_HOST_H

#include "base/store.h"

#include "catalog/objectaccess.h"
#include "nodes/plannodes.h"

struct Port;

/* Return the utility statement to execute in place of this one. */
extern PlannedStmt *dump_guard_prepare(PlannedStmt *statement, const char *text);

extern void dump_upgrade_guard_check(const Node *statement);

/* CREATE and DROP of the extension and of its database. */
extern void extension_before_utility(Node *stmt);
extern void extension_after_utility(const Node *stmt);
extern void extension_note_drop(Oid extension);

/* Refuse a change of the shape of the store's tables, or locks on their rows. */
extern void guard_check_object(ObjectAccessType access, Oid class, Oid object, int column,
							   void *arg);
extern void guard_check_row_locks(const PlannedStmt *statement, int flags);

/* Call the first two for an authenticated client.  Its first transaction completes the check. */
extern void login_guard_note_password(const struct Port *port);
extern void login_guard_begin(const struct Port *port);
extern void login_guard_check_utility(const Node *node);

/* Define store.read_only_if_down. */
extern void pass_by_init(void);

/* End a session that was passed by, once the member is available again. */
extern void pass_by_check(void);

/* Refuse SQL objects that this library cannot serve. */
extern void release_guard_check_function(Oid function);
extern PlannedStmt *release_guard_before_utility(PlannedStmt *pstmt);
extern void release_guard_after_utility(const Node *stmt);

#endif							/* STORE_HOST_H */

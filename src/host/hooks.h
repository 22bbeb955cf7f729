/*-------------------------------------------------------------------------
 *
 * hooks.h
 *	  Hooks that _PG_init() installs, each in the file that is named.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ADMIN_HOOKS_H
#define STORE_ADMIN_HOOKS_H

#include "base/store.h"

extern void guard_init(void);	/* guard.c: keeps the shape of the tables */
extern void release_guard_init(void);	/* release_guard.c: SQL objects of other releases */
extern void dump_upgrade_guard_init(void);	/* dump_upgrade_guard.c: pg_upgradecluster */
extern void login_guard_init(void); /* login_guard.c: the cluster's roles, revoked certificates */
extern void pass_by_init(void); /* pass_by.c: lets drivers look for another node */
extern void extension_hooks_init(void); /* extension_hooks.c: CREATE and DROP EXTENSION */

#endif							/* STORE_ADMIN_HOOKS_H */

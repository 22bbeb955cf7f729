/*-------------------------------------------------------------------------
 *
 * row_policy.h
 *	  What row-level security lets a role do with a resource, by its key.
 *
 * Reads are queries, so the server itself applies the policies of
 * store.resources and store.events to them.  A write is no query: it is a
 * command, and what it will meet is known only when it is applied, where no
 * role counts.  So before it is proposed, the policies of store.resources are
 * asked what they say of its key alone.
 *
 * A policy that looks at anything but the key, or that has a subquery, cannot
 * be asked: as a permissive one it permits nothing, as a restrictive one it
 * refuses.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ROW_POLICY_H
#define STORE_ROW_POLICY_H

#include "base/store.h"
#include "protocol/command.h"
#include "kube/scope.h"
#include "rewrite/rowsecurity.h"

/* How much of a set is readable, in rising order.  "None" and "all" are certain. */
typedef enum Access
{
	ACCESS_NONE,
	ACCESS_SOME,				/* or the policies cannot be decided without the rows */
	ACCESS_ALL
} Access;

/* Tell whether a policy holds for a role and a command (a pg_policy.polcmd). */
extern bool policy_is_for(const RowSecurityPolicy *policy, char command, Oid role);

/* Raise an ERROR unless the current role may give this command. */
extern void policy_check_write(const Command *command);

/* Repeat that for a role under row security, without noting it (write_checks.h). */
extern void policy_recheck_write(const Command *command);

/* Tell whether policies let the current role delete this resource. */
extern bool policy_may_delete(const ResourceKey *key);

/* Tell whether the current role may read this resource, and the table. */
extern bool policy_may_read(const ResourceKey *key);

/* Raise an ERROR if not. */
extern void policy_check_read(const ResourceKey *key);

/* Raise an ERROR unless store.grant_peer() lets this role speak as a member. */
extern void policy_check_peer(void);

/* Tell whether the current role may steer the cluster, by store.grant_admin(). */
extern bool policy_is_admin(void);

/*
 * Raise an ERROR unless this role may call a function that steers the cluster, by
 * store.grant_admin(), or one that makes and mends nodes, as a superuser.  EXECUTE alone comes
 * too easily, with all functions of the schema.
 */
extern void policy_check_admin(const char *function);
extern void policy_check_superuser(const char *function);

/*
 * Tell how many of the possible events of a scope this role may read.  Where there is no store,
 * superusers may read all.  The answer holds until policy_catalog_changes() counts another
 * change, so a policy that calls a function which is not immutable cannot be decided.
 */
extern Access policy_event_access(const Scope *scope);
extern uint64 policy_catalog_changes(void);

/* The same for the objects and their events together. */
extern Access policy_read_access(const Scope *scope);

/*
 * Return the scopes that this role's policies on events mention, as a list of Scope.  They
 * are candidates for policy_event_access(), and imply no access by themselves.
 */
extern List *policy_named_scopes(void);

/*
 * Tell whether this role may read store.events_all, that is, every past state.  A lasting answer
 * holds until a catalog changes.
 */
extern bool policy_may_read_all_events(bool lasting);

/* Tell whether it may read store.events, and the previous state of each event that it sees. */
extern bool policy_states_follow_events(void);

/* Return the policies that a table borrows, as store.states does from store.events. */
extern List *states_policies(CmdType command, Relation rel, bool permissive);

/* Called when the library is loaded. */
extern void states_policy_init(void);

#endif							/* STORE_ROW_POLICY_H */

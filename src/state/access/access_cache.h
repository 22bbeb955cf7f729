/*-------------------------------------------------------------------------
 *
 * access_cache.h
 *	  What the replicated access records mean for the roles of this server.
 *
 * A record names a role, but a name is not enough: this server may have an unrelated role of
 * that name, or still have an earlier one of the cluster.  So the access worker marks each role
 * that it creates with the record's ID, in the role's setting store.cluster_role, which only a
 * superuser can change.  A record applies only to the role with its mark.  A record that only
 * grants to the host's own role applies only to a role without a mark.
 *
 * Answers follow the latest committed state, whatever the transaction's snapshot is.  They are
 * cached until the apply worker or a catalog sends an invalidation, and what is returned stays
 * valid until the transaction ends.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ACCESS_CACHE_H
#define STORE_ACCESS_CACHE_H

#include "ipc/logins.h"
#include "state/access/access_store.h"

#define ROLE_MARK_SETTING	"store.cluster_role"

/* The mark of the roles that hold privileges. */
#define GROUP_MARK			"group"

/* Places for the policies that grant_policy.c derives. */
#define N_DERIVED_POLICIES	8

typedef struct RoleAccess
{
	Oid			role;
	const RoleRecord *record;	/* that has its name, or NULL */
	bool		is_marked;
	bool		is_bound;		/* the record applies to it */
	List	   *grants;			/* its own and the inherited ones */
	uint64		digest;			/* of those */

	bool		is_derived[N_DERIVED_POLICIES];
	List	   *policies[N_DERIVED_POLICIES];
} RoleAccess;

/* Return a role's access.  Ends the session if its own login is no longer accepted. */
extern RoleAccess *access_of(Oid role);

/* Return what was last cached of it, without looking for changes; or NULL. */
extern const RoleAccess *access_cached(Oid role, int64 *generation);

extern bool access_includes(Oid role, GrantKind access);

/* Return the record of a name, also if this server has no such role; or NULL. */
extern const RoleRecord *access_record(const char *name);

/* Return the generation that these answers belong to. */
extern int64 access_generation(void);

/* Return a counter of this process that grows whenever they may have changed. */
extern uint64 access_changes(void);

/* Have a function called then.  It runs as an invalidation callback. */
extern void access_call_on_change(void (*function) (void));

/* Tell whether a key of a chain (certificate_key.h) has been revoked. */
extern bool access_is_revoked(const char *keys);

/* Return why the cluster no longer accepts a login, or NULL. */
extern const char *access_login_problem(const Login *login);

/* End this session if that is so of its own. */
extern void access_check_session(void);

/* Wait until this member has every change that was acknowledged anywhere; false if it cannot. */
extern bool access_catch_up(void);

/* Return a role's mark, or NULL. */
extern char *role_mark(Oid role);

/* Return the value from ALTER ROLE ... SET, without IN DATABASE; or NULL. */
extern char *role_setting(Oid role, const char *name);

/* List the roles that have one. */
extern List *roles_with_mark(void);

#endif							/* STORE_ACCESS_CACHE_H */

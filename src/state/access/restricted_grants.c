/*-------------------------------------------------------------------------
 *
 * restricted_grants.c
 *	  The replicated grants that a restrictive policy of this server narrows.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/restricted_grants.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_policy.h"
#include "base/compat.h"
#include "state/access/grant_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"

/* One role of one restrictive policy. */
typedef struct Restriction
{
	Oid			role;			/* or ACL_ID_PUBLIC */
	bool		is_on_keys;
	bool		limits_reads;
} Restriction;

/* The catalog is read instead of the relcache, which would need a lock on the table. */
static List *
add_restrictions(List *restrictions, const char *table, bool is_on_keys)
{
	Relation	policies = table_open(PolicyRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_policy_polrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(table_oid(table)));
	scan = systable_beginscan(policies, PolicyPolrelidPolnameIndexId, true, NULL, 1, &key);
	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Form_pg_policy policy = (Form_pg_policy) GETSTRUCT(tuple);
		bool		isnull;
		ArrayType  *roles;

		if (policy->polpermissive)
			continue;
		roles = DatumGetArrayTypeP(heap_getattr(tuple, Anum_pg_policy_polroles,
												RelationGetDescr(policies), &isnull));
		for (int i = 0; i < ARR_DIMS(roles)[0]; i++)
		{
			Restriction *restriction = palloc(sizeof(Restriction));

			restriction->role = ((Oid *) ARR_DATA_PTR(roles))[i];
			restriction->is_on_keys = is_on_keys;
			restriction->limits_reads = policy->polcmd == '*' || policy->polcmd == ACL_SELECT_CHR;
			restrictions = lappend(restrictions, restriction);
		}
	}
	systable_endscan(scan);
	table_close(policies, AccessShareLock);
	return restrictions;
}

List *
restrictions_read(void)
{
	List	   *restrictions = add_restrictions(NIL, "resources", false);

	restrictions = add_restrictions(restrictions, "events", false);
	restrictions = add_restrictions(restrictions, "keys", true);
	return add_restrictions(restrictions, "key_events", true);
}

static bool
is_restricted(Oid role, const AccessGrant *grant, List *restrictions)
{
	bool		writes = grant->access == GRANT_WRITE || grant->access == GRANT_WRITE_KEYS;

	foreach_ptr(const Restriction, restriction, restrictions)
	{
		if (grant_concerns(grant, restriction->is_on_keys) &&
			(writes || restriction->limits_reads) &&
			(restriction->role == ACL_ID_PUBLIC ||
			 (OidIsValid(role) && has_privs_of_role(role, restriction->role))))
			return true;
	}
	return false;
}

List *
unrestricted_grants(const RoleRecord *role, List *restrictions)
{
	Oid			oid = get_role_oid(role->name, true);
	List	   *grants = NIL;

	foreach_ptr(AccessGrant, grant, role->grants)
	{
		if (!is_restricted(oid, grant, restrictions))
			grants = lappend(grants, grant);
	}
	return grants;
}

/*-------------------------------------------------------------------------
 *
 * reserved_connections.c
 *	  Keep connections free for the other members.
 *
 * PostgreSQL reserves connections for superusers, and from version 16 on for
 * members of pg_use_reserved_connections.  This does the same in every version
 * for the roles that members connect as, at the same moment: when a client has
 * proved who it is, and before it is let in.  No database is chosen by then, so
 * the grants on the store's functions cannot be looked up, and the roles that
 * have them are kept in shared memory.  What is asked of the catalogs there, who
 * is superuser and who belongs to whom, is shared by all databases.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/reserved_connections.h"

#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "parser/parse_func.h"
#include "port/atomics.h"
#include "postmaster/postmaster.h"
#include "replication/walsender.h"
#include "ipc/node_status.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/syscache.h"

/* For its messages, and for what it calls besides: admission, a copy, a question. */
#define CONNECTIONS_PER_MEMBER	2

#define MAX_ROLES	RAFT_MAX_MEMBERS

/* The roles that may speak as a member; InvalidOid: unused. */
static pg_atomic_uint32 *roles = NULL;

const SharedMemory reserved_connections_memory = {
	.name = "store reserved connections",
	.address = (void **) &roles,
	.size = MAX_ROLES * sizeof(pg_atomic_uint32)
};

/* Count them.  Before the raft worker runs, the members are not known: then there is one. */
int
reserved_connections_count(uint32 n_members)
{
	return CONNECTIONS_PER_MEMBER * (int) Max(n_members, 1);
}

static int
count_reserved(void)
{
	NodeStatus *node = palloc(sizeof(NodeStatus));
	int			count;

	status_read(node);
	count = reserved_connections_count(node->n_members);
	pfree(node);
	return count;
}

static bool
speaks_as_member(Oid role)
{
	for (int i = 0; i < MAX_ROLES; i++)
	{
		Oid			granted = pg_atomic_read_u32(&roles[i]);

		if (OidIsValid(granted) && has_privs_of_role(role, granted))
			return true;
	}
	return false;
}

void
reserved_connections_check(const char *user)
{
	int			n_reserved;
	Oid			role;

	/* Streaming replication has connections of its own. */
	if (am_walsender)
		return;
	n_reserved = count_reserved();
	if (HaveNFreeProcs(n_reserved + SERVER_RESERVED_CONNECTIONS))
		return;
	role = get_role_oid(user, true);
	if (!OidIsValid(role) || superuser_arg(role) || speaks_as_member(role))
		return;
	ereport(FATAL,
			(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
			 errmsg("remaining connection slots are reserved for the members of the store"),
			 errdetail("%d are kept free, so that members can always reach each other.",
					   n_reserved),
			 errhint("Close sessions that are not needed, or raise max_connections.")));
}

/* Remember the role of a member, or without space let it compete with users. */
void
reserved_connections_add_role(Oid role)
{
	for (int i = 0; i < MAX_ROLES; i++)
	{
		uint32		unused = InvalidOid;

		if (pg_atomic_read_u32(&roles[i]) == role ||
			pg_atomic_compare_exchange_u32(&roles[i], &unused, role) ||
			unused == role)
			return;
	}
}

void
reserved_connections_read_roles(void)
{
	List	   *name = list_make2(makeString(STORE_INTERNAL_SCHEMA), makeString("raft_receive"));
	Oid			argument = BYTEAOID;
	Oid			function = LookupFuncName(name, 1, &argument, true);
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Datum		privileges;
	bool		isnull;

	for (int i = 0; i < MAX_ROLES; i++)
		pg_atomic_write_u32(&roles[i], InvalidOid);
	if (!HeapTupleIsValid(tuple))
		return;
	privileges = SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_proacl, &isnull);
	if (!isnull)
	{
		Acl		   *acl = DatumGetAclP(privileges);

		for (int i = 0; i < ACL_NUM(acl); i++)
		{
			const AclItem *item = &ACL_DAT(acl)[i];

			if (item->ai_grantee != ACL_ID_PUBLIC && (ACLITEM_GET_PRIVS(*item) & ACL_EXECUTE))
				reserved_connections_add_role(item->ai_grantee);
		}
	}
	ReleaseSysCache(tuple);
}

/*-------------------------------------------------------------------------
 *
 * login_guard.c
 *	  Logins of the cluster's roles, and of revoked certificates.
 *
 * Authentication comes before a database is chosen, so it can only note what the client has
 * presented, and consult the revocation list.  The rest is decided at the end of the transaction
 * in which the session starts, when the role's settings have told whether it is the cluster's.
 *
 * Such a role can connect to no other database.  Otherwise a log entry, which can create the role
 * and choose its password, would give away all that PUBLIC may do there.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "host/host.h"

#include "access/xact.h"
#include "base/compat.h"
#include "base/release.h"
#include "ipc/damage.h"
#include "ipc/node_status.h"
#include "ipc/worker.h"
#include "miscadmin.h"
#include "protocol/cluster_id.h"
#include "consensus/detach_reason.h"
#include "state/access/access_cache.h"
#include "storage/lmgr.h"
#include "state/table/table_writer.h"
#include "transport/revocation_list.h"
#include "utils/acl.h"

/* A Port looks the same without Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/libpq-be.h"

static Login login;
static bool is_starting = false;

static void
refuse_login(const char *detail)
{
	ereport(FATAL,
			(errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
			 errmsg("the cluster does not accept this login of role \"%s\"", login.role),
			 errdetail_internal("%s", detail),
			 errdetail_log("%s The client's address is %s.", detail, MyProcPort->remote_host)));
}

/* The key may be that of a lost member, which must stop if it returns (api/membership/rivals.c). */
static void
refuse_revoked(const char *problem)
{
	const NodeStatus *node = status_copy();

	if (node->running && !node->detached && !node->removed &&
		cluster_id_is_recovered(&node->cluster_id))
		problem = psprintf("%s " RECOVERED_MARK "%s.", problem, cluster_id_text(&node->cluster_id));
	refuse_login(problem);
}

/* A monitor must be able to log in while the table is locked or damaged. */
static bool
can_read_records(void)
{
	return release_installed() >= RELEASE_0_4 && !damage_is_reported(DAMAGE_DATA) &&
		ConditionalLockRelationOid(table_oid("cluster_data"), AccessShareLock);
}

/* Every transaction of the session passes here, as it does the hot functions of hooks.c. */
static pg_attribute_hot void
finish_login(XactEvent event, void *arg)
{
	bool		is_managed = store_cluster_role[0] != '\0';
	const char *problem;

	if (!is_starting || event != XACT_EVENT_PRE_COMMIT)
		return;
	is_starting = false;
	if (!is_managed && login.keys[0] == '\0')
		return;
	if (!OidIsValid(MyDatabaseId) || !settings_in_store_database())
	{
		if (is_managed)
			refuse_login(psprintf("It can connect only to database \"%s\".", store_database));
		return;
	}

	login.pid = MyProcPid;
	strlcpy(login.role_id, store_cluster_role, sizeof(login.role_id));
	login_publish(&login);
	if ((problem = revocation_list_check(login.keys)) != NULL)
		refuse_revoked(problem);
	if (is_managed && can_read_records())
		access_check_session();
}

/* The catalog cache still has the verifier that was checked, even if it has changed since. */
void
login_guard_note_password(const Port *port)
{
	login.password = login_password_of(port->user_name);
}

void
login_guard_begin(const Port *port)
{
	strlcpy(login.role, port->user_name, sizeof(login.role));
#ifdef USE_OPENSSL
	if (port->peer_cert_valid && !certificate_keys(port->ssl, login.keys))
		refuse_login("The key of the certificate could not be read.");
#endif
	is_starting = true;
	RegisterXactCallback(finish_login, NULL);
}

/* ------------------------------------------------------------------------
 * Commands that the access worker would undo
 * ------------------------------------------------------------------------
 */

static const RoleAccess *
find_bound(Oid role)
{
	const RoleAccess *access;

	if (!OidIsValid(role) || worker_is_me() || IsBinaryUpgrade ||
		release_installed() < RELEASE_0_4 || !settings_in_store_database())
		return NULL;
	access = access_of(role);
	return access->is_bound ? access : NULL;
}

static Oid
find_role(const RoleSpec *role)
{
	return role->roletype == ROLESPEC_PUBLIC ? InvalidOid : get_rolespec_oid(role, true);
}

static void
refuse_if_managed(Oid role, const char *action, const char *hint)
{
	const RoleAccess *access = role_mark(role) != NULL ? find_bound(role) : NULL;

	if (access != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot %s role \"%s\" on one member", action, access->record->name),
				 errdetail("The cluster manages this role."),
				 errhint("%s", hint)));
}

static void
warn_of_kept_grants(Oid role)
{
	const RoleAccess *access = find_bound(role);

	if (access != NULL && access->record->grants != NIL)
		ereport(WARNING,
				(errmsg("role \"%s\" keeps its replicated grants", access->record->name),
				 errhint("Use store.drop_role() or store.revoke_access().")));
}

void
login_guard_check_utility(const Node *node)
{
	if (IsA(node, AlterRoleStmt))
	{
		foreach_ptr(const DefElem, option, ((const AlterRoleStmt *) node)->options)
		{
			if (strcmp(option->defname, "password") == 0)
				refuse_if_managed(find_role(((const AlterRoleStmt *) node)->role),
								  "change the password of",
								  "Use store.put_role(), or \"storectl grant --password-stdin\".");
		}
	}
	else if (IsA(node, DropRoleStmt))
	{
		foreach_ptr(const RoleSpec, role, ((const DropRoleStmt *) node)->roles)
			refuse_if_managed(find_role(role), "drop",
							  "Use store.drop_role(), or \"storectl grant --drop\".");
	}
	else if (IsA(node, DropOwnedStmt))
	{
		foreach_ptr(const RoleSpec, role, ((const DropOwnedStmt *) node)->roles)
			warn_of_kept_grants(find_role(role));
	}
	else if (IsA(node, RenameStmt) && ((const RenameStmt *) node)->renameType == OBJECT_ROLE)
		refuse_if_managed(get_role_oid(((const RenameStmt *) node)->subname, true), "rename",
						  "Create another role, and drop this one.");
}

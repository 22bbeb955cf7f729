/*-------------------------------------------------------------------------
 *
 * access_worker.c
 *	  The access worker: this server's roles and sessions follow the access records.
 *
 * Grants take effect as they are applied (state/access/grant_policy.h).  But PostgreSQL logs
 * clients in by its own catalogs, so each role of the cluster must also exist here, with its
 * password, and as a member of the groups that hold the privileges of its grants.  That is DDL,
 * which can wait for a lock or fail for reasons of this server alone, so the apply worker cannot do
 * it.
 *
 * A pass writes the revocation list, ends the sessions whose login is no longer accepted, and then
 * corrects one role per transaction.  The rules for that, with the guards of the threat model, are
 * in sql/schema/cluster_roles.sql.  It compares all roles, unless the previous pass of this process
 * left none to correct and only one has changed since.
 *
 * The launcher starts the worker when a pass is requested, and it exits when it has been idle
 * for a while.  It does not run before the member has caught up, or while it is damaged: it would
 * drop the roles and forget the revocations whose records it lacks.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/access_worker.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_type.h"
#include "membership/standing.h"
#include "commands/user.h"
#include "base/clock.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/damage.h"
#include "ipc/end_session.h"
#include "ipc/endpoint_status.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "state/access/access_cache.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "state/table/table_writer.h"
#include "transport/revocation_list.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "workers/worker_start.h"

#define IDLE_MS			10000
#define RETRY_MS		1000

/* One role that an open transaction has changed must not hold up the others for long. */
#define LOCK_TIMEOUT	"200ms"

/* The groups that a role can be in: one for each GrantKind, and those for logging in. */
enum
{
	GROUP_OF_CERTIFICATES = LAST_GRANT_KIND + 1,
	GROUP_OF_PASSWORDS,
	N_GROUPS
};

#define GRANT_GROUPS	((1 << (LAST_GRANT_KIND + 1)) - 1)

typedef struct RoleState
{
	char		name[NAMEDATALEN];
	const RoleRecord *record;	/* NULL: the cluster has no such role */
	uint32		groups;			/* that it is in here, as bits */
	bool		has_its_login;	/* so at most the groups of its grants differ */
} RoleState;

extern PGDLLEXPORT void store_access_main(Datum arg);

static bool
may_run(void)
{
	return standing_published() == STANDING_JOINED && !damage_is_reported(DAMAGE_DATA);
}

bool
access_worker_is_due(void)
{
	return access_worker_served() < access_worker_requested() && may_run();
}

bool
access_worker_has_work(void)
{
	return revocation_list_exists() || access_count(SnapshotSelf, ACCESS_ROLE_SECTION) > 0 ||
		access_count(SnapshotSelf, ACCESS_REVOKED_SECTION) > 0;
}

/* ------------------------------------------------------------------------
 * Logins
 * ------------------------------------------------------------------------
 */

static bool
append_key(void *text, Bytes name, Bytes value)
{
	if (certificate_key_is_valid(name.data, name.length))
		appendStringInfo(text, "%.*s\n", (int) name.length, name.data);
	return true;
}

static void
enforce_logins(void)
{
	StringInfoData keys;
	Login		login;

	initStringInfo(&keys);
	cluster_data_scan(GetActiveSnapshot(), ACCESS_REVOKED_SECTION, append_key, &keys);
	revocation_list_write(keys.data);
	for (int i = 0; i < MaxBackends; i++)
	{
		if (login_read(i, &login) && access_login_problem(&login) != NULL)
			end_session(login.pid, END_LOGIN_REVOKED);
	}
}

/* ------------------------------------------------------------------------
 * Finding the roles that differ
 * ------------------------------------------------------------------------
 */

static Oid
find_group(int group)
{
	char	   *name;

	if (group > LAST_GRANT_KIND)
		return get_role_oid(group == GROUP_OF_PASSWORDS ? PASSWORD_GROUP : CERTIFICATE_GROUP, true);
	name = psprintf(GRANT_GROUP_PREFIX "%s", grant_kind_name(group));
	if (strchr(name, '-') != NULL)
		*strchr(name, '-') = '_';
	return get_role_oid(name, true);
}

/* Return the state of a name.  NULL stands for a role that was dropped meanwhile. */
static RoleState *
enter_role(HTAB *roles, const char *name)
{
	bool		found;
	RoleState  *role = hash_search(roles, name != NULL ? name : "", HASH_ENTER, &found);

	if (!found)
	{
		role->record = NULL;
		role->groups = 0;
	}
	return role;
}

static void
enter_members(HTAB *roles, int group)
{
	CatCList   *members = SearchSysCacheList1(AUTHMEMROLEMEM, ObjectIdGetDatum(find_group(group)));

	for (int i = 0; i < members->n_members; i++)
	{
		HeapTuple	tuple = &members->members[i]->tuple;
		Oid			member = ((Form_pg_auth_members) GETSTRUCT(tuple))->member;

		enter_role(roles, GetUserNameFromId(member, true))->groups |= 1 << group;
	}
	ReleaseSysCacheList(members);
}

static bool
has_its_login(const RoleState *role, uint32 login_groups)
{
	const RoleRecord *record = role->record;
	Oid			oid = get_role_oid(role->name, true);
	const char *mark = role_mark(oid);
	int			login_group;

	if (record == NULL)
		return mark == NULL || strcmp(mark, GROUP_MARK) == 0;
	if (record->login == ROLE_OF_HOST)
		return OidIsValid(oid) && mark == NULL;
	login_group = record->login == ROLE_BY_PASSWORD ? GROUP_OF_PASSWORDS : GROUP_OF_CERTIFICATES;
	return mark != NULL && strcmp(mark, record->id) == 0 &&
		(role->groups & ~GRANT_GROUPS) == (login_groups & (1 << login_group)) &&
		login_password_of(role->name) == login_password_hash(record->verifier);
}

static void
enter_all_roles(HTAB *roles)
{
	List	   *records = access_list_roles(GetActiveSnapshot());
	ListCell   *lc;

	foreach_ptr(const RoleRecord, record, records)
		enter_role(roles, record->name)->record = record;
	foreach(lc, roles_with_mark())
		(void) enter_role(roles, GetUserNameFromId(lfirst_oid(lc), true));
	for (int group = GRANT_READ; group < N_GROUPS; group++)
		enter_members(roles, group);
}

static void
enter_one_role(HTAB *roles, const char *name)
{
	RoleState  *role = enter_role(roles, name);
	Datum		oid = ObjectIdGetDatum(get_role_oid(name, true));
	CatCList   *groups = SearchSysCacheList1(AUTHMEMMEMROLE, oid);

	role->record = access_get_role(GetActiveSnapshot(), name);
	for (int group = GRANT_READ; group < N_GROUPS; group++)
	{
		Oid			wanted = find_group(group);

		for (int i = 0; i < groups->n_members; i++)
		{
			if (((Form_pg_auth_members) GETSTRUCT(&groups->members[i]->tuple))->roleid == wanted)
				role->groups |= 1 << group;
		}
	}
	ReleaseSysCacheList(groups);
}

/* Return a list of RoleState, in the current memory context. */
static List *
find_differences(const AccessScope *scope)
{
	HASHCTL		control = {
		.keysize = NAMEDATALEN, .entrysize = sizeof(RoleState), .hcxt = CurrentMemoryContext
	};
	HTAB	   *roles = hash_create("store roles", 64, &control,
									HASH_ELEM | HASH_STRINGS | HASH_CONTEXT);
	uint32		login_groups = 0;
	List	   *differing = NIL;
	HASH_SEQ_STATUS scan;
	RoleState  *role;

	if (scope->is_all)
		enter_all_roles(roles);
	else
		enter_one_role(roles, scope->role);
	for (int group = GROUP_OF_CERTIFICATES; group < N_GROUPS; group++)
	{
		if (OidIsValid(find_group(group)))
			login_groups |= 1 << group;
	}

	hash_seq_init(&scan, roles);
	while ((role = hash_seq_search(&scan)) != NULL)
	{
		uint32		kinds = role->record != NULL ? role_grant_kinds(role->record) : 0;

		if (role->name[0] == '\0')
			continue;
		role->has_its_login = has_its_login(role, login_groups);
		if (!role->has_its_login || (role->groups & GRANT_GROUPS) != kinds)
			differing = lappend(differing, role);
	}
	return differing;
}

/* ------------------------------------------------------------------------
 * Correcting them
 * ------------------------------------------------------------------------
 */

/* No statement has the verifier, so no log or statistics view can show it. */
static void
set_password(const char *name, const char *verifier)
{
	AlterRoleStmt *statement = makeNode(AlterRoleStmt);
	Node	   *value = verifier != NULL ? (Node *) makeString(pstrdup(verifier)) : NULL;

	statement->role = makeNode(RoleSpec);
	statement->role->roletype = ROLESPEC_CSTRING;
	statement->role->rolename = pstrdup(name);
	statement->options = list_make1(makeDefElem("password", value, -1));
	(void) AlterRole(make_parsestate(NULL), statement);
}

static void
run_query(const char *query, int n_arguments, const char *const *arguments)
{
	Oid			types[4];
	Datum		values[4];
	char		nulls[4];

	Assert(n_arguments <= lengthof(types));
	for (int i = 0; i < n_arguments; i++)
	{
		types[i] = TEXTOID;
		values[i] = arguments[i] != NULL ? CStringGetTextDatum(arguments[i]) : (Datum) 0;
		nulls[i] = arguments[i] != NULL ? ' ' : 'n';
	}
	SPI_connect();
	if (SPI_execute_with_args(query, n_arguments, types, values, nulls, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not change the roles of this server");
	SPI_finish();
	CommandCounterIncrement();
}

static void
correct_role(const RoleState *role)
{
	const RoleRecord *record = role->record;
	bool		is_managed = record != NULL && record->login != ROLE_OF_HOST;
	StringInfoData kinds;

	initStringInfo(&kinds);
	for (int kind = GRANT_READ; kind <= LAST_GRANT_KIND && record != NULL; kind++)
	{
		if (role_grant_kinds(record) & (1 << kind))
			appendStringInfo(&kinds, "%s%s", kinds.len > 0 ? "," : "", grant_kind_name(kind));
	}
	run_query("SELECT store_internal.sync_role($1, $2, $3, string_to_array($4, ','))", 4,
			  (const char *[]) {
				  role->name, is_managed ? record->id : NULL,
				  record != NULL ? role_login_name(record->login) : NULL, kinds.data
			  });
}

/* This is a transaction of its own, so that a refusal does not undo a revocation. */
static void
correct_login(const RoleState *role)
{
	const RoleRecord *record = role->record;

	if (record == NULL || record->login == ROLE_OF_HOST)
		return;
	run_query("SELECT store_internal.sync_login($1, $2, $3, $4::boolean)", 4,
			  (const char *[]) {
				  role->name, record->id, role_login_name(record->login),
				  login_password_of(role->name) != login_password_hash(record->verifier) ? "t" : "f"
			  });
	if (login_password_of(role->name) != login_password_hash(record->verifier))
		set_password(role->name, record->verifier);
}

/*
 * GRANT changes a table's row in pg_class without locking the table, so a concurrent TRUNCATE
 * would fail.  This lock excludes a restore and the installation of a Raft snapshot, which take
 * theirs on this table first, and admits readers and the apply worker.
 */
static void
lock_for_granting(void)
{
	LockRelationOid(table_oid("resources"), RowExclusiveLock);
}

/* Return NULL, or the message of the error. */
static char *
try_correcting(const RoleState *role)
{
	MemoryContext context = CurrentMemoryContext;
	char	   *volatile failure = NULL;

	PG_TRY();
	{
		for (int step = 0; step < (role->has_its_login ? 1 : 2); step++)
		{
			worker_begin("correcting a role");
			if (step == 0)
				lock_for_granting();
			(void) set_config_option("lock_timeout", LOCK_TIMEOUT, PGC_SUSET, PGC_S_OVERRIDE,
									 GUC_ACTION_LOCAL, true, 0, false);
			(step == 0 ? correct_role : correct_login) (role);
			worker_commit();
		}
	}
	PG_CATCH();
	{
		failure = take_error(context)->message;
		AbortCurrentTransaction();
		MemoryContextSwitchTo(context);
	}
	PG_END_TRY();
	return failure;
}

/* Returns whether all roles are in step. */
static bool
make_pass(const AccessScope *scope, bool is_first)
{
	MemoryContext context = CurrentMemoryContext;
	List	   *differing = NIL;
	List	   *failed = NIL;
	const char *reason = NULL;

	worker_begin("comparing roles");
	MemoryContextSwitchTo(context);
	if (may_run())
	{
		if (is_first)
			lock_for_granting();
		enforce_logins();
		if (is_first)
			run_query("SELECT store_internal.sync_groups()", 0, NULL);
		differing = find_differences(scope);
	}
	worker_commit();

	foreach_ptr(RoleState, role, differing)
	{
		const char *failure = try_correcting(role);

		if (failure != NULL)
			failed = lappend(failed, role->name);
		if (failure != NULL && reason == NULL)
			reason = psprintf("role \"%s\" of the cluster does not work on this server: %s",
							  role->name, failure);
	}
	if (list_length(differing) > list_length(failed))
		endpoint_forget_refusal();
	if (list_length(failed) > 1)
		reason = psprintf("%s (and %d more)", reason, list_length(failed) - 1);
	status_publish_problem(WORKER_ACCESS, failed == NIL ? NULL :
						   problem_of_objects(HEALTH_ROLE_NOT_APPLIED, failed, reason));
	return failed == NIL;
}

void
store_access_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "store access worker",
												  ALLOCSET_DEFAULT_SIZES);
	bool		is_done = false;

	/* What a crash loses is made again by the pass that follows every start. */
	worker_start(WORKER_ACCESS, "off");
	for (bool is_first = true; may_run(); is_first = false)
	{
		AccessScope scope;
		uint64		request = access_worker_take_requests(&scope);
		uint64		until_ms;

		scope.is_all |= !is_done;
		MemoryContextSwitchTo(context);
		is_done = make_pass(&scope, is_first);
		MemoryContextSwitchTo(TopMemoryContext);
		MemoryContextReset(context);
		if (may_run())
			access_worker_set_served(request);

		until_ms = monotonic_ms() + (is_done ? IDLE_MS : RETRY_MS);
		while (request == access_worker_requested() && monotonic_ms() < until_ms)
		{
			worker_sleep(deadline_left_ms(until_ms));
			worker_check();
		}
		if (is_done && request == access_worker_requested())
			break;
	}
	proc_exit(0);
}

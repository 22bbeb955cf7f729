/*-------------------------------------------------------------------------
 *
 * cluster_roles.c
 *	  The SQL functions for the roles of the cluster and their grants.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/access/access_change.h"
#include "api/kinds.h"
#include "api/row_builder.h"
#include "base/compat.h"
#include "funcapi.h"
#include "libpq/crypt.h"
#include "kube/resource.h"
#include "kube/scope.h"
#include "state/access/access_cache.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_put_role);
STORE_FUNCTION(store_drop_role);
STORE_FUNCTION(store_grant_access);
STORE_FUNCTION(store_revoke_access);
STORE_FUNCTION(store_cluster_roles);
STORE_FUNCTION(store_cluster_grants);

typedef struct RoleRequest
{
	RoleRecord	wanted;
	bool		adopts;
	bool		switches_login; /* result: from certificate to password, or back */
} RoleRequest;

typedef struct AccessRequest
{
	const char *role;
	List	   *grants;			/* the named one first, and then its parts */
	bool		hides_history;
	bool		narrows_admin;	/* result of a revocation */
} AccessRequest;

/* ------------------------------------------------------------------------
 * Arguments
 * ------------------------------------------------------------------------
 */

pg_noreturn static void
refuse_argument(const char *message, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg_internal("%s", message),
			 errhint("%s", hint)));
}

static const char *
name_argument(FunctionCallInfo fcinfo)
{
	const char *name = api_text_argument(fcinfo, 0, "role");

	if (name[0] == '\0' || strlen(name) >= NAMEDATALEN)
		refuse_argument("invalid role name", psprintf("Use 1 to %d bytes.", NAMEDATALEN - 1));
	if (role_name_is_reserved(name))
		ereport(ERROR,
				(errcode(ERRCODE_RESERVED_NAME),
				 errmsg("role name \"%s\" is reserved", name),
				 errhint("store.grant_read() and its kin can grant to such a role on one member.")));
	return name;
}

/* Null and empty are the same. */
static Bytes
bytes_argument(FunctionCallInfo fcinfo, int argno, const char *name)
{
	Bytes		bytes = PG_ARGISNULL(argno) ?
		bytes_from_string("") : bytes_from_datum(PG_GETARG_DATUM(argno));

	if (bytes.length > ROLE_MAX_TEXT)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("argument \"%s\" is too long", name),
				 errdetail("The limit is %d bytes.", ROLE_MAX_TEXT)));
	return bytes;
}

static const char *
text_argument(FunctionCallInfo fcinfo, int argno, const char *name)
{
	(void) bytes_argument(fcinfo, argno, name);
	return api_optional_text(fcinfo, argno);
}

static const char *
make_verifier(const char *name, const char *password)
{
	if (password[0] == '\0' || get_password_type(password) == PASSWORD_TYPE_MD5)
		refuse_argument("the password is empty or an MD5 hash",
						"Pass a password, or its SCRAM-SHA-256 verifier.");
	return encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, name, password);
}

static GrantKind
access_argument(FunctionCallInfo fcinfo)
{
	const char *name = api_text_argument(fcinfo, 1, "access");

	for (int kind = GRANT_READ; kind <= LAST_GRANT_KIND; kind++)
	{
		if (strcmp(name, grant_kind_name(kind)) == 0)
			return kind;
	}
	refuse_argument(psprintf("invalid access \"%s\"", name),
					"Use read, write, read-keys, write-keys, monitor, admin or backup.");
}

/* Take a prefix or a range, as store.grant_keys() does. */
static void
take_range(FunctionCallInfo fcinfo, AccessGrant *grant)
{
	grant->key = bytes_argument(fcinfo, 6, "key");
	grant->end = PG_ARGISNULL(7) ?
		key_range_of_prefix(grant->key).end : bytes_argument(fcinfo, 7, "range_end");
	if (bytes_compare(grant->end, (Bytes) {"", 1}) == 0)
		grant->end.length = 0;
	else if (bytes_compare(grant->end, grant->key) <= 0)
		refuse_argument("the key range is empty",
						"range_end must sort after key. A zero byte stands for no end.");
}

static AccessGrant *
make_grant(GrantKind access, const char *origin)
{
	AccessGrant *grant = palloc0(sizeof(AccessGrant));

	grant->access = access;
	grant->origin = origin;
	return grant;
}

/* The grants that come with the admin grant. */
static List *
admin_parts(void)
{
	return list_make3(make_grant(GRANT_MONITOR, NULL), make_grant(GRANT_WRITE, SQL_ORIGIN),
					  make_grant(GRANT_READ, NULL));
}

static AccessRequest
grant_arguments(FunctionCallInfo fcinfo)
{
	AccessRequest request = {.role = name_argument(fcinfo)};
	AccessGrant *grant = make_grant(access_argument(fcinfo), text_argument(fcinfo, 5, "origin"));
	bool		is_of_sql = grant->origin != NULL && strcmp(grant->origin, SQL_ORIGIN) == 0;
	bool		is_of_objects = grant->access == GRANT_READ || grant->access == GRANT_WRITE;
	bool		is_of_keys = grant->access == GRANT_READ_KEYS || grant->access == GRANT_WRITE_KEYS;

	grant->api_group = text_argument(fcinfo, 2, "api_group");
	grant->kind = text_argument(fcinfo, 3, "kind");
	grant->namespace = text_argument(fcinfo, 4, "namespace");
	request.hides_history = PG_NARGS() > 8 && !PG_ARGISNULL(8) && !PG_GETARG_BOOL(8);

	/* To ignore a limit would grant more than was meant. */
	if ((!is_of_objects && (grant->api_group || grant->kind || grant->namespace)) ||
		(!is_of_sql && grant->access != GRANT_READ) ||
		(!is_of_keys && (bytes_argument(fcinfo, 6, "key").length > 0 || !PG_ARGISNULL(7) ||
						 request.hides_history)))
		refuse_argument(psprintf("an argument does not apply to access \"%s\"",
								 grant_kind_name(grant->access)),
						"api_group, kind and namespace are for read and write, origin is for read, "
						"and the others are for read-keys and write-keys.");
	if (!is_of_objects)
		grant->origin = NULL;
	if (is_of_keys)
		take_range(fcinfo, grant);

	request.grants = list_make1(grant);
	if (grant->access == GRANT_ADMIN)
		request.grants = list_concat(request.grants, admin_parts());
	return request;
}

/* ------------------------------------------------------------------------
 * Edits
 * ------------------------------------------------------------------------
 */

static int64
key_revision(const AccessChange *change)
{
	return Max(state_machine_position(change->snapshot).key_revision, 1);
}

static RoleRecord *
new_record(const AccessChange *change, const char *name)
{
	RoleRecord *record = palloc0(sizeof(RoleRecord));
	char		random[ROLE_ID_LENGTH / 2];
	char	   *id = palloc0(ROLE_ID_LENGTH + 1);

	if (!pg_strong_random(random, sizeof(random)))
		elog(ERROR, "could not generate the ID of a role");
	hex_encode(random, sizeof(random), id);
	record->name = name;
	record->id = id;
	record->login = ROLE_OF_HOST;
	record->create_revision = key_revision(change);
	return record;
}

static void
save(AccessChange *change, const RoleRecord *record)
{
	bool		is_empty = record->login == ROLE_OF_HOST && record->grants == NIL;

	access_change_set(change, ACCESS_ROLE_SECTION, record->name,
					  is_empty ? bytes_from_string("") : role_record_encode(record));
}

static bool
is_role_of_host(const char *name)
{
	Oid			role = get_role_oid(name, true);

	return OidIsValid(role) && role_mark(role) == NULL;
}

static void
put_role(AccessChange *change, void *arg)
{
	RoleRequest *request = arg;
	const char *name = request->wanted.name;
	RoleRecord *record = access_get_role(change->snapshot, name);

	if ((record != NULL ? record->login == ROLE_OF_HOST : is_role_of_host(name)) &&
		!request->adopts)
		access_change_refuse(change, ERRCODE_DUPLICATE_OBJECT,
							 psprintf("role \"%s\" exists, but the cluster does not manage it", name),
							 "store.grant_access() can grant to it as it is. To have the cluster manage it, "
							 "pass adopt => true, and then call store.adopt_role() on each member.");
	request->switches_login = record != NULL && record->login != ROLE_OF_HOST &&
		record->login != request->wanted.login;
	change->takes_away = record != NULL;
	change->needs_worker = true;
	if (record == NULL)
		record = new_record(change, name);
	record->login = request->wanted.login;
	record->verifier = request->wanted.verifier;
	record->public_key = request->wanted.public_key;
	record->tenant_prefix = request->wanted.tenant_prefix;
	save(change, record);
}

static void
drop_role(AccessChange *change, void *name)
{
	const RoleRecord *record = access_get_role(change->snapshot, name);

	if (record != NULL && record->public_key != NULL)
		access_change_revoke(change, record->public_key,
							 psprintf("role \"%s\" was dropped", record->name));
	access_change_set(change, ACCESS_ROLE_SECTION, name, bytes_from_string(""));
	change->takes_away = change->needs_worker = true;
}

static AccessGrant *
find_grant(const RoleRecord *record, const AccessGrant *wanted)
{
	foreach_ptr(AccessGrant, grant, record->grants)
	{
		if (grant_equals(grant, wanted))
			return grant;
	}
	return NULL;
}

/* No grant shows a tenant the keys of a predecessor. */
static int64
earliest_revision(const RoleRecord *record, const AccessGrant *grant)
{
	bool		is_of_keys =
		grant->access == GRANT_READ_KEYS || grant->access == GRANT_WRITE_KEYS ||
		(grant->access == GRANT_READ &&
		 (grant->origin == NULL || strcmp(grant->origin, SQL_ORIGIN) != 0));

	return is_of_keys && record->tenant_prefix.length > 0 ? record->create_revision : 0;
}

static void
add_grants(AccessChange *change, void *arg)
{
	const AccessRequest *request = arg;
	RoleRecord *record = access_get_role(change->snapshot, request->role);
	uint32		kinds;

	if (record == NULL && !is_role_of_host(request->role))
		access_change_refuse(change, ERRCODE_UNDEFINED_OBJECT,
							 psprintf("role \"%s\" does not exist", request->role),
							 "Create it with store.put_role().");
	if (record == NULL)
		record = new_record(change, request->role);
	kinds = role_grant_kinds(record);
	foreach_ptr(AccessGrant, grant, request->grants)
	{
		AccessGrant *existing = find_grant(record, grant);

		/* A repeated grant hides no more history than the first, but may hide less. */
		grant->history_start =
			request->hides_history ? key_revision(change) : earliest_revision(record, grant);
		if (existing == NULL)
			record->grants = lappend(record->grants, grant);
		else if (!request->hides_history)
			existing->history_start = grant->history_start;
	}
	if (list_length(record->grants) > ROLE_MAX_GRANTS)
		access_change_refuse(change, ERRCODE_PROGRAM_LIMIT_EXCEEDED,
							 psprintf("a role cannot have more than %d grants", ROLE_MAX_GRANTS),
							 "Use wider scopes, or several roles.");
	change->needs_worker = kinds != role_grant_kinds(record);
	save(change, record);
}

static void
remove_grants(AccessChange *change, void *arg)
{
	AccessRequest *request = arg;
	const AccessGrant *named = linitial(request->grants);
	RoleRecord *record = access_get_role(change->snapshot, request->role);
	uint32		kinds = record != NULL ? role_grant_kinds(record) : 0;

	if (record == NULL || find_grant(record, named) == NULL)
		return;
	request->narrows_admin = (kinds & (1 << GRANT_ADMIN)) != 0 &&
		find_grant(&(RoleRecord) {.grants = admin_parts()}, named) != NULL;
	if (request->narrows_admin && named->access == GRANT_MONITOR)
		access_change_refuse(change, ERRCODE_INVALID_GRANT_OPERATION,
							 psprintf("cannot revoke monitoring from administrator %s",
									  quote_identifier(record->name)),
							 "Revoke the admin grant.");
	foreach_ptr(const AccessGrant, grant, request->grants)
		record->grants = list_delete_ptr(record->grants, find_grant(record, grant));
	change->takes_away = true;
	change->needs_worker = kinds != role_grant_kinds(record);
	save(change, record);
}

/* ------------------------------------------------------------------------
 * Functions
 * ------------------------------------------------------------------------
 */

static void
hide_statement(void *arg)
{
	errhidestmt(true);
	errhidecontext(true);
}

/* store.put_role(role, password, public_key, tenant_prefix, adopt) */
Datum
store_put_role(PG_FUNCTION_ARGS)
{
	ErrorContextCallback hiding = {.previous = error_context_stack, .callback = hide_statement};
	RoleRequest request = {.adopts = !PG_ARGISNULL(4) && PG_GETARG_BOOL(4)};
	RoleRecord *role = &request.wanted;
	bool		has_changed;

	error_context_stack = &hiding;
	access_change_check("store.put_role()");
	role->name = name_argument(fcinfo);
	role->login = PG_ARGISNULL(1) ? ROLE_BY_CERTIFICATE : ROLE_BY_PASSWORD;
	if (role->login == ROLE_BY_PASSWORD)
		role->verifier = make_verifier(role->name, text_argument(fcinfo, 1, "password"));
	role->public_key = api_optional_text(fcinfo, 2);
	role->tenant_prefix = bytes_argument(fcinfo, 3, "tenant_prefix");
	if (role->public_key != NULL &&
		(role->verifier != NULL ||
		 !certificate_key_is_valid(role->public_key, strlen(role->public_key))))
		refuse_argument("invalid argument \"public_key\"",
						"Pass the result of store.public_key(), and no password.");
	has_changed = access_change_make(put_role, &request);
	if (request.switches_login)
		ereport(WARNING,
				(role->login == ROLE_BY_PASSWORD ?
				 errmsg("role \"%s\" can no longer log in to SQL with a certificate", role->name) :
				 errmsg("role \"%s\" can no longer log in with a password", role->name),
				 errdetail("A role has either a password or a certificate login."),
				 errhint("To use both, create a second role. To undo this, call store.put_role() again.")));
	error_context_stack = hiding.previous;
	PG_RETURN_BOOL(has_changed);
}

Datum
store_drop_role(PG_FUNCTION_ARGS)
{
	access_change_check("store.drop_role()");
	PG_RETURN_BOOL(access_change_make(drop_role, unconstify(char *, name_argument(fcinfo))));
}

/* store.grant_access(role, access, api_group, kind, namespace, origin, key, range_end, history) */
Datum
store_grant_access(PG_FUNCTION_ARGS)
{
	AccessRequest request;
	const char *kind;

	access_change_check("store.grant_access()");
	request = grant_arguments(fcinfo);
	kind = ((const AccessGrant *) linitial(request.grants))->kind;
	if (kind != NULL && !is_kind(kind) && !kind_is_known(kind))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid kind \"%s\"", kind),
				 errdetail("A kind begins with an upper-case letter, like ConfigMap.")));

	/* What a lagging member has not applied yet would not be hidden. */
	if (request.hides_history)
		(void) api_barrier();
	PG_RETURN_BOOL(access_change_make(add_grants, &request));
}

Datum
store_revoke_access(PG_FUNCTION_ARGS)
{
	AccessRequest request;
	bool		has_changed;

	access_change_check("store.revoke_access()");
	request = grant_arguments(fcinfo);
	has_changed = access_change_make(remove_grants, &request);
	if (has_changed && request.narrows_admin)
		ereport(WARNING,
				(errmsg("role %s remains an administrator, but has lost a part of that grant",
						quote_identifier(request.role)),
				 errhint("Grant admin again to restore it, or revoke admin to remove the rest.")));
	PG_RETURN_BOOL(has_changed);
}

static void
put_text(Row *row, const char *text)
{
	row_put(row, text != NULL ? CStringGetTextDatum(text) : (Datum) 0, text == NULL);
}

static void
put_bytes(Row *row, Bytes bytes, bool isnull)
{
	row_put(row, bytes_to_datum(bytes), isnull);
}

Datum
store_cluster_roles(PG_FUNCTION_ARGS)
{
	List	   *records = access_list_roles(GetActiveSnapshot());

	InitMaterializedSRF(fcinfo, 0);
	foreach_ptr(const RoleRecord, record, records)
	{
		Row			row = {0};

		put_text(&row, record->name);
		put_text(&row, role_login_name(record->login));
		row_put(&row, BoolGetDatum(record->verifier != NULL), record->login == ROLE_OF_HOST);
		put_text(&row, record->public_key);
		put_bytes(&row, record->tenant_prefix, record->tenant_prefix.length == 0);
		row_put_bigint(&row, record->create_revision);
		put_text(&row, record->id);
		row_store(fcinfo, &row);
	}
	return (Datum) 0;
}

static void
store_grant_row(FunctionCallInfo fcinfo, const char *role, const AccessGrant *grant)
{
	Row			row = {0};

	put_text(&row, role);
	put_text(&row, grant_kind_name(grant->access));
	put_text(&row, grant->api_group);
	put_text(&row, grant->kind);
	put_text(&row, grant->namespace);
	put_text(&row, grant->origin);
	put_bytes(&row, grant->key,
			  grant->access != GRANT_READ_KEYS && grant->access != GRANT_WRITE_KEYS);
	put_bytes(&row, grant->end, grant->end.length == 0);
	row_put(&row, Int64GetDatum(grant->history_start), grant->history_start == 0);
	row_store(fcinfo, &row);
}

Datum
store_cluster_grants(PG_FUNCTION_ARGS)
{
	List	   *records = access_list_roles(GetActiveSnapshot());

	InitMaterializedSRF(fcinfo, 0);
	foreach_ptr(const RoleRecord, record, records)
	{
		foreach_ptr(const AccessGrant, grant, record->grants)
			store_grant_row(fcinfo, record->name, grant);
	}
	return (Datum) 0;
}

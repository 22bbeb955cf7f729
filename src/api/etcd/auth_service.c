/*-------------------------------------------------------------------------
 *
 * auth_service.c
 *	  etcd's Auth service: logins, users and roles.
 *
 * Passwords end here.  Commands are built from named fields only, and carry a salted
 * verifier in place of the password.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/write/write.h"
#include "api/etcd/auth.h"

#include "api/etcd/password.h"
#include "api/etcd/token.h"
#include "state/cluster_data.h"

/* Protobuf field numbers. */
enum
{
	PB_AUTHENTICATE_TOKEN = 2,
	PB_AUTH_STATUS_ENABLED = 2,
	PB_AUTH_STATUS_REVISION = 3,
	PB_AUTH_ITEMS = 2,			/* in the Get and List responses */
	PB_USER_ADD_HASH = 4,
	PB_OPTIONS_NO_PASSWORD = 1
};

static const EtcdError LOGIN_FAILED = {ETCD_INVALID_ARGUMENT, ERROR_AUTH_FAILED};
static const EtcdError NOT_ENABLED =
{ETCD_FAILED_PRECONDITION, "etcdserver: authentication is not enabled"};
static const EtcdError NO_PASSWORD_USER =
{ETCD_UNKNOWN, "auth: authentication failed, password was given for no password user"};
static const EtcdError PERMISSION_NOT_GIVEN =
{ETCD_INVALID_ARGUMENT, "etcdserver: permission not given"};
static const EtcdError INVALID_PASSWORD = {
	ETCD_INVALID_ARGUMENT,
	"store: a password must be at most " CppAsString2(ETCD_MAX_PASSWORD) " bytes without NUL"
};
static const EtcdError INVALID_HASH = {
	ETCD_INVALID_ARGUMENT, "store: hashedPassword must be a bcrypt hash of cost 4 to 14, in base64"
};

static Snapshot
current_snapshot(EtcdCall *call)
{
	(void) etcd_open_view(call->view, true);
	return call->view->snapshot;
}

/* ------------------------------------------------------------------------
 * Logins
 * ------------------------------------------------------------------------
 */

/*
 * Log in an etcd user.  ETCD_DENIED tells store-etcd to have PostgreSQL check the password
 * of the role with that name instead.
 *
 * As in etcd, there are no tokens before "auth enable", and clients log in when that ends their
 * streams.  Go clients of etcd 3.4 cannot: once told that auth is disabled, they never send a
 * token.  store-etcd asks for theirs in advance.
 */
const EtcdError *
etcd_login(EtcdCall *call, StringInfo buf)
{
	const AuthRequest *request = &call->decoded.auth;
	const char *name = bytes_to_string(request->name);
	Snapshot	snapshot = current_snapshot(call);
	bool		is_required = client_auth_is_required(snapshot);
	bool		in_advance = request->extra.length > 0;
	bool		is_role = OidIsValid(client_find_role(name));
	AuthUser	user;
	bool		is_user = auth_get_user(snapshot, request->name, &user);
	int			cost = password_usual_cost(snapshot);

	etcd_close_view(call->view);
	if (is_role && !(is_user && is_required))
		return &ETCD_DENIED;
	if (!is_required && !(in_advance && is_user))
		return &NOT_ENABLED;
	if (password_matches(request->argument, user.verifier, cost))
	{
		response_bytes(buf, PB_AUTHENTICATE_TOKEN,
					   bytes_from_string(token_issue_for_user(name, user.verifier)));
		return NULL;
	}
	if (is_role)
		return &ETCD_DENIED;
	ereport(LOG,
			(errcode(ERRCODE_INVALID_PASSWORD),
			 is_user ? errmsg("password authentication failed for etcd user \"%s\"", name) :
			 errmsg("password authentication failed for an unknown etcd user"),
			 errhidestmt(true), errhidecontext(true)));
	if (!is_required)
		return &NOT_ENABLED;
	return is_user && user.verifier.length == 0 ? &NO_PASSWORD_USER : &LOGIN_FAILED;
}

/* Issue a token for a PostgreSQL role; see authorize_authenticate(). */
const EtcdError *
etcd_authenticate(EtcdCall *call, StringInfo buf)
{
	response_bytes(buf, PB_AUTHENTICATE_TOKEN,
				   bytes_from_string(token_issue_for_role(
					   bytes_to_string(call->decoded.auth.name))));
	return NULL;
}

/* ------------------------------------------------------------------------
 * Reads
 * ------------------------------------------------------------------------
 */

const EtcdError *
etcd_auth_status(EtcdCall *call, StringInfo buf)
{
	Snapshot	snapshot = current_snapshot(call);

	response_number(buf, PB_AUTH_STATUS_ENABLED, client_auth_is_required(snapshot));
	response_number(buf, PB_AUTH_STATUS_REVISION, auth_get_state(snapshot).revision);
	return NULL;
}

static bool
append_name(void *buf, Bytes name, Bytes value)
{
	response_bytes(buf, PB_AUTH_ITEMS, name);
	return true;
}

const EtcdError *
etcd_user_list(EtcdCall *call, StringInfo buf)
{
	cluster_data_scan(current_snapshot(call), AUTH_USER_SECTION, append_name, buf);
	return NULL;
}

const EtcdError *
etcd_role_list(EtcdCall *call, StringInfo buf)
{
	cluster_data_scan(current_snapshot(call), AUTH_ROLE_SECTION, append_name, buf);
	return NULL;
}

const EtcdError *
etcd_user_get(EtcdCall *call, StringInfo buf)
{
	AuthUser	user;
	ListCell   *lc;

	if (!auth_get_user(current_snapshot(call), call->decoded.auth.name, &user))
		return &AUTH_USER_NOT_FOUND;
	foreach(lc, user.roles)
		response_bytes(buf, PB_AUTH_ITEMS, *(Bytes *) lfirst(lc));
	return NULL;
}

const EtcdError *
etcd_role_get(EtcdCall *call, StringInfo buf)
{
	AuthPermission all_keys = {AUTH_READ_WRITE, {{"", 0}, {"", 1}}};
	List	   *permissions;

	if (!auth_get_role(current_snapshot(call), call->decoded.auth.name, &permissions))
		return &AUTH_ROLE_NOT_FOUND;
	if (bytes_compare(call->decoded.auth.name, AUTH_ROOT) == 0)
		permissions = list_make1(&all_keys);
	auth_append_permissions(buf, PB_AUTH_ITEMS, permissions);
	return NULL;
}

/* ------------------------------------------------------------------------
 * Writes
 * ------------------------------------------------------------------------
 */

static const EtcdError *
propose(EtcdCall *call, AuthOp op, const AuthRequest *request)
{
	return call_write(call, KEY_AUTH, auth_encode(op, request));
}

static const EtcdError *
propose_password(EtcdCall *call, AuthOp op, Bytes hash)
{
	Bytes		password = call->decoded.auth.argument;
	AuthRequest request = {.name = call->decoded.auth.name};
	const char *verifier;

	if (password.length > ETCD_MAX_PASSWORD || memchr(password.data, '\0', password.length))
		return &INVALID_PASSWORD;
	if (password.length > 0 || hash.length == 0)
		verifier = password_make_verifier(password, password_usual_cost(current_snapshot(call)));
	else if ((verifier = password_take_hash(hash)) == NULL)
		return &INVALID_HASH;
	request.argument = bytes_from_string(verifier);
	return propose(call, op, &request);
}

const EtcdError *
etcd_user_add(EtcdCall *call, StringInfo buf)
{
	const AuthRequest *request = &call->decoded.auth;
	ProtobufField fields[PB_USER_ADD_HASH + 1];
	ProtobufField options[PB_OPTIONS_NO_PASSWORD + 1];

	if (!protobuf_read(call->request.data, call->request.length, fields, lengthof(fields)) ||
		!protobuf_read(request->extra.data, request->extra.length, options, lengthof(options)))
		return &ETCD_MALFORMED;
	if (options[PB_OPTIONS_NO_PASSWORD].value != 0)
		return propose(call, AUTH_USER_ADD, &(AuthRequest) {.name = request->name});
	return propose_password(call, AUTH_USER_ADD, field_bytes(&fields[PB_USER_ADD_HASH]));
}

const EtcdError *
etcd_user_change_password(EtcdCall *call, StringInfo buf)
{
	return propose_password(call, AUTH_USER_SET_PASSWORD, call->decoded.auth.extra);
}

const EtcdError *
etcd_role_grant(EtcdCall *call, StringInfo buf)
{
	if (!call->decoded.auth.has_argument)
		return &PERMISSION_NOT_GIVEN;
	return propose(call, AUTH_ROLE_GRANT, &call->decoded.auth);
}

/* Propose the method's operation, with the fields of the request as its arguments. */
const EtcdError *
etcd_auth_write(EtcdCall *call, StringInfo buf)
{
	return propose(call, call->auth_op, &call->decoded.auth);
}

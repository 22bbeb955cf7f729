/*-------------------------------------------------------------------------
 *
 * auth_store.c
 *	  Users and roles of etcd's Auth API, as replicated state.
 *
 * Commands and records are protobuf messages.  The limits are rules of command
 * version 2: they bound the work of one command, and of authorizing one request.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/auth_store.h"

#include "mb/pg_wchar.h"
#include "protocol/etcd_response.h"
#include "state/cluster_data.h"
#include "state/access/token_store.h"
#include "utils/snapmgr.h"

#define STATE_SECTION	"auth.state"
#define STATE_NAME		((Bytes) {"", 0})

#define MAX_RECORDS		10000	/* users, and roles */
#define MAX_USER_ROLES	128
#define MAX_ROLE_KB		256

/* Protobuf field numbers. */
enum
{
	PB_COMMAND_NAME = 1,
	PB_COMMAND_ARGUMENT = 2,
	PB_COMMAND_EXTRA = 3,
	PB_COMMAND_OP = 4,

	PB_STATE_ENABLED = 1,
	PB_STATE_CHANGES = 2,

	PB_USER_VERIFIER = 1,
	PB_USER_ROLES = 2,

	PB_ROLE_PERMISSIONS = 1,

	PB_PERMISSION_TYPE = 1,
	PB_PERMISSION_KEY = 2,
	PB_PERMISSION_END = 3
};

const EtcdError AUTH_USER_NOT_FOUND = {ETCD_FAILED_PRECONDITION, "etcdserver: user name not found"};
const EtcdError AUTH_ROLE_NOT_FOUND = {ETCD_FAILED_PRECONDITION, "etcdserver: role name not found"};

static const EtcdError NO_ROOT_USER =
{ETCD_FAILED_PRECONDITION, "etcdserver: root user does not exist"};
static const EtcdError NO_ROOT_ROLE =
{ETCD_FAILED_PRECONDITION, "etcdserver: root user does not have root role"};
static const EtcdError USER_EXISTS =
{ETCD_FAILED_PRECONDITION, "etcdserver: user name already exists"};
static const EtcdError ROLE_EXISTS =
{ETCD_FAILED_PRECONDITION, "etcdserver: role name already exists"};
static const EtcdError ROLE_NOT_GRANTED =
{ETCD_FAILED_PRECONDITION, "etcdserver: role is not granted to the user"};
static const EtcdError PERMISSION_NOT_GRANTED =
{ETCD_FAILED_PRECONDITION, "etcdserver: permission is not granted to the role"};
static const EtcdError ROLE_EMPTY = {ETCD_INVALID_ARGUMENT, "etcdserver: role name is empty"};
static const EtcdError INVALID_CHANGE =
{ETCD_INVALID_ARGUMENT, "etcdserver: invalid auth management"};

/* etcd has no equivalent of these. */
static const EtcdError INVALID_NAME = {
	ETCD_INVALID_ARGUMENT,
	"store: a name must be at most " CppAsString2(ETCD_MAX_NAME) " bytes of UTF-8 without NUL"
};
static const EtcdError TOO_MANY_RECORDS = {
	ETCD_RESOURCE_EXHAUSTED,
	"store: there can be at most " CppAsString2(MAX_RECORDS) " users and as many roles"
};
static const EtcdError TOO_MANY_ROLES = {
	ETCD_RESOURCE_EXHAUSTED, "store: a user can have at most " CppAsString2(MAX_USER_ROLES) " roles"
};
static const EtcdError ROLE_TOO_LARGE = {
	ETCD_RESOURCE_EXHAUSTED,
	"store: the permissions of a role can total at most " CppAsString2(MAX_ROLE_KB) " kB"
};

/* ------------------------------------------------------------------------
 * Records
 * ------------------------------------------------------------------------
 */

static bool
is_root(Bytes name)
{
	return bytes_compare(name, AUTH_ROOT) == 0;
}

static Bytes *
new_name(Bytes name)
{
	Bytes	   *copy = palloc(sizeof(Bytes));

	*copy = bytes_copy(name, CurrentMemoryContext);
	return copy;
}

AuthState
auth_get_state(Snapshot snapshot)
{
	ProtobufField fields[PB_STATE_CHANGES + 1];
	Bytes		value;

	(void) cluster_data_get(snapshot, STATE_SECTION, STATE_NAME, &value);
	(void) protobuf_read(value.data, value.length, fields, lengthof(fields));
	return (AuthState) {
		.enabled = fields[PB_STATE_ENABLED].value != 0,
		.revision = (int64) (fields[PB_STATE_CHANGES].value + 1)
	};
}

int64
auth_generation(AuthState state)
{
	return (int64) (2 * (uint64) state.revision + state.enabled);
}

static void
put_state(const AuthState *state)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_number(&buf, PB_STATE_ENABLED, state->enabled);
	response_number(&buf, PB_STATE_CHANGES, state->revision - 1);
	cluster_data_put(STATE_SECTION, STATE_NAME, (Bytes) {buf.data, buf.len});
}

static AuthUser
decode_user(Bytes value)
{
	ProtobufReader reader = protobuf_reader(value.data, value.length);
	ProtobufField field;
	AuthUser	user = {.verifier = {"", 0}};

	while (protobuf_next(&reader, &field))
	{
		if (field.number == PB_USER_VERIFIER)
			user.verifier = field_bytes(&field);
		else if (field.number == PB_USER_ROLES)
			user.roles = lappend(user.roles, new_name(field_bytes(&field)));
	}
	return user;
}

bool
auth_get_user(Snapshot snapshot, Bytes name, AuthUser *user)
{
	Bytes		value;
	bool		found = cluster_data_get(snapshot, AUTH_USER_SECTION, name, &value);

	*user = decode_user(value);
	return found;
}

static Bytes
encode_user(const AuthUser *user)
{
	StringInfoData buf;
	ListCell   *lc;

	initStringInfo(&buf);
	response_bytes(&buf, PB_USER_VERIFIER, user->verifier);
	foreach(lc, user->roles)
		response_bytes(&buf, PB_USER_ROLES, *(Bytes *) lfirst(lc));
	return (Bytes) {buf.data, buf.len};
}

static void
put_user(Bytes name, const AuthUser *user)
{
	cluster_data_put(AUTH_USER_SECTION, name, encode_user(user));
}

/* With an empty verifier, the user could never get a password again. */
Bytes
auth_user_without_password(Bytes record)
{
	AuthUser	user = decode_user(record);

	if (user.verifier.length > 0)
		user.verifier = bytes_from_string("!");
	return encode_user(&user);
}

/* Tell whether a user has a role, and where in the list it is or belongs. */
static bool
find_user_role(const AuthUser *user, Bytes role, int *position)
{
	for (*position = 0; *position < list_length(user->roles); (*position)++)
	{
		int			order = bytes_compare(*(Bytes *) list_nth(user->roles, *position), role);

		if (order >= 0)
			return order == 0;
	}
	return false;
}

bool
auth_user_has_role(const AuthUser *user, Bytes role)
{
	int			position;

	return find_user_role(user, role, &position);
}

/* Decode a permission.  Returns NULL if it is malformed or its range is empty. */
static AuthPermission *
decode_permission(Bytes message)
{
	ProtobufField fields[PB_PERMISSION_END + 1];
	AuthPermission *permission = palloc(sizeof(AuthPermission));
	KeyRange   *range = &permission->range;

	if (!protobuf_read(message.data, message.length, fields, lengthof(fields)) ||
		fields[PB_PERMISSION_TYPE].value > AUTH_READ_WRITE)
		return NULL;
	permission->access = (AuthAccess) fields[PB_PERMISSION_TYPE].value;
	range->key = field_bytes(&fields[PB_PERMISSION_KEY]);
	range->end = field_bytes(&fields[PB_PERMISSION_END]);
	return range->key.length > 0 && key_range_contains(range, range->key) ? permission : NULL;
}

void
auth_append_permissions(StringInfo buf, int field, const List *permissions)
{
	ListCell   *lc;

	foreach(lc, permissions)
	{
		const AuthPermission *permission = lfirst(lc);
		int			start = response_begin(buf, field);

		response_number(buf, PB_PERMISSION_TYPE, permission->access);
		response_bytes(buf, PB_PERMISSION_KEY, permission->range.key);
		response_bytes(buf, PB_PERMISSION_END, permission->range.end);
		response_end(buf, start);
	}
}

bool
auth_get_role(Snapshot snapshot, Bytes name, List **permissions)
{
	Bytes		value;
	bool		found = cluster_data_get(snapshot, AUTH_ROLE_SECTION, name, &value);
	ProtobufReader reader = protobuf_reader(value.data, value.length);
	ProtobufField field;

	*permissions = NIL;
	while (protobuf_next(&reader, &field))
	{
		AuthPermission *permission = decode_permission(field_bytes(&field));

		if (field.number == PB_ROLE_PERMISSIONS && permission != NULL)
			*permissions = lappend(*permissions, permission);
	}
	return found;
}

static const EtcdError *
put_role(Bytes name, const List *permissions)
{
	StringInfoData buf;

	initStringInfo(&buf);
	auth_append_permissions(&buf, PB_ROLE_PERMISSIONS, permissions);
	if (buf.len > MAX_ROLE_KB * 1024)
		return &ROLE_TOO_LARGE;
	cluster_data_put(AUTH_ROLE_SECTION, name, (Bytes) {buf.data, buf.len});
	return NULL;
}

/* Tell whether there is a permission for exactly this range, and where it is or belongs. */
static bool
find_permission(const List *permissions, const KeyRange *range, int *position)
{
	for (*position = 0; *position < list_length(permissions); (*position)++)
	{
		const AuthPermission *permission = list_nth(permissions, *position);
		int			order = bytes_compare(permission->range.key, range->key);

		if (order > 0)
			break;
		if (order == 0 && bytes_compare(permission->range.end, range->end) == 0)
			return true;
	}
	return false;
}

/* ------------------------------------------------------------------------
 * Operations
 * ------------------------------------------------------------------------
 */

static bool
count_record(void *arg, Bytes name, Bytes value)
{
	(*(int *) arg)++;
	return true;
}

/* Check that a user or role can be created. */
static const EtcdError *
check_new(const char *section, Bytes name, const EtcdError *if_empty, const EtcdError *if_exists)
{
	Bytes		value;
	int			count = 0;

	if (name.length == 0)
		return if_empty;
	if (name.length > ETCD_MAX_NAME ||
		!pg_verify_mbstr(PG_UTF8, name.data, (int) name.length, true))
		return &INVALID_NAME;
	if (cluster_data_get(SnapshotSelf, section, name, &value))
		return if_exists;
	cluster_data_scan(SnapshotSelf, section, count_record, &count);
	return count < MAX_RECORDS ? NULL : &TOO_MANY_RECORDS;
}

static const EtcdError *
enable_auth(AuthState *state, const AuthRequest *request)
{
	AuthUser	root;

	if (!auth_get_user(SnapshotSelf, AUTH_ROOT, &root))
		return &NO_ROOT_USER;
	if (!auth_user_has_role(&root, AUTH_ROOT))
		return &NO_ROOT_ROLE;
	state->enabled = true;
	return NULL;
}

static const EtcdError *
disable_auth(AuthState *state, const AuthRequest *request)
{
	if (!state->enabled)
		return NULL;
	token_store_drop_key(TOKEN_USERS_KEY);
	state->enabled = false;
	state->revision++;
	return NULL;
}

static const EtcdError *
add_user(AuthState *state, const AuthRequest *request)
{
	const EtcdError *error = check_new(AUTH_USER_SECTION, request->name, &ETCD_NO_USER,
									   &USER_EXISTS);

	if (error == NULL)
		put_user(request->name, &(AuthUser) {.verifier = request->argument});
	state->revision++;
	return error;
}

static const EtcdError *
delete_user(AuthState *state, const AuthRequest *request)
{
	if (state->enabled && is_root(request->name))
		return &INVALID_CHANGE;
	state->revision++;
	return cluster_data_delete(AUTH_USER_SECTION, request->name) ? NULL : &AUTH_USER_NOT_FOUND;
}

/* Replace a verifier.  As in etcd, a user created with no_password never gets one. */
static const EtcdError *
set_password(AuthState *state, const AuthRequest *request)
{
	AuthUser	user;

	if (!auth_get_user(SnapshotSelf, request->name, &user))
		return &AUTH_USER_NOT_FOUND;
	if (user.verifier.length > 0)
		user.verifier = request->argument;
	put_user(request->name, &user);
	state->revision++;
	return NULL;
}

static const EtcdError *
grant_role(AuthState *state, const AuthRequest *request)
{
	Bytes		role = request->argument;
	AuthUser	user;
	List	   *permissions;
	int			position;

	if (!auth_get_user(SnapshotSelf, request->name, &user))
		return &AUTH_USER_NOT_FOUND;
	if (!is_root(role) && !auth_get_role(SnapshotSelf, role, &permissions))
		return &AUTH_ROLE_NOT_FOUND;
	if (find_user_role(&user, role, &position))
		return NULL;
	if (list_length(user.roles) >= MAX_USER_ROLES)
		return &TOO_MANY_ROLES;
	user.roles = list_insert_nth(user.roles, position, new_name(role));
	put_user(request->name, &user);
	state->revision++;
	return NULL;
}

static const EtcdError *
remove_user_role(Bytes name, Bytes role)
{
	AuthUser	user;
	int			position;

	if (!auth_get_user(SnapshotSelf, name, &user))
		return &AUTH_USER_NOT_FOUND;
	if (!find_user_role(&user, role, &position))
		return &ROLE_NOT_GRANTED;
	user.roles = list_delete_nth_cell(user.roles, position);
	put_user(name, &user);
	return NULL;
}

static const EtcdError *
revoke_role(AuthState *state, const AuthRequest *request)
{
	if (state->enabled && is_root(request->name) && is_root(request->argument))
		return &INVALID_CHANGE;
	state->revision++;
	return remove_user_role(request->name, request->argument);
}

static const EtcdError *
add_role(AuthState *state, const AuthRequest *request)
{
	const EtcdError *error = check_new(AUTH_ROLE_SECTION, request->name, &ROLE_EMPTY, &ROLE_EXISTS);

	state->revision++;
	return error ? error : put_role(request->name, NIL);
}

typedef struct RoleHolders
{
	Bytes		role;
	List	   *users;			/* of Bytes */
} RoleHolders;

static bool
collect_holder(void *arg, Bytes name, Bytes value)
{
	RoleHolders *holders = arg;
	ProtobufReader reader = protobuf_reader(value.data, value.length);
	ProtobufField field;

	while (protobuf_next(&reader, &field))
	{
		if (field.number == PB_USER_ROLES && bytes_compare(field_bytes(&field), holders->role) == 0)
			holders->users = lappend(holders->users, new_name(name));
	}
	return true;
}

static const EtcdError *
delete_role(AuthState *state, const AuthRequest *request)
{
	RoleHolders holders = {request->name, NIL};
	ListCell   *lc;

	if (state->enabled && is_root(request->name))
		return &INVALID_CHANGE;
	if (!cluster_data_delete(AUTH_ROLE_SECTION, request->name))
		return &AUTH_ROLE_NOT_FOUND;
	cluster_data_scan(SnapshotSelf, AUTH_USER_SECTION, collect_holder, &holders);
	foreach(lc, holders.users)
		(void) remove_user_role(*(Bytes *) lfirst(lc), request->name);
	state->revision++;
	return NULL;
}

static const EtcdError *
grant_permission(AuthState *state, const AuthRequest *request)
{
	AuthPermission *permission = decode_permission(request->argument);
	List	   *permissions;
	int			position;

	if (permission == NULL)
		return &INVALID_CHANGE;
	if (!auth_get_role(SnapshotSelf, request->name, &permissions))
		return &AUTH_ROLE_NOT_FOUND;
	if (find_permission(permissions, &permission->range, &position))
		permissions = list_delete_nth_cell(permissions, position);
	state->revision++;
	return put_role(request->name, list_insert_nth(permissions, position, permission));
}

static const EtcdError *
revoke_permission(AuthState *state, const AuthRequest *request)
{
	KeyRange	range = {request->argument, request->extra};
	List	   *permissions;
	int			position;

	if (!auth_get_role(SnapshotSelf, request->name, &permissions))
		return &AUTH_ROLE_NOT_FOUND;
	if (!find_permission(permissions, &range, &position))
		return &PERMISSION_NOT_GRANTED;
	state->revision++;
	return put_role(request->name, list_delete_nth_cell(permissions, position));
}

/* Changes to *state are stored only if the operation succeeds. */
static const EtcdError *(*const operations[]) (AuthState *state, const AuthRequest *request) = {
	[AUTH_ENABLE] = enable_auth,
	[AUTH_DISABLE] = disable_auth,
	[AUTH_USER_ADD] = add_user,
	[AUTH_USER_DELETE] = delete_user,
	[AUTH_USER_SET_PASSWORD] = set_password,
	[AUTH_USER_GRANT] = grant_role,
	[AUTH_USER_REVOKE] = revoke_role,
	[AUTH_ROLE_ADD] = add_role,
	[AUTH_ROLE_DELETE] = delete_role,
	[AUTH_ROLE_GRANT] = grant_permission,
	[AUTH_ROLE_REVOKE] = revoke_permission
};

/* ------------------------------------------------------------------------
 * Commands
 * ------------------------------------------------------------------------
 */

const EtcdError *
auth_decode(Bytes message, AuthRequest *request)
{
	ProtobufField fields[PB_COMMAND_EXTRA + 1];

	if (!protobuf_read(message.data, message.length, fields, lengthof(fields)))
		return &ETCD_MALFORMED;
	request->name = field_bytes(&fields[PB_COMMAND_NAME]);
	request->argument = field_bytes(&fields[PB_COMMAND_ARGUMENT]);
	request->extra = field_bytes(&fields[PB_COMMAND_EXTRA]);
	request->has_argument = fields[PB_COMMAND_ARGUMENT].data != NULL;
	return NULL;
}

Bytes
auth_encode(AuthOp op, const AuthRequest *request)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_bytes(&buf, PB_COMMAND_NAME, request->name);
	response_bytes(&buf, PB_COMMAND_ARGUMENT, request->argument);
	response_bytes(&buf, PB_COMMAND_EXTRA, request->extra);
	response_number(&buf, PB_COMMAND_OP, op);
	return (Bytes) {buf.data, buf.len};
}

const EtcdError *
auth_apply(Bytes command, TimestampTz time)
{
	ProtobufField fields[PB_COMMAND_OP + 1];
	AuthRequest request;
	AuthState	state;
	uint64		op;
	const EtcdError *error = auth_decode(command, &request);

	if (error != NULL)
		return error;
	(void) protobuf_read(command.data, command.length, fields, lengthof(fields));
	op = fields[PB_COMMAND_OP].value;
	if (op == AUTH_TOKENS)
	{
		token_store_apply(request.argument, time);
		return NULL;
	}
	if (op >= lengthof(operations) || operations[op] == NULL)
		return &ETCD_MALFORMED;
	state = auth_get_state(SnapshotSelf);
	error = operations[op] (&state, &request);
	if (error == NULL)
		put_state(&state);
	return error;
}

/*-------------------------------------------------------------------------
 *
 * message.c
 *	  The table of etcd's methods and messages.
 *
 * Numbers and names are those of etcdserverpb and mvccpb, version 3.6.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/message.h"

#include <ctype.h>
#include <string.h>

#include "protocol/etcd_wire.h"
#include "protocol/protobuf.h"

/* Transactions within transactions that are looked into. */
#define MAX_DEPTH		10

#define COUNT(array)	((int) (sizeof(array) / sizeof((array)[0])))

#define ONE(number, type, name)		{number, FIELD_##type, false, name, NULL, NULL}
#define MANY(number, type, name)	{number, FIELD_##type, true, name, NULL, NULL}
#define ENUM(number, name, values)	{number, FIELD_ENUM, false, name, NULL, values}
#define SUB(number, name, message)	{number, FIELD_MESSAGE, false, name, &message, NULL}
#define SUBS(number, name, message)	{number, FIELD_MESSAGE, true, name, &message, NULL}
#define HEADER						SUB(1, "header", response_header)

/* Define the message "name" with the fields that follow. */
#define MESSAGE(name, ...) \
	static const Field name##_fields[] = {__VA_ARGS__}; \
	static const Message name = {COUNT(name##_fields), name##_fields}

static const Message nothing = {0, NULL};

static const char *const sort_orders[] = {"NONE", "ASCEND", "DESCEND", NULL};
static const char *const sort_targets[] = {"KEY", "VERSION", "CREATE", "MOD", "VALUE", NULL};
static const char *const compare_results[] = {"EQUAL", "GREATER", "LESS", "NOT_EQUAL", NULL};
static const char *const compare_targets[] = {"VERSION", "CREATE", "MOD", "VALUE", "LEASE", NULL};
static const char *const event_types[] = {"PUT", "DELETE", NULL};
static const char *const filter_types[] = {"NOPUT", "NODELETE", NULL};
static const char *const permission_types[] = {"READ", "WRITE", "READWRITE", NULL};
static const char *const alarm_actions[] = {"GET", "ACTIVATE", "DEACTIVATE", NULL};
static const char *const alarm_types[] = {"NONE", "NOSPACE", "CORRUPT", NULL};

MESSAGE(response_header,
		ONE(1, UINT64, "cluster_id"), ONE(2, UINT64, "member_id"),
		ONE(3, INT64, "revision"), ONE(4, UINT64, "raft_term"));
MESSAGE(only_header, HEADER);

MESSAGE(key_value,
		ONE(1, BYTES, "key"), ONE(2, INT64, "create_revision"), ONE(3, INT64, "mod_revision"),
		ONE(4, INT64, "version"), ONE(5, BYTES, "value"), ONE(6, INT64, "lease"));
MESSAGE(event,
		ENUM(1, "type", event_types), SUB(2, "kv", key_value), SUB(3, "prev_kv", key_value));

MESSAGE(range_request,
		ONE(1, BYTES, "key"), ONE(2, BYTES, "range_end"), ONE(3, INT64, "limit"),
		ONE(4, INT64, "revision"), ENUM(5, "sort_order", sort_orders),
		ENUM(6, "sort_target", sort_targets), ONE(7, BOOL, "serializable"),
		ONE(8, BOOL, "keys_only"), ONE(9, BOOL, "count_only"),
		ONE(10, INT64, "min_mod_revision"), ONE(11, INT64, "max_mod_revision"),
		ONE(12, INT64, "min_create_revision"), ONE(13, INT64, "max_create_revision"));
MESSAGE(range_response,
		HEADER, SUBS(2, "kvs", key_value), ONE(3, BOOL, "more"), ONE(4, INT64, "count"));
MESSAGE(range_stream_response, SUB(1, "range_response", range_response));
MESSAGE(put_request,
		ONE(1, BYTES, "key"), ONE(2, BYTES, "value"), ONE(3, INT64, "lease"),
		ONE(4, BOOL, "prev_kv"), ONE(5, BOOL, "ignore_value"), ONE(6, BOOL, "ignore_lease"));
MESSAGE(put_response, HEADER, SUB(2, "prev_kv", key_value));
MESSAGE(delete_range_request,
		ONE(1, BYTES, "key"), ONE(2, BYTES, "range_end"), ONE(3, BOOL, "prev_kv"));
MESSAGE(delete_range_response,
		HEADER, ONE(2, INT64, "deleted"), SUBS(3, "prev_kvs", key_value));

/* Transactions may be nested. */
static const Message txn_request,
			txn_response;

MESSAGE(compare,
		ENUM(1, "result", compare_results), ENUM(2, "target", compare_targets),
		ONE(3, BYTES, "key"), ONE(4, INT64, "version"), ONE(5, INT64, "create_revision"),
		ONE(6, INT64, "mod_revision"), ONE(7, BYTES, "value"), ONE(8, INT64, "lease"),
		ONE(64, BYTES, "range_end"));
MESSAGE(request_op,
		SUB(1, "request_range", range_request), SUB(2, "request_put", put_request),
		SUB(3, "request_delete_range", delete_range_request), SUB(4, "request_txn", txn_request));
MESSAGE(response_op,
		SUB(1, "response_range", range_response), SUB(2, "response_put", put_response),
		SUB(3, "response_delete_range", delete_range_response),
		SUB(4, "response_txn", txn_response));
MESSAGE(txn_request,
		SUBS(1, "compare", compare), SUBS(2, "success", request_op),
		SUBS(3, "failure", request_op));
MESSAGE(txn_response,
		HEADER, ONE(2, BOOL, "succeeded"), SUBS(3, "responses", response_op));
MESSAGE(compaction_request, ONE(1, INT64, "revision"), ONE(2, BOOL, "physical"));

MESSAGE(watch_create_request,
		ONE(1, BYTES, "key"), ONE(2, BYTES, "range_end"), ONE(3, INT64, "start_revision"),
		ONE(4, BOOL, "progress_notify"),
		{5, FIELD_ENUM, true, "filters", NULL, filter_types},
		ONE(6, BOOL, "prev_kv"), ONE(7, INT64, "watch_id"), ONE(8, BOOL, "fragment"));
MESSAGE(watch_cancel_request, ONE(1, INT64, "watch_id"));
MESSAGE(watch_request,
		SUB(1, "create_request", watch_create_request),
		SUB(2, "cancel_request", watch_cancel_request), SUB(3, "progress_request", nothing));
MESSAGE(watch_response,
		HEADER, ONE(2, INT64, "watch_id"), ONE(3, BOOL, "created"), ONE(4, BOOL, "canceled"),
		ONE(5, INT64, "compact_revision"), ONE(6, STRING, "cancel_reason"),
		ONE(7, BOOL, "fragment"), SUBS(11, "events", event));

MESSAGE(lease_id, ONE(1, INT64, "ID"));
MESSAGE(lease_grant_request, ONE(1, INT64, "TTL"), ONE(2, INT64, "ID"));
MESSAGE(lease_grant_response,
		HEADER, ONE(2, INT64, "ID"), ONE(3, INT64, "TTL"), ONE(4, STRING, "error"));
MESSAGE(lease_keep_alive_response, HEADER, ONE(2, INT64, "ID"), ONE(3, INT64, "TTL"));
MESSAGE(lease_time_to_live_request, ONE(1, INT64, "ID"), ONE(2, BOOL, "keys"));
MESSAGE(lease_time_to_live_response,
		HEADER, ONE(2, INT64, "ID"), ONE(3, INT64, "TTL"), ONE(4, INT64, "grantedTTL"),
		MANY(5, BYTES, "keys"));
MESSAGE(lease_leases_response, HEADER, SUBS(2, "leases", lease_id));

MESSAGE(member,
		ONE(1, UINT64, "ID"), ONE(2, STRING, "name"), MANY(3, STRING, "peerURLs"),
		MANY(4, STRING, "clientURLs"), ONE(5, BOOL, "isLearner"));
MESSAGE(member_list_request, ONE(1, BOOL, "linearizable"));
MESSAGE(members_response, HEADER, SUBS(2, "members", member));

MESSAGE(alarm_request,
		ENUM(1, "action", alarm_actions), ONE(2, UINT64, "memberID"),
		ENUM(3, "alarm", alarm_types));
MESSAGE(alarm_member, ONE(1, UINT64, "memberID"), ENUM(2, "alarm", alarm_types));
MESSAGE(alarm_response, HEADER, SUBS(2, "alarms", alarm_member));
MESSAGE(downgrade_info, ONE(1, BOOL, "enabled"), ONE(2, STRING, "targetVersion"));
MESSAGE(status_response,
		HEADER, ONE(2, STRING, "version"), ONE(3, INT64, "dbSize"), ONE(4, UINT64, "leader"),
		ONE(5, UINT64, "raftIndex"), ONE(6, UINT64, "raftTerm"),
		ONE(7, UINT64, "raftAppliedIndex"), MANY(8, STRING, "errors"),
		ONE(9, INT64, "dbSizeInUse"), ONE(10, BOOL, "isLearner"),
		ONE(11, STRING, "storageVersion"), ONE(12, INT64, "dbSizeQuota"),
		SUB(13, "downgradeInfo", downgrade_info));
MESSAGE(hash_response, HEADER, ONE(2, UINT32, "hash"));
MESSAGE(hash_kv_request, ONE(1, INT64, "revision"));
MESSAGE(hash_kv_response,
		HEADER, ONE(2, UINT32, "hash"), ONE(3, INT64, "compact_revision"),
		ONE(4, INT64, "hash_revision"));
MESSAGE(snapshot_response,
		HEADER, ONE(2, UINT64, "remaining_bytes"), ONE(3, BYTES, "blob"),
		ONE(4, STRING, "version"));
MESSAGE(move_leader_request, ONE(1, UINT64, "targetID"));
MESSAGE(authenticate_request, ONE(1, STRING, "name"), ONE(2, STRING, "password"));
MESSAGE(authenticate_response, HEADER, ONE(2, STRING, "token"));
MESSAGE(auth_status_response, HEADER, ONE(2, BOOL, "enabled"), ONE(3, UINT64, "authRevision"));
MESSAGE(only_name, ONE(1, STRING, "name"));
MESSAGE(only_role, ONE(1, STRING, "role"));
MESSAGE(user_options, ONE(1, BOOL, "no_password"));
MESSAGE(user_add_request,
		ONE(1, STRING, "name"), ONE(2, STRING, "password"), SUB(3, "options", user_options),
		ONE(4, STRING, "hashedPassword"));
MESSAGE(password_request,
		ONE(1, STRING, "name"), ONE(2, STRING, "password"), ONE(3, STRING, "hashedPassword"));
MESSAGE(user_grant_request, ONE(1, STRING, "user"), ONE(2, STRING, "role"));
MESSAGE(user_revoke_request, ONE(1, STRING, "name"), ONE(2, STRING, "role"));
MESSAGE(users_response, HEADER, MANY(2, STRING, "users"));
MESSAGE(roles_response, HEADER, MANY(2, STRING, "roles"));
MESSAGE(permission,
		ENUM(1, "permType", permission_types), ONE(2, BYTES, "key"), ONE(3, BYTES, "range_end"));
MESSAGE(role_grant_request, ONE(1, STRING, "name"), SUB(2, "perm", permission));
MESSAGE(role_revoke_request,
		ONE(1, STRING, "role"), ONE(2, BYTES, "key"), ONE(3, BYTES, "range_end"));
MESSAGE(role_get_response, HEADER, SUBS(2, "perm", permission));

MESSAGE(lock_request, ONE(1, BYTES, "name"), ONE(2, INT64, "lease"));
MESSAGE(lock_response, HEADER, ONE(2, BYTES, "key"));
MESSAGE(unlock_request, ONE(1, BYTES, "key"));
MESSAGE(leader_key,
		ONE(1, BYTES, "name"), ONE(2, BYTES, "key"), ONE(3, INT64, "rev"), ONE(4, INT64, "lease"));
MESSAGE(campaign_request, ONE(1, BYTES, "name"), ONE(2, INT64, "lease"), ONE(3, BYTES, "value"));
MESSAGE(campaign_response, HEADER, SUB(2, "leader", leader_key));
MESSAGE(proclaim_request, SUB(1, "leader", leader_key), ONE(2, BYTES, "value"));
MESSAGE(leader_request, ONE(1, BYTES, "name"));
MESSAGE(leader_response, HEADER, SUB(2, "kv", key_value));
MESSAGE(resign_request, SUB(1, "leader", leader_key));

/* Say whether a transaction, or one within it, looks at ranges, which may be long. */
static bool
has_range(const uint8_t *txn, size_t length, int depth)
{
	ProtobufReader reader = protobuf_reader(txn, length);
	ProtobufField part;

	while (protobuf_next(&reader, &part))
	{
		ProtobufReader op = protobuf_reader(part.data, part.length);
		ProtobufField field;

		while (part.type == PROTOBUF_BYTES && protobuf_next(&op, &field))
		{
			ProtobufReader request = protobuf_reader(field.data, field.length);
			ProtobufField option;

			if (part.number == PB_TXN_COMPARE && field.number == PB_COMPARE_RANGE_END)
				return true;
			if (part.number == PB_TXN_COMPARE || field.type != PROTOBUF_BYTES)
				continue;
			if (field.number == PB_OP_TXN &&
				(depth == 0 || has_range(field.data, field.length, depth - 1)))
				return true;
			while (field.number == PB_OP_RANGE && protobuf_next(&request, &option))
				if (option.number == PB_RANGE_END)
					return true;
		}
	}
	return false;
}

static Sharing
classify_range(const uint8_t *request, size_t length)
{
	ProtobufField fields[PB_RANGE_SERIALIZABLE + 1];

	protobuf_read(request, length, fields, COUNT(fields));
	if (fields[PB_RANGE_SERIALIZABLE].value == 0)
		return fields[PB_RANGE_END].length > 0 ? SHARES_NOTHING : SHARES_BARRIER;

	/* The member may have to catch up to a given revision. */
	return fields[PB_RANGE_END].length > 0 || fields[PB_RANGE_REVISION].value != 0 ?
		SHARES_NOTHING_LOCAL : SHARES_SNAPSHOT;
}

/* Return the number of a transaction's operations if all are serializable reads, or else -1. */
static int
count_serializable(const uint8_t *txn, size_t length)
{
	ProtobufReader reader = protobuf_reader(txn, length);
	ProtobufField part;
	int			n = 0;

	while (protobuf_next(&reader, &part))
	{
		ProtobufField op[PB_OP_RANGE + 1];
		ProtobufField range[PB_RANGE_SERIALIZABLE + 1];

		if (part.number == PB_TXN_COMPARE)
			continue;
		protobuf_read(part.data, part.length, op, COUNT(op));
		protobuf_read(op[PB_OP_RANGE].data, op[PB_OP_RANGE].length, range, COUNT(range));
		if (range[PB_RANGE_SERIALIZABLE].value == 0)
			return -1;
		n++;
	}
	return n;
}

static Sharing
classify_txn(const uint8_t *request, size_t length)
{
	int			n_reads = count_serializable(request, length);

	if (n_reads >= 0)
		return n_reads > 0 ? SHARES_NOTHING_LOCAL : SHARES_NOTHING;
	return has_range(request, length, MAX_DEPTH) ? SHARES_NOTHING : SHARES_COMMIT;
}

/* A row of the method table.  Further arguments initialize other members of Method. */
#define RPC_IN(package, group, method, json_path, input, output, ...) \
	{.service = package "." #group, .name = #group "/" #method, .path = json_path, \
	 .request = &input, .response = &output, __VA_ARGS__}
#define RPC(...)		RPC_IN("etcdserverpb", __VA_ARGS__)
#define LOCK(...)		RPC_IN("v3lockpb", Lock, __VA_ARGS__)
#define ELECTION(...)	RPC_IN("v3electionpb", Election, __VA_ARGS__)
#define WRITES			.sharing = SHARES_COMMIT

static const Method methods[] = {
	RPC(KV, Range, "kv/range", range_request, range_response, .classify = classify_range),
	RPC(KV, RangeStream, NULL, range_request, range_stream_response,
		.streaming = STREAMS_RESPONSES, .wraps = "KV/Range", .classify = classify_range),
	RPC(KV, Put, "kv/put", put_request, put_response, WRITES),
	RPC(KV, DeleteRange, "kv/deleterange", delete_range_request, delete_range_response, WRITES),
	RPC(KV, Txn, "kv/txn", txn_request, txn_response, .classify = classify_txn),
	RPC(KV, Compact, "kv/compaction", compaction_request, only_header, WRITES),

	RPC(Watch, Watch, "watch", watch_request, watch_response,
		.kind = METHOD_WATCH, .streaming = STREAMS_BOTH, .sharing = SHARES_SNAPSHOT),

	RPC(Lease, LeaseGrant, "lease/grant", lease_grant_request, lease_grant_response, WRITES),
	RPC(Lease, LeaseRevoke, "lease/revoke", lease_id, only_header, WRITES,
		.other_path = "kv/lease/revoke"),
	RPC(Lease, LeaseKeepAlive, "lease/keepalive", lease_id, lease_keep_alive_response,
		.streaming = STREAMS_BOTH, .kind = METHOD_KEEP_ALIVE),
	RPC(Lease, LeaseTimeToLive, "lease/timetolive", lease_time_to_live_request,
		lease_time_to_live_response, .other_path = "kv/lease/timetolive"),
	RPC(Lease, LeaseLeases, "lease/leases", nothing, lease_leases_response,
		.other_path = "kv/lease/leases"),

	RPC(Cluster, MemberList, "cluster/member/list", member_list_request, members_response,
		.sharing = SHARES_NOTHING_LOCAL),

	RPC(Maintenance, Alarm, "maintenance/alarm", alarm_request, alarm_response),
	RPC(Maintenance, Status, "maintenance/status", nothing, status_response,
		.sharing = SHARES_SNAPSHOT),
	RPC(Maintenance, Defragment, "maintenance/defragment", nothing, only_header),
	RPC(Maintenance, Hash, "maintenance/hash", nothing, hash_response),
	RPC(Maintenance, HashKV, "maintenance/hashkv", hash_kv_request, hash_kv_response),
	RPC(Maintenance, Snapshot, "maintenance/snapshot", nothing, snapshot_response,
		.kind = METHOD_SNAPSHOT, .streaming = STREAMS_RESPONSES, .sharing = SHARES_SNAPSHOT),
	RPC(Maintenance, MoveLeader, "maintenance/transfer-leadership", move_leader_request,
		only_header),

	RPC(Auth, Authenticate, "auth/authenticate", authenticate_request, authenticate_response,
		.kind = METHOD_LOGIN),
	RPC(Auth, AuthStatus, "auth/status", nothing, auth_status_response),
	RPC(Auth, AuthEnable, "auth/enable", nothing, only_header),
	RPC(Auth, AuthDisable, "auth/disable", nothing, only_header),
	RPC(Auth, UserAdd, "auth/user/add", user_add_request, only_header),
	RPC(Auth, UserGet, "auth/user/get", only_name, roles_response),
	RPC(Auth, UserList, "auth/user/list", nothing, users_response),
	RPC(Auth, UserDelete, "auth/user/delete", only_name, only_header),
	RPC(Auth, UserChangePassword, "auth/user/changepw", password_request, only_header),
	RPC(Auth, UserGrantRole, "auth/user/grant", user_grant_request, only_header),
	RPC(Auth, UserRevokeRole, "auth/user/revoke", user_revoke_request, only_header),
	RPC(Auth, RoleAdd, "auth/role/add", only_name, only_header),
	RPC(Auth, RoleGet, "auth/role/get", only_role, role_get_response),
	RPC(Auth, RoleList, "auth/role/list", nothing, roles_response),
	RPC(Auth, RoleDelete, "auth/role/delete", only_role, only_header),
	RPC(Auth, RoleGrantPermission, "auth/role/grant", role_grant_request, only_header),
	RPC(Auth, RoleRevokePermission, "auth/role/revoke", role_revoke_request, only_header),

	LOCK(Lock, "lock/lock", lock_request, lock_response, .kind = METHOD_LOCK),
	LOCK(Unlock, "lock/unlock", unlock_request, only_header, .kind = METHOD_UNLOCK, WRITES),

	ELECTION(Campaign, "election/campaign", campaign_request, campaign_response,
			 .kind = METHOD_CAMPAIGN),
	ELECTION(Proclaim, "election/proclaim", proclaim_request, only_header,
			 .kind = METHOD_PROCLAIM, WRITES),
	ELECTION(Leader, "election/leader", leader_request, leader_response, .kind = METHOD_LEADER),
	ELECTION(Observe, "election/observe", leader_request, leader_response,
			 .kind = METHOD_OBSERVE, .streaming = STREAMS_RESPONSES),
	ELECTION(Resign, "election/resign", resign_request, only_header, .kind = METHOD_RESIGN, WRITES),

	RPC_IN("grpc.health.v1", Health, Check, NULL, nothing, nothing, .kind = METHOD_HEALTH),
	RPC_IN("grpc.health.v1", Health, Watch, NULL, nothing, nothing, .kind = METHOD_HEALTH,
		   .streaming = STREAMS_RESPONSES),
};

Sharing
method_sharing(const Method *method, const uint8_t *request, size_t length)
{
	return method->classify != NULL ? method->classify(request, length) : method->sharing;
}

/* The first one with which a path begins counts. */
static const struct
{
	const char *path;
	const char *substitute;
} substitutes[] = {
	{"/etcdserverpb.Cluster/MemberAdd", "MemberAdd is not supported; call store.join() on the new server"},
	{"/etcdserverpb.Cluster/MemberRemove", "MemberRemove is not supported; call store.remove_member()"},
	{"/etcdserverpb.Cluster/MemberUpdate", "MemberUpdate is not supported; set store.advertise"},
	{"/etcdserverpb.Cluster/MemberPromote", "MemberPromote is not supported; learners are promoted automatically"},
	{"/etcdserverpb.Maintenance/Downgrade", "Downgrade is not supported"},
};

const char *
method_substitute(const char *path)
{
	for (int i = 0; i < COUNT(substitutes); i++)
		if (strncmp(path, substitutes[i].path, strlen(substitutes[i].path)) == 0)
			return substitutes[i].substitute;
	return "unknown method";
}

const Method *
method_by_grpc_path(const char *path)
{
	for (int i = 0; i < COUNT(methods) && path[0] == '/'; i++)
	{
		size_t		length = strlen(methods[i].service);

		if (strncmp(path + 1, methods[i].service, length) == 0 &&
			strcmp(path + 1 + length, strchr(methods[i].name, '/')) == 0)
			return &methods[i];
	}
	return NULL;
}

const Method *
method_by_json_path(const char *path)
{
	if (strncmp(path, "/v3/", 4) == 0)
		for (int i = 0; i < COUNT(methods); i++)
			if ((methods[i].path != NULL && strcmp(path + 4, methods[i].path) == 0) ||
				(methods[i].other_path != NULL && strcmp(path + 4, methods[i].other_path) == 0))
				return &methods[i];
	return NULL;
}

int
method_number(const Method *method)
{
	return (int) (method - methods);
}

int
method_count(void)
{
	return COUNT(methods);
}

const Method *
method_of_number(int number)
{
	return &methods[number];
}

const Field *
field_by_number(const Message *message, uint32_t number)
{
	for (int i = 0; i < message->n_fields; i++)
		if (message->fields[i].number == number)
			return &message->fields[i];
	return NULL;
}

/* Compare a name with that of the table; "_x" may be spelt "X". */
static bool
is_name(const char *name, size_t length, const char *of_table)
{
	size_t		i = 0;

	if (strlen(of_table) == length && memcmp(name, of_table, length) == 0)
		return true;
	for (; *of_table != '\0'; of_table++, i++)
	{
		char		expected = *of_table;

		if (expected == '_' && of_table[1] != '\0')
			expected = (char) toupper((unsigned char) *++of_table);
		if (i >= length || name[i] != expected)
			return false;
	}
	return i == length;
}

const Field *
field_by_name(const Message *message, const char *name, size_t length)
{
	for (int i = 0; i < message->n_fields; i++)
		if (is_name(name, length, message->fields[i].name))
			return &message->fields[i];
	return NULL;
}

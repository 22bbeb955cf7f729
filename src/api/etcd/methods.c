/*-------------------------------------------------------------------------
 *
 * methods.c
 *	  The table of etcd methods, and the path of a call through it.
 *
 * A new unary RPC needs one row here, one in endpoint/message.c, and its functions.
 *
 * A call is authorized by this member's state, which may lack a change to users or roles that
 * another member has acknowledged.  So a verdict that depends on them is confirmed against a state
 * that is newer than the call.  A read does that after the barrier that it needs anyway.  A write
 * carries the auth_generation() that authorized it, and the state machine refuses it at any
 * other; batch.c then repeats the call after a barrier.  The same goes for the replicated grants
 * and revoked certificates, and their access generation.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/methods.h"

#include "api/etcd/auth.h"
#include "api/etcd/mirror.h"
#include "api/etcd/token.h"
#include "ipc/node_status.h"
#include "state/keys/key_stamps.h"

/* Which clients skip a method's authorize step. */
typedef enum Exemption
{
	EXEMPT_UNRESTRICTED,		/* roles with all privileges on all keys */
	EXEMPT_ANONYMOUS,			/* those, and clients without credentials */
	EXEMPT_NOBODY
} Exemption;

/* How a successful authorization is confirmed. */
typedef enum Confirmation
{
	CONFIRM_BY_BARRIER,
	CONFIRM_WHEN_APPLIED,		/* by a barrier if the call makes no command after all */
	CONFIRM_WITH_LEADER,		/* by a barrier, but etcd also serves it without a quorum */
	CONFIRM_NEVER				/* it must not wait for the apply worker */
} Confirmation;

typedef struct EtcdMethod
{
	const char *name;
	EtcdDecode *decode;			/* NULL: call->decoded is not used */
	EtcdAuthorize *authorize;	/* NULL: only exempt clients may call it */
	EtcdExecute *execute;		/* NULL: the response is just a header */
	bool		(*needs_space) (const EtcdRequest *request);	/* NULL: never */
	Exemption	exempt;
	Confirmation confirm;
	bool		(*is_local) (const EtcdRequest *request);	/* CONFIRM_NEVER for this request */
	bool		(*puts_with_lease) (const EtcdRequest *request);	/* NULL: never */
	AuthOp		auth_op;		/* for etcd_auth_write() */
} EtcdMethod;

static const EtcdError *
decode_range(Bytes message, EtcdRequest *request)
{
	return etcd_decode_range(message, &request->range);
}

static const EtcdError *
decode_put(Bytes message, EtcdRequest *request)
{
	return etcd_decode_put(message, &request->put);
}

static const EtcdError *
decode_delete(Bytes message, EtcdRequest *request)
{
	return etcd_decode_delete(message, &request->delete);
}

static const EtcdError *
decode_txn(Bytes message, EtcdRequest *request)
{
	return etcd_decode_txn(message, store_etcd_max_txn_ops, &request->txn);
}

static const EtcdError *
decode_watch(Bytes message, EtcdRequest *request)
{
	return etcd_decode_watch(message, &request->watch);
}

static const EtcdError *
decode_numbers(Bytes message, EtcdRequest *request)
{
	return etcd_decode_numbers(message, request->numbers, lengthof(request->numbers));
}

static const EtcdError *
decode_auth(Bytes message, EtcdRequest *request)
{
	return auth_decode(message, &request->auth);
}

static const EtcdError *
decode_stamps(Bytes message, EtcdRequest *request)
{
	return key_stamps_decode(message, &request->stamps);
}

static bool
is_serializable_range(const EtcdRequest *request)
{
	return request->range.serializable;
}

static bool
is_serializable_txn(const EtcdRequest *request)
{
	return txn_is_read_only(&request->txn) && txn_is_serializable(&request->txn);
}

static bool
always(const EtcdRequest *request)
{
	return true;
}

static bool
has_put(const KeyTxn *txn, bool needs_lease)
{
	for (int i = 0; i < txn->n_success + txn->n_failure; i++)
	{
		const KeyOp *op = i < txn->n_success ? &txn->success[i] : &txn->failure[i - txn->n_success];

		if (op->kind == KEY_OP_PUT ? !needs_lease || op->u.put.lease != 0 :
			op->kind == KEY_OP_TXN && has_put(op->u.txn, needs_lease))
			return true;
	}
	return false;
}

static bool
if_it_puts(const EtcdRequest *request)
{
	return has_put(&request->txn, false);
}

static bool
put_has_lease(const EtcdRequest *request)
{
	return request->put.lease != 0;
}

static bool
txn_has_lease(const EtcdRequest *request)
{
	return has_put(&request->txn, true);
}

static const EtcdMethod methods[] = {
	{"KV/Range", decode_range, authorize_range, etcd_range, .is_local = is_serializable_range},
	{"KV/Put", decode_put, authorize_put, etcd_put, always, .confirm = CONFIRM_WHEN_APPLIED,
	.puts_with_lease = put_has_lease},
	{"KV/Txn", decode_txn, authorize_txn, etcd_txn, if_it_puts, .confirm = CONFIRM_WHEN_APPLIED,
	.is_local = is_serializable_txn, .puts_with_lease = txn_has_lease},
	{"KV/DeleteRange", decode_delete, authorize_delete, etcd_delete_range,
	.confirm = CONFIRM_WHEN_APPLIED},
	{"KV/Compact", decode_numbers, authorize_all, etcd_compact, .confirm = CONFIRM_WHEN_APPLIED},

	/* store-etcd runs the watcher once it is authorized. */
	{"Watch/Watch", decode_watch, authorize_watch, etcd_begin_watch,
	.confirm = CONFIRM_WITH_LEADER},

	{"Lease/LeaseGrant", decode_numbers, authorize_grant, etcd_lease_grant, always,
	.confirm = CONFIRM_WHEN_APPLIED},
	{"Lease/LeaseRevoke", decode_numbers, authorize_lease, etcd_lease_revoke},
	{"Lease/LeaseKeepAlive", decode_numbers, authorize_lease, etcd_lease_keep_alive,
	.confirm = CONFIRM_NEVER},
	{"Lease/LeaseTimeToLive", decode_numbers, authorize_time_to_live, etcd_lease_time_to_live},
	{"Lease/LeaseLeases", NULL, authorize_read_all, etcd_lease_list},

	/* Clients discover the members before they log in. */
	{"Cluster/MemberList", NULL, authorize_reader, etcd_member_list, NULL, EXEMPT_ANONYMOUS,
	.confirm = CONFIRM_NEVER},

	{"Maintenance/Status", NULL, authorize_reader, etcd_tell_status, .confirm = CONFIRM_NEVER},
	{"Maintenance/Alarm", decode_numbers, authorize_alarm, etcd_alarm,
	.confirm = CONFIRM_WITH_LEADER},

	/* Left to autovacuum. */
	{"Maintenance/Defragment", NULL, authorize_all, NULL, .confirm = CONFIRM_WITH_LEADER},

	{"Maintenance/Hash", NULL, authorize_read_all, etcd_hash},
	{"Maintenance/HashKV", decode_numbers, authorize_read_all, etcd_hash_kv},
	{"Maintenance/MoveLeader", decode_numbers, authorize_move_leader, etcd_move_leader, NULL,
	EXEMPT_NOBODY},

	{"Auth/Authenticate", decode_auth, authorize_authenticate, etcd_authenticate, NULL,
	EXEMPT_NOBODY},
	{"Auth/AuthStatus", NULL, authorize_reader, etcd_auth_status, NULL, EXEMPT_ANONYMOUS},
	{"Auth/AuthEnable", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_ENABLE},
	{"Auth/AuthDisable", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_DISABLE},
	{"Auth/UserAdd", decode_auth, authorize_admin, etcd_user_add, NULL, EXEMPT_NOBODY},
	{"Auth/UserGet", decode_auth, authorize_user_get, etcd_user_get, NULL, EXEMPT_NOBODY},
	{"Auth/UserList", decode_auth, authorize_admin, etcd_user_list, NULL, EXEMPT_NOBODY},
	{"Auth/UserDelete", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_USER_DELETE},
	{"Auth/UserChangePassword", decode_auth, authorize_admin, etcd_user_change_password, NULL,
	EXEMPT_NOBODY},
	{"Auth/UserGrantRole", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_USER_GRANT},
	{"Auth/UserRevokeRole", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_USER_REVOKE},
	{"Auth/RoleAdd", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_ROLE_ADD},
	{"Auth/RoleGet", decode_auth, authorize_role_get, etcd_role_get, NULL, EXEMPT_NOBODY},
	{"Auth/RoleList", decode_auth, authorize_admin, etcd_role_list, NULL, EXEMPT_NOBODY},
	{"Auth/RoleDelete", decode_auth, authorize_admin, etcd_auth_write, NULL, EXEMPT_NOBODY,
	.auth_op = AUTH_ROLE_DELETE},
	{"Auth/RoleGrantPermission", decode_auth, authorize_admin, etcd_role_grant, NULL,
	EXEMPT_NOBODY},
	{"Auth/RoleRevokePermission", decode_auth, authorize_admin, etcd_auth_write, NULL,
	EXEMPT_NOBODY, .auth_op = AUTH_ROLE_REVOKE},

	/* For store-etcd itself; clients cannot name these. */
	{"Endpoint/Report", NULL, authorize_reader, etcd_report},
	{"Endpoint/Publish", NULL, authorize_reader, etcd_publish_urls},
	{"Endpoint/Metrics", NULL, authorize_reader, etcd_metrics},
	{"Endpoint/QuotaMetrics", NULL, authorize_quotas, etcd_quota_metrics, .confirm = CONFIRM_NEVER},
	{"Endpoint/Clients", NULL, authorize_monitor, NULL, .confirm = CONFIRM_NEVER},
	{"Endpoint/Login", decode_auth, authorize_login, etcd_login, NULL, EXEMPT_NOBODY},
	{"Endpoint/RenewTokens", NULL, authorize_renew_tokens, etcd_renew_tokens},
	{ETCD_OUTCOME_METHOD, decode_numbers, authorize_read_all, etcd_deletion_outcome},
	{"Endpoint/Reauthorize", NULL, authorize_reader, etcd_reauthorize, .confirm = CONFIRM_NEVER},

	/* For storectl. */
	{"Identity/ClusterId", NULL, authorize_reader, etcd_cluster_id,
	.confirm = CONFIRM_WITH_LEADER},
	{"Quota/QuotaList", decode_range, authorize_reader, etcd_quota_list},
	{"Deletion/AwaitDeletion", decode_range, authorize_range, etcd_await_deletion},
	{"Migration/Restamp", decode_stamps, authorize_restamp, etcd_restamp, NULL, EXEMPT_NOBODY},

	/* For store.import(). */
	{"Import/Note", NULL, authorize_all, etcd_note_import},
};

static const EtcdError *
refuse_unknown(EtcdCall *call, StringInfo buf)
{
	EtcdError  *error = palloc(sizeof(EtcdError));

	*error = (EtcdError) {ETCD_UNIMPLEMENTED, psprintf("unknown method %s", call->method)};
	return error;
}

static const EtcdMethod *
find_method(const char *name)
{
	static const EtcdMethod unknown = {.execute = refuse_unknown};

	for (int i = 0; i < lengthof(methods); i++)
	{
		if (strcmp(methods[i].name, name) == 0)
			return &methods[i];
	}
	return &unknown;
}

static bool
is_admitted_anonymously(const EtcdMethod *method, const EtcdClient *client)
{
	return client->error == &ETCD_NO_USER && method->exempt == EXEMPT_ANONYMOUS;
}

/* Authenticate, decode and authorize a call by this member's state. */
static const EtcdError *
check_call(const EtcdMethod *method, EtcdCall *call)
{
	const EtcdClient *client = call->client = client_identify(call->view, call->role);
	const EtcdError *error;

	if (client->error != NULL && !is_admitted_anonymously(method, client))
		return client->error;
	error = method->decode ? method->decode(call->request, &call->decoded) : NULL;
	if (error != NULL || is_admitted_anonymously(method, client))
		return error;
	if (method->exempt != EXEMPT_NOBODY && client_is_unrestricted(client))
		return NULL;
	return method->authorize ? method->authorize(client, &call->decoded) : &ETCD_DENIED;
}

/* Check a call again, after the batch's barrier. */
static const EtcdError *
confirm(const EtcdMethod *method, EtcdCall *call)
{
	(void) etcd_open_view(call->view, true);
	return check_call(method, call);
}

/* Tell whether an authorized call needs a barrier before it is executed. */
static bool
needs_barrier(const EtcdMethod *method, const EtcdCall *call)
{
	if (method->confirm == CONFIRM_WITH_LEADER)
		return status_copy()->leader != 0;

	/* Joining a lease needs permission for the keys that it has, which no generation covers. */
	if (call->client->is_user && !call->client->is_root && method->puts_with_lease != NULL &&
		method->puts_with_lease(&call->decoded))
		return true;

	return method->confirm != CONFIRM_WHEN_APPLIED;
}

static bool
is_served_locally(const EtcdMethod *method, const EtcdCall *call)
{
	return method->confirm == CONFIRM_NEVER ||
		(method->is_local != NULL && method->is_local(&call->decoded));
}

/* Tell whether a grant that this member has not applied yet could overturn a refusal. */
static bool
may_lack_grant(const EtcdMethod *method, const EtcdCall *call, const EtcdError *error)
{
	if (call->client->access_generation == 0 || error != &ETCD_DENIED || status_copy()->leader == 0)
		return false;

	/* The request of a client that was refused has not been decoded. */
	return call->client->error != NULL ?
		method->confirm != CONFIRM_NEVER : !is_served_locally(method, call);
}

/* Admit a call, or return why it is refused.  Unless its client is current, that is provisional. */
static const EtcdError *
admit(const EtcdMethod *method, EtcdCall *call)
{
	static const EtcdError unconfirmed = {ETCD_UNAVAILABLE, ERROR_TIMED_OUT};
	const EtcdError *error;

	error = check_call(method, call);
	if (call->client->is_current ||
		(error != NULL ? !call->client->is_doubtful && !may_lack_grant(method, call, error) :
		 call->client->generation == 0 && call->client->access_generation == 0))
		return error;

	/* Bad credentials must not make the batch's other calls wait for an election. */
	if (error != NULL)
		return status_copy()->leader == 0 ? &unconfirmed : confirm(method, call);

	if (!is_served_locally(method, call) && needs_barrier(method, call))
		return confirm(method, call);
	return NULL;
}

static const EtcdError *
execute(const EtcdMethod *method, EtcdCall *call)
{
	const EtcdError *error;
	OwnerScope	scope;
	StringInfoData buf;

	call->auth_op = method->auth_op;
	call->answer = (Datum) 0;
	call->command.len = 0;
	call->is_scheduled = false;
	initStringInfo(&buf);
	owner_enter(&scope);
	error = method->execute ? method->execute(call, &buf) : NULL;
	if (error == NULL && call->command.len > 0)
		error = etcd_check_alarms(call, method->needs_space && method->needs_space(&call->decoded));
	if (error == NULL && call->command.len > 0)
		error = etcd_check_mirrors(call);
	if (error == NULL && call->answer == (Datum) 0 && call->command.len == 0 && !call->lease)
		call->answer = etcd_make_answer(NULL, etcd_revision(), (Bytes) {buf.data, buf.len});
	owner_leave(&scope);
	pfree(buf.data);
	return error;
}

void
etcd_perform(EtcdCall *call)
{
	const EtcdMethod *method = find_method(call->method);
	const EtcdError *error = admit(method, call);

	/*
	 * The state machine compares the generations, also after a barrier.  Calls that can change
	 * etcd's users rely on the barrier for those, or each would outdate the rest of its batch.
	 */
	call->generation = method->confirm == CONFIRM_WHEN_APPLIED ? call->client->generation : 0;
	call->access_generation = call->client->access_generation;
	call->lease = NULL;
	if (error == NULL)
		error = execute(method, call);

	/* A transaction that only read has passed a barrier, and will not reach the state machine. */
	if ((call->generation != 0 || call->access_generation != 0) && call->command.len == 0 &&
		!call->client->is_current && call->view->is_linearizable)
	{
		const EtcdError *refusal = check_call(method, call);

		error = refusal != NULL ? refusal : error;
	}
	if (error != NULL)
		call->answer = etcd_make_answer(error, 0, call->request);
}

/*-------------------------------------------------------------------------
 *
 * auth.c
 *	  Which calls of etcd's API a role may make.
 *
 * The etcd endpoint has one session for many clients, so the role belongs to the call
 * and not to the session.  The session's own role must be able to SET it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "etcd_api/auth.h"

#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "common/compat.h"
#include "ipc/endpoint_status.h"
#include "miscadmin.h"
#include "storage/key_policy.h"
#include "storage/row_policy.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

/*
 * Refuse a client whose role can never be served, and tell operators, who meant to let it in.
 * SQL can ask for any role, so only a session that may act for clients is believed.
 */
static const EtcdError *
refuse_role(const char *role, const char *reason)
{
	char	   *problem = psprintf("clients of etcd are refused as role \"%.*s\": %s",
								   NAMEDATALEN, role, reason);

	if (has_bypassrls_privilege(GetUserId()) && endpoint_note_refusal(problem))
		ereport(WARNING,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("%s", problem)));
	return &ETCD_DENIED;
}

/* Check for LOGIN: a token or certificate is worth no more than a password. */
static bool
can_log_in(Oid role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHOID, ObjectIdGetDatum(role));
	bool		can = HeapTupleIsValid(tuple) && ((Form_pg_authid) GETSTRUCT(tuple))->rolcanlogin;

	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return can;
}

static Oid
find_role_by_name(const char *name)
{
	return strlen(name) < NAMEDATALEN ? get_role_oid(name, true) : InvalidOid;
}

/* Check that the endpoint may act as a role. */
static const EtcdError *
check_can_act(const char *name, Oid role)
{
	if (member_can_set_role(GetUserId(), role))
		return NULL;
	return refuse_role(name, psprintf("it was not granted to \"%s\" (store.etcd_role)",
									  GetUserNameFromId(GetUserId(), false)));
}

/*
 * Find the role of a client by its name or token, which may be that of another role for
 * which the current one may act.
 */
const EtcdError *
etcd_find_role(const char *name, Oid *role)
{
	bool		is_anonymous = name[0] == '\0';

	if (strncmp(name, TOKEN_PREFIX, strlen(TOKEN_PREFIX)) == 0)
	{
		name = etcd_token_role(name + strlen(TOKEN_PREFIX));
		if (name == NULL)
			return &ETCD_INVALID_TOKEN;
	}
	else if (is_anonymous)
		name = store_etcd_anonymous_role;
	if (name[0] == '\0')
		return &ETCD_NO_USER;
	*role = find_role_by_name(name);
	if (!OidIsValid(*role))
		return refuse_role(name, "there is no such role");
	if (!is_anonymous && *role != GetUserId() && !can_log_in(*role))
		return refuse_role(name, "it may not log in (ALTER ROLE ... LOGIN)");
	return check_can_act(name, *role);
}

/* ------------------------------------------------------------------------
 * What calls need, as etcd has it
 * ------------------------------------------------------------------------
 */

/* All keys. */
static const KeyRange everything = {{"", 1}, {"", 1}};

typedef struct LeaseJudge
{
	Oid			role;
	KeyUse		use;
	bool		may;
} LeaseJudge;

static bool
judge_key_of_lease(void *arg, const KeyValue *kv)
{
	LeaseJudge *judge = (LeaseJudge *) arg;
	KeyRange	key = {kv->key, {"", 0}};

	judge->may = key_policy_admits(judge->role, judge->use, &key);
	return judge->may;
}

/* Tell whether a role may do this with all keys of a lease. */
static bool
may_use_lease(Oid role, KeyUse use, int64 id)
{
	LeaseJudge	judge = {role, use, true};
	Snapshot	snapshot;
	AppliedPosition position;
	KeyStore   *store;

	if (id == 0 || key_policy_admits(role, use, &everything))
		return true;
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	store = etcd_open_reader(snapshot, &position);
	key_store_scan_lease(store, id, judge_key_of_lease, &judge);
	key_store_close(store);
	UnregisterSnapshot(snapshot);
	return judge.may;
}

static bool
may_put(Oid role, const PutRequest *put)
{
	KeyRange	key = {put->key, {"", 0}};

	return key_policy_admits(role, KEY_USE_PUT, &key) &&
		(!put->prev_kv || key_policy_admits(role, KEY_USE_READ, &key)) &&
		may_use_lease(role, KEY_USE_PUT, put->lease);
}

static bool
may_delete(Oid role, const DeleteRequest *delete)
{
	return key_policy_admits(role, KEY_USE_DELETE, &delete->range) &&
		(!delete->prev_kv || key_policy_admits(role, KEY_USE_READ, &delete->range));
}

static bool may_txn(Oid role, const KeyTxn *txn);

static bool
may_all(Oid role, const KeyOp *ops, int n_ops)
{
	bool		may = true;

	for (int i = 0; i < n_ops && may; i++)
	{
		if (ops[i].kind == KEY_OP_RANGE)
			may = key_policy_admits(role, KEY_USE_READ, &ops[i].u.range.range);
		else if (ops[i].kind == KEY_OP_PUT)
			may = may_put(role, &ops[i].u.put);
		else if (ops[i].kind == KEY_OP_DELETE)
			may = may_delete(role, &ops[i].u.delete);
		else
			may = may_txn(role, ops[i].u.txn);
	}
	return may;
}

/* Judge both branches, whichever will be taken. */
static bool
may_txn(Oid role, const KeyTxn *txn)
{
	for (int i = 0; i < txn->n_compares; i++)
	{
		if (!key_policy_admits(role, KEY_USE_READ, &txn->compares[i].range))
			return false;
	}
	return may_all(role, txn->success, txn->n_success) &&
		may_all(role, txn->failure, txn->n_failure);
}

/* ------------------------------------------------------------------------
 * Calls
 * ------------------------------------------------------------------------
 */

const EtcdError *
authorize_range(Oid role, const EtcdRequest *request)
{
	return key_policy_admits(role, KEY_USE_READ, &request->range.range) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_watch(Oid role, const EtcdRequest *request)
{
	return key_policy_admits(role, KEY_USE_READ, &request->watch) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_put(Oid role, const EtcdRequest *request)
{
	return may_put(role, &request->put) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_delete(Oid role, const EtcdRequest *request)
{
	return may_delete(role, &request->delete) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_txn(Oid role, const EtcdRequest *request)
{
	return may_txn(role, &request->txn) ? NULL : &ETCD_DENIED;
}

/* Judge what concerns all keys: to compact them, and to defragment. */
const EtcdError *
authorize_all(Oid role, const EtcdRequest *request)
{
	return key_policy_admits(role, KEY_USE_DELETE, &everything) ? NULL : &ETCD_DENIED;
}

/* Judge what tells nothing of any key. */
const EtcdError *
authorize_reader(Oid role, const EtcdRequest *request)
{
	return key_policy_admits(role, KEY_USE_READ, NULL) ||
		key_policy_admits(role, KEY_USE_PUT, NULL) ? NULL : &ETCD_DENIED;
}

/* Judge a grant: a lease is of use only to put keys. */
const EtcdError *
authorize_grant(Oid role, const EtcdRequest *request)
{
	return key_policy_admits(role, KEY_USE_PUT, NULL) ? NULL : &ETCD_DENIED;
}

/* Judge what ends a lease or keeps it alive, and so its keys. */
const EtcdError *
authorize_lease(Oid role, const EtcdRequest *request)
{
	return may_use_lease(role, KEY_USE_DELETE, request->numbers[0]) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_time_to_live(Oid role, const EtcdRequest *request)
{
	return request->numbers[1] == 0 ||
		may_use_lease(role, KEY_USE_READ, request->numbers[0]) ? NULL : &ETCD_DENIED;
}

/* Judge what says something of all keys. */
const EtcdError *
authorize_read_all(Oid role, const EtcdRequest *request)
{
	return key_policy_admits(role, KEY_USE_READ, &everything) ? NULL : &ETCD_DENIED;
}

/*
 * Judge a login but for its password: the endpoint has PostgreSQL check that, and asks as
 * itself.  The role gets no more than a token for one that it may act as anyway.
 */
const EtcdError *
authorize_authenticate(Oid role, const EtcdRequest *request)
{
	const char *name = request->name;
	Oid			wanted = find_role_by_name(name);

	if (!OidIsValid(wanted))
		return &ETCD_DENIED;
	if (role == GetUserId())
		return check_can_act(name, wanted);
	return member_can_set_role(role, wanted) ? NULL : &ETCD_DENIED;
}

/* Judge a move of the leader by the rights that a role would need in SQL. */
const EtcdError *
authorize_move_leader(Oid role, const EtcdRequest *request)
{
	Oid			caller;
	int			context;
	bool		may;

	GetUserIdAndSecContext(&caller, &context);
	SetUserIdAndSecContext(role, context | SECURITY_LOCAL_USERID_CHANGE);
	may = policy_is_admin();
	SetUserIdAndSecContext(caller, context);
	return may ? NULL : &ETCD_DENIED;
}

/* Issue a token for the named role. */
const EtcdError *
etcd_authenticate(EtcdCall *call, StringInfo buf)
{
	const char *token = etcd_token_make(call->decoded.name);

	response_bytes(buf, 2, (Bytes) {token, strlen(token)});
	return NULL;
}

/* Report that authentication is enabled. */
const EtcdError *
etcd_auth_status(EtcdCall *call, StringInfo buf)
{
	response_number(buf, 2, 1);
	return NULL;
}

void
etcd_check_watch(const KeyRange *range)
{
	if (!key_policy_admits(GetUserId(), KEY_USE_READ, range ? range : &everything))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for these keys of the store"),
				 errdetail("Role \"%s\" may not read all of them.",
						   GetUserNameFromId(GetUserId(), false)),
				 errhint("Use store.grant_keys().")));
}

/*-------------------------------------------------------------------------
 *
 * auth.c
 *	  Which calls of etcd's API a client may make.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/auth.h"

#include "base/compat.h"
#include "base/release.h"
#include "api/etcd/mirror.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"

/* ------------------------------------------------------------------------
 * What calls need, as etcd has it
 * ------------------------------------------------------------------------
 */

/* All keys. */
static const KeyRange everything = {{"", 1}, {"", 1}};

typedef struct LeaseJudge
{
	const EtcdClient *client;
	KeyUse		use;
	bool		may;
} LeaseJudge;

static bool
judge_key_of_lease(void *arg, const KeyValue *kv)
{
	LeaseJudge *judge = (LeaseJudge *) arg;
	KeyRange	key = {kv->key, {"", 0}};

	judge->may = client_may(judge->client, judge->use, &key);
	return judge->may;
}

/* Tell whether a client may do this with all keys of a lease. */
static bool
may_use_lease(const EtcdClient *client, KeyUse use, int64 id)
{
	LeaseJudge	judge = {client, use, true};
	Snapshot	snapshot;
	AppliedPosition position;
	KeyStore   *store;
	KeyRange	span;

	if (id == 0 || client_may(client, use, &everything))
		return true;
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	store = etcd_open_reader(snapshot, &position);

	/* Each put with a lease comes here, and a tenant's keys all lie within its prefix. */
	if (key_store_span_lease(store, id, &span) && !client_may(client, use, &span))
		key_store_scan_lease(store, id, judge_key_of_lease, &judge);
	key_store_close(store);
	UnregisterSnapshot(snapshot);
	return judge.may;
}

static bool
may_put(const EtcdClient *client, const PutRequest *put)
{
	KeyRange	key = {put->key, {"", 0}};
	KeyRange	reserved;

	/* A mirror's checkpoint stops other clients' writes to its prefix. */
	if (mirror_reserved_by(put->key, &reserved) &&
		!(client_may(client, KEY_USE_PUT, &reserved) &&
		  client_may(client, KEY_USE_DELETE, &reserved)))
		return false;
	return client_may(client, KEY_USE_PUT, &key) &&
		(!put->prev_kv || client_may(client, KEY_USE_READ, &key)) &&
		may_use_lease(client, KEY_USE_PUT, put->lease);
}

static bool
may_delete(const EtcdClient *client, const DeleteRequest *delete)
{
	return client_may(client, KEY_USE_DELETE, &delete->range) &&
		(!delete->prev_kv || client_may(client, KEY_USE_READ, &delete->range));
}

static bool may_txn(const EtcdClient *client, const KeyTxn *txn);

static bool
may_all(const EtcdClient *client, const KeyOp *ops, int n_ops)
{
	bool		may = true;

	for (int i = 0; i < n_ops && may; i++)
	{
		if (ops[i].kind == KEY_OP_RANGE)
			may = client_may(client, KEY_USE_READ, &ops[i].u.range.range);
		else if (ops[i].kind == KEY_OP_PUT)
			may = may_put(client, &ops[i].u.put);
		else if (ops[i].kind == KEY_OP_DELETE)
			may = may_delete(client, &ops[i].u.delete);
		else
			may = may_txn(client, ops[i].u.txn);
	}
	return may;
}

/* Judge both branches, whichever will be taken. */
static bool
may_txn(const EtcdClient *client, const KeyTxn *txn)
{
	for (int i = 0; i < txn->n_compares; i++)
	{
		if (!client_may(client, KEY_USE_READ, &txn->compares[i].range))
			return false;
	}
	return may_all(client, txn->success, txn->n_success) &&
		may_all(client, txn->failure, txn->n_failure);
}

/* ------------------------------------------------------------------------
 * Calls
 * ------------------------------------------------------------------------
 */

/* The history that is hidden from a client looks compacted to it. */
static bool
reads_hidden_history(const EtcdClient *client, const RangeRequest *range)
{
	return range->revision > 0 && range->revision < client_history_start(client, &range->range);
}

static bool
txn_reads_hidden_history(const EtcdClient *client, const KeyTxn *txn)
{
	for (int i = 0; i < txn->n_success + txn->n_failure; i++)
	{
		const KeyOp *op = i < txn->n_success ? &txn->success[i] : &txn->failure[i - txn->n_success];

		if (op->kind == KEY_OP_RANGE ? reads_hidden_history(client, &op->u.range) :
			op->kind == KEY_OP_TXN && txn_reads_hidden_history(client, op->u.txn))
			return true;
	}
	return false;
}

const EtcdError *
authorize_range(const EtcdClient *client, const EtcdRequest *request)
{
	if (!client_may(client, KEY_USE_READ, &request->range.range))
		return &ETCD_DENIED;
	return reads_hidden_history(client, &request->range) ? &ETCD_COMPACTED : NULL;
}

const EtcdError *
authorize_watch(const EtcdClient *client, const EtcdRequest *request)
{
	return client_may(client, KEY_USE_READ, &request->watch) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_put(const EtcdClient *client, const EtcdRequest *request)
{
	return may_put(client, &request->put) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_delete(const EtcdClient *client, const EtcdRequest *request)
{
	return may_delete(client, &request->delete) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_txn(const EtcdClient *client, const EtcdRequest *request)
{
	if (!may_txn(client, &request->txn))
		return &ETCD_DENIED;
	return txn_reads_hidden_history(client, &request->txn) ? &ETCD_COMPACTED : NULL;
}

/* Another mod_revision makes an object appear in the retained history of earlier times. */
const EtcdError *
authorize_restamp(const EtcdClient *client, const EtcdRequest *request)
{
	bool		needs_admin = false;

	foreach_ptr(const KeyStamps, stamps, request->stamps)
	{
		if (!client_may(client, KEY_USE_PUT, &(KeyRange) {stamps->key, {"", 0}}))
			return &ETCD_DENIED;
		needs_admin |= stamps->mod_revision != stamps->expected;
	}
	return needs_admin ? authorize_admin(client, request) : NULL;
}

/* Judge what concerns all keys: to compact them, and to defragment. */
const EtcdError *
authorize_all(const EtcdClient *client, const EtcdRequest *request)
{
	if (client->is_user && !client->is_root)
		return &ETCD_DENIED;
	return client_may(client, KEY_USE_DELETE, &everything) ? NULL : &ETCD_DENIED;
}

/* Judge what tells nothing of any key. */
const EtcdError *
authorize_reader(const EtcdClient *client, const EtcdRequest *request)
{
	return client_may(client, KEY_USE_READ, NULL) ||
		client_may(client, KEY_USE_PUT, NULL) ? NULL : &ETCD_DENIED;
}

/* Judge a grant: a lease is of use only to put keys. */
const EtcdError *
authorize_grant(const EtcdClient *client, const EtcdRequest *request)
{
	return client_may(client, KEY_USE_PUT, NULL) ? NULL : &ETCD_DENIED;
}

/* Judge what ends a lease or keeps it alive, and so its keys. */
const EtcdError *
authorize_lease(const EtcdClient *client, const EtcdRequest *request)
{
	/* A lease can be without keys, and a read-only role must not end it even then. */
	if (!client->is_user &&
		!client_may(client, KEY_USE_PUT, NULL) && !client_may(client, KEY_USE_DELETE, NULL))
		return &ETCD_DENIED;
	return may_use_lease(client, KEY_USE_DELETE, request->numbers[0]) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_time_to_live(const EtcdClient *client, const EtcdRequest *request)
{
	return request->numbers[1] == 0 ||
		may_use_lease(client, KEY_USE_READ, request->numbers[0]) ? NULL : &ETCD_DENIED;
}

/* Judge what says something of all keys. */
const EtcdError *
authorize_read_all(const EtcdClient *client, const EtcdRequest *request)
{
	return client_may(client, KEY_USE_READ, &everything) ? NULL : &ETCD_DENIED;
}

const EtcdError *
authorize_monitor(const EtcdClient *client, const EtcdRequest *request)
{
	if (client->is_user)
		return &ETCD_DENIED;
	return pg_class_aclcheck(table_oid("status"), client->role, ACL_SELECT) == ACLCHECK_OK ?
		NULL : &ETCD_DENIED;
}

/* Quotas name the tenants, which a role that reads all keys sees anyway. */
const EtcdError *
authorize_quotas(const EtcdClient *client, const EtcdRequest *request)
{
	if (OidIsValid(client->role) &&
		pg_class_aclcheck(table_oid("quotas"), client->role, ACL_SELECT) == ACLCHECK_OK)
		return NULL;
	return authorize_read_all(client, request);
}

static bool
is_role_password(const char *role, Bytes password)
{
	const char *detail;
	const char *verifier = get_role_password(role, &detail);

	return verifier != NULL && password.length > 0 &&
		plain_crypt_verify(role, verifier, pnstrdup(password.data, password.length),
						   &detail) == STATUS_OK;
}

/*
 * Authorize a token for a PostgreSQL role.  Nothing ties a token to the session that asked for
 * it, so membership in the role, which can be revoked, is not enough.
 *
 * The configured endpoint has had PostgreSQL check the password, by any method of pg_hba.conf.
 * A store-etcd that runs as another role must present the password.
 */
const EtcdError *
authorize_authenticate(const EtcdClient *client, const EtcdRequest *request)
{
	const char *name = pnstrdup(request->auth.name.data, request->auth.name.length);
	Oid			wanted = client_find_role(name);
	Oid			login = GetSessionUserId();
	const EtcdError *error;

	if (client->role != GetUserId() || !has_bypassrls_privilege(GetUserId()) || !OidIsValid(wanted))
		return &ETCD_DENIED;
	error = client_check_can_act(name, wanted);
	if (error != NULL || superuser_arg(login) || login == client_find_role(store_etcd_role))
		return error;
	return is_role_password(name, request->auth.argument) ? NULL : &ETCD_DENIED;
}

/* Judge a move of the leader by the rights that a role would need in SQL. */
const EtcdError *
authorize_move_leader(const EtcdClient *client, const EtcdRequest *request)
{
	Oid			caller;
	int			context;
	bool		may;

	if (client->is_user)
		return client->is_root ? NULL : &ETCD_DENIED;
	GetUserIdAndSecContext(&caller, &context);
	SetUserIdAndSecContext(client->role, context | SECURITY_LOCAL_USERID_CHANGE);
	may = policy_is_admin();
	SetUserIdAndSecContext(caller, context);
	return may ? NULL : &ETCD_DENIED;
}

/* Require all that etcd's role root can do: user management can grant that role. */
const EtcdError *
authorize_admin(const EtcdClient *client, const EtcdRequest *request)
{
	if (!client_may(client, KEY_USE_READ, &everything) ||
		!client_may(client, KEY_USE_PUT, &everything) ||
		!client_may(client, KEY_USE_DELETE, &everything))
		return &ETCD_DENIED;
	return authorize_move_leader(client, request);
}

const EtcdError *
authorize_user_get(const EtcdClient *client, const EtcdRequest *request)
{
	if (client->is_user && bytes_compare(bytes_from_string(client->name), request->auth.name) == 0)
		return NULL;
	return authorize_admin(client, request);
}

const EtcdError *
authorize_role_get(const EtcdClient *client, const EtcdRequest *request)
{
	if (client->is_user && auth_user_has_role(&client->user, request->auth.name))
		return NULL;
	return authorize_admin(client, request);
}

/* Only store-etcd, which limits the rate of logins, may have passwords checked. */
const EtcdError *
authorize_login(const EtcdClient *client, const EtcdRequest *request)
{
	return !client->is_user && client_is_endpoint_role(client->role) ? NULL : &ETCD_DENIED;
}

/* Every role that store-etcd can run as has BYPASSRLS, also if it is not store.etcd_role. */
const EtcdError *
authorize_renew_tokens(const EtcdClient *client, const EtcdRequest *request)
{
	return !client->is_user && has_bypassrls_privilege(client->role) ? NULL : &ETCD_DENIED;
}

void
etcd_check_watch(const KeyRange *range)
{
	if (!key_policy_admits(GetUserId(), KEY_USE_READ, range))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for these keys of the store"),
				 errdetail("Role \"%s\" may not read all of them.",
						   GetUserNameFromId(GetUserId(), false)),
				 errhint("Use store.grant_keys().")));
}

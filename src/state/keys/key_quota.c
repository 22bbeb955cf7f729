/*-------------------------------------------------------------------------
 *
 * key_quota.c
 *	  Usage and quotas by key prefix.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_quota.h"

#include "base/release.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

/* Fields of both records.  A quota has each limit plus 1, so that none is 0. */
enum
{
	PB_KEYS = 1,
	PB_BYTES,
	PB_EXISTS					/* a record that a command writes must not be empty */
};

#define MIN_RESERVE_BYTES	(1024 * 1024)

typedef struct Account
{
	Bytes		prefix;
	KeyUsage	limit;
	struct Account *parent;		/* that of the next shorter prefix of this one */

	/* during a batch */
	bool		is_touched;
	bool		is_read;
	KeyUsage	stored;			/* if is_read */
	KeyUsage	growth;			/* since that was written */

	/* during the check of a request */
	bool		is_planned;
	KeyUsage	planned;
	int64		excused;		/* of the planned bytes */
} Account;

static struct
{
	MemoryContext context;		/* NULL: nothing was loaded yet */
	Account    *all;			/* ordered by prefix */
	int			n_all;
	Account   **touched;
	int			n_touched;
	Account   **planned;
	int			n_planned;
}			accounts;

/* ------------------------------------------------------------------------
 * Records
 * ------------------------------------------------------------------------
 */

static Bytes
encode(KeyUsage numbers)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_number(&buf, PB_KEYS, numbers.keys);
	response_number(&buf, PB_BYTES, numbers.bytes);
	response_number(&buf, PB_EXISTS, 1);
	return (Bytes) {buf.data, buf.len};
}

static KeyUsage
decode(Bytes value)
{
	ProtobufField fields[PB_EXISTS];

	(void) protobuf_read(value.data, value.length, fields, lengthof(fields));
	return (KeyUsage) {fields[PB_KEYS].value & PG_INT64_MAX, fields[PB_BYTES].value & PG_INT64_MAX};
}

Bytes
key_quota_encode(KeyUsage limit)
{
	Assert(limit.keys < PG_INT64_MAX && limit.bytes < PG_INT64_MAX);
	return encode((KeyUsage) {limit.keys + 1, limit.bytes + 1});
}

static bool
read_usage(Snapshot snapshot, Bytes prefix, KeyUsage *used)
{
	Bytes		value;

	if (!cluster_data_get(snapshot, CLUSTER_DATA_USAGE, prefix, &value))
		return false;
	*used = decode(value);
	return true;
}

static bool
collect_record(void *arg, Bytes name, Bytes value)
{
	KeyQuota   *record = palloc0(sizeof(KeyQuota));

	record->prefix = bytes_copy(name, CurrentMemoryContext);
	record->used = decode(value);
	*(List **) arg = lappend(*(List **) arg, record);
	return true;
}

/* Return the quotas, and in *orphans the usage records that have none. */
static List *
read_records(Snapshot snapshot, List **orphans)
{
	List	   *quotas = NIL;
	List	   *usages = NIL;
	ListCell   *lc;
	int			n = 0;

	cluster_data_scan(snapshot, QUOTA_SECTION, collect_record, &quotas);
	cluster_data_scan(snapshot, CLUSTER_DATA_USAGE, collect_record, &usages);
	foreach(lc, quotas)
	{
		KeyQuota   *quota = lfirst(lc);

		quota->limit = (KeyUsage) {quota->used.keys - 1, quota->used.bytes - 1};
		quota->used = (KeyUsage) {0, 0};
	}

	*orphans = NIL;
	foreach(lc, usages)
	{
		KeyQuota   *usage = lfirst(lc);
		int			order = 1;

		while (n < list_length(quotas) &&
			   (order = bytes_compare(((KeyQuota *) list_nth(quotas, n))->prefix,
									  usage->prefix)) < 0)
			n++;
		if (order != 0)
			*orphans = lappend(*orphans, usage);
		else
		{
			((KeyQuota *) list_nth(quotas, n))->used = usage->used;
			((KeyQuota *) list_nth(quotas, n))->is_counted = true;
		}
	}
	return quotas;
}

List *
key_quota_read(Snapshot snapshot)
{
	List	   *orphans;

	return read_records(snapshot, &orphans);
}

char *
key_quota_name(const KeyQuota *quota)
{
	StringInfoData name;

	initStringInfo(&name);
	for (Size i = 0; i < quota->prefix.length; i++)
	{
		unsigned char byte = quota->prefix.data[i];

		if (byte == '\\')
			appendStringInfoString(&name, "\\\\");
		else
			appendStringInfo(&name, byte < ' ' || byte > '~' ? "\\%03o" : "%c", byte);
	}
	return name.data;
}

static bool
is_near(int64 used, int64 limit)
{
	return limit != NO_LIMIT && used >= limit - limit / 10;
}

bool
key_quota_is_full(const KeyQuota *quota)
{
	return (quota->limit.keys != NO_LIMIT && quota->used.keys >= quota->limit.keys) ||
		(quota->limit.bytes != NO_LIMIT && quota->used.bytes >= quota->limit.bytes);
}

bool
key_quota_is_nearly_full(const KeyQuota *quota)
{
	return is_near(quota->used.keys, quota->limit.keys) ||
		is_near(quota->used.bytes, quota->limit.bytes);
}

/* ------------------------------------------------------------------------
 * Accounts
 * ------------------------------------------------------------------------
 */

static bool
has_prefix(Bytes key, Bytes prefix)
{
	return key.length >= prefix.length && memcmp(key.data, prefix.data, prefix.length) == 0;
}

/* Return the first of an account and its ancestors that has the key. */
static Account *
climb_to(Account *account, Bytes key)
{
	while (account != NULL && !has_prefix(key, account->prefix))
		account = account->parent;
	return account;
}

/* Return the account with the longest prefix of a key; its ancestors have the others. */
static Account *
find_account(Bytes key)
{
	int			low = 0;
	int			high = accounts.n_all;

	while (low < high)
	{
		int			middle = (low + high) / 2;

		if (bytes_compare(accounts.all[middle].prefix, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low == 0 ? NULL : climb_to(&accounts.all[low - 1], key);
}

static void
add_usage(KeyUsage *sum, KeyUsage more)
{
	sum->keys += more.keys;
	sum->bytes += more.bytes;
}

static bool
count_key(void *arg, const KeyValue *kv)
{
	KeyQuota   *quota = arg;

	if (!has_prefix(kv->key, quota->prefix))
		return false;
	add_usage(&quota->used, key_usage(kv));
	return true;
}

static void
recount(KeyStore *keys, KeyQuota *quota)
{
	KeyRange	from_prefix = {quota->prefix, {"", 1}};
	KeyStore   *reader = keys != NULL ? keys : key_store_open(SnapshotSelf, 0, 0);

	quota->used = (KeyUsage) {0, 0};
	key_store_scan(reader, &from_prefix, 0, false, count_key, quota);
	if (keys == NULL)
		key_store_close(reader);
	cluster_data_put(CLUSTER_DATA_USAGE, quota->prefix, encode(quota->used));
}

/* Tell whether this process may have changed keys without noting them for a prefix. */
static bool
was_missed(Bytes prefix)
{
	const Account *account = find_account(prefix);

	return accounts.context != NULL && (account == NULL || account->prefix.length != prefix.length);
}

static void
open_accounts(List *quotas)
{
	int			n = list_length(quotas);

	if (accounts.context == NULL)
		accounts.context = AllocSetContextCreate(TopMemoryContext, "store quotas",
												 ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(accounts.context);
	accounts.all = MemoryContextAllocZero(accounts.context, n * sizeof(Account));
	accounts.touched = MemoryContextAlloc(accounts.context, n * sizeof(Account *));
	accounts.planned = MemoryContextAlloc(accounts.context, n * sizeof(Account *));
	accounts.n_all = n;
	for (int i = 0; i < n; i++)
	{
		const KeyQuota *quota = list_nth(quotas, i);
		Account    *account = &accounts.all[i];

		account->prefix = bytes_copy(quota->prefix, accounts.context);
		account->limit = quota->limit;
		account->parent = i == 0 ? NULL : climb_to(account - 1, account->prefix);
	}
}

bool
key_quota_needs_load(void)
{
	return accounts.context == NULL;
}

void
key_quota_load(KeyStore *keys)
{
	List	   *orphans;
	List	   *quotas;
	ListCell   *lc;

	Assert(accounts.n_planned == 0);
	key_quota_flush();
	quotas = read_records(SnapshotSelf, &orphans);
	foreach(lc, orphans)
		(void) cluster_data_delete(CLUSTER_DATA_USAGE, ((KeyQuota *) lfirst(lc))->prefix);
	foreach(lc, quotas)
	{
		KeyQuota   *quota = lfirst(lc);

		if (!quota->is_counted || was_missed(quota->prefix))
			recount(keys, quota);
	}
	open_accounts(quotas);
}

void
key_quota_follow(void)
{
	/* The apply worker goes on, so SnapshotSelf could show two versions of a quota. */
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());

	open_accounts(key_quota_read(snapshot));
	UnregisterSnapshot(snapshot);
}

static void
touch(Account *account)
{
	if (!account->is_touched)
		accounts.touched[accounts.n_touched++] = account;
	account->is_touched = true;
}

/* Read the stored usage; false if the quota was removed by another process. */
static bool
read_account(Account *account)
{
	touch(account);
	if (!account->is_read)
		account->is_read = read_usage(SnapshotSelf, account->prefix, &account->stored);
	return account->is_read;
}

void
key_quota_note(Bytes key, KeyUsage growth)
{
	for (Account *account = find_account(key); account != NULL; account = account->parent)
	{
		touch(account);
		add_usage(&account->growth, growth);
	}
}

void
key_quota_flush(void)
{
	for (int i = 0; i < accounts.n_touched; i++)
	{
		Account    *account = accounts.touched[i];

		if ((account->growth.keys != 0 || account->growth.bytes != 0) && read_account(account))
		{
			add_usage(&account->stored, account->growth);
			Assert(account->stored.keys >= 0 && account->stored.bytes >= account->stored.keys);
			cluster_data_put(CLUSTER_DATA_USAGE, account->prefix, encode(account->stored));
		}
		account->growth = (KeyUsage) {0, 0};
		account->is_touched = account->is_read = false;
	}
	accounts.n_touched = 0;
}

/* ------------------------------------------------------------------------
 * Verdicts
 * ------------------------------------------------------------------------
 */

bool
key_quota_applies(Bytes key)
{
	return find_account(key) != NULL;
}

void
key_quota_plan(Bytes key, KeyUsage growth)
{
	for (Account *account = find_account(key); account != NULL; account = account->parent)
	{
		if (!account->is_planned)
			accounts.planned[accounts.n_planned++] = account;
		account->is_planned = true;
		add_usage(&account->planned, growth);
	}
}

static bool
exceeds(Account *account)
{
	bool		adds_keys = account->planned.keys > 0 && account->limit.keys != NO_LIMIT;
	bool		adds_bytes = account->planned.bytes > 0 && account->limit.bytes != NO_LIMIT;
	KeyUsage	after = account->planned;
	int64		reserve = account->planned.bytes > account->excused ? 0 :
		Max(account->limit.bytes / 4, MIN_RESERVE_BYTES);

	if (!adds_keys && !adds_bytes)
		return false;
	if (!read_account(account))
		elog(ERROR, "the usage of a quota is missing");
	add_usage(&after, account->stored);
	add_usage(&after, account->growth);
	return (adds_keys && after.keys > account->limit.keys) ||
		(adds_bytes && after.bytes - reserve > account->limit.bytes);
}

bool
key_quota_is_exceeded(Bytes key)
{
	for (Account *account = find_account(key); account != NULL; account = account->parent)
	{
		if (exceeds(account))
			return true;
	}
	return false;
}

void
key_quota_excuse(Bytes key, int64 bytes)
{
	for (Account *account = find_account(key); account != NULL; account = account->parent)
	{
		Assert(account->is_planned);
		account->excused += bytes;
	}
}

bool
key_quota_admits_plan(void)
{
	bool		fits = true;

	for (int i = 0; i < accounts.n_planned; i++)
	{
		Account    *account = accounts.planned[i];

		fits = fits && !exceeds(account);
		account->planned = (KeyUsage) {0, 0};
		account->excused = 0;
		account->is_planned = false;
	}
	accounts.n_planned = 0;
	return fits;
}

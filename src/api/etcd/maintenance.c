/*-------------------------------------------------------------------------
 *
 * maintenance.c
 *	  What clients of etcd learn of the cluster, and may do to it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/methods.h"

#include "commands/dbcommands.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "executor/spi.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "port/pg_crc32c.h"
#include "protocol/cluster_id.h"
#include "state/cluster_data.h"
#include "state/access/row_policy.h"
#include "transport/peer_query.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"
#include "utils/varlena.h"

STORE_FUNCTION(store_raft_client_urls);

/* A member that does not answer in this time is listed with the URLs that it published. */
#define URLS_TIMEOUT_MS	1000
#define URLS_SECTION	"client_urls"

/* The size of the database is measured so often at the most: each file of it is looked at. */
#define SIZE_INTERVAL_MS	1000

static void
response_string(StringInfo buf, int field, const char *string)
{
	response_bytes(buf, field, (Bytes) {string, strlen(string)});
}

/* ------------------------------------------------------------------------
 * Members
 * ------------------------------------------------------------------------
 */

/* Return the host of an address, as a URL has it; a socket's folder is on this machine. */
static char *
host_of_url(const char *host)
{
	if (host == NULL || host[0] == '\0' || host[0] == '/' || host[0] == '@')
		return pstrdup("localhost");
	return strchr(host, ':') != NULL ? psprintf("[%s]", host) : pstrdup(host);
}

/* Tell whether an address of store.etcd_listen stands for all that this machine has. */
static bool
is_wildcard(const char *host)
{
	return host[0] == '\0' || strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 ||
		strcmp(host, "[::]") == 0;
}

/* List this node's URLs for clients of etcd, separated by commas; NULL if it serves none. */
static char *
own_client_urls(void)
{
	const char *default_scheme = strcmp(GetConfigOption("ssl", false, false), "on") == 0 ?
		"https" : "http";
	char	   *raw = pstrdup(store_etcd_listen);
	List	   *addresses;
	ListCell   *lc;
	StringInfoData urls;

	if (store_etcd_listen[0] == '\0' || !SplitGUCList(raw, ',', &addresses))
		return NULL;
	if (store_etcd_advertise[0] != '\0')
		return pstrdup(store_etcd_advertise);
	initStringInfo(&urls);
	foreach(lc, addresses)
	{
		char	   *host = lfirst(lc);
		char	   *scheme_end = strstr(host, "://");
		const char *scheme = scheme_end ? pnstrdup(host, scheme_end - host) : default_scheme;
		char	   *port;

		if (scheme_end != NULL)
			host = scheme_end + strlen("://");
		host[strcspn(host, "/")] = '\0';
		port = strrchr(host, ':');
		if (port == NULL)
			continue;
		*port++ = '\0';
		if (is_wildcard(host))
			host = host_of_url(conninfo_option(settings_advertise(), "host"));
		appendStringInfo(&urls, "%s%s://%s:%s", urls.len > 0 ? "," : "", scheme, host, port);
	}
	return urls.data;
}

/*
 * Tell other members where this one serves clients of etcd, or null.
 */
Datum
store_raft_client_urls(PG_FUNCTION_ARGS)
{
	char	   *urls;

	policy_check_peer();
	urls = own_client_urls();
	if (urls == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(urls));
}

static Bytes
record_name(uint64 member)
{
	return bytes_from_string(psprintf(UINT64_FORMAT, member));
}

static const char *
published_urls(uint64 member)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	Bytes		urls;
	bool		found = cluster_data_get(snapshot, URLS_SECTION, record_name(member), &urls);

	UnregisterSnapshot(snapshot);
	return found ? pnstrdup(urls.data, urls.length) : "";
}

/* Replicate this member's client URLs if they have changed, for the times when it is down. */
const EtcdError *
etcd_publish_urls(EtcdCall *call, StringInfo buf)
{
	NodeStatus *node = status_copy();
	const char *urls = own_client_urls();

	if (node->leader == 0 || urls == NULL ||
		strcmp(urls, published_urls(node->node_id)) == 0)
		return NULL;
	return call_write_record(call, URLS_SECTION, record_name(node->node_id),
							 bytes_from_string(urls), bytes_from_string(""));
}

static const char *
client_urls_of(const NodeStatus *node, const Member *member)
{
	PeerRows   *rows;
	char	   *problem;

	if (member->id == node->node_id)
		return own_client_urls();
	rows = peer_try(member->conninfo, URLS_TIMEOUT_MS, "SELECT store_internal.raft_client_urls()", 0, NULL,
					&problem);
	return rows == NULL ? published_urls(member->id) : peer_value(rows, 0);
}

const EtcdError *
etcd_member_list(EtcdCall *call, StringInfo buf)
{
	NodeStatus *node = status_copy();

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const Member *member = &node->members[i].member;
		const char *urls = client_urls_of(node, member);
		const char *port = conninfo_option(member->conninfo, "port");
		int			start = response_begin(buf, 2);

		response_number(buf, 1, (int64) member->id);
		response_string(buf, 2, member->name);
		response_string(buf, 3, psprintf("postgresql://%s:%s",
										 host_of_url(conninfo_option(member->conninfo, "host")),
										 port == NULL ? "5432" : port));
		while (urls != NULL && urls[0] != '\0')
		{
			Size		length = strcspn(urls, ",");

			response_bytes(buf, 4, (Bytes) {urls, length});
			urls += length + strspn(urls + length, ", ");
		}
		response_number(buf, 5, member->role == RAFT_LEARNER);
		response_end(buf, start);
	}
	return NULL;
}

/* For a tenant's snapshot files.  It cannot read store.status, and a header has half of the ID. */
const EtcdError *
etcd_cluster_id(EtcdCall *call, StringInfo buf)
{
	response_string(buf, 2, cluster_id_text(&status_copy()->cluster_id));
	return NULL;
}

/* Make another member the leader.  The role was judged; see auth.c. */
const EtcdError *
etcd_move_leader(EtcdCall *call, StringInfo buf)
{
	static const EtcdError bad_transferee = {
		ETCD_FAILED_PRECONDITION, "etcdserver: bad leader transferee"
	};
	NodeStatus *node = status_copy();
	int64		id = call->decoded.numbers[0];
	int			level;
	Oid			types[] = {TEXTOID};

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const Member *member = &node->members[i].member;
		Datum		values[] = {CStringGetTextDatum(member->name)};

		if (member->id != (uint64) id || member->role == RAFT_LEARNER)
			continue;
		level = api_open_queries();
		if (SPI_execute_with_args("SELECT store.transfer_leadership($1)", 1, types, values, NULL,
								  false, 0) != SPI_OK_SELECT)
			elog(ERROR, "could not transfer leadership");
		api_close_queries(level);
		return NULL;
	}
	return &bad_transferee;
}

/* ------------------------------------------------------------------------
 * The state of a member
 * ------------------------------------------------------------------------
 */

int64
etcd_database_size(void)
{
	static uint64 measured_ms = 0;
	static int64 size = 0;

	if (measured_ms == 0 || monotonic_ms() - measured_ms > SIZE_INTERVAL_MS)
	{
		size = DatumGetInt64(DirectFunctionCall1(pg_database_size_oid,
												 ObjectIdGetDatum(MyDatabaseId)));
		measured_ms = monotonic_ms();
	}
	return size;
}

const EtcdError *
etcd_tell_status(EtcdCall *call, StringInfo buf)
{
	NodeStatus *node = status_copy();
	int64		size = etcd_database_size();

	response_string(buf, 2, ETCD_VERSION);
	response_number(buf, 3, size);
	response_number(buf, 4, (int64) node->leader);
	response_number(buf, 5, (int64) pg_atomic_read_u64(&progress->last_index));
	response_number(buf, 6, (int64) node->term);
	response_number(buf, 7, (int64) pg_atomic_read_u64(&progress->applied_index));
	if (node->leader == 0)
		response_string(buf, 8, "etcdserver: no leader");
	etcd_append_alarm_errors(node, buf);
	response_number(buf, 9, size);
	response_number(buf, 10, node->learner);
	response_string(buf, 11, ETCD_VERSION);
	response_number(buf, 12, etcd_database_quota());
	return NULL;
}

/* ------------------------------------------------------------------------
 * Hashes
 * ------------------------------------------------------------------------
 */

typedef struct KeyHash
{
	pg_crc32c	crc;
	StringInfoData buf;
} KeyHash;

static bool
hash_key(void *arg, const KeyValue *kv)
{
	KeyHash    *hash = (KeyHash *) arg;

	CHECK_FOR_INTERRUPTS();
	resetStringInfo(&hash->buf);
	response_key(&hash->buf, 1, kv);
	COMP_CRC32C(hash->crc, hash->buf.data, hash->buf.len);
	return true;
}

/*
 * Hash all keys as they were at a revision, 0 for the newest.  Members that have the same
 * keys there answer the same; the past before it does not count.
 */
static const EtcdError *
hash_keys(int64 revision, StringInfo buf, bool with_revisions)
{
	static const KeyRange everything = {{"", 1}, {"", 1}};
	Snapshot	snapshot;
	AppliedPosition position;
	KeyStore   *store;
	KeyHash		hash;
	const EtcdError *error = NULL;

	(void) api_barrier();
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	store = etcd_open_reader(snapshot, &position);
	if (revision == 0)
		revision = key_store_revision(store);
	if (revision > key_store_revision(store))
		error = &ETCD_FUTURE_REVISION;
	else if (revision < key_store_floor(store))
		error = &ETCD_COMPACTED;
	else
	{
		INIT_CRC32C(hash.crc);
		initStringInfo(&hash.buf);
		key_store_scan(store, &everything, revision, true, hash_key, &hash);
		FIN_CRC32C(hash.crc);
		response_number(buf, 2, hash.crc);
		response_number(buf, 3, with_revisions ? key_store_floor(store) : 0);
		response_number(buf, 4, with_revisions ? revision : 0);
	}
	key_store_close(store);
	UnregisterSnapshot(snapshot);
	return error;
}

const EtcdError *
etcd_hash(EtcdCall *call, StringInfo buf)
{
	return hash_keys(0, buf, false);
}

const EtcdError *
etcd_hash_kv(EtcdCall *call, StringInfo buf)
{
	return hash_keys(call->decoded.numbers[0], buf, true);
}

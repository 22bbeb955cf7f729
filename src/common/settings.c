/*-------------------------------------------------------------------------
 *
 * settings.c
 *	  The store.* settings.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "common/store.h"

#include <limits.h>
#include <unistd.h>

#include "commands/dbcommands.h"
#include "common/conninfo.h"
#include "common/initial_cluster.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/guc.h"
#include "utils/varlena.h"

/* The inbox must hold the largest request that any member may be set to accept. */
#define MIN_INBOX_KB	32768

char	   *store_database = NULL;
char	   *store_node_name = NULL;
char	   *store_advertise = NULL;
char	   *store_initial_cluster = NULL;
char	   *store_peer_options = NULL;
int			store_heartbeat_interval = 100;
int			store_election_timeout = 1000;
bool		store_leader_lease = false;
bool		store_etcd_client_cert_auth = false;
int			store_request_timeout = 5000;
int			store_read_consistency = READ_LINEARIZABLE;
int			store_max_object_size = 1536;
int			store_max_apply_delay = 2000;
int			store_etcd_token_ttl = 3600;
int			store_etcd_max_txn_ops = ETCD_DEFAULT_TXN_OPS;
int			store_etcd_max_request_bytes = ETCD_DEFAULT_REQUEST;
int			store_inbox_size = MIN_INBOX_KB;
int			store_peer_member = 0;
int			store_min_free_space = 256;
int			store_log_segment_size = 262144;
int			store_history_retention = 3600;
int			store_history_size = 1048576;
double		store_notify_queue_limit = 0.5;
char	   *store_record_directory = NULL;
char	   *store_etcd_listen = NULL;
char	   *store_etcd_advertise = NULL;
char	   *store_etcd_role = NULL;
char	   *store_etcd_client_ca = NULL;
char	   *store_etcd_anonymous_role = NULL;

static const struct config_enum_entry read_consistency_options[] = {
	{"linearizable", READ_LINEARIZABLE, false},
	{"local", READ_LOCAL, false},
	{NULL, 0, false}
};

/* Round up instead of refusing, because release 0.1 accepted smaller values. */
static bool
check_inbox_size(int *newval, void **extra, GucSource source)
{
	*newval = Max(*newval, MIN_INBOX_KB);
	return true;
}

static bool
check_node_name(char **newval, void **extra, GucSource source)
{
	if (strlen(*newval) >= STORE_NAME_SIZE)
	{
		GUC_check_errdetail("The name of a node is at most %d bytes long.",
							STORE_NAME_SIZE - 1);
		return false;
	}
	return true;
}

/* Check a setting.  PostgreSQL's own message would quote the value, and in it the password. */
static bool
check_conninfo(const char *setting, const char *value, bool is_address)
{
	const char *problem = conninfo_problem(value, is_address);

	if (problem == NULL)
		return true;
	GUC_check_errmsg("invalid value for parameter \"%s\"", setting);
	GUC_check_errdetail("%s", problem);
	GUC_check_errhint(CONNINFO_HINT);
	return false;
}

static bool
check_advertise(char **newval, void **extra, GucSource source)
{
	if (strlen(*newval) >= STORE_CONNINFO_SIZE)
	{
		GUC_check_errmsg("invalid value for parameter \"store.advertise\"");
		GUC_check_errdetail("An advertised address is at most %d bytes long.",
							STORE_CONNINFO_SIZE - 1);
		return false;
	}
	return check_conninfo("store.advertise", *newval, true);
}

static bool
check_initial_cluster(char **newval, void **extra, GucSource source)
{
	InitialCluster cluster;
	const char *problem = initial_cluster_parse(*newval, &cluster);

	if (problem == NULL)
		return true;
	GUC_check_errdetail("Entry %d is invalid. %s", cluster.n_members + 1, problem);
	GUC_check_errhint("List the members as name=host:port, separated by commas.");
	return false;
}

static bool
check_peer_options(char **newval, void **extra, GucSource source)
{
	return check_conninfo("store.peer_options", *newval, false);
}

static const struct
{
	const char *name;
	const char *description;
	const char *details;		/* or NULL */
	int		   *value;
	int			initial;
	int			min;
	int			max;
	GucContext	context;
	int			flags;
	GucIntCheckHook check;		/* or NULL */
}			numbers[] = {
	{"store.heartbeat_interval", "Time between two heartbeats of the leader.",
	NULL, &store_heartbeat_interval, 100, 5, 60000, PGC_SIGHUP, GUC_UNIT_MS},
	{"store.election_timeout", "Shortest time without a leader after which a member stands for election.",
	"At least three times store.heartbeat_interval.",
	&store_election_timeout, 1000, 50, 600000, PGC_SIGHUP, GUC_UNIT_MS},
	{"store.max_apply_delay", "How long a worker of the store waits for a lock before its holder is canceled.",
	"So long may a session keep the notification queue full, too; then it is ended.",
	&store_max_apply_delay, 2000, 10, INT_MAX, PGC_SIGHUP, GUC_UNIT_MS},
	{"store.inbox_size", "Shared memory for requests and messages on their way to the raft worker.",
	NULL, &store_inbox_size, MIN_INBOX_KB, 4 * STORE_MAX_OBJECT_KB, 1048576, PGC_POSTMASTER,
	GUC_UNIT_KB, check_inbox_size},
	{"store.etcd_token_ttl", "Time for which an unused etcd authentication token stays valid.",
	NULL, &store_etcd_token_ttl, 3600, 1, 30 * 86400, PGC_SIGHUP, GUC_UNIT_S},
	{"store.etcd_max_txn_ops", "Maximum number of operations in an etcd transaction.",
	NULL, &store_etcd_max_txn_ops, ETCD_DEFAULT_TXN_OPS, 1, ETCD_MAX_TXN_OPS, PGC_SIGHUP, 0},
	{"store.etcd_max_request_bytes", "Maximum size of an etcd request that writes.",
	NULL, &store_etcd_max_request_bytes, ETCD_DEFAULT_REQUEST, 1024, ETCD_LARGEST_REQUEST,
	PGC_SIGHUP, GUC_UNIT_BYTE},
	{"store.log_segment_size", "Size at which the Raft log moves on to its next segment.",
	NULL, &store_log_segment_size, 262144, 64, 16777216, PGC_SIGHUP, GUC_UNIT_KB},
	{"store.min_free_space", "Free disk space below which a node takes no writes but deletes.",
	"In each of the file systems of the data directory, pg_wal and store.database's tablespace; 0: whatever is left.",
	&store_min_free_space, 256, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_MB},
	{"store.history_retention", "How long the history is kept.",
	"The leader's value counts; -1: not limited by time.",
	&store_history_retention, 3600, -1, INT_MAX, PGC_SIGHUP, GUC_UNIT_S},
	{"store.history_size", "How much history is kept.",
	"The leader's value counts; what is older goes, whatever store.history_retention says.",
	&store_history_size, 1048576, 1024, INT_MAX, PGC_SIGHUP, GUC_UNIT_KB},
	{"store.peer_member", "Number of the member whose messages the session may send; 0: any.",
	"Set for the role of a member by store.grant_peer().",
	&store_peer_member, 0, 0, INT_MAX, PGC_SUSET, 0},
	{"store.request_timeout", "How long a statement waits for the cluster's answer.",
	NULL, &store_request_timeout, 5000, 1, INT_MAX, PGC_USERSET, GUC_UNIT_MS},
	{"store.max_object_size", "Largest object or patch that a write accepts.",
	NULL, &store_max_object_size, 1536, 1, STORE_MAX_OBJECT_KB, PGC_SUSET, GUC_UNIT_KB}
};

static const struct
{
	const char *name;
	const char *description;
	const char *details;		/* or NULL */
	char	  **value;
	const char *initial;
	GucContext	context;
	int			flags;
	GucStringCheckHook check;	/* or NULL */
}			texts[] = {
	{"store.database", "Database that holds the store.",
	NULL, &store_database, "postgres", PGC_POSTMASTER, 0, NULL},
	{"store.node_name", "Name of this node among the members of its cluster.",
	"Empty: cluster_name, or else the address and port of the server.",
	&store_node_name, "", PGC_SIGHUP, 0, check_node_name},
	{"store.advertise", "Connection string with which the other members reach this node.",
	"Empty: its entry in store.initial_cluster, or else the server's first listen address, port and store.database.",
	&store_advertise, "", PGC_SIGHUP, 0, check_advertise},
	{"store.initial_cluster", "Members of the cluster that an empty node founds or joins.",
	"A comma-separated list of name=host:port, identical on all members.",
	&store_initial_cluster, "", PGC_SIGHUP, 0, check_initial_cluster},
	{"store.peer_options", "Connection options added to every connection to another member.",
	"Such as user, sslmode, sslcert and passfile.",
	&store_peer_options, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_peer_options},
	{"store.record_directory", "Directory in which the raft worker records what its consensus core is told.",
	"For replaying a fault; empty: nothing is recorded.",
	&store_record_directory, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY, NULL},
	{"store.etcd_advertise", "URLs at which clients of etcd reach this server, for its list of members.",
	"Such as \"https://a.example:2379\", separated by commas; empty: those of store.etcd_listen.",
	&store_etcd_advertise, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_listen", "Addresses at which clients of etcd are served, each with its port.",
	"Such as \"http://127.0.0.1:2379,https://10.0.0.1:2379\". An address without a scheme uses TLS if ssl is on. Empty disables the endpoint.",
	&store_etcd_listen, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_anonymous_role", "Role with whose rights clients of etcd without credentials are served.",
	"Empty: none, so they are refused.",
	&store_etcd_anonymous_role, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_client_ca", "File of the authorities whose certificates let clients of etcd in, as the role of the common name.",
	"Revocation lists in it count. Empty: certificates let no client in. It needs ssl.",
	&store_etcd_client_ca, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_role", "Role as which the etcd endpoint connects; it must be able to act as its clients' roles.",
	"Empty: that of the operating system's user who runs the server.",
	&store_etcd_role, "", PGC_SIGHUP, 0, NULL}
};

void
settings_define(void)
{
	DefineCustomBoolVariable("store.etcd_client_cert_auth",
							 "Requires etcd clients to present a certificate, like etcd's --client-cert-auth.",
							 "The certificate must be signed by a CA in store.etcd_client_ca.",
							 &store_etcd_client_cert_auth,
							 false,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("store.leader_lease",
							 "Lets a leader answer linearizable reads without asking the others.",
							 "Relies on the clocks of all members to run neither faster nor slower than true time by more than an eighth, also while a machine is suspended.",
							 &store_leader_lease,
							 false,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomRealVariable("store.notify_queue_limit",
							 "Part of the server's notification queue at which the store adds no more.",
							 "Notifications then wait for sessions that listen and do not read.",
							 &store_notify_queue_limit,
							 0.5, 0, 1,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomEnumVariable("store.read_consistency",
							 "What read functions see: all acknowledged writes, or this node's replica.",
							 NULL,
							 &store_read_consistency,
							 READ_LINEARIZABLE, read_consistency_options,
							 PGC_USERSET, 0,
							 NULL, NULL, NULL);
	for (int i = 0; i < lengthof(texts); i++)
		DefineCustomStringVariable(texts[i].name, texts[i].description, texts[i].details,
								   texts[i].value, texts[i].initial, texts[i].context,
								   texts[i].flags, texts[i].check, NULL, NULL);
	for (int i = 0; i < lengthof(numbers); i++)
		DefineCustomIntVariable(numbers[i].name, numbers[i].description, numbers[i].details,
								numbers[i].value, numbers[i].initial, numbers[i].min,
								numbers[i].max, numbers[i].context, numbers[i].flags,
								numbers[i].check, NULL, NULL);
	MarkGUCPrefixReserved("store");
}

/*
 * Return the host of our address: the first listen address with one, this
 * machine's name if all are listened on, or the first socket directory if none
 * is.
 */
static char *
own_host(void)
{
	char	   *raw = pstrdup(ListenAddresses ? ListenAddresses : "");
	List	   *addresses;

	if (SplitGUCList(raw, ',', &addresses) && addresses != NIL)
	{
		char	   *first = linitial(addresses);

		if (strcmp(first, "*") == 0 || strcmp(first, "0.0.0.0") == 0 ||
			strcmp(first, "::") == 0)
		{
			char		name[256];

			if (gethostname(name, sizeof(name)) == 0)
			{
				name[sizeof(name) - 1] = '\0';
				return pstrdup(name);
			}
			return pstrdup("localhost");
		}
		return first;
	}

	raw = pstrdup(Unix_socket_directories ? Unix_socket_directories : "");
	if (SplitDirectoriesString(raw, ',', &addresses) && addresses != NIL)
		return linitial(addresses);
	return pstrdup("localhost");
}

char *
settings_node_name(void)
{
	if (store_node_name[0] != '\0')
		return pstrdup(store_node_name);
	if (cluster_name[0] != '\0')
		return pnstrdup(cluster_name, STORE_NAME_SIZE - 1);
	return psprintf("%.48s:%d", own_host(), PostPortNumber);
}

char *
settings_advertise(void)
{
	InitialCluster cluster;

	if (store_advertise[0] != '\0')
		return pstrdup(store_advertise);
	(void) initial_cluster_parse(store_initial_cluster, &cluster);
	for (int i = 0; i < cluster.n_members; i++)
	{
		if (strcmp(cluster.members[i].name, settings_node_name()) == 0)
			return initial_cluster_conninfo(&cluster.members[i]);
	}
	return psprintf("host=%s port=%d dbname=%s", conninfo_value(own_host()), PostPortNumber,
					conninfo_value(store_database));
}

bool
settings_in_store_database(void)
{
	static int	here = -1;		/* none is renamed under a session */

	if (here < 0)
	{
		const char *database = get_database_name(MyDatabaseId);

		here = (database != NULL && strcmp(database, store_database) == 0);
	}
	return here == 1;
}

/*-------------------------------------------------------------------------
 *
 * settings.c
 *	  The store.* settings.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include <limits.h>
#include <unistd.h>

#include "commands/dbcommands.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "base/initial_cluster.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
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
int			store_validation = VALIDATION_IGNORE;
bool		store_client_side_apply = false;
int			store_max_apply_delay = 2000;
int			store_checkpoint_distance = 0;
int			store_max_bloat = 4194304;
int			store_etcd_token_ttl = 3600;
int			store_etcd_max_txn_ops = ETCD_DEFAULT_TXN_OPS;
int			store_etcd_max_request_bytes = ETCD_DEFAULT_REQUEST;
bool		store_allow_publication = false;
static bool allow_row_security_gap = false; /* only read from the catalog */
int			store_inbox_size = MIN_INBOX_KB;
int			store_peer_member = 0;
int			store_min_free_space = 256;
int			store_log_segment_size = 262144;
int			store_history_retention = 3600;
int			store_history_size = 1048576;
int			store_check_interval = 900;
bool		store_auto_repair = true;
bool		store_certificate_revocation = true;
char	   *store_cluster_role = NULL;
int			store_auto_repair_limit = 3;
double		store_notify_queue_limit = 0.5;
char	   *store_record_directory = NULL;
char	   *store_etcd_listen = NULL;
char	   *store_etcd_advertise = NULL;
char	   *store_etcd_allowed_origins = NULL;
char	   *store_etcd_role = NULL;
char	   *store_etcd_client_ca = NULL;
char	   *store_etcd_anonymous_role = NULL;

static const struct config_enum_entry read_consistency_options[] = {
	{"linearizable", READ_LINEARIZABLE, false},
	{"local", READ_LOCAL, false},
	{NULL, 0, false}
};

static const struct config_enum_entry validation_options[] = {
	{"ignore", VALIDATION_IGNORE, false},
	{"warn", VALIDATION_WARN, false},
	{"strings", VALIDATION_STRINGS, false},
	{"strict", VALIDATION_STRICT, false},
	{NULL, 0, false}
};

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
	{"store.heartbeat_interval", "Time between the leader's heartbeats.",
	NULL, &store_heartbeat_interval, 100, 5, 60000, PGC_SIGHUP, GUC_UNIT_MS},
	{"store.election_timeout", "Minimum time without a leader before a member starts an election.",
	"At least three times store.heartbeat_interval.",
	&store_election_timeout, 1000, 50, 600000, PGC_SIGHUP, GUC_UNIT_MS},
	{"store.max_apply_delay", "How long a worker of the store waits for a lock before its holder is canceled.",
	"A store listener that keeps the notification queue full for this long is terminated.",
	&store_max_apply_delay, 2000, 10, INT_MAX, PGC_SIGHUP, GUC_UNIT_MS},
	{"store.max_bloat", "Size of the dead rows in the store's tables that one transaction may retain.",
	"A transaction that retains more is canceled. -1 means no limit.",
	&store_max_bloat, 4194304, -1, INT_MAX, PGC_SIGHUP, GUC_UNIT_KB},
	{"store.checkpoint_distance", "Amount of WAL after which the store starts a checkpoint.",
		"This limits the time of crash recovery. 0 leaves checkpoints to the server.",
	&store_checkpoint_distance, 0, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_MB},
	{"store.inbox_size", "Shared memory for requests and messages queued for the raft worker.",
	NULL, &store_inbox_size, MIN_INBOX_KB, 4 * STORE_MAX_OBJECT_KB, 1048576, PGC_POSTMASTER,
	GUC_UNIT_KB, check_inbox_size},
	{"store.etcd_token_ttl", "Time for which an unused etcd authentication token stays valid.",
	NULL, &store_etcd_token_ttl, 3600, 1, 30 * 86400, PGC_SIGHUP, GUC_UNIT_S},
	{"store.etcd_max_txn_ops", "Maximum number of operations in an etcd transaction.",
	NULL, &store_etcd_max_txn_ops, ETCD_DEFAULT_TXN_OPS, 1, ETCD_MAX_TXN_OPS, PGC_SIGHUP, 0},
	{"store.etcd_max_request_bytes", "Maximum size of an etcd request that writes.",
	NULL, &store_etcd_max_request_bytes, ETCD_DEFAULT_REQUEST, 1024, ETCD_LARGEST_REQUEST,
	PGC_SIGHUP, GUC_UNIT_BYTE},
	{"store.log_segment_size", "Size at which the Raft log switches to its next segment.",
	NULL, &store_log_segment_size, 262144, 64, 16777216, PGC_SIGHUP, GUC_UNIT_KB},
	{"store.min_free_space", "Free disk space below which a node rejects writes other than "
							 "deletions.",
	"Applies to the data directory, pg_wal and the tablespace of store.database. 0 disables the "
	"check.",
	&store_min_free_space, 256, 0, INT_MAX, PGC_SIGHUP, GUC_UNIT_MB},
	{"store.history_retention", "How long the history is kept.",
	"The leader's value applies. -1 disables the time limit.",
	&store_history_retention, 3600, -1, INT_MAX, PGC_SIGHUP, GUC_UNIT_S},
	{"store.history_size", "Maximum size of the history.",
	"The leader's value applies. It takes precedence over store.history_retention.",
	&store_history_size, 1048576, 1024, INT_MAX, PGC_SIGHUP, GUC_UNIT_KB},
	{"store.check_interval", "Minimum time between the starts of background integrity checks.",
	"0 disables them, except after an error that suggests damage.",
	&store_check_interval, 900, 0, INT_MAX / 1000, PGC_SIGHUP, GUC_UNIT_S},
	{"store.auto_repair_limit", "Maximum number of automatic repairs of this member in 24 hours.",
	"-1 means no limit.",
	&store_auto_repair_limit, 3, -1, STORE_DAMAGE_LOG_SIZE - 1, PGC_SIGHUP, 0},
	{"store.peer_member", "ID of the member whose messages the session may send, or 0 for any.",
	"Set for the role of a member by store.grant_peer().",
	&store_peer_member, 0, 0, INT_MAX, PGC_SUSET, 0},
	{"store.request_timeout", "Maximum time that a statement waits for the cluster to respond.",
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
	"If empty, cluster_name is used, or else the server's address and port.",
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
	{"store.cluster_role", "Marks a role as one that the cluster manages.",
	"Set for such roles by the access worker.", &store_cluster_role, "", PGC_SUSET, 0, NULL},
	{"store.record_directory", "Directory in which the raft worker records consensus events.",
	"Recordings can be replayed for debugging. An empty string disables recording.",
	&store_record_directory, "", PGC_SIGHUP, GUC_SUPERUSER_ONLY, NULL},
	{"store.etcd_advertise", "Client URLs that this server advertises in the etcd member list.",
	"A comma-separated list, such as \"https://a.example:2379\". If empty, store.etcd_listen is "
	"used.",
	&store_etcd_advertise, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_listen", "Addresses and ports on which to listen for etcd clients.",
	"Such as \"http://127.0.0.1:2379,https://10.0.0.1:2379\". An address without a scheme uses TLS if ssl is on. Empty disables the endpoint.",
	&store_etcd_listen, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_allowed_origins", "Origins of the web pages that may use the JSON gateway.",
	"A comma-separated list, such as \"https://console.example\". \"*\" allows all.",
	&store_etcd_allowed_origins, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_anonymous_role", "Role used for unauthenticated etcd clients.",
	"If empty, unauthenticated clients are rejected.",
	&store_etcd_anonymous_role, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_client_ca", "CA file for etcd client certificates, whose common name selects the "
							 "role.",
	"The file may include revocation lists. Requires ssl. An empty string disables certificate "
	"authentication.",
	&store_etcd_client_ca, "", PGC_SIGHUP, 0, NULL},
	{"store.etcd_role", "Role as which the etcd endpoint connects; it must be able to act as its clients' roles.",
	"If empty, the name of the server's operating system user is used.",
	&store_etcd_role, "", PGC_SIGHUP, 0, NULL}
};

/*
 * Refuse misspelled settings only in the store's database: an application in another one may have
 * its own, such as store.id.  The launcher warns of those in the files, so sessions do not.
 */
void
settings_reserve_prefix(const char *database)
{
	int			level = MY_LOG_MIN_MESSAGES;

	if (strcmp(database, store_database) == 0)
	{
		MY_LOG_MIN_MESSAGES = Max(level, ERROR);
		MarkGUCPrefixReserved("store");
		MY_LOG_MIN_MESSAGES = level;
	}
}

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
							 "Lets the leader serve linearizable reads without contacting a "
							 "quorum.",
							 "Requires clock drift of at most one eighth on all members, even "
							 "while a machine is suspended.",
							 &store_leader_lease,
							 false,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("store.auto_repair",
							 "Lets a damaged member rebuild itself from the other members.",
							 NULL,
							 &store_auto_repair,
							 true,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("store.certificate_revocation",
							 "Refuses the certificates that the cluster has revoked.",
							 "Turn this off only to undo a revocation that keeps the members apart.",
							 &store_certificate_revocation,
							 true,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("store.allow_publication",
							 "Accepts a publication FOR ALL TABLES in the store's database.",
							 "Its consumers then receive the store's tables, including Secrets.",
							 &store_allow_publication,
							 false,
							 PGC_SUSET, 0,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("store.allow_row_security_gap",
							 "Accepts that a role can read statistics or files of the store.",
							 "Set it with ALTER ROLE. It ends the health warning, and grants nothing.",
							 &allow_row_security_gap,
							 false,
							 PGC_SUSET, GUC_DISALLOW_IN_FILE,
							 NULL, NULL, NULL);
	DefineCustomRealVariable("store.notify_queue_limit",
							 "Notification queue usage at which the store pauses notifications.",
							 "Notifications resume when slow listeners catch up.",
							 &store_notify_queue_limit,
							 0.5, 0, 1,
							 PGC_SIGHUP, 0,
							 NULL, NULL, NULL);
	DefineCustomEnumVariable("store.read_consistency",
							 "Consistency level of the read functions.",
							 NULL,
							 &store_read_consistency,
							 READ_LINEARIZABLE, read_consistency_options,
							 PGC_USERSET, 0,
							 NULL, NULL, NULL);
	DefineCustomEnumVariable("store.validation",
							 "Response to unknown fields and wrong types in built-in kinds.",
							 NULL,
							 &store_validation,
							 VALIDATION_IGNORE, validation_options,
							 PGC_USERSET, 0,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("store.client_side_apply",
							 "Makes store.apply() and store.diff() read objects as plain kubectl "
							 "apply does.",
							 "Null removes a field, and list items may repeat a key.",
							 &store_client_side_apply,
							 false,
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

/*-------------------------------------------------------------------------
 *
 * etcd_worker.c
 *	  The etcd worker: runs the program store-etcd beside this server.
 *
 * The endpoint is a process of its own, not a part of this one: what strangers send
 * does not belong into the server's address space, and a crash there must not
 * restart all sessions.  This worker starts it, starts it again when it has ended,
 * and sends it the settings after each reload, through a socket (protocol/etcd_wire.h).
 * Only a change of store.etcd_role restarts it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/endpoint_status.h"
#include "ipc/worker.h"
#include "workers/etcd_program.h"
#include "workers/worker_start.h"

#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/prctl.h>
#endif

#include "base/clock.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "ipc/member_sessions.h"
#include "libpq/pqsignal.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "postmaster/postmaster.h"
#include "protocol/etcd_wire.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/varlena.h"
#include "utils/wait_event.h"

/* Nothing here needs Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/libpq.h"

#define CHECK_MS	500				/* while it has ended, or did so recently */
#define IDLE_MS		10000
#define RESTART_MS	1000
#define REMEMBER_MS	60000			/* how long a crash of it is a problem of this node */
#define STOP_MS		5000			/* it gives its clients a part of this to leave */

static pid_t child = 0;			/* 0: it does not run */
static int	control = -1;		/* socket to the program's standard input */
static uint64 problem_until = 0;	/* end of the report of a crash; 0: there is none */

/* Set the latch, and nothing more: the loop looks. */
static void
on_child_end(SIGNAL_ARGS)
{
	int			saved = errno;

	SetLatch(MyLatch);
	errno = saved;
}

/* Return the folder of this server's socket, or else a name for this machine. */
static char *
own_host(void)
{
	char	   *raw = pstrdup(Unix_socket_directories ? Unix_socket_directories : "");
	List	   *directories;

	if (SplitDirectoriesString(raw, ',', &directories) && directories != NIL)
		return linitial(directories);
	return "localhost";
}

/* Describe this server, as a client on the same machine reaches it. */
static char *
own_conninfo(void)
{
	return psprintf("host=%s port=%d dbname=%s%s%s",
					conninfo_value(own_host()), PostPortNumber, conninfo_value(store_database),
					store_etcd_role[0] != '\0' ? " user=" : "", store_etcd_role[0] != '\0' ?
					conninfo_value(store_etcd_role) : "");
}

/*
 * Return the hosts at which client passwords are checked.  TCP comes first, because the
 * Unix-domain socket often uses peer authentication.
 */
static char *
login_hosts(void)
{
	static const char *const local[] = {"*", "localhost", "0.0.0.0", "::", "127.0.0.1", "::1"};
	List	   *addresses;
	ListCell   *lc;

	if (!SplitGUCList(pstrdup(ListenAddresses), ',', &addresses) || addresses == NIL)
		return own_host();
	foreach(lc, addresses)
	{
		for (int i = 0; i < lengthof(local); i++)
			if (strcmp(lfirst(lc), local[i]) == 0)
				return "localhost";
	}
	return psprintf("%s,%s", (char *) linitial(addresses), own_host());
}

/* Run ssl_passphrase_command: once, or each time if it supports reloading. */
static const char *
key_passphrase(void)
{
	static char passphrase[1024];
	static bool has_run = false;

	if (ssl_passphrase_command[0] != '\0' && (!has_run || ssl_passphrase_command_supports_reload))
	{
		has_run = true;
		(void) store_run_passphrase_command("Enter PEM pass phrase:", false, passphrase,
											sizeof(passphrase));
	}
	return passphrase;
}

static void
add_option(StringInfo packet, const char *name, const char *value)
{
	appendStringInfo(packet, "%s%s", name, value);
	appendStringInfoChar(packet, '\0');
}

/* Send the reloadable options.  Relative paths work: the program runs in the data directory. */
static void
send_options(void)
{
	StringInfoData packet;
	List	   *addresses;
	ListCell   *lc;

	initStringInfo(&packet);
	if (EnableSSL)
	{
		add_option(&packet, "--cert=", ssl_cert_file);
		add_option(&packet, "--key=", ssl_key_file);
		add_option(&packet, "--passphrase=", key_passphrase());
		if (ssl_min_protocol_version >= PG_TLS1_3_VERSION)
			add_option(&packet, "--tls-min-version=", "TLS1.3");
		if (ssl_max_protocol_version != PG_TLS_ANY && ssl_max_protocol_version < PG_TLS1_3_VERSION)
			add_option(&packet, "--tls-max-version=", "TLS1.2");
		add_option(&packet, "--ciphers=", GetConfigOption("ssl_ciphers", false, false));
		if (store_etcd_client_ca[0] != '\0')
			add_option(&packet, "--client-ca=", store_etcd_client_ca);
		if (ssl_crl_file[0] != '\0')
			add_option(&packet, "--crl=", ssl_crl_file);
		if (ssl_crl_dir[0] != '\0')
			add_option(&packet, "--crl-dir=", ssl_crl_dir);
	}
	if (store_etcd_client_cert_auth)
		add_option(&packet, "--client-cert-auth", "");
	if (store_etcd_allowed_origins[0] != '\0')
		add_option(&packet, "--allowed-origins=", store_etcd_allowed_origins);

	/* The program reports a malformed list like any other invalid address. */
	if (!SplitGUCList(pstrdup(store_etcd_listen), ',', &addresses) || addresses == NIL)
		addresses = list_make1(store_etcd_listen);
	foreach(lc, addresses)
		add_option(&packet, "--listen=", lfirst(lc));

	errno = EMSGSIZE;
	if (packet.len > ETCD_CONTROL_PACKET_BYTES ||
		send(control, packet.data, packet.len, MSG_DONTWAIT) < 0)
		ereport(LOG, (errmsg("could not send the configuration to " ETCD_PROGRAM ": %m")));
}

/* Publish the outcome of the program's reloads. */
static void
receive_problems(void)
{
	char		problem[256] = "";

	while (recv(control, problem, sizeof(problem) - 1, MSG_DONTWAIT) > 0)
	{
		if (problem[0] != '\0')
		{
			problem_until = 0;
			status_set_problem(WORKER_ETCD, HEALTH_ETCD_RELOAD_FAILED,
							   psprintf(ETCD_PROGRAM " keeps its previous configuration: %s", problem));
		}
		else if (problem_until == 0)
			status_clear_problem(WORKER_ETCD);
	}
}

static void
start_program(void)
{
	char	   *path = etcd_program_path();
	char	   *args[] = {
		ETCD_PROGRAM, "--conninfo", own_conninfo(), "--login-host", login_hosts(), "--supervised",
		NULL
	};
	int			sockets[2];
	pid_t		parent = getpid();

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) != 0)
		ereport(ERROR, (errmsg("could not create a socket for " ETCD_PROGRAM ": %m")));
	if (control >= 0)
		(void) close(control);
	control = sockets[0];
	send_options();

	/* a signal for the child must not meet the handlers of this process */
	(void) sigprocmask(SIG_SETMASK, &BlockSig, NULL);
	child = fork();
	if (child != 0)
	{
		(void) sigprocmask(SIG_SETMASK, &UnBlockSig, NULL);
		if (child < 0)
		{
			child = 0;
			ereport(LOG, (errmsg("could not fork for " ETCD_PROGRAM ": %m")));
		}
		(void) close(sockets[1]);
		return;
	}

	/* The server's signals, sockets and files are none of its business. */
	for (int i = 1; i < NSIG; i++)
		(void) signal(i, SIG_DFL);
	(void) sigprocmask(SIG_SETMASK, &UnBlockSig, NULL);
#ifdef __linux__
	(void) prctl(PR_SET_PDEATHSIG, SIGKILL);
#endif
	if (getppid() != parent || dup2(sockets[1], STDIN_FILENO) < 0)
		_exit(EXIT_FAILURE);
	for (int fd = 3; fd < 1024; fd++)
		(void) close(fd);
	(void) execv(path, args);
	write_stderr("could not execute \"%s\": %m\n", path);
	_exit(127);
}

/* End the program: in order, or at once if it does not do so in time. */
static void
stop_program(void)
{
	uint64		give_up_at = monotonic_ms() + STOP_MS;

	if (child == 0)
		return;
	(void) kill(child, SIGTERM);
	while (waitpid(child, NULL, WNOHANG) == 0)
	{
		if (monotonic_ms() >= give_up_at)
			(void) kill(child, SIGKILL);
		if (WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_POSTMASTER_DEATH, STOP_MS / 10,
					  PG_WAIT_EXTENSION) & WL_POSTMASTER_DEATH)
			give_up_at = 0;
		ResetLatch(MyLatch);
	}
	child = 0;
}

static void
stop_at_exit(int code, Datum arg)
{
	stop_program();
}

/* Tell whether it has ended.  Says how in the log. */
static bool
has_ended(void)
{
	int			status;

	if (child == 0 || waitpid(child, &status, WNOHANG) != child)
		return child == 0;
	child = 0;
	ereport(LOG, (errmsg(ETCD_PROGRAM " has ended: %s", wait_result_to_str(status)),
				  errdetail("It will be restarted.")));
	status_set_problem(WORKER_ETCD, HEALTH_ETCD_RESTARTED,
					   psprintf(ETCD_PROGRAM ", which serves etcd clients, exited and is "
											 "restarting: %s",
								wait_result_to_str(status)));
	problem_until = monotonic_ms() + REMEMBER_MS;
	return true;
}

static void
reload_settings(void)
{
	char	   *conninfo = own_conninfo();

	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
	if (strcmp(conninfo, own_conninfo()) != 0)
	{
		stop_program();
		endpoint_expect();
	}
	else if (child != 0 && store_etcd_listen[0] != '\0')
		send_options();
}

/* Sleep until the program reports or ends.  The launcher wakes us if the server is stopping. */
static void
await_news(void)
{
	if (child == 0 || problem_until != 0)
	{
		worker_sleep(CHECK_MS);
		return;
	}
	(void) WaitLatchOrSocket(MyLatch,
							 WL_LATCH_SET | WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
							 control, IDLE_MS, PG_WAIT_EXTENSION);
	ResetLatch(MyLatch);
}

void
store_etcd_main(Datum arg)
{
	MemoryContext context;
	uint64		start_at = 0;

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	pqsignal(SIGCHLD, on_child_end);
	BackgroundWorkerUnblockSignals();
	if (!status_register(WORKER_ETCD))
		proc_exit(1);
	before_shmem_exit(stop_at_exit, (Datum) 0);
	context = AllocSetContextCreate(TopMemoryContext, "store etcd worker",
									ALLOCSET_SMALL_SIZES);
	MemoryContextSwitchTo(context);

	endpoint_expect();
	while (store_etcd_listen[0] != '\0' && !server_is_stopping())
	{
		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			reload_settings();
			continue;
		}
		if (has_ended() && monotonic_ms() >= start_at)
		{
			/* not again within a second, whenever it ends */
			start_at = monotonic_ms() + RESTART_MS;
			start_program();
		}
		receive_problems();
		if (problem_until != 0 && monotonic_ms() >= problem_until)
		{
			problem_until = 0;
			status_clear_problem(WORKER_ETCD);
		}
		MemoryContextReset(context);
		await_news();
	}
	status_clear_problem(WORKER_ETCD);
}

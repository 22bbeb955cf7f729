/*-------------------------------------------------------------------------
 *
 * faults.c
 *	  Faults of processes, members, disks and clocks.
 *
 *-------------------------------------------------------------------------
 */
#include "torture.h"
#include "shim.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define REPLACE_LIMIT_MS	300000
#define HOLD_ALL_LIMIT_MS	4000

static pthread_mutex_t held[MAX_NODES] = {
	PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER,
	PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER,
	PTHREAD_MUTEX_INITIALIZER
};
static ShimOrders *orders[MAX_NODES];

bool
node_hold(int node)
{
	return pthread_mutex_trylock(&held[node]) == 0;
}

void
node_release(int node)
{
	pthread_mutex_unlock(&held[node]);
}

/*
 * One may be in the hands of another nemesis for a while; all who want more than
 * one take them in the same order, so there is no deadlock.
 */
bool
node_hold_all(void)
{
	int64_t		limit = now_ms() + HOLD_ALL_LIMIT_MS;
	int			n = 0;

	while (n < check.n_nodes)
	{
		if (node_hold(n))
			n++;
		else if (now_ms() > limit || !wait_in_phase(PHASE_TROUBLE, 20))
			break;
	}
	if (n == check.n_nodes)
		return true;
	while (n-- > 0)
		node_release(n);
	return false;
}

void
node_release_all(void)
{
	for (int n = 0; n < check.n_nodes; n++)
		node_release(n);
}

/* ------------------------------------------------------------------------
 * Postmasters
 * ------------------------------------------------------------------------
 */

/* The postmaster, and with it those of its processes that watch for that. */
static bool
kill_postmaster(int node)
{
	pid_t		postmaster = server_running_pid(node);

	return postmaster != 0 && kill(postmaster, SIGKILL) == 0;
}

bool
fault_kill(int node, Random *random)
{
	int			away_ms = random_int(random, 100, 3000);
	bool		done = false;

	if (!node_hold(node))
		return false;
	if (kill_postmaster(node))
	{
		(void) wait_in_phase(PHASE_TROUBLE, away_ms);
		server_start(node);
		done = true;
	}
	node_release(node);
	return done;
}

bool
fault_kill_leader(int node, Random *random)
{
	node = find_leader();
	return node >= 0 && fault_kill(node, random);
}

static int
stop_processes(pid_t postmaster, pid_t *stopped)
{
	int			count;

	if (postmaster == 0 || kill(postmaster, SIGSTOP) != 0)
		return 0;
	count = server_processes(postmaster, stopped);
	for (int i = 1; i < count; i++)
		(void) kill(stopped[i], SIGSTOP);
	return count;
}

/* To ask who runs takes long, and is over before the first one stops. */
static void
stop_all(pid_t stopped[][MAX_PROCESSES], int *counts)
{
	pid_t		postmasters[MAX_NODES];

	for (int i = 0; i < check.n_nodes; i++)
		postmasters[i] = server_running_pid(i);
	for (int i = 0; i < check.n_nodes; i++)
		counts[i] = stop_processes(postmasters[i], stopped[i]);
}

static void
continue_processes(const pid_t *stopped, int count)
{
	for (int i = count - 1; i >= 0; i--)
		(void) kill(stopped[i], SIGCONT);
}

bool
fault_stop(int node, Random *random)
{
	int			away_ms = random_int(random, 300, 5000);
	pid_t		stopped[MAX_PROCESSES];
	int			count;

	if (!node_hold(node))
		return false;
	count = stop_processes(server_running_pid(node), stopped);
	if (count > 0)
		(void) wait_in_phase(PHASE_TROUBLE, away_ms);
	continue_processes(stopped, count);
	node_release(node);
	return count > 0;
}

bool
fault_stop_all(int node, Random *random)
{
	static pid_t stopped[MAX_NODES][MAX_PROCESSES];
	int			away_ms = random_int(random, 300, 4000);
	int			counts[MAX_NODES];

	(void) node;
	if (!node_hold_all())
		return false;
	stop_all(stopped, counts);
	(void) wait_in_phase(PHASE_TROUBLE, away_ms);
	for (int i = 0; i < check.n_nodes; i++)
		continue_processes(stopped[i], counts[i]);
	node_release_all();
	return true;
}

/*
 * All processes at once, before any can write what it has not written: what was
 * acknowledged, and is on no disk, is gone.
 */
bool
fault_kill_all(int node, Random *random)
{
	static pid_t stopped[MAX_NODES][MAX_PROCESSES];
	int			away_ms = random_int(random, 0, 1000);
	int			counts[MAX_NODES];

	(void) node;
	if (!node_hold_all())
		return false;
	stop_all(stopped, counts);
	for (int i = 0; i < check.n_nodes; i++)
		for (int p = 0; p < counts[i]; p++)
			(void) kill(stopped[i][p], SIGKILL);
	(void) wait_in_phase(PHASE_TROUBLE, away_ms);
	for (int i = 0; i < check.n_nodes; i++)
		if (counts[i] > 0)
			server_start(i);
	node_release_all();
	return true;
}

bool
fault_restart(int node, Random *random)
{
	const char *mode = random_one_in(random, 2) ? "fast" : "immediate";

	if (!node_hold(node))
		return false;
	server_restart(node, mode);
	node_release(node);
	return true;
}

/* ------------------------------------------------------------------------
 * Workers
 * ------------------------------------------------------------------------
 */

static bool
signal_worker(int node, const char *type, int sig)
{
	pid_t		worker = worker_pid(node, type);

	return worker > 1 && kill(worker, sig) == 0;
}

/* The one that leads half of the time: that is where it hurts. */
static bool
stop_worker(int node, const char *type, Random *random)
{
	int			away_ms = random_int(random, 500, 4000);
	int			leader = random_one_in(random, 2) ? find_leader() : -1;
	pid_t		worker = worker_pid(leader >= 0 ? leader : node, type);

	if (worker <= 1 || kill(worker, SIGSTOP) != 0)
		return false;
	(void) wait_in_phase(PHASE_TROUBLE, away_ms);
	(void) kill(worker, SIGCONT);
	return true;
}

bool
fault_stop_raft(int node, Random *random)
{
	return stop_worker(node, "raft", random);
}

bool
fault_stop_apply(int node, Random *random)
{
	return stop_worker(node, "apply", random);
}

bool
fault_crash_raft(int node, Random *random)
{
	(void) random;
	return signal_worker(node, "raft", SIGKILL);
}

bool
fault_crash_apply(int node, Random *random)
{
	(void) random;
	return signal_worker(node, "apply", SIGKILL);
}

/*
 * As an error would.  Half of the time it is held up before, so that much waits
 * for it when it ends.
 */
static bool
end_worker(int node, const char *type, Random *random)
{
	pid_t		worker = worker_pid(node, type);
	bool		ended;

	if (worker <= 1)
		return false;
	if (random_one_in(random, 2) && kill(worker, SIGSTOP) == 0)
		(void) wait_in_phase(PHASE_TROUBLE, random_int(random, 50, 500));
	ended = kill(worker, SIGTERM) == 0;
	(void) kill(worker, SIGCONT);
	return ended;
}

bool
fault_end_raft(int node, Random *random)
{
	return end_worker(node, "raft", random);
}

bool
fault_end_apply(int node, Random *random)
{
	return end_worker(node, "apply", random);
}

/* ------------------------------------------------------------------------
 * Members
 * ------------------------------------------------------------------------
 */

bool
fault_transfer(int node, Random *random)
{
	int			leader = find_leader();

	(void) random;
	(void) node;
	return leader >= 0 && ask(leader, "SELECT 1 FROM store.transfer_leadership()") == 1;
}

bool
fault_reload(int node, Random *random)
{
	(void) random;
	return ask(node, "SELECT pg_reload_conf()::integer") == 1;
}

/* Exchange the server's certificate and key with the spare pair, and sometimes reload. */
bool
fault_rotate_certificate(int node, Random *random)
{
	int			directory = open(check.nodes[node].folder, O_RDONLY | O_CLOEXEC);
	bool		done = renameat2(directory, "server.pem", directory, "spare.pem",
								 RENAME_EXCHANGE) == 0;

	close(directory);
	return done && (random_one_in(random, 2) || fault_reload(node, random));
}

/* Say a statement to a node, patiently; the answer is a number, 0 for none. */
static int64_t
tell(int node, const char *sql)
{
	Client		client = {.name = "nemesis"};
	int64_t		number = client_ask(&client, node, 60000, sql);

	client_close(&client);
	return number;
}

/* Tell whether a node is in this state of store.member_state(), under a new member ID. */
static bool
has_returned(int node, int64_t former_id, const char *state)
{
	char		sql[200];

	snprintf(sql, sizeof(sql),
			 "SELECT 1 FROM store.member_state() WHERE node_id > %lld AND state = '%s'",
			 (long long) former_id, state);
	return tell(node, sql) == 1;
}

/*
 * Take a member out, make its store anew, and let it join.  What was begun is
 * gone through with, or else clients would meet half a node.
 */
static bool
replace(int node, const char *name, int helper, const char *address)
{
	int64_t		limit = now_ms() + REPLACE_LIMIT_MS;
	int64_t		id = tell(node, "SELECT node_id FROM store.status");
	char		remove_sql[200];
	char		join_sql[400];

	if (id <= 0)
		return false;
	snprintf(remove_sql, sizeof(remove_sql),
			 "SELECT 1 FROM (SELECT store.remove_member('%s')) r", name);
	snprintf(join_sql, sizeof(join_sql),
			 "SELECT 1 FROM (SELECT set_config('store.request_timeout', '40s', false)) s,"
			 " LATERAL (SELECT store.rejoin('%s')) j", address);

	/* If this fails, store.rejoin() removes the member. */
	(void) tell(helper, remove_sql);
	while (now_ms() < limit)
	{
		/* A call that has timed out may have joined, and another would start from the beginning. */
		bool		is_joining = has_returned(node, id, "joining");

		if (has_returned(node, id, "active") || (!is_joining && tell(node, join_sql) == 1))
			return true;
		usleep(200 * 1000);
	}
	violation("%s could not be replaced", name);
	return false;
}

static void
ask_text(int node, const char *sql, char *text, size_t size)
{
	Client		client = {.name = "nemesis"};
	Answer		answer = {.ending = ENDED_LOST};

	text[0] = '\0';
	if (client_connect(&client, node))
		answer = client_query(&client, 2000, sql, 0, NULL);
	if (answer.ending == ENDED_WELL && PQntuples(answer.result) == 1)
		snprintf(text, size, "%s", PQgetvalue(answer.result, 0, 0));
	PQclear(answer.result);
	client_close(&client);
}

bool
fault_replace(int node, Random *random)
{
	int			helper = (node + random_int(random, 1, check.n_nodes - 1)) % check.n_nodes;
	char		name[64];
	char		address[256];
	bool		done = false;

	if (check.n_nodes < 3 || !node_hold(node))
		return false;
	ask_text(node, "SELECT name FROM store.status", name, sizeof(name));
	ask_text(helper, "SELECT m.conninfo FROM store.members m, store.status s"
			 " WHERE m.name = s.name", address, sizeof(address));
	if (name[0] != '\0' && address[0] != '\0')
	{
		node_close(node);
		/* no session may outlive what its node was */
		(void) tell(node, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
					" WHERE application_name ~ '^(client|watcher)'");
		done = replace(node, name, helper, address);
		node_open(node);
	}
	node_release(node);
	return done;
}

/* ------------------------------------------------------------------------
 * Disks and clocks
 * ------------------------------------------------------------------------
 */

void
shim_open(void)
{
	for (int node = 0; node < check.n_nodes; node++)
	{
		char		path[1200];
		int			fd;
		void	   *map;

		snprintf(path, sizeof(path), "%s/" SHIM_FILE, check.nodes[node].folder);
		fd = open(path, O_RDWR | O_CLOEXEC);
		if (fd < 0)
			return;
		map = mmap(NULL, sizeof(ShimOrders), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
		close(fd);
		if (map == MAP_FAILED)
			return;
		orders[node] = map;
	}
	torture.has_shim = true;
}

void
shim_heal(void)
{
	for (int node = 0; node < check.n_nodes; node++)
		if (orders[node] != NULL)
			*orders[node] = (ShimOrders) {0};
}

bool
fault_slow_disk(int node, Random *random)
{
	int			leader = random_one_in(random, 2) ? find_leader() : -1;

	if (leader >= 0)
		node = leader;
	orders[node]->sync_delay_ms = random_int(random, 10, 700);
	(void) wait_in_phase(PHASE_TROUBLE, random_int(random, 500, 6000));
	orders[node]->sync_delay_ms = 0;
	return true;
}

/* Start a server that crashed and could not come up again by itself. */
static void
bring_back(int node)
{
	if (ask(node, "SELECT 1") != 1)
		server_start(node);
}

/* A server whose WAL cannot be written or flushed panics. */
static bool
spoil_disk(int node, volatile int32_t *order, Random *random)
{
	int			away_ms = random_int(random, 200, 4000);

	if (!node_hold(node))
		return false;
	*order = 1;
	(void) wait_in_phase(PHASE_TROUBLE, away_ms);
	*order = 0;

	/* PostgreSQL 18 can hang if its startup process panics during a crash restart. */
	if (ask(node, "SELECT 1") != 1)
		server_restart(node, "immediate");
	node_release(node);
	return true;
}

bool
fault_broken_disk(int node, Random *random)
{
	return spoil_disk(node, &orders[node]->sync_fails, random);
}

bool
fault_full_disk(int node, Random *random)
{
	return spoil_disk(node, &orders[node]->disk_is_full, random);
}

bool
fault_clock(int node, Random *random)
{
	static const int seconds[] = {1, 10, 120, 3600, 86400, 31536000};
	int64_t		step = seconds[random_int(random, 0, 5)];
	const char *assertions = getenv("TORTURE_ASSERTIONS");

	/* PostgreSQL's checkpointer fails an assertion if the clock goes back by more than 24 days. */
	if (assertions != NULL && strcmp(assertions, "on") == 0 && step > 10 * 86400)
		step = 10 * 86400;
	orders[node]->clock_step_us = (random_one_in(random, 2) ? step : -step) * 1000000;
	(void) wait_in_phase(PHASE_TROUBLE, random_int(random, 500, 8000));
	orders[node]->clock_step_us = 0;
	return true;
}

/* ------------------------------------------------------------------------
 * Shared memory
 * ------------------------------------------------------------------------
 */

#define N_LARGE		16

/*
 * Let sessions whose answers take 20 MB all be answered at once.  Half of the time the
 * shim leaves them no room.
 */
static bool
give_large_answers(int node, Random *random)
{
	static const char make[] = "SELECT 1 + count(op) FROM"
		" (SELECT n FROM generate_series(1, 16) n WHERE NOT EXISTS"
		" (SELECT FROM store.resources WHERE kind = 'Large' AND name = 'n' || n) OFFSET 0) missing,"
		" store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Large',"
		" 'metadata', jsonb_build_object('name', 'n' || n), 'data', repeat('x', 1300000)))";
	static Client clients[N_LARGE];
	int			count = random_int(random, 1, 1000000);
	bool		full = torture.has_shim && random_one_in(random, 2);
	pid_t		worker;

	if (tell(node, make) == 0)
		return false;
	worker = worker_pid(node, "apply");
	if (worker <= 1 || kill(worker, SIGSTOP) != 0)
		return false;
	for (int i = 0; i < N_LARGE; i++)
	{
		char		sql[200];

		snprintf(clients[i].name, sizeof(clients[i].name), "large %d", i + 1);
		snprintf(sql, sizeof(sql), "SELECT length(object::text) FROM"
				 " store.patch('Large', 'n%d', '{\"count\": %d}', NULL, 'v1')", i + 1, count);
		if (client_connect(&clients[i], node))
			(void) PQsendQuery(clients[i].conn, sql);
	}
	if (full)
		orders[node]->shm_is_full = 1;
	(void) wait_in_phase(PHASE_TROUBLE, 300);
	(void) kill(worker, SIGCONT);
	(void) wait_in_phase(PHASE_TROUBLE, random_int(random, 1000, 3000));
	if (full)
		orders[node]->shm_is_full = 0;
	for (int i = 0; i < N_LARGE; i++)
		client_close(&clients[i]);
	return true;
}

/* A node that is about to join again must stay empty, so it is held. */
bool
fault_large_answers(int node, Random *random)
{
	bool		done;

	if (!node_hold(node))
		return false;
	done = give_large_answers(node, random);
	bring_back(node);			/* one that crashed meanwhile found no shared memory */
	node_release(node);
	return done;
}

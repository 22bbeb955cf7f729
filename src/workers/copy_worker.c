/*-------------------------------------------------------------------------
 *
 * copy_worker.c
 *	  The copy worker: brings this node up to date by a copy.
 *
 * The launcher starts it when the leader has told the raft worker that the log
 * this node needs is gone.  It makes one attempt:
 *
 * 1. It asks a member, over libpq, for resources and events as of one index.
 * 2. In one transaction it replaces the rows of the tables by those that arrive,
 *	  and the applied position.  From its beginning the apply worker is locked out,
 *	  but this node goes on voting, and its sessions go on reading.
 * 3. In the same transaction, and for as short as possible, it replaces the
 *	  log.  For that the raft worker has to lend it, which it does if the copy
 *	  is (still) ahead of everything it knows to be committed; meanwhile it
 *	  waits.  Term and vote are left as they are.  If such a copy lacks entries that this
 *	  node has applied (lineage.h), the raft worker detaches the node instead.
 *
 * The commit is what counts: a crash before it leaves the old state with the
 * old log, a crash after it the new state with an empty log behind it.  It
 * begins a new epoch, so that every worker starts anew from the tables.
 *
 * Trouble ends the worker.  The launcher starts the next attempt, which begins
 * from the beginning, at the next member.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/access_worker.h"
#include "workers/worker_start.h"

#include "access/xact.h"
#include "base/clock.h"
#include "base/compat.h"
#include "fmgr.h"
#include "ipc/worker.h"
#include "state/log/lineage.h"
#include "state/log/log_store.h"
#include "state/snapshot/state_copy.h"
#include "miscadmin.h"
#include "transport/peer_query.h"
#include "ipc/copy_status.h"
#include "ipc/logins.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/uuid.h"

/* Longest silence of the other side that is not taken for its end. */
#define PATIENCE_MS		60000

/* Values travel as they are stored, if this server can decompress whatever the sender has. */
#ifdef USE_LZ4
#define PACKS_VALUES	true
#else
#define PACKS_VALUES	false
#endif

/* Between two updates of the progress. */
#define PROGRESS_ROWS	256

static struct
{
	CopyReceived progress;
	PeerSession *session;
	uint64		wanted_index;	/* what the leader told this node to reach */

	/* the copy */
	AppliedPosition state;
	uint64		term;
	bytea	   *membership;

	/* the COPY stream being read */
	const char *data;
	int			length;			/* of data; -1: it has ended */
	int			position;
	uint64	   *rows_done;		/* in progress */
	uint64		rows_before;	/* of that, from earlier parts */
	uint64		rows_sent;		/* as the other side says at the end */
}			worker;

static void
enter(CopyPhase phase)
{
	Assert(phase >= worker.progress.phase);
	worker.progress.phase = phase;
	copy_set_received(&worker.progress);
}

/* ------------------------------------------------------------------------
 * Pulling
 * ------------------------------------------------------------------------
 */

/* Choose whom to ask: the leader, and after a failure the other members in turn. */
static const Member *
choose_peer(const NodeStatus *node, const CopyRequest *request)
{
	const Member *others[RAFT_MAX_MEMBERS];
	uint32		n = 0;

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const Member *member = &node->members[i].member;

		if (member->id == node->node_id)
			continue;
		others[n++] = member;
		if (member->id == request->leader)
		{
			others[n - 1] = others[0];
			others[0] = member;
		}
	}
	if (n == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node knows of no other member")));
	return others[request->n_failures % n];
}

static uint64
number(PeerRows *rows, int column)
{
	return strtou64(peer_text(rows, column), NULL, 10);
}

/* Begin the transaction over there, and learn what it has to offer. */
static void
begin_copy(const NodeStatus *node, const CopyRequest *request)
{
	const char *params[3];
	PeerRows   *rows;

	params[0] = DatumGetCString(DirectFunctionCall1(uuid_out,
													UUIDPGetDatum(&node->cluster_id)));
	params[1] = psprintf(UINT64_FORMAT, node->node_id);
	params[2] = psprintf(UINT64_FORMAT, request->at_least);

	(void) peer_query(worker.session,
					  "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", 0, NULL);
	/* The indexes have the order already. */
	(void) peer_query(worker.session, "SET LOCAL enable_sort = off", 0, NULL);
	rows = peer_query(worker.session,
					  "SELECT format, index, term, floor, membership, resources, events,"
					  " chain, digest, key_revision, key_floor"
					  " FROM store_internal.raft_copy($1, $2, $3)", 3, params);
	if (rows->n_rows != 1)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("the peer did not send a Raft snapshot header")));
	if (number(rows, 0) > COPY_FORMAT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the Raft snapshot has format %s, but this server supports format %d",
						peer_text(rows, 0), COPY_FORMAT),
				 errhint("Upgrade the extension's library and restart the server.")));
	worker.state.index = number(rows, 1);
	worker.term = number(rows, 2);
	worker.state.floor = number(rows, 3);
	worker.membership =
		DatumGetByteaP(DirectFunctionCall1(byteain, CStringGetDatum(peer_text(rows, 4))));
	worker.progress.index = worker.state.index;
	worker.progress.resources_total = number(rows, 5);
	worker.progress.events_total = number(rows, 6);
	worker.state.chain = (uint64) strtoi64(peer_text(rows, 7), NULL, 10);
	worker.state.digest = (uint64) strtoi64(peer_text(rows, 8), NULL, 10);
	worker.state.key_revision = number(rows, 9);
	worker.state.key_floor = number(rows, 10);
}

static void
check_membership(void)
{
	Membership *membership = palloc(sizeof(Membership));
	const char *problem = membership_decode(VARDATA(worker.membership),
											VARSIZE(worker.membership) - VARHDRSZ,
											membership);

	if (problem != NULL || membership->n_members == 0)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("the membership in the Raft snapshot is malformed: %s",
						problem ? problem : "it is empty")));
	pfree(membership);
}

/* Exit without installing the copy.  The leader asks again if this node falls behind. */
pg_noreturn static void
discard_copy(void)
{
	ereport(LOG,
			(errmsg("the Raft snapshot at index " UINT64_FORMAT " is no longer needed",
					worker.state.index)));
	copy_fulfilled();
	proc_exit(0);
}

/* Read more of the stream: a message of COPY is a row, about. */
static void
read_more(void)
{
	worker_check();

	/* The log has caught up, and our lock keeps the apply worker from following it. */
	if (pg_atomic_read_u64(&progress->commit_index) >= worker.wanted_index)
		discard_copy();
	worker.length = peer_copy_read(worker.session, &worker.data, &worker.rows_sent);
	worker.position = 0;
	if (worker.length < 0)
		return;
	worker.progress.bytes_done += worker.length;
	if (++*worker.rows_done % PROGRESS_ROWS == 0)
		copy_set_received(&worker.progress);
}

/* Feed COPY's parser; returns at least minread bytes, unless the stream ends. */
static int
feed_copy(void *to, int minread, int maxread)
{
	int			n = 0;

	Assert(minread <= maxread && (worker.length < 0 || worker.position <= worker.length));
	while (n < minread && worker.length >= 0)
	{
		int			available = worker.length - worker.position;

		if (available == 0)
		{
			read_more();
			continue;
		}
		available = Min(available, maxread - n);
		memcpy((char *) to + n, worker.data + worker.position, available);
		worker.position += available;
		n += available;
	}
	return n;
}

static void
check_rows(uint64 n_came, uint64 n_sent, const char *whose)
{
	if (n_came != n_sent)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("received Raft snapshot is incomplete"),
				 errdetail(UINT64_FORMAT " rows of %s were received instead of " UINT64_FORMAT ".",
						   n_came, whose, n_sent)));
}

static void
begin_part(StatePart part)
{
	bool		is_history = part >= STATE_EVENTS;

	enter(is_history ? COPY_COPYING_EVENTS : COPY_COPYING_RESOURCES);
	worker.rows_done = is_history ? &worker.progress.events_done : &worker.progress.resources_done;
	worker.rows_before = *worker.rows_done;
	worker.length = worker.position = 0;
	peer_copy_begin(worker.session, state_copy_query(part, PACKS_VALUES));
}

static void
end_part(StatePart part, uint64 n_rows)
{
	while (worker.length >= 0)
		read_more();
	check_rows(n_rows, worker.rows_sent, "a table");

	/* The sender's totals leave out the cluster data. */
	*worker.rows_done = worker.rows_before + (part == STATE_CLUSTER_DATA ? 0 : n_rows);
	copy_set_received(&worker.progress);
}

static void
connect_to_sender(const NodeStatus *node, const CopyRequest *request, const Member *peer)
{
	enter(COPY_CONNECTING);
	worker_begin("emptying the staging tables");
	state_copy_clear();
	worker_commit();

	worker.session = peer_open(peer->conninfo, PATIENCE_MS, "copy to");
	begin_copy(node, request);
	check_membership();
}

static void
receive_state(void)
{
	StateSource source = {begin_part, feed_copy, end_part, PACKS_VALUES};

	Assert(IsTransactionState() && worker.progress.phase == COPY_REPLACING_STATE);
	state_copy_install(&worker.state, &source);
	check_rows(worker.progress.resources_done, worker.progress.resources_total, "all tables");
	check_rows(worker.progress.events_done, worker.progress.events_total, "the history");

	/* The session stays: while it is there, they keep the log that follows. */
	(void) peer_query(worker.session, "COMMIT", 0, NULL);
}

/* ------------------------------------------------------------------------
 * Installing
 * ------------------------------------------------------------------------
 */

/* Borrow the log.  Returns false if the copy is of no use any more. */
static bool
borrow_log(bool is_fork)
{
	CopyLoan loan;

	Assert(IsTransactionState() && worker.progress.phase == COPY_REPLACING_LOG);
	copy_ask_loan(worker.state.index, worker.term, is_fork);
	status_wake(WORKER_RAFT);
	while ((loan = copy_loan(NULL, NULL)) == COPY_LOAN_ASKED)
	{
		/* A raft worker that is just starting looks by itself. */
		worker_sleep(-1);
		worker_check();
	}

	/*
	 * The lender may live in an epoch that we do not.  From here on
	 * no process can begin another one: our locks are in the way.
	 */
	worker_check();
	return loan == COPY_LOAN_GRANTED;
}

static void
install(void)
{
	TermSpan	own;
	bool		had_roles;

	enter(COPY_REPLACING_STATE);
	worker_begin("replacing the state by the copy");
	state_copy_lock();
	worker_check();
	own = lineage_newest(state_machine_position(SnapshotSelf).index);
	had_roles = access_worker_has_work();
	receive_state();

	enter(COPY_REPLACING_LOG);
	if (!borrow_log(lineage_excludes(own)))
		discard_copy();
	Assert(copy_loan(NULL, NULL) == COPY_LOAN_GRANTED);
	log_store_replace(worker.state.index, worker.term, VARDATA(worker.membership),
					  VARSIZE(worker.membership) - VARHDRSZ);
	epoch_begin_at_commit();

	/* Before the raft worker goes on, and hears the leader ask once more. */
	copy_fulfilled();
	worker_commit();

	/* The apply worker asks for this only if the new state has any. */
	if (had_roles)
		(void) access_worker_request(ALL_ROLES);
}

/* ------------------------------------------------------------------------
 * The attempt
 * ------------------------------------------------------------------------
 */

static void
leave(int code, Datum arg)
{
	CopyReceived nothing = {.phase = COPY_IDLE};

	copy_set_received(&nothing);
	copy_end_loan();
	status_wake(WORKER_RAFT);
}

static void
report_failure(const char *peer)
{
	ErrorData  *error = CopyErrorData();
	char		problem[256];

	snprintf(problem, sizeof(problem), "could not fetch a Raft snapshot from \"%s\", retrying: "
									   "%s%s%s",
			 peer, error->message, error->detail ? ": " : "",
			 error->detail ? error->detail : "");
	status_set_problem(WORKER_COPY, HEALTH_SNAPSHOT_FAILED, problem);
	copy_failed(monotonic_ms());
}

static void
attempt(const NodeStatus *node, const CopyRequest *request)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		const Member *peer = choose_peer(node, request);

		strlcpy(worker.progress.peer, peer->name, sizeof(worker.progress.peer));
		ereport(LOG,
				(errmsg("fetching a Raft snapshot from member \"%s\"", peer->name),
				 errdetail("The log entries that this node needs have been compacted.")));
		connect_to_sender(node, request, peer);
		install();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		report_failure(worker.progress.peer);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

void
store_copy_main(Datum arg)
{
	NodeStatus *node;
	CopyRequest request;
	uint64		delay_ms;

	worker_start(WORKER_COPY, "local");
#ifdef USE_LZ4
	/* For columns without a method of their own; pglz would take most of the time. */
	SetConfigOption("default_toast_compression", "lz4", PGC_SUSET, PGC_S_OVERRIDE);
#endif

	/* A new server has no WAL files to recycle, and those that we create are filled at once. */
	SetConfigOption("wal_init_zero", "off", PGC_SUSET, PGC_S_OVERRIDE);
	before_shmem_exit(leave, (Datum) 0);
	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, "store copy worker",
												ALLOCSET_DEFAULT_SIZES));
	worker.progress.pid = MyProcPid;
	worker.progress.started_at = GetCurrentTimestamp();
	enter(COPY_CONNECTING);

	node = palloc0(sizeof(NodeStatus));
	status_read(node);
	if (!node->running ||
		!copy_is_wanted(&request, monotonic_ms(),
						COPY_REQUEST_BEATS * store_heartbeat_interval, &delay_ms))
		proc_exit(0);

	worker.wanted_index = request.at_least;
	attempt(node, &request);
	status_clear_problem(WORKER_COPY);
	ereport(LOG,
			(errmsg("installed a Raft snapshot at index " UINT64_FORMAT,
					worker.state.index),
			 errdetail(UINT64_FORMAT " resources and " UINT64_FORMAT " events came from member \"%s\".",
					   worker.progress.resources_done, worker.progress.events_done,
					   worker.progress.peer)));
	peer_close(worker.session);
	proc_exit(0);
}

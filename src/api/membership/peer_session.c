/*-------------------------------------------------------------------------
 *
 * peer_session.c
 *	  Sessions of other members, and what they say.
 *
 * store_internal.raft_stream() hands the session's socket to the raft worker, which then
 * reads messages there (peer_receiver.c).  An encrypted connection cannot be handed over, so
 * its session reads the same stream and queues the messages.  store_internal.raft_receive()
 * takes a single message.
 *
 * What is refused is counted by reason (store.stat_refused), and mentioned in
 * the server log now and then: who floods us with it must not fill the disk.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include <sys/socket.h>

#include "access/detoast.h"
#include "access/xact.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/freed_memory.h"
#include "transport/socket_passing.h"
#include "ipc/callers.h"
#include "ipc/raft_queue.h"
#include "consensus/message_check.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "protocol/peer_message.h"
#include "state/access/row_policy.h"
#include "membership/reserved_connections.h"
#include "ipc/node_status.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/backend_status.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/portal.h"
#include "utils/wait_event.h"

/* All we want is the socket; a Port looks the same without Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/libpq.h"
#include "libpq/pqformat.h"

/* How long a relayed stream may outlast the privileges of its role. */
#define RECHECK_MS	1000

STORE_FUNCTION(store_raft_receive);
STORE_FUNCTION(store_raft_stream);

/*
 * Refuse a session in another database than the store's, which it would keep
 * from being renamed or moved.
 */
static void
check_database(void)
{
	if (!settings_in_store_database())
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server's store is in another database")));
}

pg_noreturn static void
end_as_inactive(void)
{
	ereport(FATAL,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node is not an active member of any cluster")));
}

/* Raise a refusal without logging the statement, which has the message in it. */
pg_noreturn static void
refuse_message(const Refusal *refusal)
{
	int			log_level = MY_LOG_MIN_MESSAGES;

	if (refusal->reason == STAT_REFUSED_FOREIGN)
		check_database();

	/* The error is the sender's, and routine while this node joins. */
	if (stats_count_refusal(refusal->reason))
		ereport(LOG,
				(errcode(refusal->sqlstate),
				 errmsg("refused a message: %s", refusal->message),
				 refusal->hint != NULL ? errhint("%s", refusal->hint) : 0,
				 errhidestmt(true)));
	MY_LOG_MIN_MESSAGES = PANIC;
	ereport(ERROR,
			(MY_LOG_MIN_MESSAGES = log_level,
			 errcode(refusal->sqlstate),
			 errmsg_internal("%s", refusal->message),
			 refusal->hint != NULL ? errhint("%s", refusal->hint) : 0,
			 errhidestmt(true)));
}

/*
 * Tell whether a message can wait for the leader's next heartbeat.  A reply that the leader
 * waits for answers a message that was sent after the flag was cleared.
 */
static bool
can_wait(const char *data, Size length)
{
	Message		message;

	return pg_atomic_read_u32(&progress->leader_is_quiet) &&
		message_decode_header(data, length, &message.header) == NULL &&
		message.header.kind == MESSAGE_RAFT && message_decode(data, length, &message) == NULL &&
		message.raft.type == RAFT_MSG_APPEND_REPLY && message.raft.accepted;
}

/*
 * Give a message to the raft worker.  Waiting for space slows the sender down, whereas a lost
 * APPEND makes all that follow it useless.  Do not wait again for a worker that stands still.
 */
static void
hand_on(const char *data, Size length)
{
	static bool was_taken = true;

	was_taken = raft_queue_put_by(monotonic_ms() + (was_taken ? store_election_timeout : 0),
								  QUEUED_MESSAGE, NULL, data, length, can_wait(data, length));
}

Datum
store_raft_receive(PG_FUNCTION_ARGS)
{
	Size		length = toast_raw_datum_size(PG_GETARG_DATUM(0)) - VARHDRSZ;
	Refusal		refusal;
	char	   *data;

	policy_check_peer();
	callers_note_call();
	if (!message_check_length(length, &refusal))
		refuse_message(&refusal);

	/* Payloads want to be aligned, and a varlena's are not. */
	data = palloc(length);
	memcpy(data, VARDATA_ANY(PG_GETARG_BYTEA_PP(0)), length);
	if (!message_check(data, &length, store_peer_member, &refusal))
		refuse_message(&refusal);

	reserved_connections_add_role(GetUserId());
	hand_on(data, length);
	pfree(data);
	PG_RETURN_VOID();
}

/*
 * Close the connection at the session's end, which the raft worker's copy of
 * the socket would keep open.
 */
static void
hang_up(int code, Datum arg)
{
	(void) shutdown(MyProcPort->sock, SHUT_RDWR);
}

static bool
is_encrypted(void)
{
	return MyBEEntry->st_ssl || (MyBEEntry->st_gss && MyBEEntry->st_gssstatus->gss_enc);
}

/* Wait for the next packet and return its type.  A blocking read would ignore most interrupts. */
static int
await_packet(void)
{
	for (;;)
	{
		unsigned char type;
		WaitEvent	event;
		int			n;

		CHECK_FOR_INTERRUPTS();
		pq_startmsgread();
		n = pq_getbyte_if_available(&type);
		if (n != 0)
			return n == EOF ? EOF : type;
		pq_endmsgread();
		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
		n = WaitEventSetWait(FeBeWaitSet, RECHECK_MS, &event, 1, WAIT_EVENT_CLIENT_READ);

		/* A member that sends nothing would count this node as a reachable voter forever. */
		if (n == 0 && !status_is_active())
			end_as_inactive();
		if (n > 0 && (event.events & WL_POSTMASTER_DEATH))
			return EOF;
		ResetLatch(MyLatch);
	}
}

/* Read the next CopyData packet, or end the session.  Returns NULL if it is too long. */
static char *
read_packet(Size *length, Refusal *refusal)
{
	uint32		header;
	char	   *data;

	if (await_packet() != 'd' || pq_getbytes((char *) &header, sizeof(header)) == EOF)
		proc_exit(0);
	*length = (uint32) (pg_ntoh32(header) - sizeof(header));
	if (!message_check_length(*length, refusal))
		return NULL;
	data = palloc(*length);
	if (pq_getbytes(data, *length) == EOF)
		proc_exit(0);
	pq_endmsgread();
	return data;
}

static void
send_packet(char type, const void *data, Size length)
{
	if (pq_putmessage(type, data, length) != 0 || pq_flush() != 0)
		proc_exit(0);
}

/* Queue the messages of a stream until one is refused.  Called outside any transaction. */
static void
relay_stream(Refusal *refusal)
{
	MemoryContext context = AllocSetContextCreate(PortalContext, "store peer message",
												  ALLOCSET_DEFAULT_SIZES);
	static const char no_columns[3] = {0};
	uint64		checked_ms = monotonic_ms();
	uint32		n_taken = 0;
	Size		length;
	char	   *data;

	keep_freed_memory();
	send_packet('W', no_columns, sizeof(no_columns));
	MemoryContextSwitchTo(context);
	while ((data = read_packet(&length, refusal)) != NULL)
	{
		if (monotonic_ms() - checked_ms >= RECHECK_MS)
		{
			SetCurrentStatementStartTimestamp();
			StartTransactionCommand();
			policy_check_peer();
			CommitTransactionCommand();
			MemoryContextSwitchTo(context);
			checked_ms = monotonic_ms();
		}
		if (length == 1)
		{
			/* The sender asks how many messages have arrived. */
			n_taken = pg_hton32(n_taken);
			send_packet('d', &n_taken, sizeof(n_taken));
			n_taken = 0;
		}
		else if (message_check(data, &length, store_peer_member, refusal))
		{
			hand_on(data, length);
			n_taken++;
		}
		else
			return;
		MemoryContextReset(context);
	}
}

/*
 * Give the socket away.  The session stays to be seen and ended like any other,
 * without a transaction that would hold up VACUUM, and tells its client only
 * why it ends.
 */
Datum
store_raft_stream(PG_FUNCTION_ARGS)
{
	const CallContext *call = castNode(CallContext, fcinfo->context);

	check_database();
	policy_check_peer();
	callers_note_call();
	reserved_connections_add_role(GetUserId());
	if (status_worker_pid(WORKER_RAFT) == 0 || status_is_detached())
		end_as_inactive();
	if (call->atomic)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this session cannot be handed to the raft worker"),
				 errdetail("It is in a transaction."),
				 errhint("Send each message by store_internal.raft_receive().")));

	ForgetPortalSnapshots();
	CommitTransactionCommand();
	ExitOnAnyError = true;
	if (is_encrypted() || !WaitEventSetCanReportClosed())
	{
		Refusal		refusal;

		relay_stream(&refusal);

		/* The sender acts on the SQLSTATE of an ERROR, but not of a FATAL. */
		StartTransactionCommand();
		ExitOnAnyError = false;
		refuse_message(&refusal);
	}
	on_proc_exit(hang_up, (Datum) 0);
	if (!socket_passing_send(MyProcPort->sock, store_peer_member))
		ereport(FATAL, (errmsg("could not hand a socket to the raft worker: %m")));
	for (;;)
	{
		int			events = WL_LATCH_SET | WL_SOCKET_CLOSED | WL_EXIT_ON_PM_DEATH;

		events = WaitLatchOrSocket(MyLatch, events, MyProcPort->sock, -1, PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if (events & WL_SOCKET_CLOSED)
			proc_exit(0);
	}
}

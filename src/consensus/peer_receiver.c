/*-------------------------------------------------------------------------
 *
 * peer_receiver.c
 *	  Messages that the raft worker reads from the sockets of other members.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/peer_receiver.h"

#include <sys/socket.h>
#include <unistd.h>

#include "ipc/node_status.h"
#include "transport/socket_passing.h"
#include "ipc/raft_queue.h"
#include "consensus/configuration.h"
#include "consensus/message_check.h"
#include "lib/ilist.h"
#include "lib/stringinfo.h"
#include "port/pg_bswap.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

/* Bytes read at once; a larger message gets a buffer of its size. */
#define BUFFER_SIZE		(64 * 1024)

/* Every message of the protocol: a type, and the length of all after that. */
#define HEADER_SIZE		5

typedef struct Peer
{
	dlist_node	node;
	pgsocket	socket;
	uint64		member;			/* who may speak there; 0: any */
	uint32		n_taken;		/* messages, since the last answer */
	Size		begin;			/* of what is not read yet, in buffer */
	Size		end;
	Size		size;
	char	   *buffer;
} Peer;

static struct
{
	MemoryContext context;
	dlist_head	peers;
}			receiver;

static void
close_peer(Peer *peer)
{
	transport_unwatch(this_node.transport, peer->socket);
	(void) shutdown(peer->socket, SHUT_RDWR); /* the session has it, too */
	(void) close(peer->socket);
	ReleaseExternalFD();
	dlist_delete(&peer->node);
	pfree(peer->buffer);
	pfree(peer);
}

/* Send a packet, so short that the socket takes it unless the member does not read at all. */
static bool
send_packet(Peer *peer, char type, const char *data, uint32 length)
{
	StringInfoData bytes;
	uint32		coded = pg_hton32(length + sizeof(uint32));
	bool		sent;

	initStringInfo(&bytes);
	appendStringInfoChar(&bytes, type);
	appendBinaryStringInfo(&bytes, (char *) &coded, sizeof(coded));
	appendBinaryStringInfo(&bytes, data, length);
	sent = send(peer->socket, bytes.data, bytes.len, 0) == bytes.len;
	pfree(bytes.data);
	return sent;
}

/* Send an ErrorResponse: fields of a letter and a string, and a zero. */
static void
send_error(Peer *peer, const char *severity, const char *sqlstate, const char *message,
		   const char *hint)
{
	StringInfoData fields;

	initStringInfo(&fields);
	appendStringInfo(&fields, "S%s%cV%s%cC%s%cM%s%c", severity, '\0', severity, '\0',
					 sqlstate, '\0', message, '\0');
	if (hint != NULL)
		appendStringInfo(&fields, "H%s%c", hint, '\0');
	appendStringInfoChar(&fields, '\0');
	(void) send_packet(peer, 'E', fields.data, fields.len);
	pfree(fields.data);
}

static bool
refuse(Peer *peer, const Refusal *refusal)
{
	if (stats_count_refusal(refusal->reason))
		ereport(LOG,
				(errcode(refusal->sqlstate),
				 errmsg("refused a message: %s", refusal->message),
				 refusal->hint != NULL ? errhint("%s", refusal->hint) : 0));
	send_error(peer, "ERROR", unpack_sql_state(refusal->sqlstate), refusal->message,
			   refusal->hint);
	return false;
}

static bool
answer(Peer *peer)
{
	uint32		n_taken = pg_hton32(peer->n_taken);

	peer->n_taken = 0;
	return send_packet(peer, 'd', (char *) &n_taken, sizeof(n_taken));
}

static bool
take_message(Peer *peer, const char *data, Size length)
{
	Refusal		refusal;
	char	   *message = palloc(length);	/* aligned */
	bool		taken;

	memcpy(message, data, length);
	taken = message_check(message, &length, peer->member, &refusal);
	if (taken)
		(void) raft_queue_put(QUEUED_MESSAGE, NULL, message, length);
	pfree(message);
	peer->n_taken++;
	return taken || refuse(peer, &refusal);
}

/* Make space for a message of this size, and for others if it is short. */
static void
make_room(Peer *peer, Size size)
{
	Size		rest = peer->end - peer->begin;

	Assert(rest <= Max(size, BUFFER_SIZE));
	size = Max(size, BUFFER_SIZE);
	if (size != peer->size)
	{
		char	   *buffer = MemoryContextAlloc(receiver.context, size);

		memcpy(buffer, peer->buffer + peer->begin, rest);
		pfree(peer->buffer);
		peer->buffer = buffer;
		peer->size = size;
	}
	else if (peer->begin > 0)
		memmove(peer->buffer, peer->buffer + peer->begin, rest);
	peer->begin = 0;
	peer->end = rest;
}

/* Take what has come in whole, and make space for the rest.  False if no more will come. */
static bool
take_messages(Peer *peer)
{
	Size		wanted = HEADER_SIZE;

	Assert(peer->begin <= peer->end && peer->end <= peer->size);
	while (peer->end - peer->begin >= HEADER_SIZE)
	{
		const char *bytes = peer->buffer + peer->begin;
		Refusal		refusal;
		uint32		length;

		memcpy(&length, bytes + 1, sizeof(length));
		length = pg_ntoh32(length) - sizeof(length);
		if (bytes[0] != 'd' || length == 0)
			return false;		/* it says goodbye, or nonsense */
		if (!message_check_length(length, &refusal))
			return refuse(peer, &refusal);
		wanted = HEADER_SIZE + length;
		if (peer->end - peer->begin < wanted)
			break;
		if (length == 1 ? !answer(peer) : !take_message(peer, bytes + HEADER_SIZE, length))
			return false;
		peer->begin += wanted;
		wanted = HEADER_SIZE;
	}
	if (peer->begin == peer->end)
		peer->begin = peer->end = 0;
	if (peer->begin + wanted > peer->size || peer->size > Max(wanted, BUFFER_SIZE))
		make_room(peer, wanted);

	/* Without room, recv() would look like the end of the stream. */
	Assert(peer->end < peer->size);
	return true;
}

/* Read from a socket that has something. */
static void
read_socket(void *arg)
{
	Peer	   *peer = (Peer *) arg;
	ssize_t		n = recv(peer->socket, peer->buffer + peer->end,
						 peer->size - peer->end, 0);

	if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
		return;
	peer->end += Max(n, 0);
	if (n <= 0 || !take_messages(peer))
		close_peer(peer);
}

/* Send a CopyBothResponse: text, no columns.  From now on the member may speak. */
static bool
begin_stream(Peer *peer)
{
	static const char format[3] = {0, 0, 0};

	return send_packet(peer, 'W', format, sizeof(format));
}

/* Take the sockets that wait. */
static void
take_peers(void *arg)
{
	uint64		member;
	pgsocket	socket;

	while ((socket = socket_passing_take(&member)) != PGINVALID_SOCKET)
	{
		Peer	   *peer = MemoryContextAllocZero(receiver.context, sizeof(Peer));

		ReserveExternalFD();
		peer->socket = socket;
		peer->member = member;
		peer->size = BUFFER_SIZE;
		peer->buffer = MemoryContextAlloc(receiver.context, peer->size);
		dlist_push_tail(&receiver.peers, &peer->node);
		transport_watch(this_node.transport, socket, read_socket, peer);
		if (!begin_stream(peer))
			close_peer(peer);
	}
}

static void
at_exit(int code, Datum arg)
{
	dlist_iter	iter;

	dlist_foreach(iter, &receiver.peers)
	{
		Peer	   *peer = dlist_container(Peer, node, iter.cur);

		send_error(peer, "FATAL", "57P01", "the raft worker of this node is ending", NULL);
		(void) shutdown(peer->socket, SHUT_RDWR);
	}
}

void
peer_receiver_init(void)
{
	Assert(status_is_worker(WORKER_RAFT) && receiver.context == NULL);
	receiver.context = AllocSetContextCreate(CurrentMemoryContext, "store receiver",
											 ALLOCSET_DEFAULT_SIZES);
	dlist_init(&receiver.peers);
	before_shmem_exit(at_exit, (Datum) 0);
	if (socket_passing_waits_at() != PGINVALID_SOCKET)
		transport_watch(this_node.transport, socket_passing_waits_at(), take_peers, NULL);
}

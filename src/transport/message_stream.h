/*-------------------------------------------------------------------------
 *
 * message_stream.h
 *	  How messages are put on a connection of libpq.
 *
 * store_internal.raft_stream() turns the session into a COPY stream, and a message is a piece
 * of it.  If the peer refuses that call, the session is put in pipeline mode, and a message is
 * one execution of a prepared statement.
 *
 * The connection is non-blocking, and stays the caller's.  What is sent here is on
 * its way when PQflush() says so.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MESSAGE_STREAM_H
#define STORE_MESSAGE_STREAM_H

#include "base/store.h"
#include "libpq-fe.h"

typedef struct MessageStream
{
	PGconn	   *conn;
	bool		open;			/* for messages */
	bool		streaming;
	bool		answered;		/* to be told after n_taken */
	uint32		n_taken;		/* messages, to be told */
} MessageStream;

typedef enum StreamEvent
{
	STREAM_QUIET,					/* nothing more has arrived */
	STREAM_OPEN,					/* messages may be sent */
	STREAM_TAKEN,					/* the oldest message was taken */
	STREAM_SKIPPED,				/* it was not, like one before it */
	STREAM_ANSWERED,				/* the oldest question was answered */
	STREAM_ERROR,					/* the peer says what is wrong */
	STREAM_NONSENSE				/* this is no peer */
} StreamEvent;

/* Begin to open it, once the session is there; false if the connection is lost. */
extern bool message_stream_init(MessageStream *stream, PGconn *conn);

/* Send a message, or ask for an answer to all before; false as above. */
extern bool message_stream_send(MessageStream *stream, const char *data, Size length);
extern bool message_stream_ask(MessageStream *stream);

/*
 * Tell whether it was a stream that has ended.  It does not become one again.  In
 * pipeline mode the peer takes messages after an error, too.
 */
extern bool message_stream_has_ended(const MessageStream *stream);

/*
 * Take what has arrived, one after the other.  *error is set for STREAM_ERROR only, and
 * the caller's to clear.
 */
extern StreamEvent message_stream_next(MessageStream *stream, PGresult **error);

#endif							/* STORE_MESSAGE_STREAM_H */

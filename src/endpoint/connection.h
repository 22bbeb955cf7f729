/*-------------------------------------------------------------------------
 *
 * connection.h
 *	  Connections of clients: sockets, TLS, and which HTTP is spoken on them.
 *
 * A connection hands what arrives to its protocol and sends what the protocol has
 * to say, as fast as the client reads.  Output is made when it can be sent, never
 * stored up; all connections with something to say are served once a turn of the
 * loop, each with a limited piece.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_CONNECTION_H
#define STORE_ETCD_CONNECTION_H

#include <openssl/ssl.h>
#include <sys/socket.h>

#include "endpoint/buffer.h"
#include "endpoint/call.h"
#include "endpoint/loop.h"

typedef struct Connection Connection;

/* Why clients are turned away; counted in the metrics. */
typedef enum Refusal
{
	REFUSED_TOO_MANY,			/* connections: it gave way to another one */
	REFUSED_TLS,				/* no handshake, or no good certificate */
	REFUSED_NOISE,				/* bytes that are no HTTP */
	REFUSED_HEADERS,			/* more of them than a call needs */
	REFUSED_SILENCE,			/* no request in time */
	REFUSED_STALLED,			/* it does not take what it asked for */
	REFUSED_MEMORY,				/* it keeps more than others, and all together too much */
	REFUSAL_COUNT
} Refusal;

/* A version of HTTP. */
typedef struct Protocol
{
	void		(*open) (Connection *connection);

	/* Take bytes from the client; false if they make no sense. */
	bool		(*receive) (Connection *connection, const uint8_t *data, size_t length);

	/* Append bytes for the client until there are about so many; false to close then. */
	bool		(*produce) (Connection *connection, Buffer *to, size_t limit);

	/* A call has something new to say. */
	void		(*wake) (Call *call);

	/* The connection ends soon, or now: then all calls have been ended. */
	void		(*shut_down) (Connection *connection, bool is_last);

	void		(*close) (Connection *connection);
} Protocol;

extern const Protocol http1_protocol;
extern const Protocol http2_protocol;

typedef enum DrainStep
{
	DRAIN_NONE,
	DRAIN_ANNOUNCED,			/* calls in progress can still finish */
	DRAIN_CALLS_ENDED			/* the client can read the last responses */
} DrainStep;

struct Connection
{
	Source		source;
	Connection *previous;		/* of all */
	Connection *next;
	SSL		   *ssl;			/* NULL without TLS */
	bool		is_shaking_hands;
	char	   *role;			/* that its certificate is for; NULL: it has none */
	char	   *role_with_keys; /* the same, and the keys of the certificate (etcd_wire.h) */
	int64_t		opened_at;
	uint8_t		address;		/* a hash of the client's */
	uint8_t		owner;			/* a hash of the credentials that were good; 0: none were yet */
	const Protocol *protocol;	/* NULL until the first bytes tell */
	void	   *state;			/* of the protocol */
	Buffer		greeting;		/* these bytes */
	Buffer		output;			/* made, but not yet taken by the socket */
	Call	   *calls;
	size_t		n_received;		/* bytes of requests that are kept */
	size_t		n_unsent;		/* bytes of answers that are kept */
	size_t		n_kept;			/* these, what is made of them, and what a call takes */
	int64_t		active_at;		/* when the client last sent or took something */
	bool		is_marked;		/* has something to say */
	Connection *next_marked;
	int64_t		patient_until;	/* may wait until then for more to say */
	bool		is_closing;
	int			listener;		/* id of the address at which it was accepted */
	bool		needs_review;	/* TLS was reloaded since its certificate was verified */
	DrainStep	drain;
	int64_t		drain_step_at;	/* when the next step is due */
};

extern void connection_init(void);

/* Take over an accepted socket.  "tls" is NULL for plaintext. */
extern void connection_open(int fd, const struct sockaddr_storage *address, int listener,
							SSL_CTX *tls);

/* Have the connection asked for output at the end of this turn. */
extern void connection_mark(Connection *connection);

/* Do the same within some ms: an answer to come may carry it. */
extern void connection_mark_patiently(Connection *connection);

/* Set how much is kept for all of them before those that keep most are ended. */
extern void connection_limit_memory(size_t bytes);

/* Note that so many bytes more, or less, are kept for it. */
extern void connection_keep(Connection *connection, ptrdiff_t change);

/* The same for bytes of requests. */
extern void connection_count_received(Connection *connection, ptrdiff_t change);

/*
 * Can it keep this many more bytes of requests?  Unauthenticated connections share a quarter of
 * the memory limit, but each always has room for a login.
 */
extern bool connection_has_room(const Connection *connection, size_t length);
extern bool connection_is_authenticated(const Connection *connection);

/* Note that the member accepted the credentials of a call: it is no stranger any more. */
extern void connection_accept(Connection *connection, const char *credentials);

extern void connection_count_refusal(Refusal reason);

/* Return the name of a reason as in the metrics, and how often it was one. */
extern const char *refusal_name(Refusal reason);
extern uint64_t refusal_count(Refusal reason);

/* Close it now; it is freed at the end of the turn. */
extern void connection_close(Connection *connection);

/* Gracefully close the connections of one listener, within two seconds. */
extern void connection_drain_listener(int listener);

/* After a TLS reload, drain the connections whose clients are no longer trusted. */
extern void connection_review_all(void);

/* End the streams whose clients require a leader. */
extern void connection_leader_lost(void);

extern int	connection_count(void);

/* Return the first of all connections, or NULL. */
extern const Connection *connection_first(void);

#endif							/* STORE_ETCD_CONNECTION_H */

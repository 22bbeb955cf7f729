/*-------------------------------------------------------------------------
 *
 * connection.c
 *	  Connections of clients.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/connection.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "endpoint/metrics.h"
#include "endpoint/tls.h"

#define MAX_CONNECTIONS		20000
#define OTHER_DESCRIPTORS	100

/* About what a connection takes that does nothing, without TLS and for it. */
#define CONNECTION_SIZE		(16 * 1024)
#define TLS_SIZE			(24 * 1024)

/* A draining connection has this long to finish its calls, and as long again to read the rest. */
#define DRAIN_MS			1000
#define DRAIN_CHECK_MS		50

/* Certificates verified again per DRAIN_CHECK_MS after a reload. */
#define REVIEWS_AT_ONCE		64

/* What the requests of one connection may keep in memory. */
#define MAX_RECEIVED		((size_t) 128 * 1024 * 1024)

/*
 * What is read, and what is made and sent, of one connection in a turn; less if many have
 * something to say, so that a turn does not take long.
 */
#define PIECE				(256 * 1024)
#define SMALL_PIECE			(16 * 1024)

/*
 * How long an acknowledgement waits for an answer that may carry it.  Clients written in Go
 * want one for each answer, and are woken by each piece that arrives.
 */
#define PATIENCE_MS			50

/* Time to say which protocol is spoken, to take output, and between HTTP/1.1's requests. */
#define GREETING_MS			10000
#define STALLED_MS			120000
#define IDLE_MS				300000
#define CHECK_INTERVAL_MS	1000

/* The first bytes of HTTP/2; no method of HTTP/1.1 begins so. */
#define HTTP2_GREETING		"PRI"

static Connection *connections;
static int	n_connections;
static Connection *marked;

static bool has_pending_work;	/* a connection is draining or awaits its review */

static size_t n_unauthenticated;	/* n_received of all unauthenticated connections */
static size_t n_kept;
static size_t max_kept = (size_t) 1024 * 1024 * 1024;
static uint64_t refusals[REFUSAL_COUNT];

int
connection_count(void)
{
	return n_connections;
}

/* ----------------------------------------------------------------- refusals */

void
connection_count_refusal(Refusal reason)
{
	refusals[reason]++;
}

uint64_t
refusal_count(Refusal reason)
{
	return refusals[reason];
}

const char *
refusal_name(Refusal reason)
{
	static const char *const names[] = {
		[REFUSED_TOO_MANY] = "too_many",[REFUSED_TLS] = "tls",[REFUSED_NOISE] = "noise",
		[REFUSED_HEADERS] = "headers",[REFUSED_SILENCE] = "silence",
		[REFUSED_STALLED] = "stalled",[REFUSED_MEMORY] = "memory"
	};

	return names[reason];
}

static void
refuse(Connection *connection, Refusal reason)
{
	connection_count_refusal(reason);
	connection_close(connection);
}

void
connection_keep(Connection *connection, ptrdiff_t change)
{
	connection->n_kept += (size_t) change;
	n_kept += (size_t) change;
}

bool
connection_is_authenticated(const Connection *connection)
{
	return connection->owner != 0 || connection->role != NULL;
}

void
connection_count_received(Connection *connection, ptrdiff_t change)
{
	connection->n_received += (size_t) change;
	if (!connection_is_authenticated(connection))
		n_unauthenticated += (size_t) change;
	connection_keep(connection, change);
}

bool
connection_has_room(const Connection *connection, size_t length)
{
	size_t		total = connection->n_received + length;

	return total <= MAX_RECEIVED &&
		(connection_is_authenticated(connection) || total <= SMALL_REQUEST_SIZE ||
		 n_unauthenticated + length <= max_kept / 4);
}

void
connection_accept(Connection *connection, const char *credentials)
{
	if (!connection_is_authenticated(connection))
		n_unauthenticated -= connection->n_received;
	connection->owner = hash_role(credentials);
}

/*
 * Say whose connections have to give way: of the owner that has most of them, or whose keep
 * most memory.  So none can take the place of all others.
 */
static uint8_t
find_greatest_owner(bool by_memory)
{
	size_t		sums[UINT8_MAX + 1] = {0};
	uint8_t		greatest = 0;

	for (Connection *other = connections; other != NULL; other = other->next)
		sums[other->owner] += by_memory ? other->n_kept : 1;
	for (int owner = 1; owner <= UINT8_MAX; owner++)
		if (sums[owner] > sums[greatest])
			greatest = (uint8_t) owner;
	return !by_memory && sums[0] > 0 ? 0 : greatest;
}

void
connection_limit_memory(size_t bytes)
{
	max_kept = bytes;
}

/* End connections that keep most until the rest is not too much. */
static void
limit_memory(void)
{
	while (n_kept > max_kept)
	{
		uint8_t		owner = find_greatest_owner(true);
		Connection *greatest = NULL;

		for (Connection *other = connections; other != NULL; other = other->next)
			if (other->owner == owner && (greatest == NULL || other->n_kept > greatest->n_kept))
				greatest = other;
		refuse(greatest, REFUSED_MEMORY);
	}
}

/* Return how many connections there can be. */
static int
max_connections(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
		limit.rlim_cur >= MAX_CONNECTIONS + OTHER_DESCRIPTORS)
		return MAX_CONNECTIONS;
	return limit.rlim_cur > 2 * OTHER_DESCRIPTORS ? (int) limit.rlim_cur - OTHER_DESCRIPTORS :
		OTHER_DESCRIPTORS;
}

/*
 * Make room for another client: end the connection that has been idle for longest.  Strangers
 * go first, and many at a time, so that a flood of them does not cost a search each.
 */
static void
make_room(void)
{
	uint8_t		owner = find_greatest_owner(false);
	int64_t		oldest = loop_now();
	Connection *next;

	for (Connection *other = connections; other != NULL; other = other->next)
		if (other->owner == owner && other->active_at < oldest)
			oldest = other->active_at;
	if (owner == 0)
		oldest += (loop_now() - oldest) / 2;
	for (Connection *other = connections; other != NULL; other = next)
	{
		next = other->next;
		if (other->owner != owner || other->active_at > oldest)
			continue;
		refuse(other, REFUSED_TOO_MANY);
		if (owner != 0)
			return;
	}
}

/* ------------------------------------------------------------ life and death */

void
connection_mark(Connection *connection)
{
	connection->patient_until = 0;
	loop_wake_at(loop_now());
	if (!connection->is_marked)
	{
		connection->is_marked = true;
		connection->next_marked = marked;
		marked = connection;
	}
}

void
connection_mark_patiently(Connection *connection)
{
	if (connection->is_marked)
		return;
	connection->is_marked = true;
	connection->next_marked = marked;
	marked = connection;
	connection->patient_until = loop_now() + PATIENCE_MS;
	loop_wake_at(connection->patient_until);
}

void
connection_close(Connection *connection)
{
	int			fd = connection->source.fd;

	if (fd < 0)
		return;
	loop_forget(&connection->source);
	if (connection->protocol != NULL)
		connection->protocol->close(connection);
	if (connection->ssl != NULL)
	{
		SSL_shutdown(connection->ssl);
		SSL_free(connection->ssl);
	}
	close(fd);
	if (connection->previous != NULL)
		connection->previous->next = connection->next;
	else
		connections = connection->next;
	if (connection->next != NULL)
		connection->next->previous = connection->previous;
	n_connections--;
	connection_keep(connection, -(ptrdiff_t) connection->n_kept);
	free(connection->role);
	free(connection->role_with_keys);
	buffer_free(&connection->greeting);
	buffer_free(&connection->output);

	/* the list of marked ones frees it if it is in there */
	if (!connection->is_marked)
		loop_release(&connection->source);
}

/* ------------------------------------------------------------------- output */

/* Send bytes; return how many the socket took, or -1 if the connection is broken. */
static ssize_t
send_bytes(Connection *connection, const uint8_t *data, size_t length)
{
	size_t		sent = 0;

	while (sent < length)
	{
		ssize_t		n;

		if (connection->ssl == NULL)
		{
			n = send(connection->source.fd, data + sent, length - sent, MSG_NOSIGNAL);
			if (n < 0 && errno != EAGAIN && errno != EINTR)
				return -1;
		}
		else
		{
			ERR_clear_error();
			n = SSL_write(connection->ssl, data + sent, (int) (length - sent));
			if (n <= 0 && SSL_get_error(connection->ssl, (int) n) != SSL_ERROR_WANT_WRITE &&
				SSL_get_error(connection->ssl, (int) n) != SSL_ERROR_WANT_READ)
				return -1;
		}
		if (n <= 0)
			break;
		sent += (size_t) n;
		metrics_traffic(0, (size_t) n);
		connection->active_at = loop_now();
	}
	return (ssize_t) sent;
}

/* Send what there is to say, up to a piece; true if there may be more right away. */
static bool
flush_connection(Connection *connection, size_t limit)
{
	static Buffer piece;
	Buffer	   *output = &connection->output;
	ssize_t		sent;

	if (connection->protocol == NULL || connection->is_shaking_hands)
		return false;
	if (output->length == 0)
	{
		piece.length = 0;
		output = &piece;
		if (!connection->protocol->produce(connection, &piece, limit))
			connection->is_closing = true;
	}
	sent = send_bytes(connection, output->data, output->length);
	if (sent < 0 || (connection->is_closing && (size_t) sent == output->length))
	{
		connection_close(connection);
		return false;
	}
	if ((size_t) sent < output->length)
	{
		/* the rest waits until the socket takes it */
		if (output == &piece)
		{
			buffer_append(&connection->output, piece.data + sent, piece.length - (size_t) sent);
			connection_keep(connection, (ptrdiff_t) connection->output.length);
		}
		else
		{
			buffer_consume(output, (size_t) sent);
			connection_keep(connection, -sent);
		}
		loop_watch(&connection->source, connection->source.fd, EPOLLIN | EPOLLOUT);
		return false;
	}
	loop_watch(&connection->source, connection->source.fd, EPOLLIN);
	if (output == &piece)
		return piece.length >= limit;
	connection_keep(connection, -sent);
	buffer_free(&connection->output);
	return true;
}

/* Serve all connections that have something to say. */
static void
flush_marked(void)
{
	Connection *list;
	size_t		limit = PIECE;

	limit_memory();
	list = marked;
	marked = NULL;
	for (Connection *other = list; other != NULL && limit > SMALL_PIECE; other = other->next_marked)
		limit -= other->patient_until > loop_now() ? 0 : SMALL_PIECE;
	while (list != NULL)
	{
		Connection *connection = list;

		list = connection->next_marked;
		if (connection->source.fd >= 0 && connection->patient_until > loop_now())
		{
			connection->next_marked = marked;
			marked = connection;
			loop_wake_at(connection->patient_until);
			continue;
		}
		connection->is_marked = false;
		if (connection->source.fd < 0)
			loop_release(&connection->source);
		else if (flush_connection(connection, limit))
			connection_mark(connection);
	}
}

/* -------------------------------------------------------------------- input */

/* Hand on what the client sent, once it is clear what it speaks. */
static bool
receive(Connection *connection, const uint8_t *data, size_t length)
{
	Buffer	   *greeting = &connection->greeting;
	bool		is_good;

	if (connection->protocol != NULL)
		return connection->protocol->receive(connection, data, length);
	buffer_append(greeting, data, length);
	if (greeting->data[0] < 'A' || greeting->data[0] > 'Z')
		return false;
	if (greeting->length < sizeof(HTTP2_GREETING) - 1)
		return true;
	connection->protocol = memcmp(greeting->data, HTTP2_GREETING, sizeof(HTTP2_GREETING) - 1) == 0 ?
		&http2_protocol : &http1_protocol;
	connection->protocol->open(connection);
	is_good = connection->protocol->receive(connection, greeting->data, greeting->length);
	buffer_free(greeting);
	return is_good;
}

/* Go on with the TLS handshake; false if it failed. */
static bool
shake_hands(Connection *connection)
{
	int			result;
	int			error;

	ERR_clear_error();
	result = SSL_accept(connection->ssl);
	if (result == 1)
	{
		connection->is_shaking_hands = false;
		return tls_still_accepts(connection->ssl) &&
			tls_read_identity(connection->ssl, &connection->role) &&
			tls_read_keys(connection->ssl, connection->role, &connection->role_with_keys);
	}
	error = SSL_get_error(connection->ssl, result);
	loop_watch(&connection->source, connection->source.fd,
			   error == SSL_ERROR_WANT_WRITE ? EPOLLIN | EPOLLOUT : EPOLLIN);
	return error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE;
}

/* Read what has arrived; false if the connection is at its end. */
static bool
read_connection(Connection *connection)
{
	static uint8_t data[PIECE];
	ssize_t		n;

	do
	{
		if (connection->ssl == NULL)
		{
			n = recv(connection->source.fd, data, sizeof(data), 0);
			if (n < 0 && (errno == EAGAIN || errno == EINTR))
				return true;
		}
		else
		{
			ERR_clear_error();
			n = SSL_read(connection->ssl, data, sizeof(data));
			if (n <= 0 && (SSL_get_error(connection->ssl, (int) n) == SSL_ERROR_WANT_READ ||
						   SSL_get_error(connection->ssl, (int) n) == SSL_ERROR_WANT_WRITE))
				return true;
		}
		if (n <= 0)
			return false;
		metrics_traffic((size_t) n, 0);
		if (connection->output.length == 0)
			connection->active_at = loop_now();
		if (!receive(connection, data, (size_t) n))
		{
			connection_count_refusal(REFUSED_NOISE);
			/* the protocol may want to say why */
			connection->is_closing = true;
			connection_mark(connection);
			return connection->state != NULL;
		}
	} while (connection->ssl != NULL && SSL_pending(connection->ssl) > 0);
	return true;
}

static void
on_connection_ready(Source *source, uint32_t events)
{
	Connection *connection = (Connection *) source;

	if (connection->is_shaking_hands && !shake_hands(connection))
	{
		refuse(connection, REFUSED_TLS);
		return;
	}
	if (connection->is_shaking_hands)
		return;
	if (events & EPOLLOUT)
		connection_mark(connection);
	if ((events & ~(uint32_t) EPOLLOUT) != 0 && !connection->is_closing &&
		!read_connection(connection))
		connection_close(connection);
}

/* Close connections that say nothing, or do not take what they asked for. */
static void
check_connections(void)
{
	Connection *next;

	for (Connection *connection = connections; connection != NULL; connection = next)
	{
		int64_t		idle_ms = loop_now() - connection->active_at;

		next = connection->next;
		if (connection->protocol == NULL ? idle_ms > GREETING_MS :
			connection->protocol == &http1_protocol && connection->calls == NULL &&
			idle_ms > IDLE_MS)
			refuse(connection, REFUSED_SILENCE);
		else if (connection->output.length > 0 && idle_ms > STALLED_MS)
			refuse(connection, REFUSED_STALLED);
	}
}

/* ----------------------------------------------------- opening and draining */

/* Hash the address of a client; of IPv6 the network, which is one customer's. */
static uint8_t
hash_address(const struct sockaddr_storage *address)
{
	if (address->ss_family == AF_INET6)
		return hash_data(&((const struct sockaddr_in6 *) address)->sin6_addr, 8);
	return hash_data(&((const struct sockaddr_in *) address)->sin_addr, sizeof(struct in_addr));
}

void
connection_open(int fd, const struct sockaddr_storage *address, int listener, SSL_CTX *tls)
{
	Connection *connection;
	int			one = 1;

	if (n_connections >= max_connections())
		make_room();
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
	connection = allocate(sizeof(Connection));
	connection->source.fd = -1;
	connection->source.on_ready = on_connection_ready;
	connection->opened_at = connection->active_at = loop_now();
	connection->address = hash_address(address);
	connection->listener = listener;
	if (tls != NULL)
	{
		connection->ssl = SSL_new(tls);
		connection->is_shaking_hands = true;
		SSL_set_fd(connection->ssl, fd);
	}
	connection->next = connections;
	if (connections != NULL)
		connections->previous = connection;
	connections = connection;
	n_connections++;
	connection_keep(connection, CONNECTION_SIZE + (tls == NULL ? 0 : TLS_SIZE));
	loop_watch(&connection->source, fd, EPOLLIN);
}

/* Ask the client to send its next requests elsewhere. */
static void
begin_drain(Connection *connection)
{
	if (connection->drain != DRAIN_NONE)
		return;
	connection->drain = DRAIN_ANNOUNCED;
	connection->drain_step_at = loop_now() + DRAIN_MS;
	has_pending_work = true;
	if (connection->protocol != NULL)
		connection->protocol->shut_down(connection, false);
}

static void
continue_drain(Connection *connection)
{
	if (connection->drain == DRAIN_CALLS_ENDED || connection->protocol == NULL)
	{
		connection_close(connection);
		return;
	}
	connection->drain = DRAIN_CALLS_ENDED;
	connection->drain_step_at = loop_now() + DRAIN_MS;
	for (Call *call = connection->calls; call != NULL; call = call->next)
		call_end(call, ETCD_UNAVAILABLE, ERROR_STOPPED);
	connection->protocol->shut_down(connection, true);
}

static void
review_and_drain(void)
{
	int			n_reviews = 0;
	Connection *next;

	if (!has_pending_work)
		return;
	has_pending_work = false;
	for (Connection *connection = connections; connection != NULL; connection = next)
	{
		next = connection->next;
		if (connection->needs_review && n_reviews++ < REVIEWS_AT_ONCE)
		{
			connection->needs_review = false;
			if (!tls_still_accepts(connection->ssl))
				begin_drain(connection);
		}
		has_pending_work |= connection->needs_review || connection->drain != DRAIN_NONE;
		if (connection->drain != DRAIN_NONE && loop_now() >= connection->drain_step_at)
			continue_drain(connection);
	}
}

void
connection_drain_listener(int listener)
{
	for (Connection *connection = connections; connection != NULL; connection = connection->next)
		if (connection->listener == listener)
			begin_drain(connection);
}

void
connection_review_all(void)
{
	for (Connection *connection = connections; connection != NULL; connection = connection->next)
	{
		if (connection->ssl != NULL)
			connection->needs_review = !connection->is_shaking_hands;
		else if (tls_requires_certificate() && connection_is_authenticated(connection))
			begin_drain(connection);
	}
	has_pending_work = true;
}

const Connection *
connection_first(void)
{
	return connections;
}

void
connection_leader_lost(void)
{
	for (Connection *connection = connections; connection != NULL; connection = connection->next)
		for (Call *call = connection->calls; call != NULL; call = call->next)
			if (call->needs_leader && call->method != NULL &&
				call->method->streaming != STREAMS_NOTHING)
				call_end(call, ETCD_UNAVAILABLE, ERROR_NO_LEADER);
}

static bool
has_work(void)
{
	return has_pending_work;
}

void
connection_init(void)
{
	loop_every(CHECK_INTERVAL_MS, check_connections);
	loop_while(has_work, DRAIN_CHECK_MS, review_and_drain);
	loop_at_end_of_turn(flush_marked);
}

/*-------------------------------------------------------------------------
 *
 * login.c
 *	  Passwords of clients, which PostgreSQL checks.
 *
 * Each login is a connection to the server, of which there are few at a time: the others
 * wait, and more than that are refused.
 *
 *-------------------------------------------------------------------------
 */
#include "etcd/login.h"

#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "etcd/connection.h"
#include "etcd/loop.h"
#include "etcd/service.h"
#include "protocol/protobuf.h"

/* Our half of SCRAM takes some ms, in which the loop stands still: so few begin at a time. */
#define MAX_CONNECTED		4
#define BEGIN_INTERVAL_MS	50
#define MAX_LOGINS			250		/* from one address */

/* PostgreSQL takes no longer ones. */
#define MAX_NAME			63
#define MAX_PASSWORD		1024

struct Login
{
	Source		source;
	Login	   *next;
	Call	   *call;			/* NULL: its client is gone */
	PGconn	   *connection;		/* NULL: it waits */
	int64_t		deadline;
	uint8_t		address;		/* as the connection has it */
	char		name[MAX_NAME + 1];
	char		password[MAX_PASSWORD + 1];
};

/* Addresses of clients, by their hash. */
static struct
{
	int			n_logins;		/* there are now */
	int64_t		served_at;		/* when one of them had its turn last */
}			addresses[UINT8_MAX + 1];

static const char *server;
static const char *server_host;
static Login *logins;			/* the first one came first */
static int	n_connected;

static void
login_end(Login *login)
{
	Login	  **place = &logins;

	while (*place != login)
		place = &(*place)->next;
	*place = login->next;
	addresses[login->address].n_logins--;
	if (login->connection != NULL)
	{
		loop_forget(&login->source);
		PQfinish(login->connection);
		n_connected--;
	}
	explicit_bzero(login->password, sizeof(login->password));
	if (login->call != NULL)
		login->call->login = NULL;
	loop_release(&login->source);
}

static void
login_fail(Login *login, EtcdCode status, const char *error)
{
	Call	   *call = login->call;

	login_end(login);
	if (call != NULL)
		call_end(call, status, error);
}

/* Get the token after a login, which proves nothing unless it took the password. */
static void
login_succeed(Login *login)
{
	static bool has_logged;
	Call	   *call = login->call;
	uint8_t		request[MAX_NAME + 8];
	uint8_t    *end = protobuf_write_bytes(request, 1, login->name, strlen(login->name));

	if (!PQconnectionUsedPassword(login->connection))
	{
		if (!has_logged)
			log_line("refused a login of \"%s\": pg_hba.conf does not ask for its password",
					 login->name);
		has_logged = true;
		login_fail(login, ETCD_INVALID_ARGUMENT, ERROR_AUTH_FAILED);
		return;
	}
	login_end(login);
	if (call != NULL && !call->is_ended)
		service_ask(call, NULL, "Auth/Authenticate", request, (size_t) (end - request), NULL);
}

static void
on_login_ready(Source *source, uint32_t events)
{
	Login	   *login = (Login *) source;
	PostgresPollingStatusType polling = PQconnectPoll(login->connection);

	(void) events;
	/* libpq may have gone on to the next address, with a new socket */
	loop_forget(source);
	if (polling == PGRES_POLLING_READING || polling == PGRES_POLLING_WRITING)
		loop_watch(source, PQsocket(login->connection),
				   polling == PGRES_POLLING_READING ? EPOLLIN : EPOLLOUT);
	else if (polling == PGRES_POLLING_OK)
		login_succeed(login);
	else
		login_fail(login, ETCD_INVALID_ARGUMENT, ERROR_AUTH_FAILED);
}

static void
login_connect(Login *login)
{
	/* later ones replace those that are in the connection string */
	const char *keywords[] = {
		"dbname", "user", "password", "application_name", server_host == NULL ? NULL : "host", NULL
	};
	const char *values[] = {
		server, login->name, login->password, "store-etcd login", server_host, NULL
	};

	login->connection = PQconnectStartParams(keywords, values, 1);
	n_connected += login->connection != NULL;
	if (PQstatus(login->connection) == CONNECTION_BAD)
		login_fail(login, ETCD_UNAVAILABLE, ERROR_TIMED_OUT);
	else
		loop_watch(&login->source, PQsocket(login->connection), EPOLLOUT);
}

/*
 * Find the login whose turn it is: of the address that had none for longest, so that guessing
 * passwords at one does not keep others out.
 */
static Login *
find_next(void)
{
	Login	   *first = NULL;

	int64_t		served_at = INT64_MAX;

	for (Login *login = logins; login != NULL; login = login->next)
		if (login->connection == NULL && addresses[login->address].served_at < served_at)
		{
			first = login;
			served_at = addresses[login->address].served_at;
		}
	return first;
}

/* Connect logins that wait, and give up what takes too long or is not wanted any more. */
static void
check_logins(void)
{
	Login	   *next;

	for (Login *login = logins; login != NULL; login = next)
	{
		next = login->next;
		if (login->call == NULL || login->deadline <= loop_now())
			login_fail(login, ETCD_UNAVAILABLE, ERROR_TIMED_OUT);
	}
	while (n_connected < MAX_CONNECTED && (next = find_next()) != NULL)
	{
		addresses[next->address].served_at = loop_now();
		login_connect(next);
	}
}

void
login_forget(Login *login)
{
	login->call = NULL;
}

/* Copy a string; false if it is empty, too long, or has a NUL. */
static bool
copy_string(char *to, size_t size, const ProtobufField *field)
{
	if (field->type != PROTOBUF_BYTES || field->length == 0 || field->length >= size ||
		memchr(field->data, '\0', field->length) != NULL)
		return false;
	memcpy(to, field->data, field->length);
	to[field->length] = '\0';
	return true;
}

void
login_begin(Call *call, const uint8_t *message, size_t length)
{
	Login	  **last = &logins;
	Login	   *login;
	ProtobufField fields[3];

	if (addresses[call->connection->address].n_logins >= MAX_LOGINS)
	{
		call_end(call, ETCD_RESOURCE_EXHAUSTED, ERROR_TOO_MANY_REQUESTS);
		return;
	}
	login = allocate(sizeof(Login));
	protobuf_read(message, length, fields, 3);

	/* without a password, libpq would look for one of the program's own */
	if (!copy_string(login->name, sizeof(login->name), &fields[1]) ||
		!copy_string(login->password, sizeof(login->password), &fields[2]))
	{
		free(login);
		call_end(call, ETCD_INVALID_ARGUMENT, ERROR_AUTH_FAILED);
		return;
	}
	login->source.fd = -1;
	login->source.on_ready = on_login_ready;
	login->call = call;
	login->deadline = call->deadline;
	login->address = call->connection->address;
	call->login = login;
	while (*last != NULL)
		last = &(*last)->next;
	*last = login;
	addresses[login->address].n_logins++;
}

void
login_init(const char *conninfo, const char *host)
{
	server = conninfo;
	server_host = host;
	loop_every(BEGIN_INTERVAL_MS, check_logins);
}

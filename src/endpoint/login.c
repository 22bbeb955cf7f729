/*-------------------------------------------------------------------------
 *
 * login.c
 *	  Password logins of etcd users and PostgreSQL roles.
 *
 * The member checks the password of an etcd user; that of a role is checked by connecting
 * to the server.  Both are expensive, so few logins run at a time: the others wait, and more
 * than that are refused.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/login.h"

#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "endpoint/connection.h"
#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "endpoint/token_use.h"
#include "protocol/protobuf.h"

/* Our half of SCRAM takes some ms, in which the loop stands still: so few begin at a time. */
#define MAX_RUNNING			4
#define BEGIN_INTERVAL_MS	50
#define MAX_LOGINS			250		/* from one address */

/* PostgreSQL would truncate a longer name. */
#define MAX_ROLE_NAME		63

#define REQUEST_SIZE		(ETCD_MAX_NAME + ETCD_MAX_PASSWORD + 3 * PROTOBUF_MAX_VARINT)

struct Login
{
	Source		source;
	Login	   *next;
	Call	   *call;			/* NULL: its client is gone */
	bool		is_running;		/* false: it waits for its turn */
	Query	   *query;			/* checks an etcd user */
	PGconn	   *connection;		/* checks a role */
	char	   *host_list;		/* a copy of server_host */
	char	   *next_hosts;		/* those of it not tried yet, or NULL */
	bool		was_rejected;	/* by a host that was tried */
	int64_t		deadline;
	uint8_t		address;		/* as the connection has it */
	char		name[ETCD_MAX_NAME + 1];
	char		password[ETCD_MAX_PASSWORD + 1];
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
static int	n_running;

static void login_connect(Login *login);

static void
login_disconnect(Login *login)
{
	if (login->connection == NULL)
		return;
	loop_forget(&login->source);
	PQfinish(login->connection);
	login->connection = NULL;
}

static void
login_end(Login *login)
{
	Login	  **place = &logins;

	while (*place != login)
		place = &(*place)->next;
	*place = login->next;
	addresses[login->address].n_logins--;
	n_running -= login->is_running;
	login_disconnect(login);
	if (login->query != NULL)
		query_forget(login->query);
	free(login->host_list);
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

/*
 * Handle a connection that did not prove the password.  Clients do not retry after "invalid
 * password", so that is reported only if the server rejected the credentials or the role.
 */
static void
login_retry(Login *login)
{
	const char *message = PQerrorMessage(login->connection);

	/* The message has the SQLSTATE of each attempt: libpq may try with and without TLS. */
	if (strstr(message, ":  53") != NULL || strstr(message, ":  57") != NULL)
	{
		login_fail(login, ETCD_UNAVAILABLE, ERROR_TIMED_OUT);
		return;
	}
	login->was_rejected |= strstr(message, ":  28") != NULL || strstr(message, ":  42501") != NULL;
	if (login->next_hosts != NULL && !PQconnectionUsedPassword(login->connection))
		login_connect(login);
	else if (login->was_rejected)
		login_fail(login, ETCD_INVALID_ARGUMENT, ERROR_AUTH_FAILED);
	else
		login_fail(login, ETCD_UNAVAILABLE, ERROR_TIMED_OUT);
}

/* Encode an AuthenticateRequest of at most REQUEST_SIZE bytes, and return its length. */
static size_t
encode_request(const Login *login, uint8_t *request)
{
	uint8_t    *end = request;

	end = protobuf_write_bytes(end, PB_AUTHENTICATE_NAME, login->name, strlen(login->name));
	end = protobuf_write_bytes(end, PB_AUTHENTICATE_PASSWORD, login->password,
							   strlen(login->password));
	if (login->call != NULL && login->call->is_client_3_4)
		end = protobuf_write_bytes(end, PB_AUTHENTICATE_IN_ADVANCE, "t", 1);
	return (size_t) (end - request);
}

/* Get the token after a login, which proves nothing unless it took the password. */
static void
login_succeed(Login *login)
{
	static bool has_logged;
	Call	   *call = login->call;
	uint8_t		request[REQUEST_SIZE];
	size_t		length;

	if (!PQconnectionUsedPassword(login->connection))
	{
		if (!has_logged)
			log_line("refused a login of \"%s\": pg_hba.conf does not ask for its password",
					 login->name);
		has_logged = true;
		login->was_rejected = true;
		login_retry(login);
		return;
	}
	length = encode_request(login, request);
	login_end(login);
	if (call != NULL && !call->is_ended)
		service_ask(call, NULL, "Auth/Authenticate", request, length, NULL);
	explicit_bzero(request, sizeof(request));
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
		login_retry(login);
}

/* Connect to the next host.  libpq's own host list would stop at one that rejects the role. */
static void
login_connect(Login *login)
{
	const char *host = strsep(&login->next_hosts, ",");

	/* later ones replace those that are in the connection string */
	const char *keywords[] = {"dbname", "user", "password", "application_name", "host", NULL};
	const char *values[] = {server, login->name, login->password, "store-etcd login", host, NULL};

	login_disconnect(login);
	login->connection = PQconnectStartParams(keywords, values, 1);
	PQsetErrorVerbosity(login->connection, PQERRORS_SQLSTATE);
	if (PQstatus(login->connection) == CONNECTION_BAD)
		login_retry(login);
	else
		loop_watch(&login->source, PQsocket(login->connection), EPOLLOUT);
}

static void
login_as_role(Login *login)
{
	/* libpq would replace an empty name or password with the program's own. */
	if (login->name[0] == '\0' || login->password[0] == '\0' || strlen(login->name) > MAX_ROLE_NAME)
	{
		login_fail(login, ETCD_INVALID_ARGUMENT, ERROR_AUTH_FAILED);
		return;
	}
	login->next_hosts = login->host_list = server_host == NULL ? NULL : strdup(server_host);
	login_connect(login);
}

static void
on_user_checked(void *context, PGresult *result)
{
	Login	   *login = context;
	Call	   *call = login->call;
	EtcdCode	status;
	const char *error = service_read_error(login->query, result, &status);
	size_t		length;
	const uint8_t *answer = service_answer(result, &length);

	login->query = NULL;
	if (call == NULL || call->is_ended)
		login_end(login);
	else if (error == NULL)
	{
		login_end(login);
		connection_accept(call->connection, call->role);
		memcpy(call_answer(call, length), answer, length);
		call_end(call, ETCD_OK, NULL);
	}
	else if (status == ETCD_PERMISSION_DENIED)
		login_as_role(login);
	else
		login_fail(login, status, error);
	PQclear(result);
}

static void
login_as_user(Login *login)
{
	uint8_t		request[REQUEST_SIZE];

	login->query = service_query(SHARES_NOTHING, NULL, "Endpoint/Login", request,
								 encode_request(login, request), on_user_checked, login);
	explicit_bzero(request, sizeof(request));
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
		if (!login->is_running && addresses[login->address].served_at < served_at)
		{
			first = login;
			served_at = addresses[login->address].served_at;
		}
	return first;
}

/* Start logins that wait, and give up what takes too long or is not wanted any more. */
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
	while (n_running < MAX_RUNNING && (next = find_next()) != NULL)
	{
		addresses[next->address].served_at = loop_now();
		next->is_running = true;
		n_running++;
		login_as_user(next);
	}
}

void
login_forget(Login *login)
{
	login->call = NULL;
}

/* Copy a string into zeroed memory; false if it is too long or has a NUL. */
static bool
copy_string(char *to, size_t size, const ProtobufField *field)
{
	if (field->length == 0)
		return true;
	if (field->length >= size || memchr(field->data, '\0', field->length) != NULL)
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

static bool
has_logins(void)
{
	return logins != NULL;
}

void
login_init(const char *conninfo, const char *host)
{
	server = conninfo;
	server_host = host;
	loop_while(has_logins, BEGIN_INTERVAL_MS, check_logins);
	token_use_init();
}

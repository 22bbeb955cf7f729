/*-------------------------------------------------------------------------
 *
 * libpq_options.c
 *	  How one member calls another, and what goes wrong then.
 *
 * Two strings meet here.  A member's address says where it is.  It comes from
 * that member and travels in the replicated membership, so it decides nothing
 * else: of all the options that libpq knows, only those of an address
 * (conninfo.h) are taken from it.  store.peer_options says how this node proves who it is (user,
 * sslcert, passfile), and is local to it.  Both are read by others than
 * superusers, so neither holds a password.
 *
 * Neither overrides what we need to understand the answers: client_encoding.
 *
 * The strings are merged here and not left to libpq's "the last one wins",
 * because one keyword, options, is to be joined and not replaced, and because
 * the caller has to know the connect_timeout: libpq does not look at it when
 * the connection is made by PQconnectPoll().
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "transport/libpq_options.h"

#include <arpa/inet.h>
#include <ctype.h>

#include "base/conninfo.h"
#include "lib/stringinfo.h"
#include "libpq-fe.h"
#include "libpq/pqcomm.h"
#include "mb/pg_wchar.h"
#include "storage/fd.h"
#include "transport/resolver.h"

/* More than libpq knows of, in any version (about 50 in 18). */
#define LIBPQ_MAX_OPTIONS	80

/*
 * Each keyword occurs once.  Both arrays end with a NULL, as
 * PQconnectStartParams() wants them (with expand_dbname = 0).
 */
typedef struct LibpqOptions
{
	int			n_options;
	const char *keywords[LIBPQ_MAX_OPTIONS + 1];
	const char *values[LIBPQ_MAX_OPTIONS + 1];
	int			connect_timeout_ms; /* as libpq would apply it per host */
	bool		is_awaited;		/* an address is being looked up: assemble again */
} LibpqOptions;

#define FALLBACK_CONNECT_TIMEOUT_S	3
#define MIN_CONNECT_TIMEOUT_S		2
#define MAX_CONNECT_TIMEOUT_S		3600

/*
 * What the session there runs with, whatever ALTER DATABASE and ALTER ROLE say over
 * there.  No setting that an ordinary user may not set, lest the connection fail.
 */
#define PEER_SETTINGS \
	"-c role=none -c search_path=pg_catalog,pg_temp -c row_security=on -c jit=off" \
	" -c default_transaction_isolation=read\\ committed -c default_transaction_read_only=off" \
	" -c default_transaction_deferrable=off -c exit_on_error=off -c client_min_messages=notice" \
	" -c local_preload_libraries= -c lock_timeout=0 -c idle_session_timeout=0" \
	" -c idle_in_transaction_session_timeout=0 -c statement_timeout="

typedef struct Fallback
{
	const char *keyword;
	const char *value;
} Fallback;

/*
 * A dead peer must be noticed in seconds, not in the two hours of the kernel's
 * defaults: after 5 + 3 * 2 s when nothing is on its way, after 6 s when
 * something is.  Kerberos is off unless asked for, because libpq would talk
 * to its servers synchronously.
 */
static const Fallback fallbacks[] = {
	{"connect_timeout", CppAsString2(FALLBACK_CONNECT_TIMEOUT_S)},
	{"keepalives", "1"},
	{"keepalives_idle", "5"},
	{"keepalives_interval", "2"},
	{"keepalives_count", "3"},
	{"tcp_user_timeout", "6000"},
	{"gssencmode", "disable"},
};

static const char *trusted_address = NULL;

static void
forget_address(void *address)
{
	if (trusted_address == address)
		trusted_address = NULL;
}

void
libpq_trust_address(const char *address)
{
	MemoryContextCallback *callback = palloc(sizeof(MemoryContextCallback));

	*callback = (MemoryContextCallback) {.func = forget_address, .arg = (void *) address};
	MemoryContextRegisterResetCallback(CurrentMemoryContext, callback);
	trusted_address = address;
}

static const char *
get_option(const LibpqOptions *options, const char *keyword)
{
	for (int i = 0; i < options->n_options; i++)
	{
		if (strcmp(options->keywords[i], keyword) == 0)
			return options->values[i];
	}
	return NULL;
}

static void
set_option(LibpqOptions *options, const char *keyword, const char *value)
{
	int			i = 0;

	while (i < options->n_options && strcmp(options->keywords[i], keyword) != 0)
		i++;

	if (i == options->n_options)
	{
		if (i == LIBPQ_MAX_OPTIONS)
			elog(ERROR, "too many connection options");
		options->keywords[i] = pstrdup(keyword);
		options->n_options++;
		options->keywords[options->n_options] = NULL;
		options->values[options->n_options] = NULL;
	}
	options->values[i] = pstrdup(value);
}

/*
 * Add the options of a string.  False if it is malformed; libpq's words may
 * quote a password.
 */
static bool
merge_string(LibpqOptions *options, const char *string, bool is_address)
{
	PQconninfoOption *parsed = PQconninfoParse(string, NULL);

	if (parsed == NULL)
		return false;
	for (PQconninfoOption *option = parsed; option->keyword != NULL; option++)
	{
		if (option->val != NULL && (!is_address || conninfo_is_address_keyword(option->keyword)))
			set_option(options, option->keyword, option->val);
	}
	PQconninfoFree(parsed);
	return true;
}

/* Read the timeout as PQconnectdb() does, except that 0 and nonsense are not for ever. */
static int
effective_connect_timeout_ms(const LibpqOptions *options)
{
	const char *value = get_option(options, "connect_timeout");
	char	   *end;
	long		seconds = strtol(value, &end, 10);

	if (end == value || *end != '\0' || seconds <= 0)
		seconds = FALLBACK_CONNECT_TIMEOUT_S;
	return (int) Min(Max(seconds, MIN_CONNECT_TIMEOUT_S), MAX_CONNECT_TIMEOUT_S) * 1000;
}

/* ------------------------------------------------------------------------
 * Addresses of hosts
 * ------------------------------------------------------------------------
 */

/* Take the next element of a list as libpq has it: separated by commas, or empty. */
static char *
take_element(const char **list)
{
	const char *start = *list;
	Size		length = strcspn(start, ",");

	*list = (start[length] == ',') ? start + length + 1 : NULL;
	return pnstrdup(start, length);
}

/* Do as resolver_find(); a socket's folder or an address stands for itself. */
static char *
find_addresses(const char *host, char **problem)
{
	struct in6_addr address;

	*problem = NULL;
	if (is_unixsock_path(host))
		return pstrdup("");
	if (inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1)
		return pstrdup(host);
	return resolver_find(host, problem);
}

static void
set_list(LibpqOptions *options, const char *keyword, StringInfo list)
{
	list->data[--list->len] = '\0';	/* the last comma */
	set_option(options, keyword, list->data);
}

/*
 * Give each host its address, and name one that has several as often; one
 * without any is left out if there is another.  As with libpq one port can be
 * that of all hosts, but no environment is asked.  Returns NULL, or what is
 * wrong.
 */
static char *
add_addresses(LibpqOptions *options)
{
	const char *hosts = get_option(options, "host");
	const char *addresses = get_option(options, "hostaddr");
	const char *ports = get_option(options, "port");
	const char *port = "";
	char	   *problem = NULL;
	StringInfoData lists[3];

	for (int i = 0; i < lengthof(lists); i++)
		initStringInfo(&lists[i]);
	do
	{
		const char *host = hosts ? take_element(&hosts) : "";
		const char *found = addresses ? take_element(&addresses) : "";

		if (ports != NULL)
			port = take_element(&ports);
		if (host[0] == '\0' && found[0] == '\0')
			host = DEFAULT_PGSOCKET_DIR;
		if (found[0] == '\0')
			found = find_addresses(host, &problem);
		options->is_awaited = (found == NULL && problem == NULL);
		if (options->is_awaited)
			return NULL;
		while (found != NULL)
		{
			appendStringInfo(&lists[0], "%s,", host);
			appendStringInfo(&lists[1], "%s,", take_element(&found));
			appendStringInfo(&lists[2], "%s,", port);
		}
	} while (hosts != NULL || addresses != NULL);

	if (lists[0].len == 0)
		return problem;
	set_list(options, "host", &lists[0]);
	set_list(options, "hostaddr", &lists[1]);
	set_list(options, "port", &lists[2]);
	return NULL;
}

/* Put the options together.  Returns NULL, or what is wrong. */
static char *
assemble(const char *address, const char *application_name,
		 int statement_timeout_ms, LibpqOptions *options)
{
	const char *operators_settings;

	memset(options, 0, sizeof(*options));

	for (int i = 0; i < lengthof(fallbacks); i++)
		set_option(options, fallbacks[i].keyword, fallbacks[i].value);
	set_option(options, "application_name", application_name);
	set_option(options, "dbname", store_database);

	if (!merge_string(options, address, address != trusted_address))
		return pstrdup("the address is not a valid connection string");
	if (!merge_string(options, store_peer_options, false))
		return pstrdup("setting store.peer_options is not a valid connection string");

	/* In a list of settings, too, the last one wins. */
	operators_settings = get_option(options, "options");
	set_option(options, "options",
			   psprintf(PEER_SETTINGS "%d %s", statement_timeout_ms,
						operators_settings ? operators_settings : ""));

	/* Text from there ends up in our log and our views. */
	set_option(options, "client_encoding", GetDatabaseEncodingName());

	options->connect_timeout_ms = effective_connect_timeout_ms(options);
	return add_addresses(options);
}

PGconn *
libpq_connect(const char *address, const char *application_name, int statement_timeout_ms,
			  int *timeout_ms, char **problem)
{
	LibpqOptions options;
	PGconn	   *conn;

	*problem = assemble(address, application_name, statement_timeout_ms, &options);
	if (*problem != NULL || options.is_awaited)
		return NULL;
	*timeout_ms = options.connect_timeout_ms;
	if (!AcquireExternalFD())
	{
		*problem = pstrdup("too many open files on this server");
		return NULL;
	}
	conn = PQconnectStartParams(options.keywords, options.values, 0);
	if (conn == NULL)
	{
		ReleaseExternalFD();
		*problem = pstrdup("out of memory");
	}
	return conn;
}

/* ------------------------------------------------------------------------
 * What went wrong with a peer
 *
 * libpq's messages span lines, and what a server says before it knows our
 * encoding (that the database does not exist, that it is starting up) may be
 * in any.  Neither may get into a text value as it is.
 * ------------------------------------------------------------------------
 */

void
peer_error_fold(char *to, Size size, const char *from)
{
	int			length = 0;
	bool		blank = false;

	/* Two bytes may be added at once, and the NUL at the end. */
	for (; *from != '\0' && length < size - 2; from++)
	{
		if (isspace((unsigned char) *from))
		{
			blank = (length > 0);
			continue;
		}
		if (blank)
			to[length++] = ' ';
		blank = false;
		to[length++] = *from;
	}

	/* The cut may have gone through a character. */
	length = pg_mbcliplen(to, length, length);
	to[length] = '\0';

	if (!pg_verifymbstr(to, length, true))
	{
		for (char *c = to; *c != '\0'; c++)
		{
			if (IS_HIGHBIT_SET(*c))
				*c = '?';
		}
	}
}

void
peer_error_describe(char *to, Size size, const PGresult *result)
{
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	if (message != NULL && sqlstate != NULL)
	{
		char	   *text = psprintf("%s: %s", sqlstate, message);

		peer_error_fold(to, size, text);
		pfree(text);
	}
	else
		peer_error_fold(to, size, PQresultErrorMessage(result));
}

int
peer_error_sqlstate(const PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	if (state == NULL || strlen(state) != 5)
		return 0;
	return MAKE_SQLSTATE(state[0], state[1], state[2], state[3], state[4]);
}

bool
peer_error_is_farewell(const PGresult *result)
{
	const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);

	return severity != NULL &&
		(strcmp(severity, "FATAL") == 0 || strcmp(severity, "PANIC") == 0);
}

/*
 * listen.c
 *	  Follow the SQL resources of one kind by LISTEN, with libpq, and lose nothing.
 *
 *		cc listen.c -lpq -o listen
 *		./listen 'host=a,b,c dbname=postgres' ConfigMap shop v1
 *
 * Prints a line for each change: its type, resource version, and name as a JSON string.
 * The role needs store.grant_read() on that kind and namespace.
 *
 * "since" is the version up to which everything was printed.  It moves only at the end of a
 * transaction, or to a bookmark.  store.watch() reads whatever no notification has brought.
 */
#include "client.h"

#include <poll.h>
#include <time.h>

/* A member that is current sends a bookmark every second. */
#define SILENCE_MS 5000

/* The suffix /key leaves the objects out of the payloads. */
static const char listen_query[] =
	"SELECT format('LISTEN %I; LISTEN \"store/bookmarks\"',"
	" store.channel(coalesce(substring($3 FROM '(.*)/'), ''), $1, $2) || '/key')";
static const char watch_query[] =
	"SELECT type, resource_version, to_json(name)"
	" FROM store.watch($1::bigint, $2, $3, $4, origin => 'sql')";

static const char *params[4];	/* since, kind, namespace, API version */
static const char *wanted_version;
static long long since = 0;

/* The lines of a transaction, until its last notification. */
static long long pending_version;
static FILE *pending;
static char *pending_text;
static size_t pending_size;

static long long
now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/*
 * Return the text of a string in a payload, still escaped, or "" if there is none.  It lasts
 * until the next call.  Without the object, each key occurs once, so no JSON parser is needed.
 */
static const char *
field(const char *payload, const char *key)
{
	static char text[8000];
	const char *start;
	int			length = 0;

	snprintf(text, sizeof(text), "\"%s\":\"", key);
	start = strstr(payload, text);
	start = start ? start + strlen(text) : "";
	while (start[length] != '\0' && start[length] != '"')
		length += start[length] == '\\' && start[length + 1] != '\0' ? 2 : 1;
	snprintf(text, sizeof(text), "%.*s", length, start);
	return text;
}

static bool
catch_up(PGconn *conn)
{
	rewind(pending);
	pending_version = 0;
	return print_changes(conn, watch_query, 4, params, &since);
}

/* Take a notification that is newer than "since".  False: use another member. */
static bool
hear(PGconn *conn, const char *payload, long long version)
{
	if (version != pending_version && strtoll(field(payload, "previous"), NULL, 10) > since)
		return catch_up(conn);	/* a gap */
	pending_version = version;

	/* A channel carries all versions of its API group; a bookmark has none. */
	if (strcmp(field(payload, "version"), wanted_version) == 0)
	{
		fprintf(pending, "%s %lld", field(payload, "type"), version);
		fprintf(pending, " \"%s\"\n", field(payload, "name"));
	}
	if (strstr(payload, "\"last\":true") != NULL)
	{
		fflush(pending);
		fwrite(pending_text, 1, pending_size, stdout);
		fflush(stdout);
		rewind(pending);
		since = version;
	}
	return true;
}

static bool
start_listening(PGconn *conn)
{
	PGresult   *answer = PQexecParams(conn, listen_query, 3, NULL, params + 1, NULL, NULL, 0);
	bool		listens;

	if (PQresultStatus(answer) == PGRES_TUPLES_OK)
	{
		PGresult   *statements = answer;

		answer = PQexec(conn, PQgetvalue(statements, 0, 0));
		PQclear(statements);
	}
	listens = PQresultStatus(answer) == PGRES_COMMAND_OK;
	if (!listens)
		recover(conn, answer, &since);
	PQclear(answer);
	return listens;
}

/* Take notifications until the member fails or falls silent. */
static void
follow(PGconn *conn)
{
	struct pollfd input = {.fd = PQsocket(conn), .events = POLLIN};
	long long	deadline = now_ms() + SILENCE_MS;
	long long	left;
	PGnotify   *notification;

	do
	{
		while ((notification = PQnotifies(conn)) != NULL)
		{
			long long	version = strtoll(field(notification->extra, "resourceVersion"), NULL, 10);
			bool		is_current = version >= since;
			bool		goes_on = version <= since || hear(conn, notification->extra, version);

			PQfreemem(notification);
			if (!goes_on)
				return;
			if (is_current)
				deadline = now_ms() + SILENCE_MS;
		}
		left = deadline - now_ms();
	} while (poll(&input, 1, left > 0 ? (int) left : 0) > 0 && PQconsumeInput(conn));
	fprintf(stderr, "the member is silent\n");
}

int
main(int argc, char **argv)
{
	if (argc != 5)
	{
		fprintf(stderr, "usage: %s CONNINFO KIND NAMESPACE API_VERSION\n", argv[0]);
		return 2;
	}
	for (int i = 1; i < 4; i++)
		params[i] = argv[i + 1];
	wanted_version = strchr(argv[4], '/') ? strchr(argv[4], '/') + 1 : argv[4];
	pending = open_memstream(&pending_text, &pending_size);
	while (pending != NULL)
	{
		PGconn	   *conn = connect_next(argv[1]);

		/* LISTEN comes first, so that no change falls between the two. */
		if (start_listening(conn) && catch_up(conn))
			follow(conn);
		PQfinish(conn);
	}
	perror("open_memstream");
	return 1;
}

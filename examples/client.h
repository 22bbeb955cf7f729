/*
 * client.h
 *	  Failing over, and reading store.watch(), for watch.c.
 */
#include <libpq-fe.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Copy the nth value of a connection option, starting over at the end of its list. */
static char *
nth_value(const PQconninfoOption *option, const char *keyword, unsigned n)
{
	const char *value;

	while (option != NULL && option->keyword != NULL && strcmp(option->keyword, keyword) != 0)
		option++;
	if (option == NULL || option->val == NULL)
		return NULL;
	for (value = option->val; n > 0; n--)
		value = strchr(value, ',') ? strchr(value, ',') + 1 : option->val;
	return strndup(value, strcspn(value, ","));
}

/*
 * Connect to the next host; if that fails, so does the first query.  By itself, libpq would
 * return to the first host that accepts connections, even if that is cut off from its cluster.
 */
static PGconn *
connect_next(const char *conninfo)
{
	static unsigned turn = 0;
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	char	   *host = nth_value(options, "host", turn);
	char	   *address = nth_value(options, "hostaddr", turn);
	char	   *port = nth_value(options, "port", turn);

	/* The first four are defaults that end a connection 5 s after the network fails. */
	const char *keywords[] = {"connect_timeout", "keepalives_idle", "keepalives_interval",
	"tcp_user_timeout", "dbname", "host", "hostaddr", "port", NULL};
	const char *values[] = {"3", "2", "1", "5000", conninfo, host, address, port, NULL};
	PGconn	   *conn;

	if (turn++ > 0)
		usleep(200 * 1000);
	conn = PQconnectdbParams(keywords, values, true);
	if (PQstatus(conn) != CONNECTION_OK)
		fprintf(stderr, "%s", PQerrorMessage(conn));
	free(host);
	free(address);
	free(port);
	PQconninfoFree(options);
	return conn;
}

/* Report a failed query, and exit unless another member or a new list can help. */
static void
recover(PGconn *conn, const PGresult *answer, long long *since)
{
	const char *state = PQresultErrorField(answer, PG_DIAG_SQLSTATE);

	fprintf(stderr, "%s", PQerrorMessage(conn));
	if (state == NULL || PQstatus(conn) != CONNECTION_OK)
		return;
	if (strcmp(state, "RS410") == 0)
	{
		/* The history was compacted: start again from the current state. */
		printf("RELIST\n");
		*since = 0;
	}
	else if (strcmp(state, "RS503") != 0 && strcmp(state, "RS504") != 0 &&
			 strncmp(state, "57P", 3) != 0)
		exit(1);
}

/*
 * Run a query on store.watch() whose $1 is *since, print the changes, and move *since to
 * the bookmark.  The columns are type, resource version and name.  False: use another member.
 */
static bool
print_changes(PGconn *conn, const char *query, int n_params, const char **params,
			  long long *since)
{
	char		text[32];
	PGresult   *answer;
	bool		is_complete;

	snprintf(text, sizeof(text), "%lld", *since);
	params[0] = text;
	answer = PQexecParams(conn, query, n_params, NULL, params, NULL, NULL, 0);
	params[0] = NULL;
	is_complete = PQresultStatus(answer) == PGRES_TUPLES_OK;
	if (!is_complete)
		recover(conn, answer, since);
	for (int row = 0; is_complete && row < PQntuples(answer); row++)
	{
		const char *type = PQgetvalue(answer, row, 0);
		const char *version = PQgetvalue(answer, row, 1);

		if (strcmp(type, "BOOKMARK") == 0)
			*since = strtoll(version, NULL, 10);
		else
			printf("%s %s %s\n", type, version, PQgetvalue(answer, row, 2));
	}
	fflush(stdout);
	PQclear(answer);
	return is_complete;
}

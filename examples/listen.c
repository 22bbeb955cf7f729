/*
 * listen.c
 *	  Print each event of a channel exactly once, while members fail.
 *
 *		cc -I"$(pg_config --includedir)" listen.c -lpq -o listen
 *		./listen store.ConfigMap.shop "$revision" host=a host=b host=c
 *
 * The revision is that of a list, or of store.barrier().  The role needs store.grant_read().
 */
#include <libpq-fe.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int
main(int argc, char **argv)
{
	char	   *after = argc > 3 ? strdup(argv[2]) : NULL;

	for (unsigned turn = 0; after != NULL; turn++, poll(NULL, 0, 200))
	{
		const char *keys[] = {"connect_timeout", "keepalives_idle", "tcp_user_timeout", "dbname", NULL};
		const char *values[] = {"3", "2", "5000", argv[3 + turn % (argc - 3)], NULL};
		PGconn	   *conn = PQconnectdbParams(keys, values, 1);
		PGresult   *result = PQexecParams(conn, "CALL store.listen($1, $2)", 2, NULL,
										  (const char *[]) {argv[1], after}, NULL, NULL, 0);
		const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
		struct pollfd socket = {PQsocket(conn), POLLIN, 0};

		/* A member that is current sends a bookmark every second. */
		while (PQresultStatus(result) == PGRES_COMMAND_OK)
		{
			for (PGnotify *heard; (heard = PQnotifies(conn)) != NULL; PQfreemem(heard))
			{
				if (strcmp(heard->relname, argv[1]) == 0)
					puts(heard->extra);
				free(after);
				after = strdup(heard->extra);
			}
			if (fflush(stdout) != 0 || poll(&socket, 1, 5000) <= 0 || !PQconsumeInput(conn))
				break;
		}
		fputs(PQerrorMessage(conn), stderr);

		/* Another member cannot help with a wrong argument, a missing grant, or RS410. */
		if (state != NULL && (state[0] == '2' || state[0] == '4' || strcmp(state, "RS410") == 0))
			exit(1);
		PQclear(result);
		PQfinish(conn);
	}
	fprintf(stderr, "usage: %s CHANNEL REVISION CONNINFO...\n", argv[0]);
	return 2;
}

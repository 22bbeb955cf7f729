/*
 * watch.c
 *	  Watch resources of one kind, with libpq, and lose nothing.
 *
 *		cc watch.c -lpq -o watch
 *		./watch 'host=a,b,c dbname=postgres connect_timeout=3' ConfigMap shop
 *
 * Prints a line for each change: its type, resource version, and name.
 * The role needs store.grant_read() on that kind and namespace.
 *
 * All there is to it is one number.  "since" is the version up to which
 * everything was seen.  It moves only when a whole answer has arrived, and only
 * to the bookmark at its end.  So after a lost connection, or RS503 from a member
 * that is cut off, the same question is asked again, of the next host in the
 * connection string.  A program that must survive its own end as well stores
 * "since" together with what it made of the changes.
 */
#include "client.h"

static const char query[] =
	"SELECT type, resource_version, name, object"
	" FROM store.watch($1::bigint, kind => $2, namespace => $3, timeout => '30 s')";

int
main(int argc, char **argv)
{
	long long	since = 0;		/* first of all, what is there now */

	if (argc != 4)
	{
		fprintf(stderr, "usage: %s CONNINFO KIND NAMESPACE\n", argv[0]);
		return 2;
	}
	for (;;)
	{
		const char *params[] = {NULL, argv[2], argv[3]};
		PGconn	   *conn = connect_next(argv[1]);

		while (print_changes(conn, query, 3, params, &since))
			continue;
		PQfinish(conn);
	}
}

/*-------------------------------------------------------------------------
 *
 * maintenance.c
 *	  ANALYZE and VACUUM of the store's tables, far more often than autovacuum runs them.
 *
 * They change where the workers insert: ANALYZE makes them forget their target blocks, and
 * VACUUM offers them freed space and truncates files.  That matters most while the deletion
 * worker writes beside the apply worker, so the history is then analyzed continuously.
 *
 *-------------------------------------------------------------------------
 */
#include "torture.h"

#include <stdio.h>

#define ROUND_MS	20
#define TIMEOUT_MS	10000

/* One round in so many vacuums a table. */
#define VACUUM_ROUNDS	40

/* Each query returns the statement to run, if there is one. */
static const char analyze_query[] =
	"SELECT format('ANALYZE %s (ordinal)', relation::regclass)"
	" FROM pg_locks JOIN pg_stat_get_activity(NULL) USING (pid)"
	" WHERE backend_type = 'store deletion worker' AND relation::regclass::text ~ 'events_.$'";
static const char vacuum_query[] =
	"SELECT format('VACUUM (ANALYZE) %s', oid::regclass) FROM pg_class"
	" WHERE relnamespace = 'store'::regnamespace AND relkind = 'r' AND pg_relation_size(oid) > 0"
	" ORDER BY md5(relname || $1) LIMIT 1";

/* Tell whether the query returned a statement, and that succeeded. */
static bool
maintain(Client *client, const char *query, const char *parameter)
{
	Answer		found = client_query(client, TIMEOUT_MS, query, parameter != NULL, &parameter);
	Answer		done = {.ending = ENDED_LOST};

	if (found.ending == ENDED_WELL && PQntuples(found.result) > 0)
		done = client_query(client, TIMEOUT_MS, PQgetvalue(found.result, 0, 0), 0, NULL);
	PQclear(found.result);
	PQclear(done.result);
	return done.ending == ENDED_WELL;
}

void *
maintenance_main(void *node)
{
	Client		client = {.name = "maintenance"};
	int			number = (int) (intptr_t) node;
	int			n_analyses = 0;
	int			n_vacuums = 0;
	Random		random;

	random_seed(&random, check.seed, (20 + (uint64_t) number) << 32);
	while (wait_in_phase(PHASE_TROUBLE, client.conn != NULL ? ROUND_MS : 10 * ROUND_MS))
	{
		char		salt[16];

		if (client.conn == NULL && !client_connect(&client, number))
			continue;
		snprintf(salt, sizeof(salt), "%d", random_int(&random, 0, 1000000));
		if (random_one_in(&random, VACUUM_ROUNDS))
			n_vacuums += maintain(&client, vacuum_query, salt);
		else
			n_analyses += maintain(&client, analyze_query, NULL);
	}
	client_close(&client);
	printf("maintenance of node %d: %d analyses during deletions, %d vacuums\n",
		   number + 1, n_analyses, n_vacuums);
	return NULL;
}

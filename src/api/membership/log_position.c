/*-------------------------------------------------------------------------
 *
 * log_position.c
 *	  Where a node's log stands, for comparing members whose disks may have been restored.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/log_position.h"

#include "api/api.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "base/compat.h"
#include "base/subtransaction.h"
#include "api/etcd/call.h"
#include "executor/spi.h"
#include "ipc/node_status.h"
#include "protocol/command.h"
#include "state/log/log_store.h"
#include "storage/lmgr.h"
#include "utils/guc.h"

#define POSITION_QUERY \
	"WITH log AS NOT MATERIALIZED (" \
	"  SELECT index, term, kind, encode(sha256(int8send(term) || data), 'hex') AS digest" \
	"  FROM (TABLE store.raft_log_0 UNION ALL TABLE store.raft_log_1 UNION ALL" \
	"   TABLE store.raft_log_2 UNION ALL TABLE store.raft_log_3) AS segments)," \
	" applied AS (SELECT coalesce(greatest((SELECT max(index) FROM store.raft_applied_0)," \
	"  (SELECT max(index) FROM store.raft_applied_1)), 0) AS index)," \
	" ends AS (SELECT (SELECT max(index) FROM log) AS last, (SELECT index FROM log" \
	"  WHERE kind = $2 AND index <= least((TABLE applied), $3)" \
	"  ORDER BY index DESC LIMIT 1) AS write)" \
	" SELECT coalesce((SELECT term FROM log WHERE index = last), base_term)," \
	" coalesce(last, base_index), (TABLE applied), coalesce(write, base_index)," \
	" (SELECT digest FROM log WHERE index = write), (SELECT digest FROM log WHERE index = $1)" \
	" FROM store.raft_state, ends"

typedef struct PositionQuery
{
	uint64		asked_index;
	LogPosition *position;
	MemoryContext context;		/* for the position's strings */
} PositionQuery;

static char *
column_text(int number, MemoryContext context)
{
	char	   *value = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, number);

	return value != NULL ? MemoryContextStrdup(context, value) : NULL;
}

static uint64
column_number(int number)
{
	return strtou64(column_text(number, CurrentMemoryContext), NULL, 10);
}

/* Without a majority that outvotes it, a member keeps following the other side of a fork. */
static int64
last_own_index(void)
{
	const StatusReading *reading = status_copy_with_problems();
	const NodeStatus *node = &reading->node;
	bool		undecided = problem_list_include(reading->problems[PROBLEM_DIVERGENCE],
												 HEALTH_DIVERGENCE_UNDECIDED);
	uint64		index = undecided && node->leader != 0 ? node->start_index : PG_INT64_MAX;
	RaftState  *state = palloc(sizeof(RaftState));

	log_store_read_state(state);
	if (state->stage == STAGE_DETACHED && state->reason.has_start_index)
		index = Min(index, state->reason.start_index);
	return (int64) index;
}

/* The caller's rollback restores the role and the settings, and releases the locks. */
static void
query_position(void *argument)
{
	const PositionQuery *query = argument;
	LogPosition *position = query->position;
	Oid			types[] = {INT8OID, INT4OID, INT8OID};
	Datum		values[] = {Int64GetDatum((int64) query->asked_index),
		Int32GetDatum(ENTRY_COMMAND), 0};
	int			level = api_open_queries();
	OwnerScope	scope;

	(void) api_limit_locks();
	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);

	/* Lock in the order of DROP EXTENSION and store.rejoin(), to avoid a deadlock. */
	LockDatabaseObject(ExtensionRelationId, get_extension_oid("store", false), 0, AccessShareLock);
	owner_enter(&scope);
	values[2] = Int64GetDatum(last_own_index());
	if (SPI_execute_with_args(POSITION_QUERY, lengthof(types), types, values, NULL, false, 0) !=
		SPI_OK_SELECT || SPI_processed != 1)
		elog(ERROR, "could not read the position of the Raft log");
	position->last_term = column_number(1);
	position->last_index = column_number(2);
	position->applied_index = column_number(3);
	position->write_index = column_number(4);
	position->write_digest = column_text(5, query->context);
	position->asked_digest = column_text(6, query->context);
	api_close_queries(level);
}

bool
log_position_read(uint64 asked_index, LogPosition *position)
{
	PositionQuery query = {asked_index, position, CurrentMemoryContext};
	ErrorData  *error = subtransaction_inspect(query_position, &query);

	if (error != NULL && error->sqlerrcode == ERRCODE_QUERY_CANCELED)
		ReThrowError(error);
	return error == NULL;
}

static bool
has_other_entry(const LogPosition *log, const LogPosition *other)
{
	return log->asked_digest != NULL && other->write_digest != NULL &&
		strcmp(log->asked_digest, other->write_digest) != 0;
}

bool
log_position_lacks_write(const LogPosition *log, const LogPosition *other)
{
	/* A corrupt log can end before the entries that were applied from it. */
	return Max(log->last_index, log->applied_index) < other->write_index ||
		has_other_entry(log, other);
}

/* An entry that is not applied may still be replaced, so it proves nothing by itself. */
bool
log_position_has_forked(const LogPosition *a, const LogPosition *b)
{
	return (has_other_entry(a, b) && a->applied_index >= b->write_index) ||
		(has_other_entry(b, a) && b->applied_index >= a->write_index);
}

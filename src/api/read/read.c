/*-------------------------------------------------------------------------
 *
 * read.c
 *	  store.get(), list(), barrier(), wait_for()
 *
 * The read functions are plain queries on store.resources, run with the rights
 * of the caller, after a barrier; or, for what is there now, a look into
 * the index that amounts to the same (lookup.c).  They use a snapshot that is
 * newer than the barrier, not the statement's, which is older.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/definition.h"
#include "api/kinds.h"
#include "api/lookup.h"
#include "api/objects.h"
#include "api/read/selector_sql.h"
#include "api/statement_snapshot.h"

#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "kube/resource.h"
#include "ipc/node_status.h"
#include "state/history/history_jump.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_get);
STORE_FUNCTION(store_list);
STORE_FUNCTION(store_barrier);
STORE_FUNCTION(store_wait_for);

/* A query on store.resources by key; kept for the life of the session. */
typedef struct KeyQuery
{
	const char *text;
	int			n_args;
	SPIPlanPtr	plan;
} KeyQuery;

#define KEY_PREFIX(objects) \
	"SELECT object FROM " objects \
	" WHERE api_group OPERATOR(pg_catalog.=) $1" \
	" AND version OPERATOR(pg_catalog.=) $2" \
	" AND kind OPERATOR(pg_catalog.=) $3"

static KeyQuery get_namespaced = {
	KEY_PREFIX("store.resources") " AND name OPERATOR(pg_catalog.=) $4 AND namespace OPERATOR(pg_catalog.=) $5", 5
};
static KeyQuery get_cluster_scoped = {
	KEY_PREFIX("store.resources") " AND name OPERATOR(pg_catalog.=) $4 AND namespace IS NULL", 4
};

/*
 * The resource as it was at index $6; $5 is the namespace.  That is what the
 * first change after it replaced, or what is there now, if it was there by
 * then. (Under row security the first state to be seen may be one of later:
 * then there is nothing.)
 */
#define PAST_QUERY(namespace_condition) \
	"SELECT object FROM" \
	" ((SELECT previous AS object, previous_version AS since FROM store.states" \
	PAST_KEY namespace_condition \
	" AND resource_version OPERATOR(pg_catalog.>) $6" \
	" ORDER BY resource_version USING OPERATOR(pg_catalog.<)," \
	" ordinal USING OPERATOR(pg_catalog.<) LIMIT 1)" \
	" UNION ALL (SELECT object, resource_version FROM store.resources" \
	PAST_KEY namespace_condition ")) AS state" \
	" WHERE since OPERATOR(pg_catalog.<=) $6 LIMIT 1"
#define PAST_KEY \
	" WHERE api_group OPERATOR(pg_catalog.=) $1" \
	" AND version OPERATOR(pg_catalog.=) $2" \
	" AND kind OPERATOR(pg_catalog.=) $3" \
	" AND name OPERATOR(pg_catalog.=) $4"

static KeyQuery past_namespaced = {
	PAST_QUERY(" AND namespace OPERATOR(pg_catalog.=) $5"), 6
};
static KeyQuery past_cluster_scoped = {
	PAST_QUERY(" AND namespace IS NULL"), 6
};

/* Run the query, between api_open_queries() and api_close_queries(). */
static void
run_query(KeyQuery *query, Datum *args, Snapshot snapshot)
{
	if (query->plan == NULL)
	{
		Oid			types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID, TEXTOID, INT8OID};

		query->plan = SPI_prepare(query->text, query->n_args, types);
		if (query->plan == NULL || SPI_keepplan(query->plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	if (SPI_execute_snapshot(query->plan, args, NULL, snapshot,
							 InvalidSnapshot, true, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
}

static void
key_arguments(const ResourceKey *key, Datum *args)
{
	args[0] = CStringGetTextDatum(key->api_group);
	args[1] = CStringGetTextDatum(key->version);
	args[2] = CStringGetTextDatum(key->kind);
	args[3] = CStringGetTextDatum(key->name);
	args[4] = CStringGetTextDatum(key->namespace ? key->namespace : "");
}

/* Fetch the object that a query finds, copied out of SPI; *isnull if there is none. */
static void
fetch_object(KeyQuery *query, Datum *args, Snapshot snapshot, Datum *object, bool *isnull)
{
	run_query(query, args, snapshot);
	*isnull = (SPI_processed == 0);
	if (!*isnull)
		*object = SPI_datumTransfer(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc,
												  1, isnull), false, -1);
}

/* Get the object as it was at an index.  Only behind the barrier can origins be looked at. */
static Datum
get_at(const ResourceKey *key, const char *origin, int64 index, bool *isnull)
{
	AppliedPosition position;
	Snapshot	snapshot = api_snapshot_at(index, &position);
	Datum		object = (Datum) 0;

	api_check_floor(index, history_resume_floor(snapshot, &position));
	if (objects_are_wanted(origin))
		object = objects_get(key, origin, index, snapshot, isnull);
	else
	{
		Datum		args[6];
		int			level = api_open_queries();

		key_arguments(key, args);
		args[5] = Int64GetDatum(index);
		fetch_object(key->namespace ? &past_namespaced : &past_cluster_scoped,
					 args, snapshot, &object, isnull);
		api_close_queries(level);
	}
	UnregisterSnapshot(snapshot);
	api_check_floor(index, api_floor());
	return object;
}

static Datum
get_newest(const ResourceKey *key, const char *origin, bool *isnull)
{
	Datum		object = (Datum) 0;
	Datum		args[5];
	LookupResult result;
	int			level;

	api_begin_read();
	if (objects_are_wanted(origin))
		return objects_get(key, origin, 0, GetLatestSnapshot(), isnull);
	result = api_lookup(key, &object);
	*isnull = (result == LOOKUP_MISSING);
	if (result != LOOKUP_NOT_SIMPLE)
		return object;

	key_arguments(key, args);
	level = api_open_queries();
	fetch_object(key->namespace ? &get_namespaced : &get_cluster_scoped,
				 args, GetLatestSnapshot(), &object, isnull);
	api_close_queries(level);
	return object;
}

Jsonb *
api_get(const ResourceKey *key)
{
	bool		isnull;
	Datum		object = get_newest(key, "sql", &isnull);

	return isnull ? NULL : DatumGetJsonbP(object);
}

Datum
store_get(PG_FUNCTION_ARGS)
{
	ResourceKey key;
	Datum		object;
	bool		isnull;
	char	   *kind = api_text_argument(fcinfo, 0, "kind");
	char	   *name = api_text_argument(fcinfo, 1, "name");
	char	   *origin = api_optional_text(fcinfo, 5);
	KindUse		use = PG_ARGISNULL(4) ? KIND_READ : KIND_READ_PAST;

	kind_key(api_optional_text(fcinfo, 3), kind, api_optional_text(fcinfo, 2), name, use, origin,
			 &key);
	if (PG_ARGISNULL(4))
		object = get_newest(&key, origin, &isnull);
	else
		object = get_at(&key, origin, api_check_number(PG_GETARG_INT64(4), "resource_version"),
						&isnull);

	if (isnull && PG_ARGISNULL(3) && PG_ARGISNULL(4))
		kind_tell_others(&key, origin);
	if (isnull)
		PG_RETURN_NULL();
	PG_RETURN_JSONB_P(definition_add_defaults(&key, DatumGetJsonbP(object)));
}

/* Return the rows of a list. */
static void
return_list(FunctionCallInfo fcinfo, const ResourceKey *key, const Selector *selector,
			const char *origin)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	SqlArguments *args = palloc0(sizeof(SqlArguments));
	StringInfoData text;
	bool		with_keys = objects_are_wanted(origin);

	if (selector == NULL && !with_keys && api_scan(key, result->setResult, result->setDesc))
		return;

	initStringInfo(&text);
	appendStringInfoString(&text, with_keys ? KEY_PREFIX("store.objects") :
						   KEY_PREFIX("store.resources"));
	(void) sql_add_text(args, key->api_group);
	(void) sql_add_text(args, key->version);
	(void) sql_add_text(args, key->kind);
	if (key->namespace != NULL)
		appendStringInfo(&text, " AND namespace OPERATOR(pg_catalog.=) $%d",
						 sql_add_text(args, key->namespace));
	if (with_keys && origin != NULL)
		appendStringInfo(&text, " AND origin OPERATOR(pg_catalog.=) $%d",
						 sql_add_text(args, origin));
	selector_append_condition(selector, &text, args);
	appendStringInfoString(&text, " ORDER BY " SQL_NAME_ORDER);
	api_return_query(fcinfo, text.data, args, GetLatestSnapshot(), true);
}

Datum
store_list(PG_FUNCTION_ARGS)
{
	ResourceKey key;
	Selector   *selector;
	char	   *kind = api_text_argument(fcinfo, 0, "kind");
	char	   *origin = api_optional_text(fcinfo, 5);

	/* Any name will do: the rest of the key is checked like everywhere else. */
	kind_key(api_optional_text(fcinfo, 2), kind, api_optional_text(fcinfo, 1), "any", KIND_READ,
			 origin, &key);
	selector = selector_parse(api_optional_text(fcinfo, 3), api_optional_text(fcinfo, 4));

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	api_begin_read();
	return_list(fcinfo, &key, selector, origin);
	definition_add_defaults_to_rows(&key, (ReturnSetInfo *) fcinfo->resultinfo);
	if (PG_ARGISNULL(2) &&
		tuplestore_tuple_count(((ReturnSetInfo *) fcinfo->resultinfo)->setResult) == 0)
	{
		key.name = NULL;
		kind_tell_others(&key, origin);
	}
	return (Datum) 0;
}

Datum
store_barrier(PG_FUNCTION_ARGS)
{
	api_check_member("store.barrier()");
	PG_RETURN_INT64((int64) api_barrier());
}

Datum
store_wait_for(PG_FUNCTION_ARGS)
{
	int64		index;
	long		timeout_ms = store_request_timeout;
	StatementPause pause;

	api_check_argument(fcinfo, 0, "resource_version");
	index = api_check_number(PG_GETARG_INT64(0), "resource_version");
	if (!PG_ARGISNULL(1))
		timeout_ms = api_interval_ms(PG_GETARG_INTERVAL_P(1), "timeout");

	/* On a standby, the statement's snapshot could block the replay that it waits for. */
	statement_pause_in(fcinfo->flinfo->fn_mcxt, &pause);
	api_wait_applied(index, timeout_ms);
	statement_resume(&pause);
	PG_RETURN_INT64((int64) api_applied_index());
}

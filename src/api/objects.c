/*-------------------------------------------------------------------------
 *
 * objects.c
 *	  Objects of API servers beside those that SQL has written; store.decode().
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/lookup.h"
#include "api/objects.h"
#include "api/statement_snapshot.h"

#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "kube/kubernetes_object.h"
#include "kube/resource.h"
#include "state/keys/key_objects.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_decode);

/* The largest value, and object, that is kept for the next call, in bytes. */
#define MAX_KEPT	(64 * 1024)

static char *
text_argument(FunctionCallInfo fcinfo, int i)
{
	return PG_ARGISNULL(i) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(i));
}

/* Decode (value, revision, api_group, version, kind, namespace, name). */
static Jsonb *
decode(FunctionCallInfo fcinfo)
{
	bytea	   *value = PG_GETARG_BYTEA_PP(0);
	int64		revision = PG_ARGISNULL(1) ? 0 : PG_GETARG_INT64(1);
	ResourceKey key = {
		.api_group = text_argument(fcinfo, 2), .version = text_argument(fcinfo, 3),
		.kind = text_argument(fcinfo, 4), .namespace = text_argument(fcinfo, 5),
		.name = text_argument(fcinfo, 6)
	};

	return kubernetes_decode((Bytes) {VARDATA_ANY(value), VARSIZE_ANY_EXHDR(value)},
							 key.api_group && key.version && key.kind && key.name ? &key : NULL,
							 revision);
}

/* Write down all arguments, with a value as it is in its row: compressed, or a pointer. */
static void
note_arguments(FunctionCallInfo fcinfo, StringInfo note)
{
	resetStringInfo(note);
	for (int i = 0; i < PG_NARGS(); i++)
	{
		appendStringInfoChar(note, PG_ARGISNULL(i));
		if (i == 1)
			appendBinaryStringInfo(note, (char *) &PG_GETARG_DATUM(i), sizeof(Datum));
		else if (!PG_ARGISNULL(i))
			appendBinaryStringInfo(note, PG_GETARG_POINTER(i), VARSIZE_ANY(PG_GETARG_POINTER(i)));
	}
}

/*
 * Decode an object.  The planner writes this call in place of "object" wherever a query on
 * store.objects has that, so the last answer is kept for the next field of the same object.
 */
Datum
store_decode(PG_FUNCTION_ARGS)
{
	static StringInfoData notes[2];
	static int	current = 0;
	static StringInfoData last;
	StringInfo	note = &notes[!current];
	Jsonb	   *object;

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	if (VARSIZE_ANY(PG_GETARG_POINTER(0)) > MAX_KEPT)
		PG_RETURN_JSONB_P(decode(fcinfo));
	if (last.data == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(&notes[0]);
		initStringInfo(&notes[1]);
		initStringInfo(&last);
		MemoryContextSwitchTo(old);
	}
	note_arguments(fcinfo, note);
	if (last.len > 0 && note->len == notes[current].len &&
		memcmp(note->data, notes[current].data, note->len) == 0)
	{
		object = palloc(last.len);
		memcpy(object, last.data, last.len);
		PG_RETURN_JSONB_P(object);
	}
	object = decode(fcinfo);
	resetStringInfo(&last);
	if (VARSIZE(object) <= MAX_KEPT)
	{
		appendBinaryStringInfo(&last, (char *) object, VARSIZE(object));
		current = !current;
	}
	PG_RETURN_JSONB_P(object);
}

bool
objects_are_wanted(const char *origin)
{
	if (origin != NULL)
		return strcmp(origin, "sql") != 0;
	return key_store_has_objects() &&
		pg_class_aclcheck(table_oid("keys"), GetUserId(), ACL_SELECT) == ACLCHECK_OK &&
		pg_class_aclcheck(table_oid("key_events"), GetUserId(), ACL_SELECT) == ACLCHECK_OK;
}

#define THIS_OBJECT \
	" WHERE api_group OPERATOR(pg_catalog.=) $1 AND version OPERATOR(pg_catalog.=) $2" \
	" AND kind OPERATOR(pg_catalog.=) $3 AND name OPERATOR(pg_catalog.=) $4" \
	" AND ($6 IS NULL OR origin OPERATOR(pg_catalog.=) $6)"
#define AS_OF_INDEX \
	" AND resource_version OPERATOR(pg_catalog.<=) $7 UNION ALL" \
	" SELECT previous, origin FROM store.object_states" THIS_OBJECT "%1$s" \
	" AND resource_version OPERATOR(pg_catalog.>) $7" \
	" AND previous_version OPERATOR(pg_catalog.<=) $7"

/* Read the rows, with object, origin and, for index 0, the etcd key, into SPI. */
static void
find_objects(const ResourceKey *key, const char *origin, int64 index, Snapshot snapshot)
{
	static SPIPlanPtr plans[2][2];
	SPIPlanPtr *plan = &plans[key->namespace != NULL][index != 0];
	Oid			types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID, TEXTOID, TEXTOID, INT8OID};
	Datum		values[] = {
		CStringGetTextDatum(key->api_group), CStringGetTextDatum(key->version),
		CStringGetTextDatum(key->kind), CStringGetTextDatum(key->name),
		CStringGetTextDatum(key->namespace ? key->namespace : ""),
		CStringGetTextDatum(origin ? origin : ""), Int64GetDatum(index)
	};
	char		nulls[] = {' ', ' ', ' ', ' ', ' ', origin ? ' ' : 'n', ' ', '\0'};

	if (*plan == NULL)
	{
		const char *format = index != 0 ?
			"SELECT object, origin FROM store.objects" THIS_OBJECT "%1$s" AS_OF_INDEX :
			"SELECT object, origin, key FROM store.objects" THIS_OBJECT "%1$s";

		*plan = SPI_prepare(psprintf(format, key->namespace ?
									 " AND namespace OPERATOR(pg_catalog.=) $5" :
									 " AND namespace IS NULL"), lengthof(types), types);
		if (*plan == NULL || SPI_keepplan(*plan) != 0)
			elog(ERROR, "could not prepare a query on the store");
	}
	if (SPI_execute_snapshot(*plan, values, nulls, snapshot, InvalidSnapshot, true, false,
							 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
}

static void
refuse_several(const ResourceKey *key)
{
	StringInfoData origins;

	initStringInfo(&origins);
	for (uint64 i = 0; i < SPI_processed; i++)
		appendStringInfo(&origins, "%s\"%s\"", i > 0 ? ", " : "",
						 SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2));
	ereport(ERROR,
			(errcode(ERRCODE_CARDINALITY_VIOLATION),
			 errmsg("reference to %s is ambiguous", key_display(key)),
			 errdetail("It exists in origins %s.", origins.data),
			 errhint("Specify the argument \"origin\".")));
}

Datum
objects_get(const ResourceKey *key, const char *origin, int64 index, Snapshot snapshot,
			bool *isnull)
{
	int			level = api_open_queries();
	Datum		object = (Datum) 0;

	find_objects(key, origin, index, snapshot);
	if (SPI_processed > 1)
		refuse_several(key);
	*isnull = (SPI_processed == 0);
	if (!*isnull)
		object = SPI_datumTransfer(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc,
												 1, isnull), false, -1);
	api_close_queries(level);
	return object;
}

char *
objects_find_key(const ResourceKey *key, const char *origin, bool *is_current)
{
	MemoryContext caller = CurrentMemoryContext;
	char	   *found = origin ? "/" : NULL;
	StatementScope scope;
	int			level;

	if (!objects_are_wanted(origin) || (origin == NULL && api_stored(key) != NULL))
		return NULL;
	if (!*is_current)
		(void) api_barrier();
	*is_current = true;

	/* The caller waits for the apply worker, and must hold no lock on the keys then. */
	statement_enter(&scope);
	level = api_open_queries();
	find_objects(key, origin, 0, GetLatestSnapshot());
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool		is_resource;
		Datum		etcd_key = SPI_getbinval(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 3,
											 &is_resource);

		if (is_resource)
		{
			found = NULL;
			break;
		}
		if (i > 0)
			refuse_several(key);
		found = MemoryContextStrdup(caller, TextDatumGetCString(etcd_key));
	}
	api_close_queries(level);
	statement_leave(&scope);
	return found;
}

static void
refuse_write(const ResourceKey *key, const char *origin)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s belongs to the API server at \"%s\"", key_display(key), origin),
			 errdetail("An SQL write would bypass its admission control, defaults and quotas."),
			 errhint("Write it with kubectl, or another client of that API server.")));
}

void
objects_check_write(const ResourceKey *key)
{
	char	   *origin = key_store_find_object(key);

	if (origin != NULL && api_stored(key) == NULL)
		refuse_write(key, origin);
}

void
objects_check_dry_run(const ResourceKey *key)
{
	if (policy_may_delete(key))
		objects_check_write(key);
	else if (objects_are_wanted(NULL))
	{
		int			level = api_open_queries();

		find_objects(key, NULL, 0, GetLatestSnapshot());
		if (SPI_processed > 0)
			refuse_write(key, SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2));
		api_close_queries(level);
	}
}

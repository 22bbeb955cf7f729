/*-------------------------------------------------------------------------
 *
 * list.c
 *	  store.list_page(): lists in pages, now and at a past index.
 *
 * A page is one query, run with the rights of the caller, in one snapshot
 * that also says at which index the tables are.  The first page of the newest
 * state reads store.resources alone, or store.objects if objects of API servers
 * are wanted, too.  What was at index X is
 *
 *		the rows that have not changed since X, and
 *		what changes after X replaced that had been there since X or before,
 *
 * two sets that have no key in common, each in the order of keys by an index.
 * So a page costs what it shows and what changed since X among that, however
 * long the history is.
 *
 * The token pins X and the last key, and nothing is remembered
 * between pages: they may come from different members, before and after a
 * restart.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/definition.h"
#include "api/kinds.h"

#include "api/objects.h"
#include "api/read/selector_sql.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "base/store.h"
#include "executor/spi.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "kube/hash.h"
#include "kube/jsonb_object.h"
#include "kube/resource.h"
#include "state/table/checked_scan.h"
#include "state/history/history_jump.h"
#include "state/log/log_store.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/jsonb.h"
#include "utils/snapmgr.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_list_page);

/* ------------------------------------------------------------------------
 * The token with which a list goes on after a page
 *
 * It belongs to one query of one cluster.  As bytes: index, remaining, the
 * digest of the query, whether the last key has a namespace, namespace, name and origin
 * with a NUL each, and the digest of all that together with the cluster's id,
 * by which every member can tell whether one of them made it.  That keeps
 * mistakes out, not enemies: a role that may list may list from anywhere.
 *
 * There is one text for a token: the bytes in hexadecimal, in lower case.  So a
 * character that is changed changes the token.
 * ------------------------------------------------------------------------
 */

/* What a token belongs to.  NULL where an argument was not given. */
typedef struct PageQuery
{
	const char *api_version;
	const char *kind;
	const char *namespace;
	const char *label_selector;
	const char *field_selector;
	const char *origin;
} PageQuery;

typedef struct ContinueToken
{
	uint64		index;			/* 0: the newest state, whatever it is then */
	int64		remaining;		/* items after this page; -1: not known */
	const char *namespace;		/* of the last key; NULL: cluster-scoped */
	const char *name;
	const char *origin;			/* several may have an object of one name */
} ContinueToken;

/* SHA-256 is cut to this: enough that no two are ever the same by chance. */
#define DIGEST_SIZE	16

typedef struct TokenHeader
{
	uint64		index;
	int64		remaining;
	uint64		query;
	uint8		has_namespace;
} TokenHeader;

#define HEADER_SIZE	(offsetof(TokenHeader, has_namespace) + 1)

static uint64
digest_query(const PageQuery *query)
{
	const char *arguments[] = {
		query->api_version, query->kind, query->namespace, query->label_selector,
		query->field_selector, query->origin
	};
	uint64		digest = 0;

	for (int i = 0; i < lengthof(arguments); i++)
		digest = digest_bytes(digest, arguments[i] ? arguments[i] : "",
							  arguments[i] ? strlen(arguments[i]) + 1 : 0);
	return digest;
}

static const char *
digest_token(const char *bytes, int length, const pg_uuid_t *cluster_id)
{
	bytea	   *all = palloc(VARHDRSZ + length + UUID_LEN);

	SET_VARSIZE(all, VARHDRSZ + length + UUID_LEN);
	memcpy(VARDATA(all), bytes, length);
	memcpy(VARDATA(all) + length, cluster_id->data, UUID_LEN);
	return VARDATA_ANY(DatumGetPointer(DirectFunctionCall1(sha256_bytea, PointerGetDatum(all))));
}

/* Write a token in hexadecimal, palloc'd. */
static char *
continue_token_encode(const ContinueToken *token, const PageQuery *query,
					  const pg_uuid_t *cluster_id)
{
	const char *namespace = token->namespace ? token->namespace : "";
	TokenHeader header = {
		token->index, token->remaining, digest_query(query), token->namespace != NULL
	};
	StringInfoData bytes;
	char	   *text;

	initStringInfo(&bytes);
	appendBinaryStringInfo(&bytes, (char *) &header, HEADER_SIZE);
	appendBinaryStringInfo(&bytes, namespace, strlen(namespace) + 1);
	appendBinaryStringInfo(&bytes, token->name, strlen(token->name) + 1);
	appendBinaryStringInfo(&bytes, token->origin, strlen(token->origin) + 1);
	appendBinaryStringInfo(&bytes, digest_token(bytes.data, bytes.len, cluster_id), DIGEST_SIZE);
	text = palloc0(2 * bytes.len + 1);
	(void) hex_encode(bytes.data, bytes.len, text);
	return text;
}

static bool
is_text(const char *s)
{
	int			length = strlen(s);

	return pg_encoding_verifymbstr(PG_UTF8, s, length) == length;
}

/* Take the last key, which must fill "length" bytes: a client can make a digest for any. */
static bool
take_key(const char *strings, Size length, bool has_namespace, ContinueToken *token)
{
	const char *parts[3];

	for (int i = 0; i < lengthof(parts); i++)
	{
		Size		size = strnlen(strings, length) + 1;

		if (size > length || !is_text(strings))
			return false;
		parts[i] = strings;
		strings += size;
		length -= size;
	}
	token->namespace = has_namespace ? parts[0] : NULL;
	token->name = parts[1];
	token->origin = parts[2];
	return length == 0;
}

/* Read a token, with palloc'd strings.  Returns NULL, or what is wrong (static text). */
static const char *
continue_token_decode(const char *text, const PageQuery *query,
					  const pg_uuid_t *cluster_id, ContinueToken *token)
{
	Size		length = strlen(text);
	char	   *bytes = palloc(length / 2 + 1);
	TokenHeader header = {0};

	/* three strings have three NULs at least */
	if (length % 2 != 0 || length / 2 < HEADER_SIZE + 3 + DIGEST_SIZE ||
		strspn(text, "0123456789abcdef") != length)
		return "The token is truncated or was not returned by store.list_page().";
	length = hex_decode(text, length, bytes) - DIGEST_SIZE;
	memcpy(&header, bytes, HEADER_SIZE);
	token->index = header.index;
	if (memcmp(digest_token(bytes, length, cluster_id), bytes + length, DIGEST_SIZE) != 0)
		return "The token was modified or was issued by another cluster.";

	if (header.query != digest_query(query))
		return "It belongs to a list of another kind, namespace or selector.";
	token->remaining = header.remaining;
	if (token->index > PG_INT64_MAX ||
		!take_key(bytes + HEADER_SIZE, length - HEADER_SIZE, header.has_namespace, token))
		return "It is malformed.";
	return NULL;
}

/* ------------------------------------------------------------------------
 * A request
 * ------------------------------------------------------------------------
 */

typedef enum VersionMatch
{
	MATCH_UNSET,
	MATCH_EXACT,
	MATCH_NOT_OLDER_THAN
} VersionMatch;

typedef struct PageRequest
{
	ResourceKey key;			/* name is not used */
	PageQuery	query;
	Selector   *selector;		/* NULL: everything */
	pg_uuid_t	cluster_id;
	int64		limit;			/* 0: none */
	bool		is_past;		/* as of pinned, not the newest state */
	int64		pinned;			/* 0 unless is_past */
	int64		at_least;		/* wait until this index is applied */
	bool		after;			/* begin after the key in the token */
	ContinueToken	token;
	bool		with_keys;		/* objects of API servers, too */
} PageRequest;

/* A query being put together, with its arguments. */
typedef struct PageSql
{
	StringInfoData text;
	SqlArguments arguments;
} PageSql;

/* ------------------------------------------------------------------------
 * Arguments
 * ------------------------------------------------------------------------
 */

static VersionMatch
match_argument(FunctionCallInfo fcinfo, int argno)
{
	char	   *match = api_optional_text(fcinfo, argno);

	if (match == NULL)
		return MATCH_UNSET;
	if (strcmp(match, "Exact") == 0)
		return MATCH_EXACT;
	if (strcmp(match, "NotOlderThan") == 0)
		return MATCH_NOT_OLDER_THAN;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("unknown value of argument \"resource_version_match\": \"%s\"", match),
			 errhint("Values are Exact and NotOlderThan.")));
}

static void
refuse_combination(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("arguments of store.list_page() contradict each other"),
			 errdetail("%s", detail)));
}

/* Find out which state is asked for.  As in Kubernetes 0 is any, so the newest will do. */
static void
version_arguments(FunctionCallInfo fcinfo, PageRequest *request)
{
	VersionMatch match = match_argument(fcinfo, 8);
	bool		has_version = !PG_ARGISNULL(7);
	int64		version = has_version ? PG_GETARG_INT64(7) : 0;

	(void) api_check_number(version, "resource_version");
	if (match != MATCH_UNSET && !has_version)
		refuse_combination("\"resource_version_match\" was given without \"resource_version\".");
	if (match == MATCH_EXACT && version == 0)
		refuse_combination("\"resource_version_match\" is Exact, but version 0 means any version.");
	if (request->after && has_version)
		refuse_combination("\"resource_version\" must be null when \"continue\" is specified.");

	if (match == MATCH_EXACT ||
		(match == MATCH_UNSET && version > 0 && request->limit > 0))
	{
		request->is_past = true;
		request->pinned = version;
	}
	else
		request->at_least = version;
}

static void
continue_argument(FunctionCallInfo fcinfo, PageRequest *request)
{
	char	   *text = api_optional_text(fcinfo, 6);
	const char *problem;

	if (text == NULL)
		return;
	request->token.index = 0;
	problem = continue_token_decode(text, &request->query, &request->cluster_id,
									&request->token);

	/* A token from before a recovery has the old cluster's ID; the client must restart its list. */
	if (problem != NULL && request->token.index != 0)
		api_check_floor((int64) request->token.index, history_jump_base(GetActiveSnapshot()));
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value of argument \"continue\""),
				 errdetail("%s", problem),
				 errhint("Pass metadata.continue of the last page, with the same other arguments.")));
	request->after = true;
	request->is_past = (request->token.index != 0);
	request->pinned = (int64) request->token.index;
}

static void
parse_arguments(FunctionCallInfo fcinfo, PageRequest *request)
{
	PageQuery  *query = &request->query;
	RaftState  *state = palloc(sizeof(RaftState));

	memset(request, 0, sizeof(*request));
	log_store_read_state(state);
	request->cluster_id = state->cluster_id;
	pfree(state);

	query->kind = api_text_argument(fcinfo, 0, "kind");
	query->namespace = api_optional_text(fcinfo, 1);
	query->label_selector = api_optional_text(fcinfo, 3);
	query->field_selector = api_optional_text(fcinfo, 4);
	query->origin = api_optional_text(fcinfo, 9);
	request->selector = selector_parse(query->label_selector, query->field_selector);

	/* Any name will do: the rest of the key is checked like everywhere else. */
	kind_key(api_optional_text(fcinfo, 2), query->kind, query->namespace, "any",
			 PG_ARGISNULL(6) && PG_ARGISNULL(7) ? KIND_READ : KIND_READ_PAST,
			 query->origin, &request->key);
	request->key.name = NULL;
	query->api_version = key_api_version(&request->key);
	if (!PG_ARGISNULL(5))
		request->limit = api_check_number(PG_GETARG_INT32(5), "limit");
	continue_argument(fcinfo, request);
	if (request->after && !PG_ARGISNULL(8))
		refuse_combination("\"resource_version_match\" must be null when \"continue\" is "
						   "specified.");
	if (!request->after || !PG_ARGISNULL(7))
		version_arguments(fcinfo, request);
}

/* ------------------------------------------------------------------------
 * The query
 * ------------------------------------------------------------------------
 */

/* Write the condition on kind, namespace and last key, once for both tables. */
static char *
key_condition(PageSql *sql, const PageRequest *request)
{
	const ResourceKey *key = &request->key;
	const ContinueToken *last = &request->token;
	const char *column = request->with_keys ? ", origin" : "";
	const char *origin = "";
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text,
					 " WHERE api_group OPERATOR(pg_catalog.=) $%d"
					 " AND version OPERATOR(pg_catalog.=) $%d"
					 " AND kind OPERATOR(pg_catalog.=) $%d",
					 sql_add_text(&sql->arguments, key->api_group),
					 sql_add_text(&sql->arguments, key->version),
					 sql_add_text(&sql->arguments, key->kind));
	if (key->namespace != NULL)
		appendStringInfo(&text, " AND namespace OPERATOR(pg_catalog.=) $%d",
						 sql_add_text(&sql->arguments, key->namespace));
	if (request->with_keys && request->query.origin != NULL)
		appendStringInfo(&text, " AND origin OPERATOR(pg_catalog.=) $%d",
						 sql_add_text(&sql->arguments, request->query.origin));
	if (!request->after)
		return text.data;

	if (request->with_keys)
		origin = psprintf(", $%d", sql_add_text(&sql->arguments, last->origin));
	if (key->namespace != NULL)
		appendStringInfo(&text, " AND (name%s) OPERATOR(pg_catalog.>) ($%d%s)", column,
						 sql_add_text(&sql->arguments, last->name), origin);
	else if (last->namespace != NULL)
		appendStringInfo(&text, " AND (namespace, name%s) OPERATOR(pg_catalog.>) ($%d, $%d%s)",
						 column, sql_add_text(&sql->arguments, last->namespace),
						 sql_add_text(&sql->arguments, last->name), origin);
	else
		appendStringInfo(&text,
						 " AND (namespace IS NOT NULL OR (name%s) OPERATOR(pg_catalog.>) ($%d%s))",
						 column, sql_add_text(&sql->arguments, last->name), origin);
	return text.data;
}

static const char *
key_order(const PageRequest *request)
{
	return request->with_keys ?
		" ORDER BY " SQL_NAME_ORDER ", origin USING OPERATOR(pg_catalog.<)" :
		" ORDER BY " SQL_NAME_ORDER;
}

/*
 * Append the list as a relation with namespace, name, origin and object: all of it, or
 * at least the first rows up to a limit, to which both sets of a past state are
 * cut.
 */
static void
append_source(PageSql *sql, const PageRequest *request, int64 limit)
{
	char	   *key = key_condition(sql, request);
	char	   *cut = limit > 0 ?
		psprintf("%s LIMIT " INT64_FORMAT, key_order(request), limit) : "";
	const char *origin = request->with_keys ? "origin" : "'sql'::pg_catalog.text AS origin";
	StringInfoData selected;
	int			pinned;

	initStringInfo(&selected);
	selector_append_condition(request->selector, &selected, &sql->arguments);

	appendStringInfo(&sql->text,
					 " FROM ((SELECT namespace, name, %s, object FROM %s%s%s", origin,
					 request->with_keys ? "store.objects" : "store.resources", key, selected.data);
	if (request->is_past)
	{
		pinned = sql_add_argument(&sql->arguments, INT8OID, Int64GetDatum(request->pinned));
		appendStringInfo(&sql->text,
						 " AND resource_version OPERATOR(pg_catalog.<=) $%d%s)"
						 " UNION ALL (SELECT namespace, name, origin, object FROM"
						 " (SELECT namespace, name, %s, previous AS object,"
						 " previous OPERATOR(pg_catalog.#>) '{metadata,labels}' AS labels"
						 " FROM %s%s"
						 " AND resource_version OPERATOR(pg_catalog.>) $%d"
						 " AND previous_version OPERATOR(pg_catalog.<=) $%d) AS changed"
						 " WHERE true%s",
						 pinned, cut, origin,
						 request->with_keys ? "store.object_states" : "store.states", key,
						 pinned, pinned, selected.data);
	}
	appendStringInfo(&sql->text, "%s)) AS item", cut);
}

static void
run(PageSql *sql, Snapshot snapshot)
{
	SPIPlanPtr	plan = SPI_prepare(sql->text.data, sql->arguments.n, sql->arguments.types);

	if (plan == NULL ||
		SPI_execute_snapshot(plan, sql->arguments.values, NULL, snapshot, InvalidSnapshot,
							 true, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
}

/* Read the items.  One item more than the limit shows whether there is a next page. */
static void
query_items(const PageRequest *request, Snapshot snapshot)
{
	PageSql		sql;

	initStringInfo(&sql.text);
	sql.arguments.n = 0;
	appendStringInfoString(&sql.text, "SELECT object, namespace, name, origin");
	append_source(&sql, request, request->limit > 0 ? request->limit + 1 : 0);
	appendStringInfoString(&sql.text, key_order(request));
	if (request->limit > 0)
		appendStringInfo(&sql.text, " LIMIT " INT64_FORMAT, request->limit + 1);
	run(&sql, snapshot);
}

static int64
query_count(const PageRequest *request, Snapshot snapshot)
{
	PageSql		sql;
	bool		isnull;
	int64		count;

	initStringInfo(&sql.text);
	sql.arguments.n = 0;
	appendStringInfoString(&sql.text, "SELECT pg_catalog.count(*)");
	append_source(&sql, request, 0);
	run(&sql, snapshot);
	count = DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc,
										1, &isnull));
	SPI_freetuptable(SPI_tuptable);
	return count;
}

/* ------------------------------------------------------------------------
 * The page
 * ------------------------------------------------------------------------
 */

/* Put the objects of the rows, as an array. */
static void
items_value(const ResourceKey *kind, SPITupleTable *rows, uint64 n_items, JsonbValue *items)
{
	array_init(items, n_items);
	for (uint64 i = 0; i < n_items; i++)
	{
		JsonbValue	item;
		bool		isnull;
		Datum		value = SPI_getbinval(rows->vals[i], rows->tupdesc, 1, &isnull);

		if (isnull)
			elog(ERROR, "history has a version without its object");
		JsonbToJsonbValue(definition_add_defaults(kind, DatumGetJsonbP(value)), &item);
		array_add(items, &item);
	}
}

/*
 * Make the answer; index: of the state; next: the token's contents, or NULL
 * after the last page.
 */
static Jsonb *
make_page(const PageRequest *request, SPITupleTable *rows, uint64 n_items,
		  uint64 index, const ContinueToken *next)
{
	Fields		page;
	Fields		metadata;
	JsonbValue	value;

	fields_init(&metadata, 3);
	fields_set_string(&metadata, "resourceVersion", psprintf(UINT64_FORMAT, index));
	if (next != NULL)
		fields_set_string(&metadata, "continue",
						  continue_token_encode(next, &request->query, &request->cluster_id));
	if (next != NULL && next->remaining >= 0)
	{
		value.type = jbvNumeric;
		value.val.numeric = int64_to_numeric(next->remaining);
		fields_set(&metadata, "remainingItemCount", &value);
	}

	fields_init(&page, 4);
	fields_set_string(&page, "apiVersion", request->query.api_version);
	fields_set_string(&page, "kind", psprintf("%sList", request->query.kind));
	fields_value(&metadata, &value);
	fields_set(&page, "metadata", &value);
	items_value(&request->key, rows, n_items, &value);
	fields_set(&page, "items", &value);
	return fields_close(&page, 0);
}

/*
 * Describe what follows a page that ends with "row".  What was counted before
 * need not be again.
 */
static void
fill_next(const PageRequest *request, HeapTuple row, TupleDesc desc, uint64 n_items,
		  uint64 index, Snapshot snapshot, ContinueToken *next)
{
	next->index = index;
	next->namespace = SPI_getvalue(row, desc, 2);
	next->name = SPI_getvalue(row, desc, 3);
	next->origin = SPI_getvalue(row, desc, 4);
	if (request->selector != NULL)
		next->remaining = -1;
	else if (request->after && request->is_past && request->token.remaining >= 0)
		next->remaining = request->token.remaining - (int64) n_items;
	else
		next->remaining = query_count(request, snapshot) - (int64) n_items;
}

/* Raise the error of every read below the floor, with a token to go on at the newest state. */
static void
check_floor(const PageRequest *request, uint64 floor)
{
	ContinueToken	fresh = request->token;

	if ((uint64) request->pinned >= floor)
		return;
	if (!request->after)
	{
		api_check_floor(request->pinned, floor);
		return;
	}
	fresh.index = 0;
	fresh.remaining = -1;
	ereport(ERROR,
			(errcode(ERRCODE_STORE_GONE),
			 errmsg("cannot continue the list: resource version " INT64_FORMAT " is too old",
					request->pinned),
			 errdetail("The history begins at " UINT64_FORMAT ". A token to go on at the newest state: %s",
					   floor, continue_token_encode(&fresh, &request->query, &request->cluster_id)),
			 errhint("Continue with the token in DETAIL, or restart the list.")));
}

Datum
store_list_page(PG_FUNCTION_ARGS)
{
	PageRequest request;
	AppliedPosition position;
	Snapshot	snapshot;
	SPITupleTable *rows;
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext spi;
	uint64		n_items;
	uint64		index;
	ContinueToken	next;
	Jsonb	   *page;
	bool		more;
	int			level;

	parse_arguments(fcinfo, &request);
	snapshot = api_snapshot_at(Max(request.pinned, request.at_least), &position);
	request.with_keys = objects_are_wanted(request.query.origin);
	if (request.is_past)
		check_floor(&request, history_resume_floor(snapshot, &position));
	index = request.is_past ? (uint64) request.pinned : position.index;

	level = api_open_queries();

	/* The parent of the history's segments has no index, and the penalty would upset the plan. */
	if (!request.is_past)
		checked_scan_avoid_seqscan();
	query_items(&request, snapshot);
	rows = SPI_tuptable;
	n_items = SPI_processed;
	more = (request.limit > 0 && n_items > (uint64) request.limit);
	if (more)
	{
		n_items--;
		fill_next(&request, rows->vals[n_items - 1], rows->tupdesc, n_items, index,
				  snapshot, &next);
	}
	spi = MemoryContextSwitchTo(caller);
	page = make_page(&request, rows, n_items, index, more ? &next : NULL);
	MemoryContextSwitchTo(spi);
	api_close_queries(level);
	UnregisterSnapshot(snapshot);
	if (request.is_past)
		check_floor(&request, api_floor());
	if (n_items == 0 && PG_ARGISNULL(2) && !request.after)
		kind_tell_others(&request.key, request.query.origin);
	PG_RETURN_JSONB_P(page);
}

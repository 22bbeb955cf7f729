/*-------------------------------------------------------------------------
 *
 * quotas.c
 *	  store.set_quota(), store.remove_quota() and the view store.quotas.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/row_builder.h"
#include "api/write/write.h"
#include "base/compat.h"
#include "funcapi.h"
#include "state/keys/key_quota.h"
#include "state/keys/key_request.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_set_quota);
STORE_FUNCTION(store_remove_quota);
STORE_FUNCTION(store_quotas);

/* 1 PB, and as many keys. */
#define MAX_LIMIT	(INT64CONST(1) << 50)

static Bytes
begin_change(FunctionCallInfo fcinfo, const char *function)
{
	Bytes		prefix;

	policy_check_admin(function);
	api_check_argument(fcinfo, 0, "prefix");
	api_check_write(function);
	prefix = bytes_from_datum(PG_GETARG_DATUM(0));
	if (prefix.length > ETCD_MAX_KEY - strlen(QUOTA_SECTION))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the prefix of a quota is too long"),
				 errdetail("The limit is %zu bytes.", ETCD_MAX_KEY - strlen(QUOTA_SECTION))));
	return prefix;
}

/* Put a quota's record, or delete it if the value is empty.  Returns whether that did anything. */
static bool
write_record(Bytes prefix, Bytes value)
{
	Command		command = {.op = COMMAND_KEYS, .key_method = KEY_RECORD};
	Answer		answer;

	command.key_request = key_request_of_record(QUOTA_SECTION, prefix, value,
												bytes_from_string("t"));
	api_submit(&command, &answer);
	if (answer.length < VARHDRSZ + KEY_ANSWER_MESSAGE ||
		answer.data[VARHDRSZ + KEY_ANSWER_CODE] != ETCD_OK)
		elog(ERROR, "the state machine refused a quota");
	return answer.length > VARHDRSZ + KEY_ANSWER_MESSAGE;
}

static int64
check_limit(int64 limit, const char *name)
{
	if (limit < 0 || limit > MAX_LIMIT)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"%s\" is out of range", name),
				 errdetail("It must be from 0 to " INT64_FORMAT ".", MAX_LIMIT),
				 errhint("Null sets no limit.")));
	return limit;
}

static void
check_count(Bytes prefix)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	Bytes		value;

	if (!cluster_data_get(snapshot, QUOTA_SECTION, prefix, &value) &&
		list_length(key_quota_read(snapshot)) >= MAX_QUOTAS)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("cannot have more than %d quotas", MAX_QUOTAS),
				 errhint("Remove unused ones with store.remove_quota().")));
	UnregisterSnapshot(snapshot);
}

Datum
store_set_quota(PG_FUNCTION_ARGS)
{
	Bytes		prefix = begin_change(fcinfo, "store.set_quota()");
	KeyUsage	limit = {NO_LIMIT, NO_LIMIT};

	if (!PG_ARGISNULL(1))
		limit.keys = check_limit(PG_GETARG_INT64(1), "max_keys");
	if (!PG_ARGISNULL(2))
		limit.bytes = check_limit(DatumGetInt64(DirectFunctionCall1(pg_size_bytes,
																	PG_GETARG_DATUM(2))),
								  "max_size");
	check_count(prefix);
	(void) write_record(prefix, key_quota_encode(limit));
	PG_RETURN_VOID();
}

Datum
store_remove_quota(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(write_record(begin_change(fcinfo, "store.remove_quota()"), (Bytes) {"", 0}));
}

Datum
store_quotas(PG_FUNCTION_ARGS)
{
	ListCell   *lc;

	InitMaterializedSRF(fcinfo, 0);
	foreach(lc, key_quota_read(GetActiveSnapshot()))
	{
		const KeyQuota *quota = lfirst(lc);
		Row			row = {0};

		row_put(&row, CStringGetTextDatum(key_quota_name(quota)), false);
		row_put(&row, Int64GetDatum(quota->used.keys), !quota->is_counted);
		row_put(&row, Int64GetDatum(quota->limit.keys), quota->limit.keys == NO_LIMIT);
		row_put(&row, Int64GetDatum(quota->used.bytes), !quota->is_counted);
		row_put(&row, Int64GetDatum(quota->limit.bytes), quota->limit.bytes == NO_LIMIT);
		row_put_bool(&row, key_quota_is_nearly_full(quota));
		row_store(fcinfo, &row);
	}
	return (Datum) 0;
}

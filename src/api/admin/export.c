/*-------------------------------------------------------------------------
 *
 * export.c
 *	  store.export(), import(), store_internal.undelete()
 *
 * Resources travel between clusters as objects.  An import is a put without the
 * preconditions uid and resourceVersion, so importing what is there already
 * changes nothing.  An administrator's import of an exported object restores it:
 * it skips admission, which may have become stricter, and keeps the uid, which
 * dependents refer to.  The order does not matter, because the garbage collector
 * spares imported dependents whose owner has not arrived yet.
 *
 * A key of etcd's clients travels as {"key": ..., "value": ...}, both in base64, and with
 * the lease that it belongs to, which is granted anew if it is not there.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/definition.h"
#include "api/etcd/call.h"
#include "api/write/disk_full.h"
#include "api/row_builder.h"
#include "api/write/write.h"

#include "access/xact.h"
#include "api/admin/export.h"
#include "base/clock.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "kube/owners.h"
#include "kube/resource.h"
#include "kube/schema.h"
#include "state/integrity/integrity.h"
#include "state/access/row_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_export);
STORE_FUNCTION(store_import);
STORE_FUNCTION(store_undelete);

/* How often an import says how far it is. */
#define TELL_MS			2000

/* ------------------------------------------------------------------------
 * Export
 * ------------------------------------------------------------------------
 */

static const char all_resources[] = "SELECT object FROM store.resources ORDER BY " SQL_KEY_ORDER;

static const char all_keys[] =
	"SELECT pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_build_object("
	"'key', pg_catalog.translate(pg_catalog.encode(key, 'base64'), E'\n', ''),"
	" 'value', pg_catalog.translate(pg_catalog.encode(value, 'base64'), E'\n', ''),"
	" 'lease', id::pg_catalog.text, 'ttl', ttl::pg_catalog.text))"
	" FROM store.keys LEFT JOIN store.leases ON id OPERATOR(pg_catalog.=) lease"
	" ORDER BY key USING OPERATOR(pg_catalog.<)";

/* Count the rows of a table that the current role sees. */
static int64
count_rows(const char *table, Snapshot snapshot)
{
	int			level = api_open_queries();
	SPIPlanPtr	plan = SPI_prepare(psprintf("SELECT pg_catalog.count(*) FROM store.%s", table), 0,
								   NULL);
	int64		count;
	bool		isnull;

	if (plan == NULL || SPI_execute_snapshot(plan, NULL, NULL, snapshot, InvalidSnapshot, true,
											 false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the store");
	count = DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
	api_close_queries(level);
	return count;
}

bool
export_sees_all(const char *table, Snapshot snapshot)
{
	OwnerScope	scope;
	int64		count;

	owner_enter(&scope);
	count = count_rows(table, snapshot);
	owner_leave(&scope);
	return count == 0 ||
		(pg_class_aclcheck(table_oid(table), GetUserId(), ACL_SELECT) == ACLCHECK_OK &&
		 count_rows(table, snapshot) == count);
}

/* Raise an ERROR if there is anything in a table that the current role does not see. */
static void
check_sees_all(const char *table, Snapshot snapshot)
{
	if (!export_sees_all(table, snapshot))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for an export"),
				 errdetail("Role \"%s\" may not read all of store.%s, so the export would be "
						   "incomplete.",
						   GetUserNameFromId(GetUserId(), false), table),
				 errhint("Use store.grant_read(), with kind => 'Secret' for Secrets, and store.grant_keys().")));
}

/*
 * Return everything, through a tuplestore, so that the snapshot is held no longer than
 * reading takes.
 */
Datum
store_export(PG_FUNCTION_ARGS)
{
	SqlArguments none = {0};
	AppliedPosition position;
	Snapshot	snapshot;
	OwnerScope	scope;

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	snapshot = api_snapshot_at(0, &position);
	check_sees_all("resources", snapshot);
	check_sees_all("keys", snapshot);
	integrity_require(PART_STATE, snapshot, "export the data of", "Export from another member.");
	owner_enter(&scope);
	api_return_query(fcinfo, all_resources, &none, snapshot, false);
	api_return_query(fcinfo, all_keys, &none, snapshot, false);
	owner_leave(&scope);
	UnregisterSnapshot(snapshot);
	return (Datum) 0;
}

/* ------------------------------------------------------------------------
 * Import of a key
 * ------------------------------------------------------------------------
 */

typedef struct ImportedKey
{
	Bytes		key;
	Bytes		value;
	int64		lease;			/* 0: none */
	int64		ttl;
} ImportedKey;

/* Return a field of an exported key as text, NULL if there is none; ERROR if it is no string. */
static char *
text_field(Jsonb *object, const char *name)
{
	JsonbValue	value;

	if (!member_value(&object->root, name, &value))
		return NULL;
	if (value.type != jbvString)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid key"),
				 errdetail("\"%s\" must be a string.", name)));
	return pnstrdup(value.val.string.val, value.val.string.len);
}

static Bytes
bytes_field(Jsonb *object, const char *name)
{
	const char *text = text_field(object, name);
	bytea	   *bytes;

	if (text == NULL)
		return (Bytes) {"", 0};
	bytes = DatumGetByteaPP(DirectFunctionCall2(binary_decode, CStringGetTextDatum(text),
												CStringGetTextDatum("base64")));
	return (Bytes) {VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)};
}

static int64
number_field(Jsonb *object, const char *name)
{
	const char *text = text_field(object, name);

	return text ? DatumGetInt64(DirectFunctionCall1(int8in, CStringGetDatum(text))) : 0;
}

/* Make a call of etcd's API as the current role; returns a code, and a message or an error. */
static Bytes
call_api(const char *method, const StringInfoData *request)
{
	EtcdCall	call = {
		.method = method, .request = {request->data, request->len},
		.role = GetUserNameFromId(GetUserId(), false)
	};
	bytea	   *answer = DatumGetByteaPP(etcd_call(&call));

	return (Bytes) {VARDATA_ANY(answer), VARSIZE_ANY_EXHDR(answer)};
}

/* Return the message of an answer, or raise what it says as an ERROR. */
static Bytes
message_of(Bytes answer)
{
	if (answer.data[0] != ETCD_OK)
		ereport(ERROR,
				(errcode(answer.data[0] == ETCD_PERMISSION_DENIED ?
						 ERRCODE_INSUFFICIENT_PRIVILEGE : ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%s", pnstrdup(answer.data + 1, answer.length - 1))));
	return (Bytes) {answer.data + 1, answer.length - 1};
}

/* Read the fields 1 to 6 of a message within an answer, as protobuf_read() does. */
static void
read_part(Bytes answer, int number, ProtobufField fields[7])
{
	(void) protobuf_read(answer.data, answer.length, fields, 7);
	(void) protobuf_read(fields[number].data, fields[number].length, fields, 7);
}

static Bytes
put_key(const ImportedKey *key)
{
	StringInfoData request;

	initStringInfo(&request);
	response_bytes(&request, 1, key->key);
	response_bytes(&request, 2, key->value);
	response_number(&request, 3, key->lease);
	return call_api("KV/Put", &request);
}

static void
grant_lease(const ImportedKey *key)
{
	StringInfoData request;
	Bytes		answer;

	initStringInfo(&request);
	response_number(&request, 1, key->ttl);
	response_number(&request, 2, key->lease);
	answer = call_api("Lease/LeaseGrant", &request);
	if (answer.data[0] != ETCD_FAILED_PRECONDITION) /* another import was faster */
		(void) message_of(answer);
}

/* Put a key unless it is there with the same value and lease. */
static Datum
import_key(FunctionCallInfo fcinfo, Jsonb *object)
{
	ImportedKey key = {
		bytes_field(object, "key"), bytes_field(object, "value"),
		number_field(object, "lease"), number_field(object, "ttl")
	};
	StringInfoData request;
	Bytes		answer;
	ProtobufField header[7];
	ProtobufField before[7];
	Row			row = {0};

	initStringInfo(&request);
	response_bytes(&request, 1, key.key);
	read_part(message_of(call_api("KV/Range", &request)), 2, before);
	if (before[1].length > 0 && (int64) before[6].value == key.lease &&
		bytes_compare(field_bytes(&before[5]), key.value) == 0)
	{
		row_put_text(&row, outcome_op_name(OUTCOME_UNCHANGED));
		row_put_bigint(&row, before[3].value);
	}
	else
	{
		api_require_space(COMMAND_KEYS);
		(void) call_api("Import/Note", &request);	/* denied to a role that imports a part */
		answer = put_key(&key);
		if (answer.data[0] == ETCD_NOT_FOUND && key.lease != 0)
		{
			grant_lease(&key);
			answer = put_key(&key);
		}
		read_part(message_of(answer), 1, header);
		row_put_text(&row, outcome_op_name(before[1].length > 0 ? OUTCOME_REPLACED :
										   OUTCOME_CREATED));
		row_put_bigint(&row, header[3].value);
	}
	row_put_jsonb(&row, NULL);
	return row_return(fcinfo, &row);
}

/* ------------------------------------------------------------------------
 * Import
 * ------------------------------------------------------------------------
 */

/* Say now and then how much the calls of this statement have imported. */
static void
tell_progress(void)
{
	static TimestampTz statement = 0;
	static uint64 n_imported;
	static uint64 told_ms;
	uint64		now_ms = monotonic_ms();

	if (statement != GetCurrentStatementStartTimestamp())
	{
		statement = GetCurrentStatementStartTimestamp();
		n_imported = 0;
		told_ms = now_ms;
	}
	n_imported++;
	if (now_ms - told_ms < TELL_MS)
		return;
	told_ms = now_ms;
	ereport(NOTICE,
			(errmsg(UINT64_FORMAT " resources and keys have been imported so far", n_imported)));
}

/*
 * Tell whether the role may restore objects of a kind.  It must be able to remove their
 * validation anyway, and be an administrator: a chosen uid can claim anyone's dependents.
 */
static bool
may_restore(const ResourceKey *key)
{
	ResourceKey function;
	ResourceKey schema;

	admission_key(key, &function);
	return policy_is_admin() && policy_may_delete(&function) &&
		(!schema_key(key, &schema) || policy_may_delete(&schema));
}

static Datum
import_resource(FunctionCallInfo fcinfo, Jsonb *object, CommandOp op)
{
	static const char *const preconditions[] = {"uid", "resourceVersion"};
	Command		command = {.op = op, .version = api_version()};
	Preconditions stamps;

	object_check(object, &command.key);
	object_preconditions(object, &stamps);
	command.reason = REASON_IMPORT;
	command.body = object_without(object, preconditions, lengthof(preconditions));
	if (stamps.resource_version != 0 && is_uid(&stamps.uid) && may_restore(&command.key) &&
		VARSIZE(command.body) <= STORE_MAX_OBJECT_KB * 1024)
	{
		char	   *uid = pnstrdup(stamps.uid.val.string.val, stamps.uid.val.string.len);

		command.admitted = ADMITTED_RESTORED;
		command.has_uid = true;
		command.uid = *DatumGetUUIDP(DirectFunctionCall1(uuid_in, CStringGetDatum(uid)));
	}
	else if (op == COMMAND_CREATE)
		ereport(ERROR,
				(errcode(may_restore(&command.key) ? ERRCODE_INVALID_PARAMETER_VALUE :
						 ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot restore %s with its uid", key_display(&command.key)),
				 errdetail("This requires store.grant_admin(), and an object of at most %d kB "
						   "with a uid and a resourceVersion.", STORE_MAX_OBJECT_KB)));
	else
		command.body = api_limit_size(command.body, "object");
	return api_perform_as(fcinfo, &command, PERFORM_WHOLE);
}

Datum
store_import(PG_FUNCTION_ARGS)
{
	Jsonb	   *object;
	JsonbValue	field;
	Datum		result;

	api_check_write("store.import()");
	api_check_argument(fcinfo, 0, "object");
	object = PG_GETARG_JSONB_P(0);
	result = JB_ROOT_IS_OBJECT(object) && member_value(&object->root, "key", &field) &&
		!member_value(&object->root, "kind", &field) ?
		import_key(fcinfo, object) : import_resource(fcinfo, object, COMMAND_PUT);
	tell_progress();
	return result;
}

/* Like an import, but fails instead of replacing an object or ignoring the uid. */
Datum
store_undelete(PG_FUNCTION_ARGS)
{
	policy_check_admin("store_internal.undelete()");
	api_check_write("store_internal.undelete()");
	api_check_argument(fcinfo, 0, "object");
	return import_resource(fcinfo, PG_GETARG_JSONB_P(0), COMMAND_CREATE);
}

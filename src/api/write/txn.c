/*-------------------------------------------------------------------------
 *
 * txn.c
 *	  store.txn(): many resources, all or nothing, at one index.
 *
 * Compares and operations are checked here, each like the function of its
 * name would, so that a malformed transaction never reaches the log; what is
 * wrong is named by its place, as in "success[2].put".  They travel as the
 * parts of one command (command.h), and transaction.c says what they do.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/admission.h"
#include "api/api.h"
#include "api/write/builtin_validation.h"
#include "api/objects.h"
#include "api/row_builder.h"
#include "api/write/write.h"

#include "base/compat.h"
#include "miscadmin.h"
#include "kube/resource.h"
#include "kube/rules.h"
#include "kube/subresource.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_txn);

/* The parts of the transaction, all of one version, as they are put together. */
typedef struct Parts
{
	uint8		version;
	Command		writer;			/* manager and time to live of all that is written */
	List	   *made;			/* see admission_judge_part() */
	bool		judged;			/* some part was */
	bool		is_current;		/* see objects_find_key() */
	StringInfoData bytes;
} Parts;

#define refuse(...) \
	ereport(ERROR, \
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE), \
			 errmsg("invalid transaction"), \
			 errdetail_internal(__VA_ARGS__)))

/*
 * Raise what a check of an object or a patch found, after its place; NULL: it
 * names that itself.
 */
static void
refuse_with(const char *place, ObjectError *error)
{
	error->message = "invalid transaction";
	if (place != NULL)
		error->detail = psprintf("%s: %s", place, error->detail);
	object_raise(error);
}

static JsonbContainer *
object_at(const JsonbValue *value, const char *place)
{
	if (value->type != jbvBinary || !JsonContainerIsObject(value->val.binary.data))
		refuse("%s must be an object, but its type is %s.",
			   place, JsonbTypeName(unconstify(JsonbValue *, value)));
	return value->val.binary.data;
}

static Jsonb *
jsonb_at(const JsonbValue *value, const char *place)
{
	return api_limit_size(JsonbValueToJsonb(unconstify(JsonbValue *, value)), place);
}

static void
key_at(JsonbContainer *parent, const char *place, ResourceKey *key)
{
	JsonbValue	value;
	char	   *key_place = psprintf("%s.key", place);
	ObjectError error;

	if (!member_value(parent, "key", &value))
		refuse("%s has no member key.", place);
	if (!key_from_object(object_at(&value, key_place), key_place, key, &error))
		refuse_with(NULL, &error);
}

static void
append_part(Parts *parts, const Command *part)
{
	txn_append(&parts->bytes, part);
}

/* Compares */

static int64
version_at(const JsonbValue *value, const char *place)
{
	int64		version;

	if (!resource_version_parse(value, &version))
		refuse("%s.resourceVersion must be a string of decimal digits, as it was read.", place);
	return version;
}

static void
uid_at(const JsonbValue *value, const char *place, pg_uuid_t *uid)
{
	const char *s = value->val.string.val;
	bool		valid = (value->type == jbvString && value->val.string.len == 36);

	for (int i = 0; valid && i < 36; i++)
		valid = (i == 8 || i == 13 || i == 18 || i == 23) ? s[i] == '-' :
			isxdigit((unsigned char) s[i]);
	if (!valid)
		refuse("%s.uid must be a uid, as it was read.", place);
	*uid = *DatumGetUUIDP(DirectFunctionCall1(uuid_in,
											  CStringGetDatum(pnstrdup(s, 36))));
}

/* Return the member "origin" of a compare, or NULL. */
static char *
origin_at(JsonbContainer *compare, const char *place)
{
	JsonbValue	value;

	if (!member_value(compare, "origin", &value))
		return NULL;
	if (value.type != jbvString)
		refuse("%s.origin must be a string.", place);
	return pnstrdup(value.val.string.val, value.val.string.len);
}

/* Make a part of each condition; returns how many there are. */
static int
append_compare(const JsonbValue *element, const char *place, Parts *parts)
{
	JsonbContainer *object = object_at(element, place);
	Command		blank = {.version = parts->version, .op = COMMAND_COMPARE};
	Command		part;
	JsonbValue	value;
	char	   *origin = origin_at(object, place);
	int			n = 0;

	key_at(object, place, &blank.key);
	blank.manager = objects_find_key(&blank.key, origin, &parts->is_current);
	if (blank.manager == NULL)
		policy_check_read(&blank.key);
	if (member_value(object, "exists", &value))
	{
		if (value.type != jbvBool)
			refuse("%s.exists must be true or false.", place);
		part = blank;
		part.existence = value.val.boolean ? EXISTENCE_REQUIRED : EXISTENCE_REFUSED;
		append_part(parts, &part);
		n++;
	}
	if (member_value(object, "resourceVersion", &value))
	{
		part = blank;
		part.has_expected = true;
		part.expected = version_at(&value, place);
		append_part(parts, &part);
		n++;
	}
	if (member_value(object, "uid", &value))
	{
		part = blank;
		part.has_uid = true;
		uid_at(&value, place, &part.uid);
		append_part(parts, &part);
		n++;
	}
	if (n == 0 || n + 1 + (origin != NULL) != JsonContainerSize(object))
		refuse("%s must have a key, at least one of exists, resourceVersion and uid, and nothing else but an origin.",
			   place);
	return n;
}

/* Operations */

static void
take_object(const JsonbValue *value, const char *place, Command *part)
{
	ObjectError error;

	part->body = jsonb_at(value, place);
	if (!object_verify(part->body, &part->key, &error))
		refuse_with(place, &error);
}

/* Check what an apply needs beside a patch, and what only an apply may have. */
static void
check_apply(const char *place, const Command *part)
{
	ResourceKey key;
	ObjectError error;

	if (part->patch_type != PATCH_APPLY)
	{
		if (part->force)
			refuse("%s.force is for patches of type apply.", place);
		return;
	}
	if (part->manager == NULL)
		refuse("%s: an apply needs a field_manager.", place);
	if (!object_verify(part->body, &key, &error))
		refuse_with(place, &error);
	if (!key_equals(&key, &part->key))
		refuse("%s.patch names another resource than the key.", place);
}

static void
take_patch(const JsonbValue *value, const char *place, Command *part)
{
	JsonbContainer *object = object_at(value, place);
	JsonbValue	member;
	ObjectError error;
	int			n = 2;

	key_at(object, place, &part->key);
	part->patch_type = PATCH_MERGE;
	if (member_value(object, "type", &member))
	{
		n++;
		if (member.type != jbvString ||
			!api_patch_type(pnstrdup(member.val.string.val, member.val.string.len),
							&part->patch_type))
			refuse("%s.type must be merge, json, strategic or apply.", place);
	}
	if (member_value(object, "force", &member))
	{
		n++;
		if (member.type != jbvBool)
			refuse("%s.force must be true or false.", place);
		part->force = member.val.boolean;
	}
	if (member_value(object, "subresource", &member))
	{
		n++;
		if (!string_is(&member, STATUS_SUBRESOURCE))
			refuse("%s.subresource must be \"status\".", place);
		part->subresource = STATUS_SUBRESOURCE;
	}
	if (!member_value(object, "patch", &member))
		refuse("%s has no member patch.", place);
	if (n != JsonContainerSize(object))
		refuse("%s must have no members but key, type, force, subresource and patch.", place);

	part->body = jsonb_at(&member, psprintf("%s.patch", place));
	if (!patch_verify(part->body, part->patch_type, &error))
		refuse_with(place, &error);
	check_apply(place, part);
}

/* Take the time to live of one operation, in place of that of the transaction. */
static void
take_ttl(const JsonbValue *value, const char *place, Command *part)
{
	char	   *text;

	if (value->type != jbvString)
		refuse("%s.ttl must be a string such as \"30 s\".", place);
	text = pnstrdup(value->val.string.val, value->val.string.len);
	api_ttl(DatumGetIntervalP(DirectFunctionCall3(interval_in, CStringGetDatum(text),
												  ObjectIdGetDatum(InvalidOid),
												  Int32GetDatum(-1))), part);
}

/* The answer has the objects, so the role must also be able to read them. */
void
api_check_txn_operation(const Command *part)
{
	policy_check_write(part);
	objects_check_write(&part->key);
	admission_check_role(&part->key);
	policy_check_read(&part->key);
	builtin_validate(part);
}

static int
append_operation(const JsonbValue *element, const char *place, Parts *parts)
{
	static const struct
	{
		const char *name;
		CommandOp	op;
	}			operations[] =
	{
		{"create", COMMAND_CREATE},
		{"put", COMMAND_PUT},
		{"patch", COMMAND_PATCH},
		{"delete", COMMAND_DELETE}
	};
	JsonbContainer *object = object_at(element, place);
	Command		part = {.version = parts->version, .max_size_kb = store_max_object_size};
	JsonbValue	value;
	JsonbValue	ttl;
	char	   *inner = NULL;
	int			n = 1;
	ObjectError error;

	for (int i = 0; i < lengthof(operations) && inner == NULL; i++)
	{
		if (!member_value(object, operations[i].name, &value))
			continue;
		part.op = operations[i].op;
		if (part.op != COMMAND_DELETE)
		{
			part.manager = parts->writer.manager;
			part.has_ttl = parts->writer.has_ttl;
			part.ttl = parts->writer.ttl;
		}
		inner = psprintf("%s.%s", place, operations[i].name);
	}
	if (inner != NULL && part.op != COMMAND_DELETE && member_value(object, "ttl", &ttl))
	{
		take_ttl(&ttl, place, &part);
		n++;
	}
	if (inner == NULL || JsonContainerSize(object) != n)
		refuse("%s must have exactly one member: create, put or patch, to which ttl may be added, or delete.",
			   place);

	if (part.op == COMMAND_PATCH)
		take_patch(&value, inner, &part);
	else if (part.op != COMMAND_DELETE)
		take_object(&value, inner, &part);
	else if (!key_from_object(object_at(&value, inner), inner, &part.key, &error))
		refuse_with(NULL, &error);

	api_check_txn_operation(&part);
	if (admission_is_wanted(&part.key))
	{
		if (!parts->judged)
			(void) api_barrier();
		parts->judged = true;
		admission_judge_part(&part, &parts->made);
	}
	append_part(parts, &part);
	return 1;
}

/* Take an array argument; returns how many parts it became. */
static uint32
take_array(FunctionCallInfo fcinfo, int argno, const char *name, Parts *parts,
		   int (*append) (const JsonbValue *, const char *, Parts *))
{
	Jsonb	   *array;
	JsonbIterator *it;
	JsonbValue	element;
	uint32		n = 0;

	api_check_argument(fcinfo, argno, name);
	array = PG_GETARG_JSONB_P(argno);
	if (!JB_ROOT_IS_ARRAY(array) || JB_ROOT_IS_SCALAR(array))
		refuse("Argument %s must be an array.", name);

	parts->made = NIL;
	it = JsonbIteratorInit(&array->root);
	for (int i = 0; array_next(&it, &element); i++)
	{
		n += append(&element, psprintf("%s[%d]", name, i), parts);
		if (n > TXN_MAX_PARTS || parts->bytes.len > TXN_MAX_BYTES)
			break;				/* see check_size() */
	}
	return n;
}

static void
check_size(const TxnParts *parts)
{
	uint32		n = parts->n_compares + parts->n_success + parts->n_failure;

	if (n > TXN_MAX_PARTS)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("transaction is too large"),
				 errdetail("It must not have more than %d conditions and operations.",
						   TXN_MAX_PARTS)));
	/* 64: what the command counts in addition */
	if (parts->length + 64 > TXN_MAX_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("transaction is too large"),
				 errdetail("Its objects and patches must not take more than %d bytes together.",
						   TXN_MAX_BYTES)));
}

/* Put the parts together; they point into *parts. */
static void
take_parts(FunctionCallInfo fcinfo, Parts *parts, TxnParts *result)
{
	initStringInfo(&parts->bytes);
	parts->judged = parts->is_current = false;
	result->n_compares = take_array(fcinfo, 0, "compares", parts, append_compare);
	result->n_success = take_array(fcinfo, 1, "success", parts, append_operation);
	result->n_failure = take_array(fcinfo, 2, "failure", parts, append_operation);
	result->data = parts->bytes.data;
	result->length = parts->bytes.len;
	check_size(result);
}

Datum
store_txn(PG_FUNCTION_ARGS)
{
	Command		command = {
		.op = COMMAND_TXN,
		.key = {.api_group = "", .version = "", .kind = "", .name = ""}
	};
	Parts		parts;
	Answer		answer;
	Row			row = {0};
	int			n_attempts = 0;

	api_check_write("store.txn()");
	command.version = parts.version = api_version();
	memset(&parts.writer, 0, sizeof(parts.writer));
	api_manager_arguments(fcinfo, 4, -1, &parts.writer);
	api_ttl_argument(fcinfo, 5, &parts.writer);
	command.reason = api_reason_argument(fcinfo, 3);
	do
	{
		CHECK_FOR_INTERRUPTS();
		take_parts(fcinfo, &parts, &command.parts);
		command.time = GetCurrentTimestamp();
	} while (!api_propose(&command, &answer) && parts.judged &&
			 ++n_attempts < ADMISSION_MAX_ATTEMPTS);
	request_check_write(&answer);

	row_put_bool(&row, answer.op == OUTCOME_TXN_SUCCESS);
	row_put_bigint(&row, answer.index);
	row_put_jsonb(&row, (Jsonb *) answer.data);
	return row_return(fcinfo, &row);
}

/*-------------------------------------------------------------------------
 *
 * write.c
 *	  store.create(), put(), update(), patch(), apply(), delete(), compact()
 *
 * A write function checks what can be checked without looking at the store,
 * so that bad input never reaches the log, encodes a command, and waits until
 * this node has applied it.  What the command meets there is judged by the
 * state machine (rules.c), and its refusal comes back as an error.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/admission.h"
#include "api/api.h"
#include "api/write/builtin_validation.h"
#include "api/definition.h"
#include "api/kinds.h"
#include "api/objects.h"
#include "api/row_builder.h"
#include "api/write/write.h"

#include "kube/server_side_apply.h"
#include "common/int.h"
#include "base/clock.h"
#include "base/compat.h"
#include "kube/json_patch.h"
#include "kube/resource.h"
#include "state/access/row_policy.h"
#include "state/access/access_store.h"
#include "state/keys/key_request.h"
#include "state/access/write_checks.h"
#include "ipc/request.h"
#include "kube/rules.h"
#include "kube/subresource.h"
#include "ipc/node_status.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/jsonb.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_create);
STORE_FUNCTION(store_put);
STORE_FUNCTION(store_update);
STORE_FUNCTION(store_patch);
STORE_FUNCTION(store_apply);
STORE_FUNCTION(store_delete);
STORE_FUNCTION(store_compact);

/* An upper bound for the bytes that stamping adds to an object. */
#define MAX_STAMPS_SIZE	512

Jsonb *
api_limit_size(Jsonb *body, const char *name)
{
	Size		limit = (Size) store_max_object_size * 1024;

	if (VARSIZE(body) > limit && JB_ROOT_IS_OBJECT(body) && apply_has_owners(body))
		body = apply_forget_owners(body);
	/* stamps do not count, so that what was accepted once can be read and written back */
	if (VARSIZE(body) > limit &&
		(VARSIZE(body) > Min(limit + MAX_STAMPS_SIZE, STORE_MAX_OBJECT_KB * 1024) ||
		 !JB_ROOT_IS_OBJECT(body) || VARSIZE(object_content(body)) > limit))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("%s is too large", name),
				 errdetail("It takes %zu bytes as jsonb; the limit is %zu bytes (store.max_object_size).",
						   (Size) VARSIZE(body), limit)));
	return body;
}

Jsonb *
api_body_argument(FunctionCallInfo fcinfo, int argno, const char *name)
{
	api_check_argument(fcinfo, argno, name);
	return api_limit_size(PG_GETARG_JSONB_P(argno), name);
}

Reason
api_reason_argument(FunctionCallInfo fcinfo, int argno)
{
	char	   *name = api_text_argument(fcinfo, argno, "reason");
	Reason		reason;

	if (!reason_parse(name, &reason))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("unknown reason \"%s\"", name),
				 errhint("Reasons are operator, controller, garbage_collector, admission and scheduler.")));
	return reason;
}

/* Kubernetes' limit, in bytes; of both names. */
#define MAX_MANAGER_LENGTH 128

static char *
name_argument(FunctionCallInfo fcinfo, int argno, const char *what)
{
	char	   *name = api_optional_text(fcinfo, argno);
	bool		valid;

	if (name == NULL)
		return NULL;
	valid = name[0] != '\0' && strlen(name) <= MAX_MANAGER_LENGTH;
	for (const char *s = name; *s != '\0'; s++)
		valid = valid && (unsigned char) *s >= ' ' && *s != 0x7F;
	if (!valid)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid argument \"%s\"", what),
				 errdetail("It must not be empty, longer than %d bytes, or contain control characters.",
						   MAX_MANAGER_LENGTH)));
	return name;
}

void
api_manager_arguments(FunctionCallInfo fcinfo, int manager, int subresource, Command *command)
{
	command->manager = name_argument(fcinfo, manager, "field_manager");
	if (subresource < 0)
		return;
	command->subresource = name_argument(fcinfo, subresource, "subresource");
	if (command->subresource != NULL && command->manager == NULL && !writes_status(command))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"subresource\" needs a field_manager"),
				 errdetail("Subresources other than \"status\" affect only field ownership.")));
}

static void
expected_argument(FunctionCallInfo fcinfo, int argno, Command *command)
{
	if (PG_ARGISNULL(argno))
		return;
	command->has_expected = true;
	command->expected = api_check_number(PG_GETARG_INT64(argno), "expected");
}

/* Set the time to live.  Months count 30 days, whenever and wherever it is asked for. */
void
api_ttl(const Interval *interval, Command *command)
{
	int64		days = (int64) interval->day + (int64) interval->month * DAYS_PER_MONTH;

	command->has_ttl = true;
	if (pg_mul_s64_overflow(days, USECS_PER_DAY, &command->ttl) ||
		pg_add_s64_overflow(command->ttl, interval->time, &command->ttl) ||
		command->ttl <= 0 ||
		command->ttl >= END_TIMESTAMP - GetCurrentTimestamp())
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"ttl\" is out of range"),
				 errdetail("The TTL must be positive, and the expiry time must be within the "
						   "timestamp range."),
				 errhint("Omit the TTL to keep the resource indefinitely.")));
}

void
api_ttl_argument(FunctionCallInfo fcinfo, int argno, Command *command)
{
	if (!PG_ARGISNULL(argno))
		api_ttl(PG_GETARG_INTERVAL_P(argno), command);
}

uint8
api_version(void)
{
	uint8		version = status_await_version(store_request_timeout);

	if (version == 0)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("the store is not running on this server"),
				 errdetail("Nothing was written."),
				 errhint("See store.status and the server log.")));
	return version;
}

void
api_encode(Command *command, StringInfo buf)
{
	api_check_serving();
	if (command->version == 0)
		command->version = api_version();
	api_check_room(command);
	if (command->time == 0)
		command->time = GetCurrentTimestamp();
	command_encode(buf, command);
}

static void
propose(Command *command, Answer *answer)
{
	WriteRequest request;
	StringInfoData encoded;

	initStringInfo(&encoded);
	api_encode(command, &encoded);
	(void) request_begin_writes(&request, 1);
	request.data = encoded.data;
	request.length = encoded.len;
	request_call_writes(&request, 1);
	*answer = request.answer;
}

/* Tell whether the state machine has refused a command for its access generation. */
static bool
needs_reauthorization(const Command *command, const Answer *answer)
{
	Bytes		message;

	if (answer->kind == ANSWER_REFUSED)
		return answer->sqlstate == ERRCODE_STORE_REAUTHORIZE;
	if (command->op != COMMAND_KEYS || answer->kind != ANSWER_OUTCOME ||
		answer->length < VARHDRSZ + KEY_ANSWER_MESSAGE)
		return false;
	message.data = answer->data + VARHDRSZ + KEY_ANSWER_MESSAGE;
	message.length = answer->length - VARHDRSZ - KEY_ANSWER_MESSAGE;
	return answer->data[VARHDRSZ + KEY_ANSWER_CODE] != ETCD_OK &&
		bytes_compare(message, bytes_from_string(ETCD_AUTH_CHANGED.message)) == 0;
}

bool
api_propose(Command *command, Answer *answer)
{
	uint64		deadline_ms = monotonic_ms() + store_request_timeout;

	api_check_serving();
	for (;;)
	{
		command->access_generation = write_checks_confirm(policy_recheck_write);
		propose(command, answer);
		if (!needs_reauthorization(command, answer))
			break;

		/* This member has applied the change by now.  Only further ones delay the write. */
		if (deadline_left_ms(deadline_ms) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_STORE_UNAVAILABLE),
					 errmsg("could not write because access kept changing"),
					 errhint("Retry the request.")));
		AcceptInvalidationMessages();
	}
	if (answer->kind == ANSWER_OUTCOME)
		write_checks_forget();
	return answer->kind != ANSWER_REFUSED ||
		(answer->sqlstate != ERRCODE_T_R_SERIALIZATION_FAILURE &&
		 answer->sqlstate != ERRCODE_UNIQUE_VIOLATION);
}

void
api_submit(Command *command, Answer *answer)
{
	(void) api_propose(command, answer);
	request_check_write(answer);
}

/* Submit a command, judged if its kind is registered; whole: see admission_submit(). */
static void
submit(Command *command, bool whole, Answer *answer)
{
	if (command->op != COMMAND_DELETE && command->admitted == ADMITTED_NO &&
		(command->client_side || admission_is_wanted(&command->key)))
		admission_submit(command, whole, answer);
	else
		api_submit(command, answer);
}

/*
 * Submit a command of a role that may not read what it writes: a refusal names
 * the resource, but not what is stored there.
 */
static void
submit_without_reading(Command *command, bool whole, Answer *answer)
{
	MemoryContext caller = CurrentMemoryContext;
	ObjectError ignored;
	bool		reads;

	if (command->op == COMMAND_PATCH && command->patch_type == PATCH_JSON &&
		json_patch_check(command->body, &reads, &ignored) && reads)
		policy_check_read(&command->key);
	answer->kind = ANSWER_OUTCOME;
	PG_TRY();
	{
		submit(command, whole, answer);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		if (answer->kind != ANSWER_REFUSED)
			PG_RE_THROW();
		error = take_error(caller);
		error->detail = "Details are omitted because the current role may not read the stored "
						"object.";
		error->hint = NULL;
		ReThrowError(error);
	}
	PG_END_TRY();
}

Datum
api_perform_as(FunctionCallInfo fcinfo, Command *command, PerformFlags flags)
{
	bool		may_read;
	Answer		answer;
	Row			row = {0};

	policy_check_write(command);
	objects_check_write(&command->key);
	admission_check_role(&command->key);
	if ((flags & PERFORM_WHOLE) == 0)
		builtin_validate(command);	/* an import restores what was accepted before */
	if (command->admitted != ADMITTED_RESTORED)
		command->max_size_kb = store_max_object_size;
	may_read = policy_may_read(&command->key);
	if (may_read)
		submit(command, (flags & PERFORM_WHOLE) != 0, &answer);
	else
		submit_without_reading(command, (flags & PERFORM_WHOLE) != 0, &answer);
	if ((flags & PERFORM_UNNAMED) != 0 && answer.op == OUTCOME_NOOP && answer.data == NULL)
		kind_tell_others(&command->key, "sql");
	if (command->op != COMMAND_DELETE && (flags & PERFORM_WHOLE) == 0)
		definition_notice_unregistered(&command->key, command->body);

	row_put_text(&row, outcome_op_name((OutcomeOp) answer.op));
	row_put_bigint(&row, answer.index);
	row_put_jsonb(&row, may_read ? (Jsonb *) answer.data : NULL);
	return row_return(fcinfo, &row);
}

Datum
api_perform(FunctionCallInfo fcinfo, Command *command)
{
	return api_perform_as(fcinfo, command, PERFORM_PLAIN);
}

/* Write a whole object, after whose argument comes "expected", if there is one. */
static Datum
write_object(FunctionCallInfo fcinfo, const char *function, CommandOp op, bool has_expected)
{
	Command		command = {.op = op};
	int			argno = has_expected ? 2 : 1;

	api_check_write(function);
	command.body = api_body_argument(fcinfo, 0, "object");
	object_check(command.body, &command.key);
	if (has_expected)
		expected_argument(fcinfo, 1, &command);
	command.reason = api_reason_argument(fcinfo, argno);
	api_ttl_argument(fcinfo, argno + 1, &command);
	api_manager_arguments(fcinfo, argno + 2, argno + 3, &command);
	return api_perform(fcinfo, &command);
}

Datum
store_create(PG_FUNCTION_ARGS)
{
	return write_object(fcinfo, "store.create()", COMMAND_CREATE, false);
}

Datum
store_put(PG_FUNCTION_ARGS)
{
	return write_object(fcinfo, "store.put()", COMMAND_PUT, true);
}

Datum
store_update(PG_FUNCTION_ARGS)
{
	return write_object(fcinfo, "store.update()", COMMAND_UPDATE, false);
}

bool
api_patch_type(const char *name, PatchType *type)
{
	if (strcmp(name, "merge") == 0)
		*type = PATCH_MERGE;
	else if (strcmp(name, "json") == 0)
		*type = PATCH_JSON;
	else if (strcmp(name, "strategic") == 0)
		*type = PATCH_STRATEGIC;
	else if (strcmp(name, "apply") == 0)
		*type = PATCH_APPLY;
	else
		return false;
	return true;
}

static PatchType
patch_type_argument(FunctionCallInfo fcinfo, int argno)
{
	char	   *name = api_text_argument(fcinfo, argno, "type");
	PatchType	type;

	if (!api_patch_type(name, &type))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("unknown patch type \"%s\"", name),
				 errhint("Patch types are merge, json, strategic and apply.")));
	return type;
}

/* Check what only an apply needs: a field manager, and an object that names the resource. */
static void
apply_arguments(Command *command)
{
	ResourceKey key;

	if (command->patch_type != PATCH_APPLY)
	{
		if (command->force)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("argument \"force\" is for patches of type apply")));
		return;
	}
	if (command->manager == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("an apply needs a field_manager"),
				 errdetail("The field manager is recorded as the owner of the applied fields.")));
	object_check(command->body, &key);
	if (!key_equals(&key, &command->key))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid patch"),
				 errdetail("It names %s of %s, and not the resource that is addressed.",
						   key_display(&key), key_api_version(&key))));
}

/* Return the argument, or what is applied says of itself; NULL if neither does. */
static char *
patch_api_version(FunctionCallInfo fcinfo, const Command *command)
{
	ResourceKey key;

	if (!PG_ARGISNULL(4) || command->patch_type != PATCH_APPLY || command->manager == NULL)
		return api_optional_text(fcinfo, 4);
	object_check(command->body, &key);
	return key_api_version(&key);
}

Datum
store_patch(PG_FUNCTION_ARGS)
{
	Command		command = {.op = COMMAND_PATCH};
	char	   *kind;
	char	   *name;

	api_check_write("store.patch()");
	kind = api_text_argument(fcinfo, 0, "kind");
	name = api_text_argument(fcinfo, 1, "name");
	command.body = api_body_argument(fcinfo, 2, "patch");
	command.patch_type = patch_type_argument(fcinfo, 5);
	patch_check(command.body, command.patch_type);
	api_manager_arguments(fcinfo, 8, 11, &command);
	kind_key(patch_api_version(fcinfo, &command), kind, api_optional_text(fcinfo, 3), name,
			 KIND_WRITTEN, NULL, &command.key);
	expected_argument(fcinfo, 6, &command);
	command.reason = api_reason_argument(fcinfo, 7);
	command.force = !PG_ARGISNULL(9) && PG_GETARG_BOOL(9);
	api_ttl_argument(fcinfo, 10, &command);
	apply_arguments(&command);
	return api_perform_as(fcinfo, &command, PG_ARGISNULL(4) ? PERFORM_UNNAMED : PERFORM_PLAIN);
}

void
api_apply_argument(FunctionCallInfo fcinfo, Command *command)
{
	static const char *const maps[] = {"labels", "annotations"};
	Jsonb	   *body = api_body_argument(fcinfo, 0, "object");

	patch_check(body, PATCH_APPLY);
	command->body = body;
	command->client_side = store_client_side_apply;
	/* These may then contain nulls; the result of the apply is checked again. */
	if (command->client_side && member_object(&body->root, "metadata") != NULL)
		body = object_without(body, maps, lengthof(maps));
	object_check(body, &command->key);
}

Datum
store_apply(PG_FUNCTION_ARGS)
{
	Command		command = {.op = COMMAND_PATCH, .patch_type = PATCH_APPLY};

	api_check_write("store.apply()");
	api_apply_argument(fcinfo, &command);
	api_manager_arguments(fcinfo, 1, 3, &command);
	api_check_argument(fcinfo, 1, "field_manager");
	command.force = !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
	command.reason = api_reason_argument(fcinfo, 4);
	api_ttl_argument(fcinfo, 5, &command);
	return api_perform(fcinfo, &command);
}

/* Read what becomes of the objects that depend on a deleted one; null: what its finalizers say. */
static Propagation
propagation_argument(FunctionCallInfo fcinfo, int argno)
{
	static const char *const names[] = {
		[PROPAGATION_BACKGROUND] = "background",
		[PROPAGATION_FOREGROUND] = "foreground",
		[PROPAGATION_ORPHAN] = "orphan"
	};
	char	   *name = api_optional_text(fcinfo, argno);

	if (name == NULL)
		return PROPAGATION_UNSAID;
	for (int i = PROPAGATION_BACKGROUND; i < lengthof(names); i++)
	{
		if (strcmp(name, names[i]) == 0)
			return (Propagation) i;
	}
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("unknown propagation \"%s\"", name),
			 errhint("Use background, foreground or orphan.")));
}

Datum
store_delete(PG_FUNCTION_ARGS)
{
	Command		command = {.op = COMMAND_DELETE};
	char	   *kind;
	char	   *name;

	api_check_write("store.delete()");
	kind = api_text_argument(fcinfo, 0, "kind");
	name = api_text_argument(fcinfo, 1, "name");
	kind_key(api_optional_text(fcinfo, 3), kind, api_optional_text(fcinfo, 2), name,
			 KIND_WRITTEN, NULL, &command.key);
	expected_argument(fcinfo, 4, &command);
	if (!PG_ARGISNULL(5))
	{
		char	   *uid = text_to_cstring(PG_GETARG_TEXT_PP(5));

		command.has_uid = true;
		command.uid = *DatumGetUUIDP(DirectFunctionCall1(uuid_in, CStringGetDatum(uid)));
	}
	command.reason = api_reason_argument(fcinfo, 6);
	command.propagation = propagation_argument(fcinfo, 7);
	return api_perform_as(fcinfo, &command, PG_ARGISNULL(3) ? PERFORM_UNNAMED : PERFORM_PLAIN);
}

/* Raise the floor of the history, by a command in the log, so that all members answer alike. */
Datum
store_compact(PG_FUNCTION_ARGS)
{
	Command		command = {
		.op = COMMAND_COMPACT,
		.key = {.api_group = "", .version = "", .kind = "", .name = ""}
	};
	Answer		answer;

	policy_check_admin("store.compact()");
	api_check_argument(fcinfo, 0, "resource_version");
	command.revision = api_check_number(PG_GETARG_INT64(0), "resource_version");
	api_check_write("store.compact()");
	api_submit(&command, &answer);

	/* The apply worker publishes it before it answers. */
	PG_RETURN_INT64((int64) pg_atomic_read_u64(&progress->floor));
}

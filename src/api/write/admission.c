/*-------------------------------------------------------------------------
 *
 * admission.c
 *	  Judges objects of registered kinds before they are proposed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/write/admission.h"
#include "access/htup_details.h"
#include "api/api.h"
#include "api/definition.h"
#include "api/lookup.h"
#include "kube/object_meta.h"
#include "api/write/write.h"

#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "parser/parse_func.h"
#include "kube/openapi.h"
#include "kube/resource.h"
#include "kube/rules.h"
#include "kube/schema.h"
#include "kube/server_side_apply.h"
#include "kube/subresource.h"
#include "kube/work.h"
#include "state/history/retention_rule.h"
#include "state/access/row_policy.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/numeric.h"
#include "utils/regproc.h"
#include "utils/syscache.h"
#include "utils/uuid.h"

/* The function sees every object of its kind.  The name of its resource is KIND.VERSION.GROUP. */
static void
check_admitted_kind(const ResourceKey *of_admission)
{
	char	   *kind = pstrdup(of_admission->name);
	char	   *version = strchr(kind, '.');
	char	   *group = version ? strchr(version + 1, '.') : NULL;
	Scope		scope = {.sources = SOURCE_SQL, .kind = kind, .api_group = group ? group + 1 : ""};

	if (version != NULL)
		*version = '\0';
	if (policy_read_access(&scope) != ACCESS_ALL)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to change the admission function of kind %s", kind),
				 errdetail("The function sees every object of the kind, and role \"%s\" may not read all of them.",
						   GetUserNameFromId(GetUserId(), false)),
				 errhint("Use store.grant_read() with kind => %s.", quote_literal_cstr(kind))));
}

void
admission_check_role(const ResourceKey *key)
{
	if (strcmp(key->kind, ADMISSION_KIND) == 0 && strcmp(key->api_group, SCHEMA_API_GROUP) == 0)
	{
		policy_check_admin("store.admit()");
		check_admitted_kind(key);
	}
	if (strcmp(key->kind, RETENTION_KIND) == 0 && strcmp(key->api_group, SCHEMA_API_GROUP) == 0)
		policy_check_admin("store.retain()");
}

bool
admission_is_wanted(const ResourceKey *key)
{
	const KindRules *rules = definition_find(key);

	return rules->definition != NULL || rules->function != NULL ||
		rules->admitted_version != NULL || kind_needs_definition(key->kind);
}

/* ------------------------------------------------------------------------
 * Judging
 * ------------------------------------------------------------------------
 */

Oid
admission_function(const char *name, int *n_arguments)
{
	const Oid	arguments[] = {JSONBOID, JSONBOID};
	List	   *names = qualified_name(name);
	Oid			function = InvalidOid;

	for (*n_arguments = 2; *n_arguments > 0; (*n_arguments)--)
	{
		function = LookupFuncName(names, *n_arguments, arguments, true);
		if (OidIsValid(function) && get_func_rettype(function) == JSONBOID &&
			!get_func_retset(function) && !func_strict(function))
			return function;
	}
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_FUNCTION),
			 errmsg("there is no function %s(object jsonb, stored jsonb) that returns jsonb and is not strict",
					name),
			 errhint("Create the function in the store's database on every member.")));
}

static Oid
owner_of_function(Oid function)
{
	HeapTuple	row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Oid			owner;

	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for function %u", function);
	owner = ((Form_pg_proc) GETSTRUCT(row))->proowner;
	ReleaseSysCache(row);
	return owner;
}

/*
 * Check the owner at each call.  Another role may own a function of that name on this member,
 * the owner may have lost its grant, and earlier releases let any administrator choose one.
 */
static void
check_owner_reads_secret(const KindRules *rules, const ResourceKey *key)
{
	if (strcmp(key->kind, SECRET_KIND) == 0 && !policy_may_read(key))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot pass %s to admission function %s()", key_display(key),
						rules->function),
				 errdetail("Its owner, role \"%s\", may not read this Secret.",
						   GetUserNameFromId(GetUserId(), false)),
				 errhint("Remove the function with store.admit('Secret', NULL), or grant its owner access to Secrets.")));
}

/*
 * Let the administrator's function judge an object; returns what it makes of it.  It runs
 * with the rights of its owner, and finds only PostgreSQL's own names without a schema: who
 * writes can neither lead it astray nor lend it rights.
 *
 * The writer may have more privileges than the owner.  The call is then a security-restricted
 * operation, as for an index function: it cannot leave settings, temporary objects or deferred
 * triggers in the writer's session.  The writer's statements, which may contain other objects,
 * are hidden from current_query() and from the call stack.
 */
static Jsonb *
call_function(const KindRules *rules, const ResourceKey *key, Jsonb *object, Jsonb *stored)
{
	LOCAL_FCINFO(fcinfo, 2);
	FmgrInfo	info;
	int			n_arguments;
	Oid			function;
	Oid			user;
	Oid			owner;
	int			security;
	int			level = NewGUCNestLevel();
	bool		is_trusted;
	const char *statement = debug_query_string;
	volatile Datum result;

	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	GetUserIdAndSecContext(&user, &security);
	/* who writes need not be able to see it */
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, security | SECURITY_LOCAL_USERID_CHANGE);
	function = admission_function(rules->function, &n_arguments);
	fmgr_info(function, &info);
	InitFunctionCallInfoData(*fcinfo, &info, n_arguments, InvalidOid, NULL, NULL);
	fcinfo->args[0] = (NullableDatum) {JsonbPGetDatum(object), false};
	fcinfo->args[1] = (NullableDatum) {stored ? JsonbPGetDatum(stored) : (Datum) 0, stored == NULL};

	owner = owner_of_function(function);
	is_trusted = superuser_arg(owner) || (owner == user && owner == GetAuthenticatedUserId());
	SetUserIdAndSecContext(owner, security | SECURITY_LOCAL_USERID_CHANGE |
						   (is_trusted ? 0 : SECURITY_RESTRICTED_OPERATION));
	check_owner_reads_secret(rules, key);
	debug_query_string = is_trusted ? statement : NULL;
	PG_TRY();
	{
		if (!is_trusted)
			error_context_stack = NULL; /* restored by PG_END_TRY() */
		result = FunctionCallInvoke(fcinfo);
	}
	PG_FINALLY();
	{
		debug_query_string = statement;
	}
	PG_END_TRY();
	AtEOXact_GUC(is_trusted, level);
	SetUserIdAndSecContext(user, security);

	if (fcinfo->isnull)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%s is not admitted", key_display(key)),
				 errdetail("Function %s() refused it.", rules->function)));
	return DatumGetJsonbP(result);
}

/* Return a stored object, or NULL, as the current schema sees it: pruned and defaulted. */
static Jsonb *
conform(const KindRules *rules, Jsonb *stored)
{
	Problems	ignored;

	if (stored == NULL || rules->schema == NULL)
		return stored;
	problems_init(&ignored);
	return openapi_complete(rules->schema, stored, stored, &ignored);
}

/*
 * Refuse a new object of a kind like "postgresql" without a definition, or of a version that
 * would evade the kind's function.  A backup may list its objects before their rules.
 */
static void
check_kind(const KindRules *rules, const Command *command, Jsonb *stored)
{
	if (stored != NULL || command->reason == REASON_IMPORT)
		return;
	if (rules->admitted_version != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("kind \"%s\" of %s is not registered", command->key.kind,
						key_api_version(&command->key)),
				 errdetail("The kind has an admission function in %s, which this version would bypass.",
						   rules->admitted_version),
				 errhint("Use that apiVersion, or have an administrator register this one.")));
	if (rules->definition == NULL && kind_needs_definition(command->key.kind))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("kind \"%s\" of %s is not registered", command->key.kind,
						key_api_version(&command->key)),
				 errhint("Write the kind as in a manifest, such as \"Pod\", or pass its CustomResourceDefinition to store.register().")));
}

/*
 * Return the object as it is to be stored, or raise an ERROR that says what is wrong with it.
 * previous is conform() of stored.
 */
static Jsonb *
judge(const KindRules *rules, const Command *command, Jsonb *object, Jsonb *stored, Jsonb *previous)
{
	const ResourceKey *key = &command->key;
	Problems	problems;

	check_kind(rules, command, stored);
	problems_init(&problems);
	/* an apply may not name a removed field even if it is stored: it could not be repeated */
	if (rules->schema != NULL && command->patch_type == PATCH_APPLY)
		(void) openapi_complete(rules->schema, command->body, NULL, &problems);
	if (rules->schema != NULL)
		object = problems.n > 0 ? conform(rules, object) :
			openapi_complete(rules->schema, object, stored, &problems);
	if (rules->function != NULL && problems.n == 0)
	{
		object = call_function(rules, key, object, stored);
		object_check(object, &(ResourceKey) {0});
		if (rules->schema != NULL)
			object = openapi_complete(rules->schema, object, stored, &problems);
	}
	if (rules->schema != NULL)
		openapi_check(rules->schema, object, previous, writes_status(command), &problems);
	if (rules->definition != NULL)
		object_meta_check(&object->root, stored ? &stored->root : NULL, NULL, &problems);
	if (rules->definition != NULL && !rules->is_served)
		problems_add(&problems, NULL, "is of version %s, which its definition does not serve",
					 key->version);
	if (rules->is_cluster_scoped && key->namespace != NULL)
		problems_add(&problems, NULL, "must have no metadata.namespace: its kind is cluster-scoped");
	if (problems.n > 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%s is not valid", key_display(key)),
				 errdetail_internal("%s", problems_text(&problems))));
	return object;
}

/* ------------------------------------------------------------------------
 * Computing
 * ------------------------------------------------------------------------
 */

static Jsonb *
read_stored(const ResourceKey *key)
{
	LimitedLookup lookup;
	Jsonb	   *stored;

	api_begin_lookup(&lookup);
	stored = api_stored(key);
	api_end_lookup(&lookup);
	return stored;
}

void
admission_read_stamps(Jsonb *object, StoredObject *stored)
{
	Preconditions carried;
	JsonbValue	generation;

	memset(stored, 0, sizeof(*stored));
	stored->object = object;
	object_preconditions(object, &carried);
	stored->resource_version = carried.resource_version;
	if (carried.uid.type == jbvString)
	{
		char	   *uid = pnstrdup(carried.uid.val.string.val, carried.uid.val.string.len);

		stored->uid = *DatumGetUUIDP(DirectFunctionCall1(uuid_in, CStringGetDatum(uid)));
	}
	if (object_metadata(object, "generation", &generation) != NULL &&
		generation.type == jbvNumeric)
	{
		Datum		number = NumericGetDatum(generation.val.numeric);

		stored->generation = DatumGetInt64(DirectFunctionCall1(numeric_int8, number));
	}
}

/* Run the rules of the state machine in this session. */
static void
dry_run(Command *write, const StoredObject *current, Outcome *outcome)
{
	const pg_uuid_t nobody = {0};
	ResourceKey place;
	Jsonb	   *schema = NULL;

	write->version = COMMAND_VERSION;
	write->time = GetCurrentTimestamp();
	if (rules_schema_key(write, current, &place))
		schema = read_stored(&place);
	work_begin();
	rules_apply(write, current, schema, current ? current->resource_version + 1 : 1, 0, true,
				&nobody, outcome);
}

/* Compute what the rules would make of a write; managedFields only for an apply. */
static void
compute(const KindRules *rules, const Command *command, bool whole, const StoredObject *current,
		Outcome *outcome)
{
	Command		write = *command;
	StoredObject bare;
	bool		applies = command->patch_type == PATCH_APPLY;
	bool		leaves_status = rules->has_status && !whole && !writes_status(command);

	if (applies && leaves_status)
		write.body = with_status_of(write.body, NULL);
	if (!applies)
		write.manager = NULL;
	if (!applies && current != NULL)
	{
		bare = *current;
		bare.object = apply_forget_owners(current->object);
		current = &bare;
	}
	dry_run(&write, current, outcome);
	if (!applies && leaves_status &&
		(outcome->event == EVENT_ADDED || outcome->event == EVENT_MODIFIED))
		outcome->after.object = with_status_of(outcome->after.object,
											   current ? current->object : NULL);
}

/* Put the stamps of the stored object in place of computed ones; without one there are none. */
static Jsonb *
stamp_as(Jsonb *object, const StoredObject *current)
{
	static const char *const stamps[] = {"uid", "resourceVersion", "creationTimestamp", "generation"};
	JsonbValue	version;

	if (current == NULL)
		return object_without(object, stamps, lengthof(stamps));
	value_string(&version, psprintf(INT64_FORMAT, current->resource_version));
	return object_with(object, "resourceVersion", &version);
}

/* Make a JSON patch that puts an object in the place of what is there. */
static Jsonb *
replacement(Jsonb *object)
{
	JsonbValue	operations;
	JsonbValue	operation;
	JsonbValue	value;
	Fields		fields;

	JsonbToJsonbValue(object, &value);
	fields_init(&fields, 3);
	fields_set_string(&fields, "op", "replace");
	fields_set_string(&fields, "path", "");
	fields_set(&fields, "value", &value);
	fields_value(&fields, &operation);
	array_init(&operations, 1);
	array_add(&operations, &operation);
	return value_close(&operations, VARSIZE(object) + 64);
}

/* Make the write that stores the judged object, if what it was computed from is still there. */
static Command
proposal_of(const Command *command, const StoredObject *current, Jsonb *object)
{
	Command		proposal = *command;

	if (command->patch_type == PATCH_APPLY)
		proposal.manager = proposal.subresource = NULL; /* it has its owners already */
	proposal.force = false;
	proposal.has_uid = proposal.has_expected = false;
	proposal.patch_type = PATCH_NONE;
	proposal.body = object;
	if (current == NULL)
	{
		proposal.op = COMMAND_CREATE;
		proposal.subresource = NULL;
	}
	else if (command->op == COMMAND_PATCH)
	{
		/* in contrast to a put it leaves the time to live as it is */
		proposal.patch_type = PATCH_JSON;
		proposal.body = replacement(object);
	}
	return proposal;
}

static bool
objects_equal(Jsonb *a, Jsonb *b)
{
	JsonbValue	x;
	JsonbValue	y;

	JsonbToJsonbValue(a, &x);
	JsonbToJsonbValue(b, &y);
	return value_equals(&x, &y);
}

/* Return the part of an object whose changes advance its generation. */
static Jsonb *
desired_state(const KindRules *rules, Jsonb *object)
{
	Fields		fields;

	fields_open(&fields, &object->root, 0);
	fields_remove(&fields, "metadata");
	if (rules->has_status)
		fields_remove(&fields, "status");
	if (rules->definition == NULL)
	{
		JsonbValue *spec = fields_find(&fields, "spec");

		fields_init(&fields, 1);
		if (spec != NULL)
			fields_set(&fields, "spec", spec);
	}
	return fields_close(&fields, VARSIZE(object));
}

/*
 * Judge a computed object and make the command that stores it; *object is updated.  If pinned,
 * the command requires the resource version of current.
 *
 * Everything is compared after defaulting, so a default is never mistaken for a change by the
 * writer: it advances neither the generation nor the time of a manager.
 */
static Command
admit(const KindRules *rules, const Command *command, const StoredObject *current, bool pinned,
	  Jsonb **object)
{
	const StoredObject *stamps = pinned ? current : NULL;
	Jsonb	   *stored = current ? current->object : NULL;
	Jsonb	   *previous = conform(rules, stored);
	Jsonb	   *result = judge(rules, command, stamp_as(*object, stamps), stored, previous);
	Command		proposal;

	if (command->patch_type != PATCH_APPLY)
	{
		StoredObject base = current ? *current : (StoredObject) {0};
		Command		update = {
			.op = current ? COMMAND_UPDATE : COMMAND_CREATE, .key = command->key, .body = result,
			.manager = command->manager, .subresource = current ? command->subresource : NULL,
			.reason = command->reason
		};
		Outcome		outcome;

		/* Compute managedFields, or leave that and any refusal to the state machine. */
		*object = result;
		base.object = previous;
		dry_run(&update, current ? &base : NULL, &outcome);
		if (outcome.op == OUTCOME_REFUSED)
			return proposal_of(command, current, result);
		result = stamp_as(outcome.after.object, stamps);
	}
	else if (previous != NULL && objects_equal(apply_forget_times(stamp_as(result, NULL)),
											   apply_forget_times(stamp_as(previous, NULL))))
		result = stamp_as(previous, stamps);

	*object = result;
	proposal = proposal_of(command, current, result);
	proposal.admitted = previous != NULL &&
		objects_equal(desired_state(rules, previous), desired_state(rules, result)) ?
		ADMITTED_SAME_GENERATION : ADMITTED_NEXT_GENERATION;
	return proposal;
}

/* ------------------------------------------------------------------------
 * Writing
 * ------------------------------------------------------------------------
 */

/* Raise a refusal as if it had come from the state machine. */
pg_noreturn static void
raise_refusal(const Outcome *outcome)
{
	ereport(ERROR,
			(errcode(outcome->sqlstate),
			 errmsg_internal("%s", outcome->message),
			 outcome->detail ? errdetail_internal("%s", outcome->detail) : 0,
			 outcome->hint ? errhint("%s", outcome->hint) : 0));
}

/* Do it once.  False if it has to be done again. */
static bool
attempt(const Command *command, bool whole, Answer *answer)
{
	uint64		index = api_barrier();
	const KindRules *rules = definition_find(&command->key);
	Jsonb	   *stored = definition_add_defaults(&command->key, read_stored(&command->key));
	StoredObject current;
	StoredObject *base = stored ? &current : NULL;
	Outcome		outcome;
	Command		proposal = *command;

	if (stored != NULL)
		admission_read_stamps(stored, &current);
	compute(rules, command, whole, base, &outcome);
	if (outcome.op == OUTCOME_REFUSED)
	{
		answer->kind = ANSWER_REFUSED;
		raise_refusal(&outcome);
	}
	if (outcome.op == OUTCOME_NOOP)
	{
		*answer = (Answer) {.kind = ANSWER_OUTCOME, .op = OUTCOME_NOOP, .index = index};
		return true;
	}
	if (outcome.event == EVENT_DELETED)
	{
		/* its last finalizer goes: there is nothing to judge any more */
		if (command->client_side)
			proposal = proposal_of(command, base, stamp_as(outcome.after.object, base));
		proposal.has_expected = true;
		proposal.expected = current.resource_version;
	}
	else
	{
		/* who may not read is not told what is wrong with an object that is there */
		if (command->op == COMMAND_PATCH && command->patch_type != PATCH_APPLY)
			answer->kind = ANSWER_REFUSED;
		proposal = admit(rules, command, base, true, &outcome.after.object);
	}
	return api_propose(&proposal, answer);
}

void
admission_submit(const Command *command, bool whole, Answer *answer)
{
	for (int i = 1; !attempt(command, whole, answer) && i < ADMISSION_MAX_ATTEMPTS; i++)
		CHECK_FOR_INTERRUPTS();
	request_check_write(answer);
}

Jsonb *
admission_preview(const Command *command, Jsonb *stored)
{
	const KindRules *rules = definition_find(&command->key);
	StoredObject current;
	Outcome		outcome;

	if (stored != NULL)
		admission_read_stamps(stored, &current);
	compute(rules, command, false, stored ? &current : NULL, &outcome);
	if (outcome.op == OUTCOME_REFUSED)
		raise_refusal(&outcome);
	/* without its admission function the object may be incomplete, so it is not validated */
	if (rules->function != NULL || outcome.event == EVENT_DELETED)
		return conform(rules, outcome.after.object);
	return judge(rules, command, outcome.after.object, stored, conform(rules, stored));
}

/* ------------------------------------------------------------------------
 * Transactions
 * ------------------------------------------------------------------------
 */

/* What an operation leaves under a key. */
typedef struct MadeObject
{
	ResourceKey key;
	StoredObject after;			/* object NULL: nothing */
} MadeObject;

static MadeObject *
find_made(List *made, const ResourceKey *key)
{
	ListCell   *lc;

	foreach(lc, made)
	{
		MadeObject *object = lfirst(lc);

		if (key_equals(&object->key, key))
			return object;
	}
	return NULL;
}

void
admission_judge_part(Command *part, List **made)
{
	const KindRules *rules = definition_find(&part->key);
	MadeObject *before = find_made(*made, &part->key);
	Jsonb	   *stored = before ? before->after.object :
		definition_add_defaults(&part->key, read_stored(&part->key));
	bool		has_body = part->op != COMMAND_DELETE && part->op != COMMAND_PATCH;
	StoredObject current;
	StoredObject *base = stored ? &current : NULL;
	Outcome		outcome;

	if (before != NULL)
		current = before->after;
	else if (stored != NULL)
		admission_read_stamps(stored, &current);
	compute(rules, part, false, base, &outcome);
	if (outcome.op == OUTCOME_REFUSED || outcome.op == OUTCOME_NOOP)
	{
		/* It is refused, or does nothing, unless there is another object by then. */
		if (has_body)
			part->body = part->op == COMMAND_CREATE ? judge(rules, part, part->body, NULL, NULL) :
				judge(rules, part, part->body, stored, conform(rules, stored));
		else if (part->op == COMMAND_PATCH && before == NULL)
		{
			part->has_expected = true;
			part->expected = stored ? current.resource_version : 0;
		}
		return;
	}
	if (before == NULL)
	{
		before = palloc0(sizeof(MadeObject));
		before->key = part->key;
		*made = lappend(*made, before);
	}
	else
	{
		/* its version is not known yet, and a put without one would be that of a manifest */
		stored = NULL;
		if (part->op == COMMAND_PUT && base != NULL)
			part->op = COMMAND_PATCH;
	}
	before->after = outcome.after;
	if (outcome.event == EVENT_DELETED)
	{
		before->after.object = NULL;
		return;
	}
	if (part->op == COMMAND_DELETE)
		return;
	*part = admit(rules, part, base, stored != NULL, &before->after.object);
}

void
admission_stage(Command *write, const StoredObject *base, Outcome *outcome)
{
	const KindRules *rules = definition_find(&write->key);
	Jsonb	   *object = write->body;
	Command		trial;

	/* In contrast to an update, a patch leaves the time to live as it is. */
	if (write->op == COMMAND_UPDATE)
	{
		write->op = COMMAND_PATCH;
		write->patch_type = PATCH_JSON;
		write->body = replacement(object);
	}
	compute(rules, write, false, base, outcome);
	if (outcome->op == OUTCOME_REFUSED)
		raise_refusal(outcome);
	if (write->op == COMMAND_DELETE)
		return;

	if (outcome->event != EVENT_DELETED && admission_is_wanted(&write->key))
		*write = admit(rules, write, base, false, &outcome->after.object);
	else if (base != NULL)
		write->body = replacement(stamp_as(object, NULL));
	trial = *write;
	dry_run(&trial, base, outcome);
	if (outcome->op == OUTCOME_REFUSED)
		raise_refusal(outcome);
}

bool
admission_merge(Command *write, const Command *earlier, const StoredObject *origin,
				Outcome *outcome)
{
	bool		is_deleted = outcome->event == EVENT_DELETED;
	Command		merged = *write;
	Command		trial;
	Outcome		result;

	if (earlier->op == COMMAND_DELETE || is_deleted != (write->op == COMMAND_DELETE) ||
		(is_deleted && origin == NULL))
		return false;
	if (!is_deleted)
	{
		merged.admitted = Max(write->admitted, earlier->admitted);
		if (write->op == COMMAND_PATCH && !write->has_ttl)
		{
			merged.has_ttl = earlier->has_ttl;
			merged.ttl = earlier->ttl;
		}
		if (earlier->op != COMMAND_PATCH)
		{
			merged.op = earlier->op;
			merged.patch_type = PATCH_NONE;
			merged.body = stamp_as(outcome->after.object, NULL);
		}
	}

	trial = merged;
	dry_run(&trial, origin, &result);
	if (result.op == OUTCOME_REFUSED || is_deleted != (result.event == EVENT_DELETED) ||
		(!is_deleted && !objects_equal(stamp_as(result.after.object, NULL),
									   stamp_as(outcome->after.object, NULL))))
		return false;
	*write = merged;
	*outcome = result;
	return true;
}

void
admission_clear_ttl(Command *write, const Outcome *outcome)
{
	Assert(write->op == COMMAND_PATCH && !write->has_ttl);
	write->op = COMMAND_UPDATE;
	write->patch_type = PATCH_NONE;
	write->body = stamp_as(outcome->after.object, NULL);
}

/*-------------------------------------------------------------------------
 *
 * rules_test.c
 *	  What an entry of the log does to an object, without a server.
 *
 * Entries are encoded, decoded, and applied to the same object: what becomes of its
 * time to live, and whether the same entries come to the same bytes again.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "protocol/command.h"
#include "kube/jsonb_object.h"
#include "kube/rules.h"
#include "stubs.h"
#include "assertions.h"

#define HOUR	(INT64CONST(3600) * USECS_PER_SEC)
#define NOW		(INT64CONST(1000000) * USECS_PER_SEC)

static const pg_uuid_t cluster_id = {{7}};

static Jsonb *
make_object(const char *data, bool finalizer)
{
	Fields		object;
	Fields		metadata;
	JsonbValue	value;
	JsonbValue	element;

	fields_init(&metadata, 0);
	value_string(&value, "thing");
	fields_set(&metadata, "name", &value);
	if (finalizer)
	{
		value_string(&element, "example.com/wait");
		value.type = jbvArray;
		value.val.array.nElems = 1;
		value.val.array.elems = &element;
		value.val.array.rawScalar = false;
		fields_set(&metadata, "finalizers", &value);
	}

	fields_init(&object, 0);
	value_string(&value, "v1");
	fields_set(&object, "apiVersion", &value);
	value_string(&value, "Thing");
	fields_set(&object, "kind", &value);
	fields_value(&metadata, &value);
	fields_set(&object, "metadata", &value);
	value_string(&value, data);
	fields_set(&object, "data", &value);
	return fields_close(&object, 0);
}

/* {"data": ...} */
static Jsonb *
make_patch(const char *data)
{
	Fields		object;
	JsonbValue	value;

	fields_init(&object, 0);
	value_string(&value, data);
	fields_set(&object, "data", &value);
	return fields_close(&object, 0);
}

/* Apply an entry, as it lies in the log, at an index. */
static Outcome
apply(CommandOp op, Jsonb *body, int64 ttl, const StoredObject *current, int64 index)
{
	Command		command = {
		.version = COMMAND_VERSION,
		.op = op,
		.patch_type = op == COMMAND_PATCH ? PATCH_MERGE : PATCH_NONE,
		.time = NOW + index * USECS_PER_SEC,
		.key = {.api_group = "", .version = "v1", .kind = "Thing", .name = "thing"},
		.has_ttl = ttl != 0,
		.ttl = ttl,
		.body = body
	};
	Command		decoded;
	StringInfoData entry;
	Outcome		outcome;

	initStringInfo(&entry);
	command_encode(&entry, &command);
	CHECK(command_decode(entry.data, entry.len, &decoded) == NULL);
	CHECK(decoded.version == COMMAND_VERSION);
	rules_apply(&decoded, current, NULL, index, 0, false, &cluster_id, &outcome);
	return outcome;
}

static void
test_writes(void)
{
	StoredObject stored = apply(COMMAND_CREATE, make_object("a", false), HOUR, NULL, 1).after;
	Outcome		outcome;

	CHECK(stored.expires && stored.expires_at == NOW + USECS_PER_SEC + HOUR);
	outcome = apply(COMMAND_CREATE, make_object("a", false), 0, NULL, 1);
	CHECK(outcome.op == OUTCOME_CREATED && !outcome.after.expires);

	/* a write clears the time to live; a patch leaves it */
	outcome = apply(COMMAND_PUT, make_object("b", false), 0, &stored, 2);
	CHECK(outcome.op == OUTCOME_REPLACED && !outcome.after.expires);
	outcome = apply(COMMAND_PATCH, make_patch("b"), 0, &stored, 2);
	CHECK(outcome.op == OUTCOME_PATCHED);
	CHECK(outcome.after.expires && outcome.after.expires_at == stored.expires_at);

	/* so does one that changes nothing else */
	outcome = apply(COMMAND_UPDATE, make_object("a", false), 0, &stored, 2);
	CHECK(outcome.op == OUTCOME_REPLACED && outcome.event == EVENT_MODIFIED);
	CHECK(outcome.after.resource_version == 2 && !outcome.after.expires);
}

static void
test_deletions(void)
{
	StoredObject stored = apply(COMMAND_CREATE, make_object("a", true), HOUR, NULL, 1).after;
	Outcome		outcome;

	outcome = apply(COMMAND_DELETE, NULL, 0, &stored, 2);
	CHECK(outcome.op == OUTCOME_DELETION_PENDING && !outcome.after.expires);
	outcome = apply(COMMAND_DELETE, NULL, 0, &outcome.after, 3);
	CHECK(outcome.op == OUTCOME_NOOP && outcome.event == EVENT_NONE);
}

/* The same entries again come to the same bytes. */
static void
test_replay(void)
{
	Jsonb	   *first = NULL;

	for (int run = 0; run < 2; run++)
	{
		Outcome		outcome = apply(COMMAND_CREATE, make_object("a", true), 0, NULL, 1);

		outcome = apply(COMMAND_PUT, make_object("b", true), 0, &outcome.after, 2);
		outcome = apply(COMMAND_DELETE, NULL, 0, &outcome.after, 3);
		outcome = apply(COMMAND_UPDATE, make_object("b", false), 0, &outcome.after, 4);
		CHECK(outcome.op == OUTCOME_DELETED && outcome.event == EVENT_DELETED);
		if (first == NULL)
			first = outcome.after.object;
		CHECK(VARSIZE(first) == VARSIZE(outcome.after.object) &&
			  memcmp(first, outcome.after.object, VARSIZE(first)) == 0);
	}
}

int
main(void)
{
	if (sigsetjmp(error_caught, 0) != 0)
	{
		printf("ERROR raised by %s(), line %d\n", error_function, error_line);
		return 1;
	}
	test_writes();
	test_deletions();
	test_replay();
	return check_end();
}

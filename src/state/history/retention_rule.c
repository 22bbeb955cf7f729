/*-------------------------------------------------------------------------
 *
 * retention_rule.c
 *	  The rules of store.retain().
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/history/retention_rule.h"

#include "base/compat.h"
#include "nodes/value.h"
#include "kube/jsonb_object.h"
#include "kube/schema.h"
#include "state/history/event_cursor.h"
#include "utils/builtins.h"

/* These constants are part of the rules. */
#define DEFAULT_BYTES	(INT64CONST(1) << 30)
#define MAX_BYTES		(INT64CONST(1) << 50)
#define MAX_SECONDS		(INT64CONST(36500) * SECS_PER_DAY)

/* A rule can be written without store.retain(), so any JSON must have a meaning. */
static int64
read_limit(JsonbContainer *spec, const char *name, int64 fallback, int64 most)
{
	JsonbValue	value;
	double		limit;

	if (!member_value(spec, name, &value) || value.type != jbvNumeric)
		return fallback;
	limit = DatumGetFloat8(DirectFunctionCall1(numeric_float8_no_overflow,
											   NumericGetDatum(value.val.numeric)));
	return limit < 1 ? fallback : (int64) Min(limit, (double) most);
}

static const char *
read_string(JsonbContainer *object, const char *name)
{
	JsonbValue	value;

	if (!member_value(object, name, &value) || value.type != jbvString)
		return NULL;
	return pnstrdup(value.val.string.val, value.val.string.len);
}

static RetentionScope
read_scope(const char *name, JsonbContainer *object)
{
	RetentionScope scope = {.kind = name};
	JsonbValue	value;
	JsonbIterator *it;

	if (object == NULL || strncmp(name, SCOPED_RULE_PREFIX, strlen(SCOPED_RULE_PREFIX)) != 0)
		return scope;
	scope.kind = read_string(object, "kind");
	scope.origin = read_string(object, "origin");
	if (scope.kind != NULL || !member_value(object, "exceptKinds", &value) ||
		!value_is_array(&value))
		return scope;
	it = JsonbIteratorInit(value.val.binary.data);
	while (array_next(&it, &value))
	{
		if (value.type == jbvString)
			scope.except_kinds = lappend(scope.except_kinds,
										 makeString(pnstrdup(value.val.string.val,
															 value.val.string.len)));
	}
	return scope;
}

List *
retention_rules(Snapshot snapshot)
{
	/* The leading columns of store.resources; the name and the object follow. */
	Datum		key[] = {
		CStringGetTextDatum(SCHEMA_API_GROUP), CStringGetTextDatum(SCHEMA_VERSION),
		CStringGetTextDatum(RETENTION_KIND), (Datum) 0
	};
	bool		isnull[] = {false, false, false, true};
	ScanKeyData conditions[lengthof(key)];
	TableReader reader;
	List	   *rules = NIL;

	table_reader_open_by(&reader, "resources", "key", snapshot, lengthof(key));
	table_equal_keys(reader.primary_key, lengthof(key), key, isnull, conditions);
	index_rescan(reader.ordered, conditions, lengthof(key), NULL, 0);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		const Datum *rest = &reader.slot->tts_values[lengthof(key)];
		JsonbContainer *spec = member_object(&DatumGetJsonbP(rest[1])->root, "spec");
		RetentionRule *rule = palloc(sizeof(RetentionRule));

		rule->name = TextDatumGetCString(rest[0]);
		rule->scope = read_scope(rule->name, member_object(spec, "scope"));
		rule->seconds = read_limit(spec, "seconds", MAX_SECONDS, MAX_SECONDS);
		rule->max_bytes = read_limit(spec, "maxBytes", DEFAULT_BYTES, MAX_BYTES);
		rules = lappend(rules, rule);
	}
	table_reader_close(&reader);
	return rules;
}

static bool
is_same(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

bool
retention_scopes_match(const RetentionScope *a, const RetentionScope *b)
{
	return is_same(a->kind, b->kind) && is_same(a->origin, b->origin);
}

const RetentionRule *
retention_rule_for(List *rules, const RetentionScope *scope)
{
	ListCell   *cell;

	foreach(cell, rules)
	{
		const RetentionRule *rule = lfirst(cell);

		if (retention_scopes_match(&rule->scope, scope))
			return rule;
	}
	return NULL;
}

bool
retention_scope_covers(const RetentionScope *scope, const char *kind, const char *origin)
{
	ListCell   *cell;

	foreach(cell, scope->except_kinds)
	{
		if (is_same(strVal(lfirst(cell)), kind))
			return false;
	}
	return (scope->kind == NULL || is_same(scope->kind, kind)) &&
		(scope->origin == NULL || is_same(scope->origin, origin));
}

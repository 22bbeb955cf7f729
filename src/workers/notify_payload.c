/*-------------------------------------------------------------------------
 *
 * notify_payload.c
 *	  The events of the history as payloads of notifications.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/notify_payload.h"

#include "access/detoast.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/jsonb.h"

/* async.c's limit on a payload, which it does not export: fewer bytes than. */
#define PAYLOAD_LIMIT	(BLCKSZ - NAMEDATALEN - 128)

/* What a payload needs besides the formatted parts, at most. */
#define PAYLOAD_REST	sizeof("18446744073709551615\",\"last\":false}")

/* With names of so many bytes, a payload fits even if each byte needs an escape. */
#define SHORT_NAME		253

Oid			scope_argument_types[N_SCOPE_ARGUMENTS] = {
	INT8OID, INT8OID, BOOLOID, BOOLOID, BOOLOID, TEXTOID, TEXTOID, TEXTOID, TEXTOID
};

void
scope_arguments(const Scope *scope, uint64 after, uint64 upto, Datum *values, char *nulls)
{
	const char *fields[] = {scope->origin, scope->api_group, scope->kind, scope->namespace};

	memset(nulls, ' ', N_SCOPE_ARGUMENTS);
	values[0] = Int64GetDatum((int64) after);
	values[1] = Int64GetDatum((int64) upto);
	values[2] = BoolGetDatum((scope->sources & SOURCE_SQL) != 0);
	values[3] = BoolGetDatum((scope->sources & SOURCE_API) != 0);
	values[4] = BoolGetDatum(scope->with_secrets);
	for (int i = 0; i < lengthof(fields); i++)
	{
		values[5 + i] = fields[i] != NULL ? CStringGetTextDatum(fields[i]) : (Datum) 0;
		if (fields[i] == NULL)
			nulls[5 + i] = 'n';
	}
}

Event
event_of_row(HeapTuple row, TupleDesc desc)
{
	const char *namespace = SPI_getvalue(row, desc, 6);
	Event		event = {row, desc};
	bool		isnull;

	event.index = (uint64) DatumGetInt64(SPI_getbinval(row, desc, 1, &isnull));
	event.ordinal = DatumGetInt32(SPI_getbinval(row, desc, 9, &isnull));
	event.scope.origin = SPI_getvalue(row, desc, 10);
	event.scope.sources = event.scope.origin == NULL ? SOURCE_SQL : SOURCE_API;
	event.scope.api_group = SPI_getvalue(row, desc, 3);
	event.scope.kind = SPI_getvalue(row, desc, 5);
	event.scope.namespace = namespace ? namespace : "";
	return event;
}

static void
append_field(StringInfo to, const char *name, const char *value, int max_length)
{
	appendStringInfo(to, "\"%s\":", name);
	if (value == NULL)
		appendStringInfoString(to, "null");
	else
		escape_json(to, pnstrdup(value, pg_mbcliplen(value, strlen(value), max_length)));
}

static char *
format_key(const Event *event, int max_length)
{
	static const char *const fields[] = {"group", "version", "kind", "namespace", "name"};
	StringInfoData key;

	initStringInfo(&key);
	appendStringInfoChar(&key, ',');
	append_field(&key, "origin", event->scope.origin ? event->scope.origin : SQL_ORIGIN, max_length);
	appendStringInfoString(&key, ",\"key\":");
	for (int i = 0; i < lengthof(fields); i++)
	{
		appendStringInfoChar(&key, i == 0 ? '{' : ',');
		append_field(&key, fields[i], SPI_getvalue(event->row, event->desc, 3 + i), max_length);
	}
	appendStringInfoChar(&key, '}');
	return key.data;
}

static bool
payload_fits(const EventText *text, Size object_length)
{
	return strlen(text->head) + strlen(text->key) + object_length + PAYLOAD_REST <= PAYLOAD_LIMIT;
}

static char *
format_object(const Event *event)
{
	bool		isnull;
	Datum		value = SPI_getbinval(event->row, event->desc, 8, &isnull);
	StringInfoData text;
	Jsonb	   *object;

	initStringInfo(&text);
	if (isnull || toast_raw_datum_size(value) >= 2 * PAYLOAD_LIMIT)
		return text.data;
	object = DatumGetJsonbP(value);
	appendStringInfoString(&text, ",\"object\":");
	(void) JsonbToCString(&text, &object->root, VARSIZE(object));
	if (!payload_fits(&event->text, text.len))
		resetStringInfo(&text);
	return text.data;
}

const EventText *
payload_format(Event *event, bool with_object)
{
	EventText  *text = &event->text;

	if (text->head == NULL)
	{
		text->head = psprintf("{\"type\":\"%s\",\"resourceVersion\":\"" UINT64_FORMAT "\","
							  "\"ordinal\":%d,\"previous\":\"",
							  SPI_getvalue(event->row, event->desc, 2), event->index,
							  event->ordinal);

		/* An etcd key full of control characters must not stop all notifications. */
		text->key = format_key(event, INT_MAX);
		if (!payload_fits(text, 0))
			text->key = format_key(event, SHORT_NAME);
		Assert(payload_fits(text, 0));
	}
	if (with_object && text->object == NULL)
		text->object = format_object(event);
	return text;
}

void
payload_of_event(StringInfo payload, const EventText *text, uint64 previous, bool is_last,
				 bool with_object)
{
	resetStringInfo(payload);
	appendStringInfo(payload, "%s" UINT64_FORMAT "\",\"last\":%s%s%s}", text->head, previous,
					 is_last ? "true" : "false", text->key, with_object ? text->object : "");
}

void
payload_of_bookmark(StringInfo payload, uint64 index, uint64 previous)
{
	resetStringInfo(payload);
	appendStringInfo(payload,
					 "{\"type\":\"BOOKMARK\",\"resourceVersion\":\"" UINT64_FORMAT "\","
					 "\"previous\":\"" UINT64_FORMAT "\",\"last\":true}",
					 index, previous);
}

/* These fields come before any text of a user. */
static const char *
value_after(const char *payload, const char *prefix)
{
	const char *found = strstr(payload, prefix);

	Assert(found != NULL);
	return found + strlen(prefix);
}

PayloadPosition
payload_position(const char *payload)
{
	return (PayloadPosition) {
		.index = strtou64(value_after(payload, "\"resourceVersion\":\""), NULL, 10),
		.previous = strtou64(value_after(payload, "\"previous\":\""), NULL, 10),
		.is_last = *value_after(payload, "\"last\":") == 't'
	};
}

/*-------------------------------------------------------------------------
 *
 * key_identity.c
 *	  The columns that say which Kubernetes object a key holds.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "storage/key_identity.h"

#include "access/xact.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "resource/kubernetes_key.h"
#include "resource/kubernetes_object.h"
#include "storage/cluster_data.h"
#include "storage/event_history.h"
#include "storage/key_store.h"
#include "storage/segment_ring.h"
#include "storage/table_writer.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/snapmgr.h"

#define MARK_SECTION	"keys"
#define MARK_NAME		"reclassified"

/* The last command version that changed the rules.  From version 3 on, the mark has that byte. */
#define CURRENT_RULES	3

/* The text columns from origin to name, which both tables have. */
#define IDENTITY_COLUMNS	(KEYS_UID - KEYS_ORIGIN)

typedef struct KeyRow
{
	Datum		values[KEYS_COLUMNS];
	bool		isnull[KEYS_COLUMNS];
	MemoryContext context;
} KeyRow;

/* An aborted transaction ends the worker, so this cannot get ahead of the table. */
static int	rules = CURRENT_RULES;
static int	former_rules;		/* during an upgrade */

void
key_identity_open(void)
{
	Bytes		value;

	if (!cluster_data_get(SnapshotSelf, MARK_SECTION, bytes_from_string(MARK_NAME), &value))
		rules = 1;
	else
		rules = value.length == 0 ? 2 : (uint8) value.data[0];
}

bool
key_identity_is_current(int version)
{
	return rules >= Min(version, CURRENT_RULES);
}

static Datum
text_or_null(const char *text, bool *isnull)
{
	*isnull = (text == NULL);
	return text ? CStringGetTextDatum(text) : (Datum) 0;
}

void
key_identity_describe(Datum *values, bool *isnull)
{
	KubernetesIdentity object;

	memset(&isnull[KEYS_ORIGIN], true, KEYS_COLUMNS - KEYS_ORIGIN);
	if (!kubernetes_identify(bytes_from_datum(values[KEYS_KEY]),
							 bytes_from_datum(values[KEYS_VALUE]), rules, &object))
		return;
	if (pg_atomic_read_u32(&progress->no_key_objects))
		pg_atomic_write_u32(&progress->no_key_objects, 0);
	values[KEYS_ORIGIN] = text_or_null(object.origin, &isnull[KEYS_ORIGIN]);
	values[KEYS_API_GROUP] = text_or_null(object.key.api_group, &isnull[KEYS_API_GROUP]);
	values[KEYS_KIND_VERSION] = text_or_null(object.key.version, &isnull[KEYS_KIND_VERSION]);
	values[KEYS_KIND] = text_or_null(object.key.kind, &isnull[KEYS_KIND]);
	values[KEYS_NAMESPACE] = text_or_null(object.key.namespace, &isnull[KEYS_NAMESPACE]);
	values[KEYS_NAME] = text_or_null(object.key.name, &isnull[KEYS_NAME]);
	values[KEYS_UID] = UUIDPGetDatum(memcpy(palloc(UUID_LEN), &object.uid, UUID_LEN));
	isnull[KEYS_UID] = !object.has_uid;
	values[KEYS_GENERATION] = Int64GetDatum(object.generation);
	isnull[KEYS_GENERATION] = false;
	values[KEYS_LABELS] = PointerGetDatum(object.labels);
	isnull[KEYS_LABELS] = (object.labels == NULL);
}

static bool
is_same_identity(const Datum *a, const bool *a_isnull, const Datum *b, const bool *b_isnull,
				 bool with_version)
{
	for (int i = 0; i < IDENTITY_COLUMNS; i++)
	{
		if (!with_version && KEYS_ORIGIN + i == KEYS_KIND_VERSION)
			continue;
		if (a_isnull[i] != b_isnull[i] || (!a_isnull[i] && !datum_image_eq(a[i], b[i], false, -1)))
			return false;
	}
	return true;
}

bool
key_identity_covers(const Datum *after, const bool *after_isnull,
					const Datum *before, const bool *before_isnull)
{
	return rules < 2 || is_same_identity(after, after_isnull, before, before_isnull, false);
}

/*
 * Tell, without its value, whether the new rules may identify a row otherwise.  Those of version 3
 * differ only for kcp's keys, whose group the earlier ones left in the origin.
 */
static bool
may_change(Datum key, const Datum *identity, const bool *isnull)
{
	Bytes		bytes = bytes_from_datum(key);

	if (former_rules < 2 || strstr(pnstrdup(bytes.data, bytes.length), "/core/") != NULL)
		return true;
	return !isnull[0] &&
		strstr(TextDatumGetCString(identity[0]),
			   psprintf("/%s/", TextDatumGetCString(identity[KEYS_API_GROUP - KEYS_ORIGIN]))) != NULL;
}

/* Correct a row of store.keys in place; false if it is right already. */
static bool
correct_key(KeyStore *store, Datum *values, bool *isnull)
{
	KeyRow		old;

	if (!may_change(values[KEYS_KEY], &values[KEYS_ORIGIN], &isnull[KEYS_ORIGIN]))
		return false;
	memcpy(old.values, values, sizeof(old.values));
	memcpy(old.isnull, isnull, sizeof(old.isnull));
	key_identity_describe(values, isnull);
	return !is_same_identity(&values[KEYS_ORIGIN], &isnull[KEYS_ORIGIN],
							 &old.values[KEYS_ORIGIN], &old.isnull[KEYS_ORIGIN], true);
}

static bool
describe_visited(void *arg, const KeyValue *kv)
{
	KeyRow	   *row = arg;
	MemoryContext caller = MemoryContextSwitchTo(row->context);

	row->values[KEYS_VALUE] = bytes_to_datum(kv->value);
	key_identity_describe(row->values, row->isnull);
	MemoryContextSwitchTo(caller);
	return false;
}

/* Correct an event: it belongs to the previous object, or else to the new one. */
static bool
correct_event(KeyStore *store, Datum *values, bool *isnull)
{
	KeyRow		row = {.context = CurrentMemoryContext};
	KeyRange	range = {bytes_from_datum(values[KEY_EVENTS_KEY]), {"", 0}};
	KubernetesClaims claims;
	Bytes		prefix;

	if (!may_change(values[KEY_EVENTS_KEY], &values[KEY_EVENTS_OBJECT], &isnull[KEY_EVENTS_OBJECT]))
		return false;
	memset(row.isnull, true, sizeof(row.isnull));
	row.values[KEYS_KEY] = values[KEY_EVENTS_KEY];
	row.values[KEYS_VALUE] = values[KEY_EVENTS_PREVIOUS];
	if (!isnull[KEY_EVENTS_PREVIOUS])
		key_identity_describe(row.values, row.isnull);

	/* Finding the new value is expensive, so skip the keys of other applications. */
	if (row.isnull[KEYS_KIND] &&
		(!isnull[KEY_EVENTS_OBJECT] || kubernetes_key_parse(range.key, &claims, &prefix) ||
		 (rules >= 3 && kubernetes_key_parse_workspace(range.key, &claims, &prefix))))
		key_store_scan(store, &range, DatumGetInt64(values[KEY_EVENTS_REVISION]), true,
					   describe_visited, &row);

	if (key_identity_covers(&values[KEY_EVENTS_OBJECT], &isnull[KEY_EVENTS_OBJECT],
							&row.values[KEYS_ORIGIN], &row.isnull[KEYS_ORIGIN]))
		return false;
	memcpy(&values[KEY_EVENTS_OBJECT], &row.values[KEYS_ORIGIN], IDENTITY_COLUMNS * sizeof(Datum));
	memcpy(&isnull[KEY_EVENTS_OBJECT], &row.isnull[KEYS_ORIGIN], IDENTITY_COLUMNS * sizeof(bool));
	return true;
}

static void
correct_table(Oid table, bool (*correct) (KeyStore *store, Datum *values, bool *isnull))
{
	TableWriter *writer = table_writer_open(table, RowExclusiveLock);
	TableReader reader;
	KeyStore   *store;

	CommandCounterIncrement();
	table_reader_open(&reader, table, NULL);
	store = key_store_open(reader.snapshot, PG_INT64_MAX, 0);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		MemoryContext caller = MemoryContextSwitchTo(reader.row_context);
		TupleTableSlot *row = reader.slot;

		CHECK_FOR_INTERRUPTS();
		if (correct(store, row->tts_values, row->tts_isnull))
			(void) table_writer_update(writer, &row->tts_tid, row->tts_values, row->tts_isnull);
		MemoryContextSwitchTo(caller);
	}
	key_store_close(store);
	table_reader_close(&reader);
	table_writer_close(writer);
}

void
key_identity_upgrade(int version)
{
	uint8		mark = (uint8) Min(version, CURRENT_RULES);

	former_rules = rules;
	rules = mark;
	correct_table(table_oid("keys"), correct_key);
	for (int i = 0; i < HISTORY_SEGMENTS; i++)
		correct_table(segment_oid("key_events", i), correct_event);
	cluster_data_put(MARK_SECTION, bytes_from_string(MARK_NAME),
					 (Bytes) {(char *) &mark, rules >= 3});
}

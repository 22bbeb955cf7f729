/*-------------------------------------------------------------------------
 *
 * key_reclassify.c
 *	  Correction of the stored keys and events when the rules of key_identity.h change.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "migration/old_state.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "kube/kubernetes_key.h"
#include "state/history/event_history.h"
#include "state/keys/key_identity.h"
#include "state/keys/key_store.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"

typedef struct KeyRow
{
	Datum		values[KEYS_COLUMNS];
	bool		isnull[KEYS_COLUMNS];
	MemoryContext context;
} KeyRow;

/* Correct a row of store.keys in place; false if it is right already. */
static bool
correct_key(KeyStore *store, Datum *values, bool *isnull)
{
	KeyRow		old;

	memcpy(old.values, values, sizeof(old.values));
	memcpy(old.isnull, isnull, sizeof(old.isnull));
	key_identity_describe(values, isnull);
	return !key_identity_equals(&values[KEYS_ORIGIN], &isnull[KEYS_ORIGIN],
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

	memset(row.isnull, true, sizeof(row.isnull));
	row.values[KEYS_KEY] = values[KEY_EVENTS_KEY];
	row.values[KEYS_VALUE] = values[KEY_EVENTS_PREVIOUS];
	if (!isnull[KEY_EVENTS_PREVIOUS])
		key_identity_describe(row.values, row.isnull);

	/* Finding the new value is expensive, so skip the keys of other applications. */
	if (row.isnull[KEYS_KIND] &&
		(!isnull[KEY_EVENTS_OBJECT] || kubernetes_key_parse(range.key, &claims, &prefix) ||
		 kubernetes_key_parse_workspace(range.key, &claims, &prefix)))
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
keys_reclassify(void)
{
	key_identity_mark();
	correct_table(table_oid("keys"), correct_key);
	for (int i = 0; i < HISTORY_SEGMENTS; i++)
		correct_table(segment_oid("key_events", i), correct_event);
}

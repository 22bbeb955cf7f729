/*-------------------------------------------------------------------------
 *
 * resource_store.c
 *	  The rows of store.resources and their events, as the state machine changes them.
 *
 * What a command does is decided by rules.c from what is stored; this finds
 * what is stored and makes the change.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/resources/resource_store.h"

#include "base/compat.h"
#include "ipc/recent_events.h"
#include "kube/hash.h"
#include "kube/owners.h"
#include "kube/resource.h"
#include "state/history/event_history.h"
#include "state/resources/suspects.h"
#include "state/resources/tid_cache.h"
#include "state/state_digest.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"

#define KEY_COLUMNS			5
#define RESOURCES_COLUMNS	13

/* Columns of store.resources behind those of the key, counted from 0. */
enum
{
	RESOURCES_OBJECT = KEY_COLUMNS,
	RESOURCES_UID,
	RESOURCES_CREATE_REVISION,
	RESOURCES_RESOURCE_VERSION,
	RESOURCES_GENERATION,
	RESOURCES_LABELS,
	RESOURCES_EXPIRES_AT,
	RESOURCES_OWNERS
};

/* For one batch. */
static struct
{
	pg_uuid_t	cluster_id;
	WatchSet   *changes;

	/* NULL until needed */
	TableWriter *resources;
	Relation	resources_key;
}			machine;

static TimestampTz first_expiry = DT_NOEND;

void
resource_store_begin(const pg_uuid_t *cluster_id, WatchSet *changes)
{
	memset(&machine, 0, sizeof(machine));
	machine.cluster_id = *cluster_id;
	machine.changes = changes;
}

void
resource_store_flush(void)
{
	if (machine.resources != NULL)
		table_writer_flush(machine.resources);
}

void
resource_store_end(void)
{
	if (machine.resources != NULL)
		table_writer_close(machine.resources);
}

TimestampTz
resource_store_first_expiry(void)
{
	return first_expiry;
}

void
resource_store_set_first_expiry(TimestampTz time)
{
	first_expiry = time;
}

/* Digest a change, with what was there as it was found: here it shows if that was damaged. */
static void
applied_digests_change(const StoredObject *before, const Outcome *outcome)
{
	uint64		words[2] = {0};

	if (before != NULL)
		words[0] = digest_resource(before);
	words[1] = digest_resource(&outcome->after);
	state_digest_link(words, sizeof(words));
	state_digest_replace(words[0], outcome->event != EVENT_DELETED ? words[1] : 0);
}

void
resource_store_key(const ResourceKey *key, Datum *values, bool *isnull)
{
	values[0] = CStringGetTextDatum(key->api_group);
	values[1] = CStringGetTextDatum(key->version);
	values[2] = CStringGetTextDatum(key->kind);
	values[3] = key->namespace ? CStringGetTextDatum(key->namespace) : (Datum) 0;
	values[4] = CStringGetTextDatum(key->name);
	memset(isnull, 0, KEY_COLUMNS * sizeof(bool));
	isnull[3] = (key->namespace == NULL);
}

static Jsonb *
copy_object(const Jsonb *object)
{
	Jsonb	   *copy = palloc(VARSIZE(object));

	memcpy(copy, object, VARSIZE(object));
	return copy;
}

/* Return the resource's row, or NULL. */
static TupleTableSlot *
find_row(const ResourceKey *key, Datum *values, bool *isnull)
{
	uint64		hash = tid_cache_hash(key);
	ItemPointerData place;
	TupleTableSlot *slot;

	if (machine.resources == NULL)
	{
		machine.resources = table_writer_open(table_oid("resources"), RowExclusiveLock);
		machine.resources_key = table_writer_index(machine.resources, "resources_key");
	}
	if (tid_cache_get(hash, &place))
	{
		slot = table_writer_fetch(machine.resources, place);
		if (slot != NULL)
		{
			slot_getsomeattrs(slot, KEY_COLUMNS);
			if (tid_cache_is_row(key, slot->tts_values, slot->tts_isnull))
				return slot;
		}
	}
	slot = table_writer_find(machine.resources, machine.resources_key, values, isnull);
	if (slot != NULL)
		tid_cache_put(hash, table_writer_found_at(machine.resources));
	return slot;
}

/* Tell whether any resource has this uid.  find_row() must have opened the table. */
static bool
uid_exists(const pg_uuid_t *uid)
{
	Datum		value = PointerGetDatum(uid);
	bool		isnull = false;

	return table_writer_find(machine.resources,
							 table_writer_index(machine.resources, "resources_pkey"), &value,
							 &isnull) != NULL;
}

/* Read all but the object. */
static void
read_stamps(const Datum *values, const bool *isnull, StoredObject *stored)
{
	stored->object = NULL;
	stored->uid = *DatumGetUUIDP(values[RESOURCES_UID]);
	stored->create_revision = DatumGetInt64(values[RESOURCES_CREATE_REVISION]);
	stored->resource_version = DatumGetInt64(values[RESOURCES_RESOURCE_VERSION]);
	stored->generation = DatumGetInt64(values[RESOURCES_GENERATION]);
	stored->expires = !isnull[RESOURCES_EXPIRES_AT];
	stored->expires_at = stored->expires ?
		DatumGetTimestampTz(values[RESOURCES_EXPIRES_AT]) : 0;
}

/* Return the resource's row and what it has, its object where the row lies; or NULL. */
static TupleTableSlot *
find_resource(const ResourceKey *key, Datum *values, bool *isnull, StoredObject *stored)
{
	TupleTableSlot *slot = find_row(key, values, isnull);

	if (slot != NULL)
	{
		slot_getallattrs(slot);
		read_stamps(slot->tts_values, slot->tts_isnull, stored);
		stored->object = DatumGetJsonbP(slot->tts_values[RESOURCES_OBJECT]);
	}
	return slot;
}

uint64
resource_store_row_digest(const Datum *values, const bool *isnull)
{
	StoredObject stored;

	read_stamps(values, isnull, &stored);
	stored.object = DatumGetJsonbP(values[RESOURCES_OBJECT]);
	return digest_resource(&stored);
}

/* Return the column "owners" of a row. */
static Jsonb *
row_owners(TupleTableSlot *slot)
{
	bool		isnull;
	Datum		owners = slot_getattr(slot, RESOURCES_OWNERS + 1, &isnull);

	return isnull ? NULL : DatumGetJsonbP(owners);
}

static void
write_row(TupleTableSlot *slot, const ResourceKey *key, const StoredObject *before,
		  const Outcome *outcome, Datum *values, bool *isnull)
{
	const StoredObject *after = &outcome->after;
	Jsonb	   *labels;
	Jsonb	   *owners = outcome->event == EVENT_DELETED ? NULL : object_owners(after->object);

	suspects_note(before, outcome, slot ? row_owners(slot) : NULL, owners);
	if (slot != NULL)
		table_writer_settle(slot);
	if (outcome->event == EVENT_DELETED)
	{
		table_writer_delete(machine.resources, &slot->tts_tid);
		return;
	}
	values[RESOURCES_OBJECT] = JsonbPGetDatum(after->object);
	values[RESOURCES_UID] = UUIDPGetDatum(&after->uid);
	values[RESOURCES_CREATE_REVISION] = Int64GetDatum(after->create_revision);
	values[RESOURCES_RESOURCE_VERSION] = Int64GetDatum(after->resource_version);
	values[RESOURCES_GENERATION] = Int64GetDatum(after->generation);
	memset(isnull + KEY_COLUMNS, 0, (RESOURCES_COLUMNS - KEY_COLUMNS) * sizeof(bool));
	labels = object_labels(after->object);
	values[RESOURCES_LABELS] = JsonbPGetDatum(labels);
	isnull[RESOURCES_LABELS] = (labels == NULL);
	values[RESOURCES_EXPIRES_AT] = TimestampTzGetDatum(after->expires_at);
	isnull[RESOURCES_EXPIRES_AT] = !after->expires;
	values[RESOURCES_OWNERS] = JsonbPGetDatum(owners);
	isnull[RESOURCES_OWNERS] = (owners == NULL);
	if (after->expires)
		first_expiry = Min(first_expiry, after->expires_at);
	if (outcome->event == EVENT_ADDED)
		table_writer_insert(machine.resources, values, isnull);
	else if (!table_writer_update(machine.resources, &slot->tts_tid, values, isnull))
		tid_cache_put(tid_cache_hash(key), table_writer_found_at(machine.resources));
}

static void
write_event(const Command *command, uint64 index, int32 ordinal,
			const StoredObject *before, const Outcome *outcome,
			const Datum *key, const bool *key_isnull)
{
	Datum		values[EVENTS_COLUMNS];
	bool		isnull[EVENTS_COLUMNS] = {false};

	values[EVENTS_RESOURCE_VERSION] = Int64GetDatum((int64) index);
	values[EVENTS_TYPE] = CStringGetTextDatum(event_type_name(outcome->event));
	memcpy(&values[EVENTS_KEY], key, KEY_COLUMNS * sizeof(Datum));
	memcpy(&isnull[EVENTS_KEY], key_isnull, KEY_COLUMNS * sizeof(bool));
	values[EVENTS_OBJECT] = JsonbPGetDatum(outcome->after.object);
	values[EVENTS_REASON] = CStringGetTextDatum(reason_name(command->reason));
	values[EVENTS_AT] = TimestampTzGetDatum(command->time);
	values[EVENTS_ORDINAL] = Int32GetDatum(ordinal);
	isnull[EVENTS_PREVIOUS] = isnull[EVENTS_PREVIOUS_VERSION] = (before == NULL);
	if (before != NULL)
	{
		values[EVENTS_PREVIOUS] = JsonbPGetDatum(before->object);
		values[EVENTS_PREVIOUS_VERSION] = Int64GetDatum(before->resource_version);
	}
	history_add(HISTORY_OF_RESOURCES, values, isnull);
	recent_events_add(&(WatchEvent) {
		event_type_name(outcome->event), command->key, (int64) index, outcome->after.object,
		before != NULL ? before->object : NULL
	}, ordinal);
	applied_digests_change(before, outcome);
	watch_set_add(machine.changes, command->key.kind, command->key.namespace);
}

bool
resource_store_look_up(const ResourceKey *key, bool with_object, StoredObject *stored)
{
	Datum		values[RESOURCES_COLUMNS];
	bool		isnull[RESOURCES_COLUMNS];
	TupleTableSlot *slot;

	resource_store_key(key, values, isnull);
	slot = find_row(key, values, isnull);
	if (slot == NULL)
		return false;
	slot_getallattrs(slot);
	read_stamps(slot->tts_values, slot->tts_isnull, stored);
	if (with_object)
		stored->object = DatumGetJsonbPCopy(slot->tts_values[RESOURCES_OBJECT]);
	return true;
}

/* All is decided before the first row is touched. */
void
resource_store_apply_txn(const Command *txn, uint64 index, TxnLookup look_up, Outcome *outcome)
{
	TxnChange  *changes;
	int			n_changes;

	changes = txn_apply(txn, (int64) index, &machine.cluster_id, look_up, outcome,
						&n_changes);
	for (int i = 0; i < n_changes; i++)
	{
		TxnChange  *change = &changes[i];
		const StoredObject *before;
		Datum		values[RESOURCES_COLUMNS];
		bool		isnull[RESOURCES_COLUMNS];
		TupleTableSlot *slot;

		if (change->outcome.event == EVENT_NONE)
			continue;
		resource_store_key(&change->command.key, values, isnull);
		slot = find_row(&change->command.key, values, isnull);
		before = change->existed ? &change->before : NULL;
		write_row(slot, &change->command.key, before, &change->outcome, values, isnull);
		write_event(&change->command, index, change->ordinal, before, &change->outcome,
					values, isnull);
		outcome->event = change->outcome.event;
	}
}

void
resource_store_apply(const Command *command, uint64 index, uint64 floor, Outcome *outcome)
{
	Datum		values[RESOURCES_COLUMNS];
	bool		isnull[RESOURCES_COLUMNS];
	TupleTableSlot *slot;
	StoredObject current;
	const StoredObject *before;
	StoredObject schema = {0};
	ResourceKey of_schema;
	Command		without_uid;

	resource_store_key(&command->key, values, isnull);
	slot = find_resource(&command->key, values, isnull, &current);
	if (slot == NULL && command->admitted == ADMITTED_RESTORED && uid_exists(&command->uid))
	{
		/* a copy under another name gets a uid of its own */
		without_uid = *command;
		without_uid.has_uid = false;
		command = &without_uid;
	}
	if (rules_schema_key(command, slot ? &current : NULL, &of_schema))
	{
		/* the slot is about to hold another row, and then this one again */
		(void) resource_store_look_up(&of_schema, true, &schema);
		slot = find_resource(&command->key, values, isnull, &current);
	}
	rules_apply(command, slot ? &current : NULL, schema.object, (int64) index, 0, false,
				&machine.cluster_id, outcome);
	state_digest_outcome(outcome, floor);
	if (outcome->event == EVENT_NONE)
	{
		/*
		 * The answer is given after the commit, when the buffer in which the
		 * row lies may have another page.
		 */
		if (slot != NULL && outcome->after.object == current.object)
			outcome->after.object = copy_object(current.object);
		return;
	}
	before = slot ? &current : NULL;
	write_row(slot, &command->key, before, outcome, values, isnull);
	write_event(command, index, 0, before, outcome, values, isnull);
}

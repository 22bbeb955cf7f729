/*-------------------------------------------------------------------------
 *
 * state_machine.c
 *	  The state machine's tables: resources, events, and how far they are.
 *
 * What a command does is decided by rules.c from what is stored; this finds
 * what is stored and makes the change.
 *
 * The applied position is one row a batch, inserted into one of two tables in
 * turn, of which the other is emptied by TRUNCATE: nothing is ever updated, so
 * a snapshot held for days bloats nothing.  It commits with the rows it speaks
 * of.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/state_machine.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "base/compat.h"
#include "kube/hash.h"
#include "executor/spi.h"
#include "state/access/access_store.h"
#include "state/access/auth_store.h"
#include "state/cluster_data.h"
#include "ipc/recent_events.h"
#include "state/history/event_history.h"
#include "state/history/history_jump.h"
#include "state/keys/key_identity.h"
#include "state/keys/key_quota.h"
#include "state/keys/key_stamps.h"
#include "state/keys/key_request.h"
#include "state/keys/key_tombstones.h"
#include "state/keys/large_deletion.h"
#include "state/keys/lease_store.h"
#include "state/log/lineage.h"
#include "kube/owners.h"
#include "kube/resource.h"
#include "state/resources/tid_cache.h"
#include "storage/lmgr.h"
#include "state/history/retention.h"
#include "state/table/segment_ring.h"
#include "state/state_digest.h"
#include "state/resources/suspects.h"
#include "state/table/table_writer.h"
#include "kube/transaction.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/uuid.h"

/* Rows in one table of applied positions before it is the other's turn. */
#define MARKS_PER_TABLE 10000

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
	WatchSet	changes;

	/* NULL until needed */
	TableWriter *resources;
	Relation	resources_key;
	KeyStore   *keys;
	int64		auth_generation;	/* 0 until needed */
}			machine;

/* Across batches. */
static int	marks_table = -1;	/* 0 or 1; -1: not known yet */
static int	n_marks;
static uint64 floor_index;		/* of the history */
static uint64 key_revision;
static uint64 key_floor;
static int64 access_generation;	/* 0 until needed */
static bool are_keys_marked;	/* false until needed */

static TimestampTz first_expiry = DT_NOEND;

/* ------------------------------------------------------------------------
 * The applied position
 * ------------------------------------------------------------------------
 */

static void
begin_with(const AppliedPosition *position)
{
	floor_index = position->floor;
	state_digest_start(position->chain, position->digest);
	key_revision = position->key_revision;
	key_floor = position->key_floor;
	access_generation = 0;
	are_keys_marked = false;
	lineage_open();
}

static void
note_gaps(void)
{
	history_note_gap(HISTORY_OF_RESOURCES, floor_index);
	history_note_gap(HISTORY_OF_KEYS, Min(key_floor, floor_index));
}

AppliedPosition
state_machine_reopen(void)
{
	AppliedPosition in[2] = {{0}};

	for (int i = 0; i < lengthof(marks_tables); i++)
		(void) newest_mark(marks_tables[i], NULL, &in[i]);

	marks_table = in[1].index > in[0].index ? 1 : 0;
	begin_with(&in[marks_table]);
	return in[marks_table];
}

AppliedPosition
state_machine_open(void)
{
	AppliedPosition position = state_machine_reopen();

	note_gaps();
	return position;
}

List *
state_machine_tables(void)
{
	List	   *tables = list_make5_oid(table_oid("resources"), table_oid("events"),
										table_oid("keys"), table_oid("leases"),
										table_oid("key_events"));

	for (int i = 0; i < HISTORY_SEGMENTS; i++)
	{
		tables = lappend_oid(tables, segment_oid("events", i));
		tables = lappend_oid(tables, segment_oid("key_events", i));
	}
	tables = lappend_oid(tables, table_oid("cluster_data"));
	return list_concat(tables, retention_tables());
}

void
state_machine_inspect(void)
{
	ListCell   *lc;

	foreach(lc, state_machine_tables())
		table_inspect(lfirst_oid(lc));
}

uint64
state_machine_floor(void)
{
	return floor_index;
}

TimestampTz
state_machine_first_expiry(void)
{
	return first_expiry;
}

void
state_machine_set_first_expiry(TimestampTz time)
{
	first_expiry = time;
}

uint64
state_machine_last_event(void)
{
	return table_query_number("SELECT max(resource_version) FROM store.events");
}

bool
state_machine_is_empty(void)
{
	return table_query_number("SELECT 1::pg_catalog.int8 FROM store.resources"
						" UNION ALL SELECT 1 FROM store.events UNION ALL SELECT 1 FROM store.keys"
						" UNION ALL SELECT 1 FROM store.key_events LIMIT 1") == 0 &&
		!cluster_data_has_user_data();
}

/* Look whether rows are missing, by the event of each resource changed since the floor. */
const char *
state_machine_loss(const AppliedPosition *position, uint64 last_event)
{
	if (last_event > position->index || (position->index == 0 && !state_machine_is_empty()))
		return "the store's applied index is missing";
	if (table_query_number("SELECT 1::pg_catalog.int8 FROM store.resources"
						   " UNION ALL SELECT 1 FROM store.keys LIMIT 1") == 0 &&
		position->digest != state_machine_auxiliary_digest(SnapshotSelf))
		return "table \"store.resources\" or \"store.keys\" has lost its rows";
	if (last_event == 0 &&
		table_query_number("SELECT max(resource_version) FROM store.resources") > (int64) position->floor)
		return "table \"store.events\" has lost its rows";
	return NULL;
}

/* Turn to the other table of positions, if it can be emptied without waiting. */
static void
switch_marks_table(void)
{
	const char *other = marks_tables[1 - marks_table];

	n_marks = 0;
	if (!ConditionalLockRelationOid(table_oid(other), AccessExclusiveLock))
		return;
	table_truncate(other);
	marks_table = 1 - marks_table;
}

static void
mark_applied(uint64 index)
{
	TableWriter *writer;
	Datum		values[] = {
		Int64GetDatum((int64) index),
		Int64GetDatum((int64) floor_index),
		Int64GetDatum((int64) state_digest_chain()),
		Int64GetDatum((int64) state_digest_sum()),
		Int64GetDatum((int64) key_revision),
		Int64GetDatum((int64) key_floor)
	};
	bool		isnull[lengthof(values)] = {false};

	if (n_marks++ >= MARKS_PER_TABLE)
		switch_marks_table();
	writer = table_writer_open(table_oid(marks_tables[marks_table]), RowExclusiveLock);
	table_writer_insert(writer, values, isnull);
	table_writer_close(writer);
}

void
state_machine_begin(const pg_uuid_t *cluster_id)
{
	memset(&machine, 0, sizeof(machine));
	machine.cluster_id = *cluster_id;
	LockRelationOid(table_oid("resources"), RowExclusiveLock);
}

const WatchSet *
state_machine_changes(void)
{
	return &machine.changes;
}

void
state_machine_end(uint64 applied_index)
{
	if (machine.resources != NULL)
		table_writer_close(machine.resources);
	if (machine.keys != NULL)
		key_store_close(machine.keys);
	key_quota_flush();
	history_end();
	mark_applied(applied_index);
}

static void
forget_marks(void)
{
	for (int i = 0; i < lengthof(marks_tables); i++)
		table_truncate(marks_tables[i]);
	marks_table = 0;
	n_marks = 0;
	floor_index = key_revision = key_floor = 0;
	access_generation = 0;
	state_digest_start(0, 0);
}

void
state_machine_forget_applied(void)
{
	forget_marks();
	retention_truncate();
}

void
state_machine_clear(bool keep_access)
{
	/* Wait for the apply worker's batch, and keep it out. */
	LockRelationOid(table_oid("resources"), ShareRowExclusiveLock);
	table_truncate("leases");
	cluster_data_forget_cluster(false, keep_access);
	state_machine_forget_applied();
}

uint64
state_machine_auxiliary_digest(Snapshot snapshot)
{
	uint64		sum = state_digest_of_table("cluster_data", snapshot, cluster_data_row_digest);

	if (lease_store_is_digested(snapshot))
		sum += state_digest_of_table("leases", snapshot, lease_store_row_digest);
	return sum;
}

uint64
state_machine_tables_digest(Snapshot snapshot)
{
	return state_digest_of_table("resources", snapshot, state_machine_row_digest) +
		state_digest_of_table("keys", snapshot, key_store_row_digest) +
		state_machine_auxiliary_digest(snapshot);
}

void
state_machine_jump(uint64 index, const KeptHistory *kept, bool is_lossy)
{
	AppliedPosition position = {.index = index};

	forget_marks();

	/* This also takes the leases out of the digest until the next command. */
	position.floor = history_jump_add(index, kept, is_lossy);
	position.digest = state_machine_tables_digest(SnapshotSelf);
	position.key_revision = position.key_floor = index;
	state_machine_move_to(&position);
}

/* Add a position.  The newest position counts, so those of the old state may stay. */
void
state_machine_move_to(const AppliedPosition *position)
{
	(void) state_machine_open();
	begin_with(position);
	note_gaps();
	mark_applied(position->index);
}

/* ------------------------------------------------------------------------
 * The chain
 * ------------------------------------------------------------------------
 */

void
state_machine_begin_entry(const LogEntry *entry)
{
	uint64		words[] = {entry->index, entry->term, entry->kind};

	state_digest_link(words, sizeof(words));
	state_digest_link(entry->data, entry->length);
	lineage_note(entry);
}

void
state_machine_end_entry(const LogEntry *entry)
{
	AppliedDigest	link = {entry->index, state_digest_chain(), state_digest_sum()};

	applied_digests_publish(&link);
}

/* Digest an outcome.  The words of a refusal are not part of the rules, its code is. */
static void
applied_digests_outcome(const Outcome *outcome)
{
	uint64		words[] = {
		outcome->op,
		outcome->event,
		outcome->op == OUTCOME_REFUSED ? outcome->sqlstate : 0,
		floor_index
	};

	state_digest_link(words, sizeof(words));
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

/* ------------------------------------------------------------------------
 * Rows
 * ------------------------------------------------------------------------
 */

void
state_machine_key(const ResourceKey *key, Datum *values, bool *isnull)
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
state_machine_row_digest(const Datum *values, const bool *isnull)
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
	watch_set_add(&machine.changes, command->key.kind, command->key.namespace);
}

/* ------------------------------------------------------------------------
 * Keys
 * ------------------------------------------------------------------------
 */

static void
note_key_change(const KeyChange *change)
{
	if (change->kind != NULL)
	{
		watch_set_add(&machine.changes, change->kind, change->namespace);
		recent_events_add(&(WatchEvent) {
			.key = {.kind = change->kind, .namespace = change->namespace},
			.resource_version = change->revision
		}, 0);
	}
	state_digest_change(change->digest_before, change->digest_after);
	key_quota_note(change->key, change->growth);
}

static KeyStore *
open_keys(void)
{
	if (machine.keys == NULL)
		machine.keys = key_store_open_for_writing(key_revision, key_floor, note_key_change);
	return machine.keys;
}

/*
 * Remove the history of keys below an index, but for its newest revision, which
 * can still be read.
 */
static void
raise_key_floor(uint64 index)
{
	if (key_revision <= index)
		key_floor = Max(key_floor, key_revision);
	else
		key_floor = Max(key_floor, key_store_newest_change(open_keys(), floor_index, index));
	if (machine.keys != NULL)
		key_store_set_floor(machine.keys, key_floor);
}

static void
mark_keys(void)
{
	if (!are_keys_marked)
		key_identity_mark();
	are_keys_marked = true;
}

void
state_machine_apply_membership(void)
{
	if (key_revision != 0)
		mark_keys();
}

/* Tell whether a command was authorized before the last revocation. */
static bool
is_access_stale(const Command *command)
{
	if (command->access_generation == 0)
		return false;
	if (access_generation == 0)
		access_generation = access_get_generation(SnapshotSelf);
	return command->access_generation != access_generation;
}

/* Tell whether a request was authorized by users and roles that have changed since. */
static bool
is_authorization_stale(const Command *command)
{
	if (!command->has_expected)
		return false;
	if (machine.auth_generation == 0)
		machine.auth_generation = auth_generation(auth_get_state(SnapshotSelf));
	return command->expected != machine.auth_generation;
}

/* Apply a request of etcd's API.  The answer: code, revision, and message or error text. */
static void
apply_keys(const Command *command, uint64 index, Outcome *outcome)
{
	KeyStore   *keys = open_keys();
	StringInfoData answer;
	const EtcdError *error;
	int64		revision;

	memset(outcome, 0, sizeof(*outcome));
	key_answer_begin(&answer);
	if (key_quota_needs_load())
		key_quota_load(keys);
	key_store_begin_entry(keys, (int64) index, command);
	revision = key_store_revision(keys);
	if (is_access_stale(command) || is_authorization_stale(command))
		error = &ETCD_AUTH_CHANGED;
	else if (command->key_method == KEY_AUTH)
		error = auth_apply(command->key_request, command->time);
	else if (command->key_method == KEY_ACCESS)
		error = access_apply(command->key_request, index);
	else if (command->key_method == KEY_STAMPS)
		error = key_stamps_apply(keys, command->key_request, (int64) floor_index);
	else if (command->key_method == KEY_SCHEDULE)
		error = large_deletion_schedule(keys, index, command->key_request, &answer);
	else
		error = key_request_execute(keys, (KeyMethod) command->key_method, command->key_request,
									&answer, &revision, NULL);
	if (command->key_method == KEY_AUTH || command->key_method == KEY_RECORD)
		machine.auth_generation = 0;
	if (command->key_method == KEY_ACCESS || command->key_method == KEY_RECORD)
		access_generation = 0;
	if (error == NULL && key_store_answer_is_cut(keys))
		error = &ETCD_ANSWER_TOO_LARGE;

	key_revision = key_store_revision(keys);
	key_floor = key_store_floor(keys);
	outcome->op = OUTCOME_NOOP;
	outcome->key_response = key_answer_end(&answer, error, revision);
	if (key_store_has_changed(keys))
	{
		outcome->event = EVENT_MODIFIED;
		watch_set_add(&machine.changes, KEYS_AS_KIND, NULL);
	}
}

void
state_machine_conclude_deletion(const LogEntry *entry)
{
	uint64		deleted;

	state_machine_begin_entry(entry);
	if (large_deletion_conclude(&deleted))
		key_revision = entry->index;
	state_digest_change(deleted, 0);
	key_quota_load(NULL);
	state_machine_end_entry(entry);
}

/* Raise the floor of the history.  It is no change of a resource, so there is no event. */
static void
compact(const Command *command, uint64 index, Outcome *outcome)
{
	uint64		revision = (uint64) command->revision;

	memset(outcome, 0, sizeof(*outcome));
	if (revision >= index)
	{
		outcome->op = OUTCOME_REFUSED;
		outcome->sqlstate = ERRCODE_STORE_TOO_NEW;
		outcome->message = psprintf("cannot compact up to resource version " UINT64_FORMAT,
									revision);
		outcome->detail = psprintf("The store is at " UINT64_FORMAT ".", index - 1);
		return;
	}
	outcome->op = OUTCOME_NOOP;
	if (machine.resources != NULL)
		table_writer_flush(machine.resources);
	revision = retention_compact(command, floor_index);
	if (Min(revision, key_revision) > floor_index)
		key_tombstones_add((int64) Min(key_floor, floor_index), (int64) revision);
	if (revision > floor_index)
		raise_key_floor(revision);
	floor_index = Max(floor_index, revision);
}

/* Look up, for txn_apply(), the resource as it is in the table, its object copied. */
static bool
look_up(const ResourceKey *key, const char *etcd_key, bool with_object, StoredObject *stored)
{
	Datum		values[RESOURCES_COLUMNS];
	bool		isnull[RESOURCES_COLUMNS];
	TupleTableSlot *slot;

	if (etcd_key != NULL)
		return key_store_object_stamps(open_keys(), bytes_from_string(etcd_key),
									   &stored->resource_version, &stored->uid);
	state_machine_key(key, values, isnull);
	slot = find_row(key, values, isnull);
	if (slot == NULL)
		return false;
	slot_getallattrs(slot);
	read_stamps(slot->tts_values, slot->tts_isnull, stored);
	if (with_object)
		stored->object = DatumGetJsonbPCopy(slot->tts_values[RESOURCES_OBJECT]);
	return true;
}

/* Apply a transaction.  All is decided before the first row is touched. */
static void
apply_txn(const Command *txn, uint64 index, Outcome *outcome)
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
		state_machine_key(&change->command.key, values, isnull);
		slot = find_row(&change->command.key, values, isnull);
		before = change->existed ? &change->before : NULL;
		write_row(slot, &change->command.key, before, &change->outcome, values, isnull);
		write_event(&change->command, index, change->ordinal, before, &change->outcome,
					values, isnull);
		outcome->event = change->outcome.event;
	}
}

void
state_machine_apply(const Command *command, uint64 index, Outcome *outcome)
{
	Datum		values[RESOURCES_COLUMNS];
	bool		isnull[RESOURCES_COLUMNS];
	TupleTableSlot *slot;
	StoredObject current;
	const StoredObject *before;
	StoredObject schema = {0};
	ResourceKey of_schema;
	Command		without_uid;

	lease_store_begin_digest();
	if (command->op == COMMAND_KEYS)
		mark_keys();
	else if (is_access_stale(command))
	{
		*outcome = (Outcome) {
			.op = OUTCOME_REFUSED,
			.sqlstate = ERRCODE_STORE_REAUTHORIZE,
			.message = "access was revoked after the write was authorized"
		};
		applied_digests_outcome(outcome);
		return;
	}
	if (command->op == COMMAND_TXN || command->op == COMMAND_COMPACT ||
		command->op == COMMAND_KEYS)
	{
		(command->op == COMMAND_TXN ? apply_txn :
		 command->op == COMMAND_COMPACT ? compact : apply_keys) (command, index, outcome);
		applied_digests_outcome(outcome);
		return;
	}
	state_machine_key(&command->key, values, isnull);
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
		(void) look_up(&of_schema, NULL, true, &schema);
		slot = find_resource(&command->key, values, isnull, &current);
	}
	rules_apply(command, slot ? &current : NULL, schema.object, (int64) index, 0, false,
				&machine.cluster_id, outcome);
	applied_digests_outcome(outcome);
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

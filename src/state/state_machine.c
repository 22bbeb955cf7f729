/*-------------------------------------------------------------------------
 *
 * state_machine.c
 *	  The state machine's tables: resources, events, and how far they are.
 *
 * This passes each command to the module of its subject, and keeps the
 * position and the digests.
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
#include "storage/lmgr.h"
#include "state/history/retention.h"
#include "state/table/segment_ring.h"
#include "state/resources/resource_store.h"
#include "state/state_digest.h"
#include "state/table/table_writer.h"
#include "utils/snapmgr.h"
#include "utils/uuid.h"

/* Rows in one table of applied positions before it is the other's turn. */
#define MARKS_PER_TABLE 10000

/* For one batch. */
static struct
{
	WatchSet	changes;
	KeyStore   *keys;			/* NULL until needed */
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
	resource_store_begin(cluster_id, &machine.changes);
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
	resource_store_end();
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
	return state_digest_of_table("resources", snapshot, resource_store_row_digest) +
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
	resource_store_flush();
	revision = retention_compact(command, floor_index);
	if (Min(revision, key_revision) > floor_index)
		key_tombstones_add((int64) Min(key_floor, floor_index), (int64) revision);
	if (revision > floor_index)
		raise_key_floor(revision);
	floor_index = Max(floor_index, revision);
}

/* Look up a resource, or an API server's object, for the comparisons of a transaction. */
static bool
look_up(const ResourceKey *key, const char *etcd_key, bool with_object, StoredObject *stored)
{
	if (etcd_key != NULL)
		return key_store_object_stamps(open_keys(), bytes_from_string(etcd_key),
									   &stored->resource_version, &stored->uid);
	return resource_store_look_up(key, with_object, stored);
}

void
state_machine_apply(const Command *command, uint64 index, Outcome *outcome)
{
	lease_store_begin_digest();
	if (command->op == COMMAND_KEYS)
	{
		mark_keys();
		apply_keys(command, index, outcome);
	}
	else if (is_access_stale(command))
		*outcome = (Outcome) {
			.op = OUTCOME_REFUSED,
			.sqlstate = ERRCODE_STORE_REAUTHORIZE,
			.message = "access was revoked after the write was authorized"
		};
	else if (command->op == COMMAND_COMPACT)
		compact(command, index, outcome);
	else if (command->op == COMMAND_TXN)
		resource_store_apply_txn(command, index, look_up, outcome);
	else
	{
		/* Its outcome precedes its change in the chain. */
		resource_store_apply(command, index, floor_index, outcome);
		return;
	}
	state_digest_outcome(outcome, floor_index);
}

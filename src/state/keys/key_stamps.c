/*-------------------------------------------------------------------------
 *
 * key_stamps.c
 *	  Giving keys the versions and revisions that they had in another datastore.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_stamps.h"

#include "base/compat.h"
#include "state/cluster_data.h"
#include "state/keys/frozen_keys.h"
#include "state/history/history_jump.h"
#include "utils/snapmgr.h"

/* The value is an int64 in native byte order, like the other records of the history. */
#define HORIZON_SECTION	"history.stamps"
#define HORIZON_NAME	bytes_from_string("horizon")

/* Protobuf field numbers. */
enum
{
	PB_REQUEST_STAMPS = 1,

	PB_STAMPS_KEY = 1,
	PB_STAMPS_CREATE_REVISION = 2,
	PB_STAMPS_MOD_REVISION = 3,
	PB_STAMPS_VERSION = 4,
	PB_STAMPS_EXPECTED = 5
};

static const EtcdError INVALID_STAMPS =
{ETCD_INVALID_ARGUMENT, "store: the version or the revisions of a key are invalid"};
static const EtcdError NOT_COMPACTED =
{ETCD_FAILED_PRECONDITION, "store: only compacted revisions of a key can be replaced"};

static bool
is_between(const ProtobufField *field, uint64 limit)
{
	return field->value >= 1 && field->value <= limit;
}

const EtcdError *
key_stamps_decode(Bytes request, List **stamps)
{
	ProtobufReader reader = protobuf_reader(request.data, request.length);
	ProtobufField field;

	*stamps = NIL;
	while (protobuf_next(&reader, &field))
	{
		ProtobufField fields[PB_STAMPS_EXPECTED + 1];
		KeyStamps  *key;

		if (field.number != PB_REQUEST_STAMPS ||
			!protobuf_read(field.data, field.length, fields, lengthof(fields)) ||
			fields[PB_STAMPS_KEY].length == 0 || fields[PB_STAMPS_KEY].length > ETCD_MAX_KEY)
			return &ETCD_MALFORMED;
		if (!is_between(&fields[PB_STAMPS_EXPECTED], PG_INT64_MAX) ||
			!is_between(&fields[PB_STAMPS_MOD_REVISION], PG_INT64_MAX) ||
			!is_between(&fields[PB_STAMPS_CREATE_REVISION], fields[PB_STAMPS_MOD_REVISION].value) ||
			!is_between(&fields[PB_STAMPS_VERSION], MAX_BASE_REVISION))
			return &INVALID_STAMPS;
		key = palloc(sizeof(KeyStamps));
		*key = (KeyStamps) {
			.key = field_bytes(&fields[PB_STAMPS_KEY]),
			.create_revision = (int64) fields[PB_STAMPS_CREATE_REVISION].value,
			.mod_revision = (int64) fields[PB_STAMPS_MOD_REVISION].value,
			.version = (int64) fields[PB_STAMPS_VERSION].value,
			.expected = (int64) fields[PB_STAMPS_EXPECTED].value
		};
		*stamps = lappend(*stamps, key);
	}
	return reader.is_malformed ? &ETCD_MALFORMED : NULL;
}

int64
key_stamps_horizon(Snapshot snapshot)
{
	int64		horizon = 0;
	Bytes		value;

	if (cluster_data_get(snapshot, HORIZON_SECTION, HORIZON_NAME, &value) &&
		value.length == sizeof(horizon))
		memcpy(&horizon, value.data, sizeof(horizon));
	return horizon;
}

const EtcdError *
key_stamps_apply(KeyStore *store, Bytes request, int64 history_floor)
{
	int64		floor = Min(history_floor, key_store_floor(store));
	bool		hides_puts = false;
	List	   *stamps;
	const EtcdError *error = key_stamps_decode(request, &stamps);

	if (error != NULL)
		return error;
	foreach_ptr(const KeyStamps, key, stamps)
	{
		if (key->mod_revision != key->expected && Max(key->mod_revision, key->expected) > floor)
			return &NOT_COMPACTED;
		if (frozen_keys_exist() &&
			large_deletion_freezes_key(key->key, key_store_peek(store, key->key).lease))
			return &ETCD_FROZEN;
		hides_puts |= key->mod_revision != key->expected;
	}
	foreach_ptr(const KeyStamps, key, stamps)
		key_store_restamp(store, key);
	if (hides_puts && key_stamps_horizon(SnapshotSelf) < floor)
		cluster_data_put(HORIZON_SECTION, HORIZON_NAME, (Bytes) {(char *) &floor, sizeof(floor)});
	return NULL;
}

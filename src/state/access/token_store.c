/*-------------------------------------------------------------------------
 *
 * token_store.c
 *	  Signing keys and renewals of etcd tokens, as replicated state.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/token_store.h"

#include "protocol/etcd_response.h"
#include "state/cluster_data.h"
#include "utils/snapmgr.h"

#define EXPIRY_SECTION		"token.expiry"

/* Fingerprints per key.  The oldest give way; a current member reports its own again. */
#define MAX_FINGERPRINTS	64

/* No purge is added to a command of this size. */
#define PURGE_BYTES			(64 * 1024)

/* Protobuf field numbers. */
enum
{
	PB_CHANGES_KEY = 1,
	PB_CHANGES_EXPIRY = 2,

	PB_CHANGE_NAME = 1,
	PB_CHANGE_SECRET = 2,
	PB_CHANGE_MEMBER = 3,
	PB_CHANGE_FINGERPRINT = 4,
	PB_CHANGE_EXPIRY = 5,

	PB_KEY_SECRET = 1,
	PB_KEY_MEMBER = 2,			/* repeated, newest first */
	PB_KEY_FINGERPRINT = 3,		/* follows its member */

	PB_EXPIRY_TIME = 1
};

static TokenKey
decode_key(Bytes value, uint64 member)
{
	ProtobufReader reader = protobuf_reader(value.data, value.length);
	ProtobufField field;
	TokenKey	key = {.secret = {"", 0}};

	while (protobuf_next(&reader, &field))
	{
		if (field.number == PB_KEY_SECRET)
			key.secret = field_bytes(&field);
		else if (field.number == PB_KEY_MEMBER && field.value == member &&
				 protobuf_next(&reader, &field))
			key.fingerprint = field.value;
	}
	return key;
}

TokenKey
token_store_get_key(Snapshot snapshot, Bytes name, uint64 member)
{
	Bytes		value;

	(void) cluster_data_get(snapshot, TOKEN_KEY_SECTION, name, &value);
	return decode_key(value, member);
}

void
token_store_drop_key(Bytes name)
{
	(void) cluster_data_delete(TOKEN_KEY_SECTION, name);
}

static TimestampTz
decode_expiry(Bytes value)
{
	ProtobufField fields[PB_EXPIRY_TIME + 1];

	(void) protobuf_read(value.data, value.length, fields, lengthof(fields));
	return (TimestampTz) fields[PB_EXPIRY_TIME].value;
}

TimestampTz
token_store_get_expiry(Snapshot snapshot, Bytes token)
{
	Bytes		value;

	(void) cluster_data_get(snapshot, EXPIRY_SECTION, token, &value);
	return decode_expiry(value);
}

void
token_change_key(StringInfo changes, Bytes name, uint64 member, const TokenKey *key)
{
	int			start = response_begin(changes, PB_CHANGES_KEY);

	response_bytes(changes, PB_CHANGE_NAME, name);
	response_bytes(changes, PB_CHANGE_SECRET, key->secret);
	response_number(changes, PB_CHANGE_MEMBER, (int64) member);
	response_number(changes, PB_CHANGE_FINGERPRINT, (int64) key->fingerprint);
	response_end(changes, start);
}

void
token_change_renew(StringInfo changes, Bytes token, TimestampTz expiry)
{
	int			start = response_begin(changes, PB_CHANGES_EXPIRY);

	response_bytes(changes, PB_CHANGE_NAME, token);
	response_number(changes, PB_CHANGE_EXPIRY, expiry);
	response_end(changes, start);
}

typedef struct Purge
{
	StringInfo	changes;
	TimestampTz now;
} Purge;

static bool
purge_if_expired(void *arg, Bytes name, Bytes value)
{
	Purge	   *purge = arg;

	if (decode_expiry(value) <= purge->now)
		token_change_renew(purge->changes, name, 0);
	return purge->changes->len < PURGE_BYTES;
}

void
token_change_purge(StringInfo changes, Snapshot snapshot, TimestampTz now)
{
	cluster_data_scan(snapshot, EXPIRY_SECTION, purge_if_expired, &(Purge) {changes, now});
}

/* Store a key with a member's fingerprint, followed by those of its previous record. */
static void
put_key(Bytes name, uint64 member, const TokenKey *key, Bytes previous)
{
	ProtobufReader reader = protobuf_reader(previous.data, previous.length);
	ProtobufField field;
	StringInfoData buf;
	int			count = 1;

	initStringInfo(&buf);
	response_bytes(&buf, PB_KEY_SECRET, key->secret);
	if (key->fingerprint != 0)
	{
		response_number(&buf, PB_KEY_MEMBER, (int64) member);
		response_number(&buf, PB_KEY_FINGERPRINT, (int64) key->fingerprint);
	}
	while (count < MAX_FINGERPRINTS && protobuf_next(&reader, &field))
	{
		if (field.number != PB_KEY_SECRET)
			response_number(&buf, (int) field.number, (int64) field.value);
		count += field.number == PB_KEY_FINGERPRINT;
	}
	cluster_data_put(TOKEN_KEY_SECTION, name, (Bytes) {buf.data, buf.len});
}

static void
apply_key(Bytes name, uint64 member, const TokenKey *reported)
{
	Bytes		value;
	bool		exists = cluster_data_get(SnapshotSelf, TOKEN_KEY_SECTION, name, &value);
	TokenKey	key = decode_key(value, member);

	if (exists && key.fingerprint == reported->fingerprint)
		return;
	/* A member's first report is no password change: it may just have joined. */
	if (exists && key.fingerprint == 0)
		put_key(name, member, &(TokenKey) {key.secret, reported->fingerprint}, value);
	else if (reported->secret.length > 0)
		put_key(name, member, reported, (Bytes) {"", 0});
	else
		token_store_drop_key(name);
}

/* Keep the later of two expiry times, so that a purge loses against a concurrent renewal. */
static void
apply_expiry(Bytes token, TimestampTz expiry, TimestampTz time)
{
	TimestampTz stored = token_store_get_expiry(SnapshotSelf, token);
	StringInfoData buf;

	if (Max(stored, expiry) <= time)
		(void) cluster_data_delete(EXPIRY_SECTION, token);
	else if (expiry > stored)
	{
		initStringInfo(&buf);
		response_number(&buf, PB_EXPIRY_TIME, expiry);
		cluster_data_put(EXPIRY_SECTION, token, (Bytes) {buf.data, buf.len});
	}
}

void
token_store_apply(Bytes changes, TimestampTz time)
{
	ProtobufReader reader = protobuf_reader(changes.data, changes.length);
	ProtobufField change;

	while (protobuf_next(&reader, &change))
	{
		ProtobufField fields[PB_CHANGE_EXPIRY + 1];
		Bytes		name;
		TokenKey	key;

		if (!protobuf_read(change.data, change.length, fields, lengthof(fields)) ||
			fields[PB_CHANGE_NAME].length > CLUSTER_DATA_MAX_NAME)
			continue;
		name = field_bytes(&fields[PB_CHANGE_NAME]);
		key.secret = field_bytes(&fields[PB_CHANGE_SECRET]);
		key.fingerprint = fields[PB_CHANGE_FINGERPRINT].value;
		if (change.number == PB_CHANGES_KEY)
			apply_key(name, fields[PB_CHANGE_MEMBER].value, &key);
		else if (change.number == PB_CHANGES_EXPIRY)
			apply_expiry(name, (TimestampTz) fields[PB_CHANGE_EXPIRY].value, time);
	}
}

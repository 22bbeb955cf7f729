/*-------------------------------------------------------------------------
 *
 * key_store.h
 *	  The keys of etcd's API: store.keys, its history, and leases.
 *
 * A key is one row.  What it was before a change is kept with the event of the
 * change, in the segments of the history (event_history.h), and nothing is kept
 * twice: the state after a change is what the next one found, or the row.  So the
 * state at a revision is known above the floor without looking below it.
 *
 * A session opens the store for reading with a snapshot.  The apply worker opens
 * it for writing within a batch, and then reads what it has just written.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_STORE_H
#define STORE_KEY_STORE_H

#include "base/store.h"
#include "protocol/command.h"
#include "protocol/etcd_response.h"
#include "state/keys/key_columns.h"
#include "utils/snapshot.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

typedef struct KeyStore KeyStore;

/* A number of keys, and the uncompressed size of those and their values. */
typedef struct KeyUsage
{
	int64		keys;
	int64		bytes;
} KeyUsage;

static inline KeyUsage
key_usage(const KeyValue *kv)
{
	return (KeyUsage) {kv->version != 0, kv->version != 0 ? kv->key.length + kv->value_size : 0};
}

/* Return by how much usage grows if one state replaces another; version 0 is no key. */
static inline KeyUsage
key_growth(const KeyValue *before, const KeyValue *after)
{
	return (KeyUsage) {
		key_usage(after).keys - key_usage(before).keys,
		key_usage(after).bytes - key_usage(before).bytes
	};
}

typedef struct KeyChange
{
	Bytes		key;
	uint64		digest_before;	/* of the row; 0 for none */
	uint64		digest_after;
	KeyUsage	growth;
	const char *kind;			/* NULL unless it is an object of an API server */
	const char *namespace;
	int64		revision;		/* of its event, if it has one */
} KeyChange;

/*
 * Open the keys.  revision: of the newest change; floor: the oldest to be read.  Everything is
 * allocated in the current memory context, which must outlive it.  changed() is told of each
 * change.
 */
typedef void (*KeyChanged) (const KeyChange *change);
extern KeyStore *key_store_open(Snapshot snapshot, int64 revision, int64 floor);
extern KeyStore *key_store_open_for_writing(int64 revision, int64 floor, KeyChanged changed);
extern void key_store_close(KeyStore *store);

/* Return the revision, or the floor, which only key_store_set_floor() moves. */
extern int64 key_store_revision(const KeyStore *store);
extern int64 key_store_floor(const KeyStore *store);
extern void key_store_set_floor(KeyStore *store, int64 floor);

/* Count the keys in a range as of a revision, or 0 for now. */
extern int64 key_store_count(KeyStore *store, const KeyRange *range, int64 revision);

/*
 * Estimate the usage of a range, or else of a lease, from its index entries and a few of their
 * rows.  That is fast, and counts dead rows as keys.
 */
extern KeyUsage key_store_estimate(KeyStore *store, const KeyRange *range, int64 lease);

/*
 * Call visit() for each key of a range in order, until it returns false; as of a
 * revision, which must not be below the floor, or 0 for now.  What it gets is good
 * until it returns.  Without values they are empty.
 */
typedef bool (*KeyVisitor) (void *arg, const KeyValue *kv);
extern void key_store_scan(KeyStore *store, const KeyRange *range, int64 revision,
						   bool with_values, KeyVisitor visit, void *arg);

/* Get the first key behind a range, as a bytea; false if it has no end. */
extern bool key_range_limit(const KeyRange *range, Datum *limit);

/* Find the newest revision after one, up to another, at which a key changed; 0: none. */
extern int64 key_store_newest_change(KeyStore *store, int64 after, int64 upto);

/*
 * Return the granted time to live of a lease in seconds; 0: it is over, and the last of its
 * keys are about to go; -1: there is none.
 */
extern int64 key_store_lease_ttl(KeyStore *store, int64 id);

/* Find the smallest range with all keys of a lease; false if it has none. */
extern bool key_store_span_lease(KeyStore *store, int64 id, KeyRange *span);

/* Call visit() for each key of a lease, in order. */
extern void key_store_scan_lease(KeyStore *store, int64 id, KeyVisitor visit, void *arg);

/*
 * Change keys as of an index of the log and the time of its proposer.  The first one at an
 * index makes that the store's revision.  A NULL value or lease leaves what is there.
 * key_store_put() returns whether the key existed; what it was, copied, goes to
 * *before unless that is NULL.
 */
extern void key_store_begin_entry(KeyStore *store, int64 index, const Command *command);
extern bool key_store_has_changed(const KeyStore *store);
extern bool key_store_put(KeyStore *store, Bytes key, const Bytes *value, const int64 *lease,
						  KeyValue *before);

/* New numbers for a key; see key_stamps.h. */
typedef struct KeyStamps
{
	Bytes		key;
	int64		create_revision;
	int64		mod_revision;
	int64		version;
	int64		expected;		/* the mod_revision that it must have */
} KeyStamps;

/* Store them without an event, if the key is as expected. */
extern void key_store_restamp(KeyStore *store, const KeyStamps *stamps);

/* Delete the key that a scan of the current state is visiting. */
extern void key_store_delete_visited(KeyStore *store);

/* Return the command that is being applied; NULL in a session. */
extern const Command *key_store_command(const KeyStore *store);

/*
 * Tell whether a request may read so many more bytes: the apply worker limits it, for that is
 * what the answer grows by, of which there are up to three copies at a time;
 * key_store_answer_is_cut() says whether something was left out.  Sessions have no limit.
 */
#define KEY_ANSWER_BYTES	(32 * 1024 * 1024)

/*
 * To read takes time, in which no other write is applied.  So a key that is looked at counts
 * like so many bytes, and one look into the past like a part of the whole.
 */
#define KEY_VISIT_BYTES		512
#define KEY_PAST_BYTES		(1024 * 1024)
#define KEY_COUNT_BYTES		8	/* for a key that is only counted */
extern bool key_store_takes_answer(KeyStore *store, Size length);
extern bool key_store_answer_is_cut(const KeyStore *store);

/*
 * Tell whether a request may change one more key, before it does: what the key was is copied
 * into the history.  The change of a key counts like so many bytes, and its name, which is kept
 * meanwhile, several times.
 */
#define KEY_CHANGES_BYTES	(INT64CONST(4) * 1024 * 1024 * 1024)
#define KEY_CHANGE_BYTES	1024
#define KEY_NAME_PRICE		4
extern bool key_store_takes_change(KeyStore *store, const KeyValue *kv);

/* Return the sizes, version and lease of a key, without its value.  Version 0: there is none. */
extern KeyValue key_store_peek(KeyStore *store, Bytes key);

/* Remove both limits for the rest of an entry that was found to be within them. */
extern void key_store_lift_limits(KeyStore *store);

/* Read the revision and uid, or zeros, of the object in a key; false if the key holds none. */
extern bool key_store_object_stamps(KeyStore *store, Bytes key, int64 *revision, pg_uuid_t *uid);

/* Hash a row of store.keys as it counts in the digest of the state. */
extern uint64 key_store_row_digest(const Datum *values, const bool *isnull);

#endif							/* STORE_KEY_STORE_H */

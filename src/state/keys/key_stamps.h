/*-------------------------------------------------------------------------
 *
 * key_stamps.h
 *	  Giving keys the versions and revisions that they had in another datastore.
 *
 * The rows change in place and without an event, because their values stay.
 *
 * The history relies on mod_revision: each one above the floor is that of the event that wrote it.
 * So it can change only if the old and the new one are both at or below the floor, where no event
 * is left to disagree.  Nothing relies on the version or on create_revision.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_STAMPS_H
#define STORE_KEY_STAMPS_H

#include "base/store.h"
#include "nodes/pg_list.h"
#include "state/keys/key_store.h"

/* Decode a request into a list of KeyStamps.  Returns NULL, or why it is invalid. */
extern const EtcdError *key_stamps_decode(Bytes request, List **stamps);

/* Apply one.  It skips the keys that are missing, or have changed since the client read them. */
extern const EtcdError *key_stamps_apply(KeyStore *store, Bytes request, int64 history_floor);

/* Return the revision up to which a key's mod_revision may hide a put; or 0. */
extern int64 key_stamps_horizon(Snapshot snapshot);

#endif							/* STORE_KEY_STAMPS_H */

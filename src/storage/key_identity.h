/*-------------------------------------------------------------------------
 *
 * key_identity.h
 *	  The columns that say which Kubernetes object a key holds.
 *
 * Row-level security on store.keys and store.key_events depends on these columns,
 * and store.verify() compares those of the history.  So all members switch to the
 * rules of a later command version at the same log entry, where they also correct
 * the existing rows.  A record in store.cluster_data marks the switch; after it,
 * the new rules also apply to older commands that were in flight.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_IDENTITY_H
#define STORE_KEY_IDENTITY_H

#include "common/store.h"

/* Read which rules are in force.  Until then, a process uses the current ones. */
extern void key_identity_open(void);

/* Tell whether the rules of a command version, or later ones, are in force. */
extern bool key_identity_is_current(int version);

/* Switch to them.  For the state machine, which must have flushed its writes. */
extern void key_identity_upgrade(int version);

/* Fill in the columns of a row of store.keys that follow from its key and value. */
extern void key_identity_describe(Datum *values, bool *isnull);

/*
 * Tell whether an event can have the identity of the new object although it contains the
 * previous one: no grant may distinguish the two.  The arguments point to the origin
 * column of a row of store.keys or store.key_events.
 */
extern bool key_identity_covers(const Datum *after, const bool *after_isnull,
								const Datum *before, const bool *before_isnull);

#endif							/* STORE_KEY_IDENTITY_H */

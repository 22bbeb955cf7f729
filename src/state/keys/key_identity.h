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

#include "base/store.h"
#include "state/keys/key_columns.h"

/* The text columns from origin to name, which both tables have. */
#define IDENTITY_COLUMNS	(KEYS_UID - KEYS_ORIGIN)

/* Read which rules are in force.  Until then, a process uses the current ones. */
extern void key_identity_open(void);

/* Tell whether the rules of a command version, or later ones, are in force. */
extern bool key_identity_is_current(int version);

/* Return the command version whose rules are in force. */
extern int	key_identity_rules(void);

/* Switch to the rules of a later one.  keys_reclassify() also corrects the rows. */
extern void key_identity_switch(int version);

/* Fill in the columns of a row of store.keys that follow from its key and value. */
extern void key_identity_describe(Datum *values, bool *isnull);

/*
 * Tell whether an event can have the identity of the new object although it contains the
 * previous one: no grant may distinguish the two.  The arguments point to the origin
 * column of a row of store.keys or store.key_events.
 */
extern bool key_identity_covers(const Datum *after, const bool *after_isnull,
								const Datum *before, const bool *before_isnull);

/* Tell whether two such identities are equal, with or without the version of the kind. */
extern bool key_identity_equals(const Datum *a, const bool *a_isnull,
								const Datum *b, const bool *b_isnull, bool with_version);

#endif							/* STORE_KEY_IDENTITY_H */

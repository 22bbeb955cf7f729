/*-------------------------------------------------------------------------
 *
 * key_identity.h
 *	  The columns that say which Kubernetes object a key holds.
 *
 * Row-level security on store.keys and store.key_events depends on these columns,
 * and store.verify() compares those of the history.  So all members must use the
 * same rules.  A record in store.cluster_data, written with a cluster's first
 * request for keys, marks the rules by which the rows are classified.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_IDENTITY_H
#define STORE_KEY_IDENTITY_H

#include "base/store.h"
#include "state/keys/key_columns.h"

/* The text columns from origin to name, which both tables have. */
#define IDENTITY_COLUMNS	(KEYS_UID - KEYS_ORIGIN)

/* Tell whether the record names the current rules, and make it do so. */
extern bool key_identity_is_marked(void);
extern void key_identity_mark(void);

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

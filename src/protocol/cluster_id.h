/*-------------------------------------------------------------------------
 *
 * cluster_id.h
 *	  Cluster IDs, and the lineage that they record.
 *
 * Every message carries the sender's cluster ID.  With the lineage in the ID,
 * any member can tell its cluster's predecessors from unrelated clusters without
 * stored state.  An ID is a UUID of version 8:
 *
 *	bytes 0-5	random
 *	byte 6		0x80, or 0x81 if the cluster was recovered or restored
 *	byte 8		the UUID variant, and 6 random bits
 *	bytes 7,9-11	founding time in Unix seconds, big-endian
 *	bytes 12-15	family: random, or inherited from the predecessor
 *
 * Since release 0.4, a recovered cluster whose revisions begin below 10^14 has a mark in place of
 * bytes 4 and 5 and of the random bits of byte 8.  A certificate directory records the ID, and so
 * tells a later restore whether clients may have seen higher ones (membership/revision_clock.h).
 *
 * Releases before 0.3 drew random UUIDs.  Those count as founded at time 0, and their
 * last four bytes are their family.  storectl/cluster_id.py reads the same format.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CLUSTER_ID_H
#define STORE_CLUSTER_ID_H

#include "base/store.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

/* Draw the ID of a cluster that is founded now: empty, or from the data of a predecessor. */
extern pg_uuid_t cluster_id_draw(const pg_uuid_t *predecessor, TimestampTz now);

/* Add the mark of small revisions. */
extern void cluster_id_mark_small(pg_uuid_t *id);

extern bool cluster_id_equals(const pg_uuid_t *a, const pg_uuid_t *b);
extern bool cluster_id_is_recovered(const pg_uuid_t *id);
extern bool cluster_id_is_related(const pg_uuid_t *a, const pg_uuid_t *b);

/* Return the time since the founding, which is negative if the clocks differ. */
extern int64 cluster_id_age_seconds(const pg_uuid_t *id, TimestampTz now);

/* Tell whether a cluster was recovered later in the same family.  This orders them totally. */
extern bool cluster_id_succeeds(const pg_uuid_t *later, const pg_uuid_t *earlier);

/* The text is palloc'd. */
extern char *cluster_id_text(const pg_uuid_t *id);
extern pg_uuid_t cluster_id_parse(const char *text);

/* Find the ID that follows a mark in a text.  False if there is none, or only a part of one. */
extern bool cluster_id_find(const char *text, const char *mark, pg_uuid_t *id);

#endif							/* STORE_CLUSTER_ID_H */

/*-------------------------------------------------------------------------
 *
 * cluster_data.h
 *	  Replicated records that are neither resources nor keys.
 *
 * store.cluster_data holds small records such as etcd users and alarms, by section
 * and name.  They are part of the state digest and of Raft snapshots, and have no
 * history or revision.
 *
 * Readers pass their snapshot; the state machine passes SnapshotSelf.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CLUSTER_DATA_H
#define STORE_CLUSTER_DATA_H

#include "base/bytes.h"
#include "utils/snapshot.h"

/* Longest name of a record, which must fit into the primary key. */
#define CLUSTER_DATA_MAX_NAME	2048

/*
 * Sections with this prefix are user data: backups include them, and a node that has any is
 * not empty.  All others describe one cluster and are dropped when a new one is founded, unless
 * they describe a history that it keeps.
 */
#define CLUSTER_DATA_USER_PREFIX	"auth."

/*
 * These (access_store.h) are in backups and outlive a cluster too.  But a node that has only
 * such records is empty, so that grants can be made before a restore.
 */
#define CLUSTER_DATA_ACCESS_PREFIX	"access."

/*
 * This section follows from the keys (key_quota.h).  It is left out of the digests, because it
 * is written once per batch.
 */
#define CLUSTER_DATA_USAGE			"usage"

/* Columns, counted from 0. */
enum
{
	CLUSTER_DATA_SECTION,
	CLUSTER_DATA_NAME,
	CLUSTER_DATA_VALUE,
	CLUSTER_DATA_COLUMNS
};

/* Tell whether a record exists, and copy its value into the current memory context. */
extern bool cluster_data_get(Snapshot snapshot, const char *section, Bytes name, Bytes *value);

/* Visit the records of a section by name until visit(), which must not write, returns false. */
typedef bool (*ClusterDataVisitor) (void *arg, Bytes name, Bytes value);
extern void cluster_data_scan(Snapshot snapshot, const char *section, ClusterDataVisitor visit,
							  void *arg);

/* Insert or replace a record.  For the state machine only. */
extern void cluster_data_put(const char *section, Bytes name, Bytes value);

/* Delete a record and tell whether it existed.  For the state machine only. */
extern bool cluster_data_delete(const char *section, Bytes name);

/* Tell whether there is a record of user data. */
extern bool cluster_data_has_user_data(void);

/* Tell whether a section belongs with the rows of the history. */
extern bool cluster_data_is_history(const char *section);

/* Delete all but the user data and what is to be kept.  The caller computes the digest. */
extern void cluster_data_forget_cluster(bool keep_history, bool keep_access);

/* Make all sessions discard what they have cached of the records, when this transaction commits. */
extern void cluster_data_invalidate(void);

/* Hash a row as it counts in the state digest. */
extern uint64 cluster_data_row_digest(const Datum *values, const bool *isnull);

#endif							/* STORE_CLUSTER_DATA_H */

/*-------------------------------------------------------------------------
 *
 * backup_file.h
 *	  The snapshot file that backups are made of.
 *
 * Unlike a Raft snapshot (state_copy.h), it depends on neither the architecture nor the
 * PostgreSQL version.  Integers are big-endian.
 *
 * 	header		"STORESNP", uint32 format, int64 revision, int64 Unix microseconds;
 * 				in format 2 also the history's floor and the timestamp of its start
 * 	records		a table number from 1, then for each column an int32 length (-1
 * 				for NULL) and the bytes; jsonb is text, a timestamp an int64
 * 	padding		at least one zero byte
 * 	counts		an int64 for each table, ending at a multiple of 512 bytes
 * 	checksum	SHA-256 of everything before
 *
 * etcdctl saves only streams of that length.
 *
 * Format 2 adds the tables of the history.  A file without history has format 1, which
 * release 0.2 can restore.  For that reason the cluster ID is not in the header, but in a last
 * record of store.cluster_data, of a section that 0.2 loads and drops.  Its own files have none.
 *
 * Format 3 is format 1 for the keys of one prefix and their leases.  The prefix follows the
 * header, as a column.  Only storectl writes and reads it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_BACKUP_FILE_H
#define STORE_BACKUP_FILE_H

#include "state/history/history_jump.h"
#include "utils/uuid.h"

typedef struct BackupWriter BackupWriter;

/* What a file says about its origin. */
typedef struct BackupOrigin
{
	uint64		revision;
	TimestampTz at;				/* when it was saved; only set by reading */
	bool		has_cluster_id;
	pg_uuid_t	cluster_id;
	KeptHistory history;		/* zero if it has none */
} BackupOrigin;

/* Which password verifiers a file gets, as bits.  The writer omits the others. */
typedef enum BackupSecrets
{
	SECRETS_OF_ETCD_USERS = 1,
	SECRETS_OF_ROLES = 2
} BackupSecrets;

/*
 * Begin a file of what a snapshot sees, bypassing row security.  For the history, the caller
 * has called history_hold() before it took the snapshot.  ERROR if the tables are corrupt.
 * The file omits the grants that the restrictions narrow (restricted_grants.h).
 */
extern BackupWriter *backup_writer_open(Snapshot snapshot, bool with_history, int secrets,
										List *restrictions);
extern void backup_writer_close(BackupWriter *writer);

/* Append the next chunk of the file; false if it was complete. */
extern bool backup_writer_next(BackupWriter *writer, StringInfo buf);

/* Read a whole file; ERROR if it is not valid. */
extern BackupOrigin backup_file_check(const char *path);

/* Do the same, inserting the rows and reporting progress to the session that asked. */
extern BackupOrigin backup_file_load(const char *path, const RequestId *request);

#endif							/* STORE_BACKUP_FILE_H */

/*-------------------------------------------------------------------------
 *
 * backup_file.h
 *	  The snapshot file that backups are made of.
 *
 * Unlike a Raft snapshot (state_copy.h), it has no history and depends on neither
 * the architecture nor the PostgreSQL version.  Integers are big-endian.
 *
 * 	header		"STORESNP", uint32 format, int64 revision, int64 Unix microseconds
 * 	records		a table number from 1, then for each column an int32 length (-1
 * 				for NULL) and the bytes; jsonb is text, a timestamp an int64
 * 	padding		at least one zero byte
 * 	counts		an int64 for each table, ending at a multiple of 512 bytes
 * 	checksum	SHA-256 of everything before
 *
 * etcdctl saves only streams of that length.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_BACKUP_FILE_H
#define STORE_BACKUP_FILE_H

#include "protocol/command.h"
#include "utils/snapshot.h"

typedef struct BackupWriter BackupWriter;

/* Begin a file of what a snapshot sees, bypassing row security. */
extern BackupWriter *backup_writer_open(Snapshot snapshot, uint64 revision);
extern void backup_writer_close(BackupWriter *writer);

/* Append the next chunk of the file; false if it was complete. */
extern bool backup_writer_next(BackupWriter *writer, StringInfo buf);

/* Read a whole file and return its revision; ERROR if it is not valid. */
extern uint64 backup_file_check(const char *path);

/* Do the same, inserting the rows and reporting progress to the session that asked. */
extern uint64 backup_file_load(const char *path, const RequestId *request);

#endif							/* STORE_BACKUP_FILE_H */

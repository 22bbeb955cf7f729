/*-------------------------------------------------------------------------
 *
 * record_file.h
 *	  A struct in a file of the data directory.
 *
 * For facts about this server that must outlive the store's tables.  As in pg_control, the
 * struct is stored as it is in memory, followed by a checksum.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RECORD_FILE_H
#define STORE_RECORD_FILE_H

#include "base/store.h"

/* Read a record.  If the file is missing or invalid, the record is all zeros. */
extern void record_file_read(const char *path, void *record, Size size);

/* Replace the file atomically and durably. */
extern void record_file_write(const char *path, const void *record, Size size);

#endif							/* STORE_RECORD_FILE_H */

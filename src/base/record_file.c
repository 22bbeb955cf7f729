/*-------------------------------------------------------------------------
 *
 * record_file.c
 *	  A struct in a file of the data directory.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/record_file.h"

#include "port/pg_crc32c.h"
#include "storage/fd.h"

static pg_crc32c
checksum_of(const void *record, Size size)
{
	pg_crc32c	checksum;

	INIT_CRC32C(checksum);
	COMP_CRC32C(checksum, record, size);
	FIN_CRC32C(checksum);
	return checksum;
}

void
record_file_read(const char *path, void *record, Size size)
{
	FILE	   *file = AllocateFile(path, PG_BINARY_R);
	bool		is_missing = file == NULL && errno == ENOENT;
	pg_crc32c	checksum;
	bool		is_valid = file != NULL && fread(record, size, 1, file) == 1 &&
		fread(&checksum, sizeof(checksum), 1, file) == 1 &&
		EQ_CRC32C(checksum, checksum_of(record, size));

	if (file != NULL)
		FreeFile(file);
	if (is_valid)
		return;
	memset(record, 0, size);
	if (!is_missing)
		ereport(LOG, (errmsg("ignoring file \"%s\", which is unreadable or corrupt", path)));
}

void
record_file_write(const char *path, const void *record, Size size)
{
	char	   *temporary = psprintf("%s.tmp", path);
	pg_crc32c	checksum = checksum_of(record, size);
	FILE	   *file = AllocateFile(temporary, PG_BINARY_W);

	if (file == NULL || fwrite(record, size, 1, file) != 1 ||
		fwrite(&checksum, sizeof(checksum), 1, file) != 1 || FreeFile(file) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", temporary)));
	(void) durable_rename(temporary, path, ERROR);
	pfree(temporary);
}

/*-------------------------------------------------------------------------
 *
 * page_check.c
 *	  Checking the pages of a relation as they are on disk.
 *
 * Pages are read without locks, so one that is being written can look torn, and one that was
 * not written yet is zeros.  Such a page is read again while its buffer is locked.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/integrity/page_check.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog.h"
#include "base/compat.h"
#include "miscadmin.h"
#include "storage/buf_internals.h"
#include "storage/bufmgr.h"
#include "storage/checksum.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/rel.h"

/* Pages per read, and per call. */
#define READ_PAGES	128
#define CALL_PAGES	1024

/* Enough for direct I/O on any device. */
#define IO_ALIGNMENT	4096

StaticAssertDecl(CALL_PAGES % READ_PAGES == 0, "a call consists of whole reads");

/* A segment file of a relation. */
typedef struct PageFile
{
	Relation	relation;
	char	   *path;
	int			fd;
} PageFile;

static PageFile
open_file(Relation relation, BlockNumber block)
{
	PageFile	file = {relation};

	file.path = TextDatumGetCString(DirectFunctionCall1(pg_relation_filepath,
														RelationGetRelid(relation)));
	if (block >= RELSEG_SIZE)
		file.path = psprintf("%s.%u", file.path, block / RELSEG_SIZE);
	file.fd = OpenTransientFile(file.path, O_RDONLY | O_DIRECT);
	if (file.fd < 0 && errno == EINVAL)
		file.fd = OpenTransientFile(file.path, O_RDONLY);
	if (file.fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\": %m", file.path)));
	return file;
}

static void
read_pages(const PageFile *file, BlockNumber block, BlockNumber n_pages, char *pages)
{
	off_t		offset = (off_t) (block % RELSEG_SIZE) * BLCKSZ;

	for (Size done = 0; done < (Size) n_pages * BLCKSZ;)
	{
		ssize_t		n = pread(file->fd, pages + done, (Size) n_pages * BLCKSZ - done,
							  offset + done);

		if (n < 0 && errno != EINTR)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not read block %u in file \"%s\": %m", block, file->path)));
		if (n == 0)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("file \"%s\" is truncated", file->path)));
		done += Max(n, 0);
	}
}

/* Do as PageIsVerified(), but without a warning, and without accepting zeros. */
static bool
is_valid(char *page, BlockNumber block)
{
	PageHeader	header = (PageHeader) page;

	return !PageIsNew(page) && header->pd_lower <= header->pd_upper &&
		header->pd_upper <= header->pd_special && header->pd_special <= BLCKSZ &&
		(!DataChecksumsEnabled() || pg_checksum_page(page, block) == header->pd_checksum);
}

static bool
is_zeros(const char *page)
{
	return page[0] == '\0' && memcmp(page, page + 1, BLCKSZ - 1) == 0;
}

/*
 * The lock keeps the page from being written.  A dirty buffer will replace whatever the file has.
 * A clean one that was ever WAL-logged has been written, so the file must not have zeros.
 */
static void
check_again(const PageFile *file, BlockNumber block, char *page, BufferAccessStrategy strategy)
{
	Buffer		buffer = ReadBufferExtended(file->relation, MAIN_FORKNUM, block, RBM_NORMAL,
											strategy);
	bool		is_sound = true;

	LockBuffer(buffer, BUFFER_LOCK_EXCLUSIVE);
	if ((buffer_state(GetBufferDescriptor(buffer - 1)) & BM_DIRTY) == 0)
	{
		read_pages(file, block, 1, page);
		is_sound = is_valid(page, block) ||
			(is_zeros(page) && PageGetLSN(BufferGetPage(buffer)) == InvalidXLogRecPtr);
	}
	UnlockReleaseBuffer(buffer);
	if (!is_sound)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("invalid page in block %u of file \"%s\"", block, file->path)));
}

BlockNumber
page_check(Relation relation, BlockNumber first)
{
	BlockNumber n_blocks = RelationGetNumberOfBlocks(relation);
	BlockNumber end = Min(n_blocks, first + Min(CALL_PAGES, RELSEG_SIZE - first % RELSEG_SIZE));
	BufferAccessStrategy strategy;
	PageFile	file;
	char	   *pages;

	if (first >= n_blocks)
		return InvalidBlockNumber;
	file = open_file(relation, first);
	strategy = GetAccessStrategy(BAS_BULKREAD);
	pages = (char *) TYPEALIGN(IO_ALIGNMENT, palloc(READ_PAGES * BLCKSZ + IO_ALIGNMENT));
	for (BlockNumber block = first; block < end; block += READ_PAGES)
	{
		BlockNumber n_pages = Min(READ_PAGES, end - block);

		CHECK_FOR_INTERRUPTS();
		read_pages(&file, block, n_pages, pages);
		for (BlockNumber i = 0; i < n_pages; i++)
		{
			if (!is_valid(pages + i * BLCKSZ, block + i))
				check_again(&file, block + i, pages + i * BLCKSZ, strategy);
		}
	}
	(void) CloseTransientFile(file.fd);
	return end < n_blocks ? end : InvalidBlockNumber;
}

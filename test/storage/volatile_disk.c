/*-------------------------------------------------------------------------
 *
 * volatile_disk.c
 *	  A preloaded library that lets a test take back a server's unflushed writes.
 *
 * Before each positioned write, the old contents are appended to an undo file in
 * $UNDO_DIRECTORY, which is named after the inode.  A flush empties that file, and
 * does nothing else.  members.py plays the files back.  Creating, renaming, truncating
 * and removing a file count as durable at once.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* Open and lock the undo file of a regular file; -1 if it has none and none is wanted. */
static int
open_undo(const struct stat *file, int flags, int lock)
{
	char		path[PATH_MAX];
	int			undo;

	if (!S_ISREG(file->st_mode) || getenv("UNDO_DIRECTORY") == NULL)
		return -1;
	snprintf(path, sizeof(path), "%s/%ju", getenv("UNDO_DIRECTORY"), (uintmax_t) file->st_ino);
	undo = open(path, O_WRONLY | O_APPEND | flags, 0600);
	while (undo >= 0 && flock(undo, lock) != 0)
	{
		if (errno != EINTR)
			abort();
	}
	return undo;
}

static void
make_durable(const struct stat *file)
{
	int			undo = open_undo(file, 0, LOCK_EX);

	if (undo >= 0 && (syscall(SYS_ftruncate, undo, 0) != 0 || close(undo) != 0))
		abort();
}

/* A record is the offset, the length, and the old bytes, which are zeros beyond the end. */
static void
save_old_bytes(int undo, int fd, off_t offset, size_t length)
{
	uint64_t   *record = calloc(1, 2 * sizeof(uint64_t) + length);

	if (record == NULL)
		abort();
	record[0] = offset;
	record[1] = length;

	/* A write-only descriptor belongs to a new file. */
	if ((pread(fd, record + 2, length, offset) < 0 && errno != EBADF) ||
		write(undo, record, 2 * sizeof(uint64_t) + length) < 0)
		abort();
	free(record);
}

ssize_t
pwritev(int fd, const struct iovec *parts, int n_parts, off_t offset)
{
	struct stat file;
	int			undo = fstat(fd, &file) == 0 ? open_undo(&file, O_CREAT, LOCK_SH) : -1;
	size_t		length = 0;
	ssize_t		result;
	int			saved_errno;

	for (int i = 0; i < n_parts; i++)
		length += parts[i].iov_len;
	if (undo >= 0)
		save_old_bytes(undo, fd, offset, length);
	result = syscall(SYS_pwritev, fd, parts, n_parts, offset, 0);
	saved_errno = errno;
	if (undo >= 0)
		close(undo);
	errno = saved_errno;
	return result;
}

ssize_t
pwrite(int fd, const void *data, size_t length, off_t offset)
{
	return pwritev(fd, &(struct iovec) {(void *) data, length}, 1, offset);
}

int
fsync(int fd)
{
	struct stat file;

	if (fstat(fd, &file) != 0)
		return -1;
	make_durable(&file);
	return 0;
}

int
fdatasync(int fd)
{
	return fsync(fd);
}

int
ftruncate(int fd, off_t length)
{
	return fsync(fd) != 0 ? -1 : syscall(SYS_ftruncate, fd, length);
}

/* Another file may get the inode. */
int
unlink(const char *path)
{
	struct stat file;

	if (lstat(path, &file) == 0 && file.st_nlink == 1)
		make_durable(&file);
	return unlinkat(AT_FDCWD, path, 0);
}

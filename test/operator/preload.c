/*-------------------------------------------------------------------------
 *
 * preload.c
 *	  Makes processes on one host behave as if they ran on separate machines.
 *
 * Preloaded into storectl and the servers.  A machine is an address 127.X.Y.N,
 * given by OPERATOR_HOST.  OPERATOR_TABLE names a file that network.py writes.
 *
 * Partitions.  Byte N of the table is the side that machine N is on.  Connecting
 * or sending to another side fails.
 *
 * Kills.  Each message that a process sends and each file that it renames is a
 * step.  A process started with OPERATOR_KILL_AT=n is killed with its process
 * group after step n, so a seed chooses the point whatever the load.
 *
 * Block devices.  The extension recognizes a copied data directory by the inode
 * of pg_control, which a block device snapshot keeps.  It is shown the inode of
 * the file "device" instead, which disk.py links into such snapshots.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define MACHINE_MASK 0xFFU

typedef struct Table
{
	unsigned char side[MACHINE_MASK + 1];
	unsigned int steps;			/* of the last process with OPERATOR_KILL_AT */
} Table;

static volatile Table *table;
static struct sockaddr_in own_address = {.sin_family = AF_INET};
static long kill_at;
static pid_t counted_pid;

/* Declare "real" as the function that this one replaces. */
#define REAL(name) \
	static __typeof__(name) *real; \
	if (real == NULL) \
		real = dlsym(RTLD_NEXT, #name)

__attribute__((constructor)) static void
attach(void)
{
	const char *path = getenv("OPERATOR_TABLE");
	const char *host = getenv("OPERATOR_HOST");
	const char *step = getenv("OPERATOR_KILL_AT");
	int			file = path ? open(path, O_RDWR) : -1;

	if (file < 0 || host == NULL || inet_pton(AF_INET, host, &own_address.sin_addr) != 1)
		abort();
	table = mmap(NULL, sizeof(Table), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	if (table == MAP_FAILED)
		abort();
	close(file);
	if (step != NULL)
	{
		kill_at = strtol(step, NULL, 10);
		counted_pid = getpid();
		table->steps = 0;
		unsetenv("OPERATOR_KILL_AT");
	}
}

static void
count_step(void)
{
	if (counted_pid != 0 && counted_pid == getpid() &&
		__atomic_add_fetch(&table->steps, 1, __ATOMIC_SEQ_CST) == kill_at)
		kill(0, SIGKILL);
}

static bool
is_machine(const struct sockaddr_in *address)
{
	return address->sin_family == AF_INET &&
		(ntohl(address->sin_addr.s_addr ^ own_address.sin_addr.s_addr) & ~MACHINE_MASK) == 0;
}

static unsigned char
side_of(const struct sockaddr_in *address)
{
	return table->side[ntohl(address->sin_addr.s_addr) & MACHINE_MASK];
}

int
connect(int socket, __CONST_SOCKADDR_ARG address, socklen_t length)
{
	const struct sockaddr_in *peer = address.__sockaddr_in__;

	REAL(connect);
	if (is_machine(peer))
	{
		if (side_of(peer) != side_of(&own_address))
		{
			errno = EHOSTUNREACH;
			return -1;
		}
		/* The other end finds our side by this address.  EINVAL means already bound. */
		if (bind(socket, (struct sockaddr *) &own_address, sizeof(own_address)) != 0 &&
			errno != EINVAL)
			return -1;
	}
	return real(socket, address, length);
}

/* libpq and the server send everything through this function, also with TLS. */
ssize_t
send(int socket, const void *data, size_t size, int flags)
{
	struct sockaddr_in peer = {0};
	socklen_t	length = sizeof(peer);
	ssize_t		sent;

	REAL(send);
	if (getpeername(socket, (struct sockaddr *) &peer, &length) == 0 && is_machine(&peer) &&
		side_of(&peer) != side_of(&own_address))
	{
		errno = ECONNRESET;
		return -1;
	}
	sent = real(socket, data, size, flags);
	count_step();
	return sent;
}

int
rename(const char *old, const char *new)
{
	int			result;

	REAL(rename);
	result = real(old, new);
	count_step();
	return result;
}

static const char *
identifying_file(const char *path)
{
	return strcmp(path, "global/pg_control") == 0 ? "device" : path;
}

int
stat(const char *path, struct stat *status)
{
	REAL(stat);
	return real(identifying_file(path), status);
}

int
statx(int directory, const char *path, int flags, unsigned int mask, struct statx *status)
{
	REAL(statx);
	return real(directory, identifying_file(path), flags, mask, status);
}

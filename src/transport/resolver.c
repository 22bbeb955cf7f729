/*-------------------------------------------------------------------------
 *
 * resolver.c
 *	  The addresses of hosts, looked up by a process that may wait for them.
 *
 * The launcher starts the resolver when a host is asked for whose address is not
 * known or not fresh, and it ends when there was nothing to do for a while.
 *
 * Nothing waits for it.  It has no connection to a database, and so takes no part
 * in what all sessions have to confirm (DROP DATABASE waits for that).  SIGTERM
 * ends it in the middle of getaddrinfo(), by PostgreSQL's own handler for workers;
 * everywhere else its signals are blocked, so what is shared stays whole.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "transport/resolver.h"

#include <netdb.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "ipc/node_status.h"
#include "storage/latch.h"
#include "storage/lwlock.h"
#include "utils/wait_event.h"

/* A new address takes the place of one that was answered so long ago. */
#define FRESH_MS		10000

/* The same where there is no address. */
#define RETRY_MS		1000

/* Without anything to do, the resolver stays for so long. */
#define LINGER_MS		10000

/* An answer that took longer is worth telling. */
#define LONG_MS			1000

typedef struct Host
{
	char		name[256];		/* empty: free */
	char		addresses[256]; /* the last that were good; empty: none yet */
	char		problem[256];	/* of the last answer; empty: none */
	uint64		used_ms;		/* when it was last asked for */
	uint64		answered_ms;	/* 0: not yet */
	bool		wanted;			/* look it up */
} Host;

#define N_HOSTS	(2 * RAFT_MAX_MEMBERS)

static Host *hosts = NULL;
static LWLock *hosts_lock = NULL;

const SharedMemory resolver_memory = {
	.name = "store resolver",
	.address = (void **) &hosts,
	.size = N_HOSTS * sizeof(Host),
	.lock = &hosts_lock
};

/* Find the entry of a host, in place of the one not asked for longest if it is new. */
static Host *
find_host(const char *name)
{
	Host	   *oldest = &hosts[0];

	for (int i = 0; i < N_HOSTS; i++)
	{
		Host	   *host = &hosts[i];

		if (strcmp(host->name, name) == 0)
			return host;
		if (host->used_ms < oldest->used_ms)
			oldest = host;
	}
	memset(oldest, 0, sizeof(Host));
	strlcpy(oldest->name, name, sizeof(oldest->name));
	return oldest;
}

char *
resolver_find(const char *name, char **problem)
{
	uint64		now = monotonic_ms();
	Host	   *host;
	Host		found;

	*problem = NULL;
	if (strlen(name) >= sizeof(found.name))
	{
		*problem = pstrdup("the name of a host is too long");
		return NULL;
	}

	LWLockAcquire(hosts_lock, LW_EXCLUSIVE);
	host = find_host(name);
	host->used_ms = now;
	if (host->answered_ms == 0 ||
		now - host->answered_ms >= (host->addresses[0] != '\0' ? FRESH_MS : RETRY_MS))
		host->wanted = true;
	found = *host;
	LWLockRelease(hosts_lock);

	if (found.wanted)
	{
		status_wake(WORKER_RESOLVER);
		status_wake(WORKER_LAUNCHER);
	}
	if (found.addresses[0] != '\0')
		return pstrdup(found.addresses);
	if (!found.wanted)
		*problem = pstrdup(found.problem);
	return NULL;
}

/* Copy the name of a host that is to be looked up, if there is one. */
static bool
next_wanted(char *name)
{
	bool		found = false;

	LWLockAcquire(hosts_lock, LW_SHARED);
	for (int i = 0; i < N_HOSTS && !found; i++)
	{
		found = hosts[i].wanted;
		if (found)
			strlcpy(name, hosts[i].name, sizeof(hosts[i].name));
	}
	LWLockRelease(hosts_lock);
	return found;
}

bool
resolver_is_wanted(void)
{
	Host		host;

	return next_wanted(host.name);
}

/* Write the addresses of a list, as many as there is space for. */
static void
format_addresses(const struct addrinfo *list, char *addresses, Size size)
{
	Size		length = 0;

	addresses[0] = '\0';
	for (; list != NULL; list = list->ai_next)
	{
		char		address[NI_MAXHOST];

		if (getnameinfo(list->ai_addr, list->ai_addrlen, address, sizeof(address),
						NULL, 0, NI_NUMERICHOST) == 0 &&
			length + strlen(address) + 1 < size)
			length += snprintf(addresses + length, size - length, "%s%s",
							   length > 0 ? "," : "", address);
	}
}

static void
look_up(const char *name)
{
	struct addrinfo hint = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *list = NULL;
	uint64		start = monotonic_ms();
	uint64		end;
	Host		answer = {0};
	Host	   *host;
	int			error;

	BackgroundWorkerUnblockSignals();
	error = getaddrinfo(name, NULL, &hint, &list);
	BackgroundWorkerBlockSignals();

	if (error == 0)
	{
		format_addresses(list, answer.addresses, sizeof(answer.addresses));
		freeaddrinfo(list);
	}
	else
		snprintf(answer.problem, sizeof(answer.problem),
				 "could not translate host name \"%s\" to address: %s", name, gai_strerror(error));
	end = monotonic_ms();
	if (end - start >= LONG_MS)
		ereport(LOG,
				(errmsg("looking up host \"%s\" took " UINT64_FORMAT " ms", name, end - start),
				 errhint("Add hostaddr to the address of this member, if the name server is often slow.")));

	LWLockAcquire(hosts_lock, LW_EXCLUSIVE);
	host = find_host(name);
	if (answer.addresses[0] != '\0')
		strlcpy(host->addresses, answer.addresses, sizeof(host->addresses));
	strlcpy(host->problem, answer.problem, sizeof(host->problem));
	host->answered_ms = end;
	host->wanted = false;
	LWLockRelease(hosts_lock);
}

/* Wait for something to do.  Returns false if there was nothing for long enough. */
static bool
linger(void)
{
	int			events;

	BackgroundWorkerUnblockSignals();
	events = WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, LINGER_MS,
					   PG_WAIT_EXTENSION);
	BackgroundWorkerBlockSignals();
	return (events & WL_LATCH_SET) != 0;
}

void
store_resolver_main(Datum arg)
{
	Host		host;

	if (!status_register(WORKER_RESOLVER))
		return;
	do
	{
		ResetLatch(MyLatch);
		while (next_wanted(host.name))
			look_up(host.name);
	} while (linger());
}

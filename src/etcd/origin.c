/*-------------------------------------------------------------------------
 *
 * origin.c
 *	  The web pages whose requests are served.
 *
 * Any site could have a browser behind the firewall call the gateway, also over a WebSocket, to
 * which browsers apply no same-origin policy.  So a request with an Origin header is refused
 * unless that is listed.  The endpoint's own name is no exception, because a site can rebind its
 * name to it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "etcd/origin.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SEPARATORS	", \t"
#define MAX_ORIGIN	300

static char *allowed;

void
origin_configure(const char *list)
{
	free(allowed);
	allowed = list != NULL ? strdup(list) : NULL;
}

bool
origin_is_allowed(const char *origin, size_t length)
{
	if (allowed == NULL || length == 0 || length > MAX_ORIGIN)
		return false;
	for (size_t i = 0; i < length; i++)
	{
		if (origin[i] <= ' ' || origin[i] > '~')
			return false;
	}
	for (const char *item = allowed; *(item += strspn(item, SEPARATORS)) != '\0';)
	{
		size_t		size = strcspn(item, SEPARATORS);

		/* An origin has no path, but a URL that is copied from a browser ends with a slash. */
		if ((size == 1 && *item == '*') ||
			(size - (item[size - 1] == '/') == length && strncasecmp(item, origin, length) == 0))
			return true;
		item += size;
	}
	return false;
}

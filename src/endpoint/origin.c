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
#include "endpoint/origin.h"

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

static bool
has_default_port(const char *item, size_t size, const char *scheme, const char *port)
{
	return size > strlen(scheme) + strlen(port) && strncasecmp(item, scheme, strlen(scheme)) == 0 &&
		strncmp(item + size - strlen(port), port, strlen(port)) == 0;
}

/* Return the length of a URL without what browsers leave out: a final slash, and a default port. */
static size_t
origin_length(const char *item, size_t size)
{
	if (item[size - 1] == '/')
		size--;
	if (has_default_port(item, size, "https://", ":443"))
		return size - strlen(":443");
	if (has_default_port(item, size, "http://", ":80"))
		return size - strlen(":80");
	return size;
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

		if ((size == 1 && *item == '*') ||
			(origin_length(item, size) == length && strncasecmp(item, origin, length) == 0))
			return true;
		item += size;
	}
	return false;
}

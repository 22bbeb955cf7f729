/*-------------------------------------------------------------------------
 *
 * origin.h
 *	  The web pages whose requests are served.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ORIGIN_H
#define STORE_ORIGIN_H

#include <stdbool.h>
#include <stddef.h>

/* Set the list of origins, which is separated by commas or spaces.  "*" allows all. */
extern void origin_configure(const char *list);

/* Tell whether the value of an Origin header is allowed, and is safe to send back. */
extern bool origin_is_allowed(const char *origin, size_t length);

#endif							/* STORE_ORIGIN_H */

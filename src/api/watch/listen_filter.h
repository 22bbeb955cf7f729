/*-------------------------------------------------------------------------
 *
 * listen_filter.h
 *	  Decides which notifications on the store's channels reach this session's client.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LISTEN_FILTER_H
#define STORE_LISTEN_FILTER_H

#include "base/store.h"

/* Begin to filter.  Call this when the session listens to a channel of the store. */
extern void listen_filter_install(void);

/* Withhold a channel and the bookmarks.  A session can follow one channel. */
extern void listen_filter_follow(const char *channel);

/* Pass on their notifications after an index, and end the session if some are missing. */
extern void listen_filter_open(uint64 complete);

/* Return the channel that is open, or NULL. */
extern const char *listen_filter_channel(void);

/* Stop following a channel, or any if it is NULL. */
extern void listen_filter_unfollow(const char *channel);

/* Send a notification past the filter. */
extern void listen_filter_send(const char *channel, const char *payload);

#endif							/* STORE_LISTEN_FILTER_H */

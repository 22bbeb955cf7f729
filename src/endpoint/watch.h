/*-------------------------------------------------------------------------
 *
 * watch.h
 *	  Streams of Watch calls and the watchers on them, as the rest sees them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_WATCH_H
#define STORE_ETCD_WATCH_H

#include "endpoint/call.h"

typedef struct WatchStream WatchStream;

typedef struct WatchCounts
{
	int			streams;
	int			watchers;
	int			behind;			/* watchers that still read the past */
	uint64_t	events;			/* that were sent */
} WatchCounts;

/* Begin to follow the member's changes for watchers to come. */
extern void watch_init(const char *conninfo, int progress_interval_ms);

/* Get a WatchRequest. */
extern void watch_message(Call *call, const uint8_t *message, size_t length);

/* End a stream and its watchers. */
extern void watch_close(WatchStream *stream);

extern WatchCounts watch_counts(void);

#endif							/* STORE_ETCD_WATCH_H */

/*-------------------------------------------------------------------------
 *
 * endpoint_status.h
 *	  What the programs that serve clients of etcd say of themselves.
 *
 * There is one if store.etcd_listen is set, and there may be others that were started by
 * hand.  Each reports once a second, in a session that is not the same each time.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ENDPOINT_STATUS_H
#define STORE_ENDPOINT_STATUS_H

#include "base/shared_memory.h"

/* In the order in which they are reported. */
typedef enum EndpointNumber
{
	ENDPOINT_CONNECTIONS,		/* now, as are the next three */
	ENDPOINT_WATCH_STREAMS,
	ENDPOINT_WATCHERS,
	ENDPOINT_SLOW_WATCHERS,
	ENDPOINT_EVENTS,			/* since it started, as are these */
	ENDPOINT_REQUESTS,
	ENDPOINT_FAILURES,
	ENDPOINT_RECEIVED_BYTES,
	ENDPOINT_SENT_BYTES,
	N_ENDPOINT_NUMBERS
} EndpointNumber;

extern const SharedMemory endpoint_memory;

/* Note the numbers of a program, which has chosen an id. */
extern void endpoint_report(uint64 program, const int64 *numbers);

/* Sum up what the programs have reported that still do so, and return how many they are. */
extern int	endpoint_sum(int64 *numbers);

/* Expect reports from now on: the etcd worker has started the program. */
extern void endpoint_expect(void);

/* Tell whether the program should be there, and has not reported for long. */
extern bool endpoint_is_missing(void);

/*
 * Note why clients with some role cannot be served before an operator changes something.
 * Returns whether to log it: each reason once, and no more than a few.
 */
extern bool endpoint_note_refusal(const char *reason);

/* Return the reason that was noted last, palloc'd; empty if that is longer ago than a minute. */
extern char *endpoint_refusal(void);

/* Forget it, because the roles have changed.  The next refused client notes it again. */
extern void endpoint_forget_refusal(void);

#endif							/* STORE_ENDPOINT_STATUS_H */

/*-------------------------------------------------------------------------
 *
 * postponed.h
 *	  Calls that the member has put off until an index is applied.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_POSTPONED_H
#define STORE_ETCD_POSTPONED_H

#include "endpoint/call.h"

extern void postponed_init(void);

/* Asks what the member has put off. */
typedef void (*PostponedAsk) (Call *call, const char *method, const void *request, size_t length);

/* If a result has ETCD_MARKER_LATER, take it, and keep the call until it is time to ask. */
extern bool postponed_add(Call *call, PGresult *result, PostponedAsk ask);

/* Forget a call, if it is kept. */
extern void postponed_forget(Call *call);

#endif							/* STORE_ETCD_POSTPONED_H */

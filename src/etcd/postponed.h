/*-------------------------------------------------------------------------
 *
 * postponed.h
 *	  Calls that the member has put off until an index is applied.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_POSTPONED_H
#define STORE_ETCD_POSTPONED_H

#include "etcd/call.h"

extern void postponed_init(void);

/* Keep a call whose result has ETCD_MARKER_LATER, and ask again later.  Takes the result. */
extern void postponed_add(Call *call, PGresult *result);

/* Forget a call, if it is kept. */
extern void postponed_forget(Call *call);

#endif							/* STORE_ETCD_POSTPONED_H */

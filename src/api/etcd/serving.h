/*-------------------------------------------------------------------------
 *
 * serving.h
 *	  Whether this member should accept etcd clients.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SERVING_H
#define STORE_SERVING_H

#include "base/store.h"
#include "lib/stringinfo.h"

/* Append the PB_REPORT_* fields to a StatusResponse. */
extern void serving_report(StringInfo buf);

#endif							/* STORE_SERVING_H */

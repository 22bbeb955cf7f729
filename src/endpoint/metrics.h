/*-------------------------------------------------------------------------
 *
 * metrics.h
 *	  What the program has done, in numbers: for Prometheus and for its member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_METRICS_H
#define STORE_ETCD_METRICS_H

#include "endpoint/buffer.h"
#include "endpoint/message.h"
#include "endpoint/status.h"

/* Count a call when it begins and when it ends, after so many milliseconds. */
extern void metrics_call_begins(const Method *method);
extern void metrics_call_ends(const Method *method, EtcdCode status, int64_t duration_ms);

/* Count bytes of clients. */
extern void metrics_traffic(size_t received, size_t sent);

/* Append all numbers as Prometheus reads them. */
extern void metrics_write(Buffer *to);

/* Append those that the member shows, as it reads them (src/ipc/endpoint_status.h). */
extern void metrics_report(Buffer *to);

#endif							/* STORE_ETCD_METRICS_H */

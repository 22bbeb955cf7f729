/*-------------------------------------------------------------------------
 *
 * probe.h
 *	  Health probes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_PROBE_H
#define STORE_ETCD_PROBE_H

#include "endpoint/call.h"

/* Serve /health, /livez[/CHECK] or /readyz[/CHECK].  Returns false for any other path. */
extern bool probe_http(Call *call);

/* Serve a request of grpc.health.v1.Health. */
extern void probe_grpc(Call *call, const uint8_t *request, size_t length);

#endif							/* STORE_ETCD_PROBE_H */

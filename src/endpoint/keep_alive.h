/*-------------------------------------------------------------------------
 *
 * keep_alive.h
 *	  LeaseKeepAlive streams.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_KEEP_ALIVE_H
#define STORE_ETCD_KEEP_ALIVE_H

#include "endpoint/call.h"

extern void keep_alive_init(const char *conninfo);

/* The counterparts of service_message(), service_end_of_input() and service_close(). */
extern void keep_alive_message(Call *call, const uint8_t *message, size_t length);
extern void keep_alive_end_of_input(Call *call);
extern void keep_alive_close(Call *call);

#endif							/* STORE_ETCD_KEEP_ALIVE_H */

/*-------------------------------------------------------------------------
 *
 * status.h
 *	  Names and HTTP equivalents of gRPC's status codes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_STATUS_H
#define STORE_ETCD_STATUS_H

#include "protocol/etcd_wire.h"

/* Return the name of a code as in metrics: "InvalidArgument". */
extern const char *status_name(int code);

/* Return the HTTP status that the JSON gateway answers for a code. */
extern int	status_http(int code);

#endif							/* STORE_ETCD_STATUS_H */

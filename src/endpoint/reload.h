/*-------------------------------------------------------------------------
 *
 * reload.h
 *	  Apply TLS settings and listen addresses, at startup and in place.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_RELOAD_H
#define STORE_ETCD_RELOAD_H

#include "endpoint/options.h"

/* Apply the initial configuration, or exit, and start watching for changes. */
extern void reload_init(const Options *initial);

/* Read the TLS files again now. */
extern void reload_apply(void);

#endif							/* STORE_ETCD_RELOAD_H */

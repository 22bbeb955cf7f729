/*-------------------------------------------------------------------------
 *
 * listener.h
 *	  Listening sockets.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_LISTENER_H
#define STORE_ETCD_LISTENER_H

#include "endpoint/buffer.h"
#include "endpoint/options.h"

/*
 * Switch to the addresses in the options, and drain the connections of those that are gone.  On
 * failure, append the reason to "problem" and keep the previous addresses.
 */
extern bool listeners_configure(const Options *options, Buffer *problem);

/* Start accepting clients, or refuse new ones and drain all connections. */
extern void listeners_set_open(bool open);

#endif							/* STORE_ETCD_LISTENER_H */

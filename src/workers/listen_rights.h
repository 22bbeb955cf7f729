/*-------------------------------------------------------------------------
 *
 * listen_rights.h
 *	  Who may listen to the store's channels.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LISTEN_RIGHTS_H
#define STORE_LISTEN_RIGHTS_H

#include "ipc/listeners.h"

/* Tell whether the session may read the API servers' events on a plain channel. */
extern bool listen_rights_include_api(const Listening *which);

/* Raise an ERROR unless the session may listen so to this channel of the store. */
extern void listen_rights_check(const Listening *which);

/*
 * Terminate, in a transaction before the notify worker tells anything, sessions that may
 * no longer listen to what they listen to.  False while there are such sessions.
 */
extern bool listen_rights_enforce(void);

#endif							/* STORE_LISTEN_RIGHTS_H */

/*-------------------------------------------------------------------------
 *
 * member_sessions.h
 *	  The sessions that other members and store-etcd have opened on this server.
 *
 * They stay as long as both servers run, so whatever waits for the end of all
 * sessions would wait for ever.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MEMBER_SESSIONS_H
#define STORE_MEMBER_SESSIONS_H

#include "base/store.h"

/* Shield a new session from server-wide timeouts and defaults, if its name is one of these. */
extern void member_sessions_configure(const char *name, const char *user);

/* Has a shutdown been requested?  A smart shutdown does not signal background workers. */
extern bool server_is_stopping(void);

/* End the sessions of members in this database. */
extern void member_sessions_end(Oid database);

/*
 * Help a smart shutdown ("pg_ctl stop -m smart"), which waits until all clients
 * have gone, to its end: end the sessions of members when there are no others.
 * For the launcher, now and then.
 */
extern void member_sessions_tend_shutdown(void);

#endif							/* STORE_MEMBER_SESSIONS_H */

/*-------------------------------------------------------------------------
 *
 * libpq_options.h
 *	  How one member calls another, and what goes wrong then.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LIBPQ_OPTIONS_H
#define STORE_LIBPQ_OPTIONS_H

#include "base/store.h"
#include "libpq-fe.h"

/*
 * Begin to connect to a member; PQconnectPoll() goes on with it.  The options are our own
 * fallbacks, then its address, then store.peer_options.  A later source overrides an
 * earlier one.  The settings of the session there are ours, as far as store.peer_options
 * does not decide otherwise, and not those of its database or role; statement_timeout_ms
 * 0 means none.  *timeout_ms is the connect_timeout, as libpq would apply it per host; it
 * does not when the connection is made by PQconnectPoll().
 *
 * The connection counts as one of fd.c's external descriptors until the caller has closed
 * it.  NULL if there is none: *problem says why (palloc'd, free of secrets), or is NULL
 * while the address of a host is looked up (resolver.h): then ask again.
 */
extern PGconn *libpq_connect(const char *address, const char *application_name,
							 int statement_timeout_ms, int *timeout_ms, char **problem);

/*
 * Use all options of this address, not only host, port and database.  It must live as long as
 * the current memory context.  The pointer is compared, so no address that another member sent
 * can match.
 */
extern void libpq_trust_address(const char *address);

/*
 * Copy a text of the peer or of libpq as one line of valid characters, cut to
 * size bytes with the NUL.
 */
extern void peer_error_fold(char *to, Size size, const char *from);

/* Do the same for an error that the peer has sent: SQLSTATE and message. */
extern void peer_error_describe(char *to, Size size, const PGresult *result);

/* Return its SQLSTATE as errcode() takes it; 0: none. */
extern int	peer_error_sqlstate(const PGresult *result);

/* Tell whether the session there ends with this message. */
extern bool peer_error_is_farewell(const PGresult *result);

#endif							/* STORE_LIBPQ_OPTIONS_H */

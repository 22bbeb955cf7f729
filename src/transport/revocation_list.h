/*-------------------------------------------------------------------------
 *
 * revocation_list.h
 *	  The revoked keys, for checks that cannot read the store's tables.
 *
 * A login must not wait for a lock on them, or fail because they are damaged or being rebuilt.
 * The access worker therefore keeps the keys in a file of the data directory, one per line.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_REVOCATION_LIST_H
#define STORE_REVOCATION_LIST_H

#include "base/store.h"
#include "libpq-fe.h"

/* Tell whether the file exists, which it does once the access worker has run. */
extern bool revocation_list_exists(void);

/* Replace the file atomically and durably, unless it has this text. */
extern void revocation_list_write(const char *text);

/* Return why a chain is refused, given its keys (certificate_key.h); or NULL. */
extern const char *revocation_list_check(const char *keys);

/*
 * The same for the server at the other end of a connection.  This also reads the CRLs.  Call it
 * after each PQconnectPoll(), so that a revoked server gets no password, and nothing that it says
 * is read.
 */
extern const char *revocation_list_check_server(PGconn *connection);

#endif							/* STORE_REVOCATION_LIST_H */

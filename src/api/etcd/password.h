/*-------------------------------------------------------------------------
 *
 * password.h
 *	  The passwords of etcd users.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PASSWORD_H
#define STORE_PASSWORD_H

#include "base/bytes.h"
#include "utils/snapshot.h"

/* Return the bcrypt cost for new passwords, or 0 for SCRAM-SHA-256. */
extern int	password_usual_cost(Snapshot snapshot);

/* Hash a password, which has no NUL. */
extern const char *password_make_verifier(Bytes password, int cost);

/* Take the hashedPassword of a request; NULL if it is not a hash that can be used. */
extern const char *password_take_hash(Bytes encoded);

/* Verify a password; an empty one never matches.  The time taken does not reveal user names. */
extern bool password_matches(Bytes password, Bytes verifier, int usual_cost);

#endif							/* STORE_PASSWORD_H */

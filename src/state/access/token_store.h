/*-------------------------------------------------------------------------
 *
 * token_store.h
 *	  Signing keys and renewals of etcd tokens, as replicated state.
 *
 * Each PostgreSQL role that has logged in has its own signing key.  Its password is
 * local to each member, so the key's record holds one password fingerprint per
 * member.  When a member reports a different fingerprint the key is dropped, which
 * revokes the role's tokens on all members.
 *
 * A token has a renewal record only once it has been in use for a while.  Neither
 * kind of record is part of a backup.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_TOKEN_STORE_H
#define STORE_TOKEN_STORE_H

#include "base/bytes.h"
#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "utils/snapshot.h"

#define TOKEN_KEY_SECTION	"token.key"

/* Name of the key that all etcd users share.  No role has an empty name. */
#define TOKEN_USERS_KEY		((Bytes) {"", 0})

/* A signing key as one member sees it. */
typedef struct TokenKey
{
	Bytes		secret;			/* empty: there is no key */
	uint64		fingerprint;	/* the member's; 0: it has reported no password */
} TokenKey;

extern TokenKey token_store_get_key(Snapshot snapshot, Bytes name, uint64 member);

/* Return the time up to which a token was renewed, or 0. */
extern TimestampTz token_store_get_expiry(Snapshot snapshot, Bytes token);

/*
 * Append to the changes of an AUTH_TOKENS command.  Each change is idempotent.
 *
 * token_change_key() reports a member's fingerprint; its secret, if any, is used
 * if that leaves no key.  token_change_purge() removes some expired renewals.
 */
extern void token_change_key(StringInfo changes, Bytes name, uint64 member, const TokenKey *key);
extern void token_change_renew(StringInfo changes, Bytes token, TimestampTz expiry);
extern void token_change_purge(StringInfo changes, Snapshot snapshot, TimestampTz now);

/* For the state machine only. */
extern void token_store_apply(Bytes changes, TimestampTz time);
extern void token_store_drop_key(Bytes name);

#endif							/* STORE_TOKEN_STORE_H */

/*-------------------------------------------------------------------------
 *
 * token.h
 *	  Tokens of etcd clients that logged in with a password.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_TOKEN_H
#define STORE_ETCD_TOKEN_H

#include "api/etcd/call.h"

/* Issue a token for a PostgreSQL role, or for an etcd user whose password matched a verifier. */
extern char *token_issue_for_role(const char *role);
extern char *token_issue_for_user(const char *user, Bytes verifier);

/* Return the role or user of a token, or NULL if it is forged, revoked or expired. */
extern char *token_verify(Snapshot snapshot, const char *text, bool ignore_expiry);

/* Tell whether a text has the form of a PostgreSQL role's token. */
extern bool token_is_of_role(const char *text);

/* Endpoint/RenewTokens */
extern EtcdExecute etcd_renew_tokens;

#endif							/* STORE_ETCD_TOKEN_H */

/*-------------------------------------------------------------------------
 *
 * token_use.h
 *	  Keep the tokens that clients use from expiring.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_TOKEN_USE_H
#define STORE_ETCD_TOKEN_USE_H

extern void token_use_init(void);

/*
 * Note that the member accepted a call's credentials, which may be NULL or no token.
 * A token is queued for renewal, and marked in place so that its expiry no longer
 * affects that call.
 */
extern void token_use_note(char *credentials);

#endif							/* STORE_ETCD_TOKEN_USE_H */

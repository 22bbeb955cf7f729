/*-------------------------------------------------------------------------
 *
 * auth.h
 *	  Authentication and authorization of etcd clients.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_AUTH_H
#define STORE_ETCD_AUTH_H

#include "etcd_api/call.h"

/* What the name of a role begins with if it is a token that says the role. */
#define TOKEN_PREFIX	"token:"

/* Make a token for a role, and read one: NULL if it is none, or not valid any more. */
extern char *etcd_token_make(const char *role);
extern char *etcd_token_role(const char *token);

/* Resolve a role name or token.  Returns NULL, or why the client is refused. */
extern const EtcdError *etcd_find_role(const char *name, Oid *role);

/* Raise an ERROR unless the current role may read a range; NULL: all keys. */
extern void etcd_check_watch(const KeyRange *range);

extern EtcdAuthorize authorize_range;
extern EtcdAuthorize authorize_watch;
extern EtcdAuthorize authorize_put;
extern EtcdAuthorize authorize_delete;
extern EtcdAuthorize authorize_txn;
extern EtcdAuthorize authorize_all;
extern EtcdAuthorize authorize_reader;
extern EtcdAuthorize authorize_grant;
extern EtcdAuthorize authorize_lease;
extern EtcdAuthorize authorize_time_to_live;
extern EtcdAuthorize authorize_read_all;
extern EtcdAuthorize authorize_authenticate;
extern EtcdAuthorize authorize_move_leader;

extern EtcdExecute etcd_authenticate;
extern EtcdExecute etcd_auth_status;

#endif							/* STORE_ETCD_AUTH_H */

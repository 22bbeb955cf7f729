/*-------------------------------------------------------------------------
 *
 * auth.h
 *	  Authentication and authorization of etcd clients.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_AUTH_H
#define STORE_ETCD_AUTH_H

#include "api/etcd/client.h"

/* Raise an ERROR unless the current role may read a range. */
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
extern EtcdAuthorize authorize_quotas;
extern EtcdAuthorize authorize_monitor;
extern EtcdAuthorize authorize_restamp;
extern EtcdAuthorize authorize_authenticate;
extern EtcdAuthorize authorize_move_leader;
extern EtcdAuthorize authorize_admin;
extern EtcdAuthorize authorize_user_get;
extern EtcdAuthorize authorize_role_get;
extern EtcdAuthorize authorize_login;
extern EtcdAuthorize authorize_renew_tokens;

/* auth_service.c */
extern EtcdExecute etcd_auth_status;
extern EtcdExecute etcd_auth_write;
extern EtcdExecute etcd_authenticate;
extern EtcdExecute etcd_login;
extern EtcdExecute etcd_role_get;
extern EtcdExecute etcd_role_grant;
extern EtcdExecute etcd_role_list;
extern EtcdExecute etcd_user_add;
extern EtcdExecute etcd_user_change_password;
extern EtcdExecute etcd_user_get;
extern EtcdExecute etcd_user_list;

#endif							/* STORE_ETCD_AUTH_H */

/*-------------------------------------------------------------------------
 *
 * methods.h
 *	  The methods of the etcd API.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_METHODS_H
#define STORE_ETCD_METHODS_H

#include "api/etcd/call.h"
#include "ipc/node_status.h"

/* Authorize a call, then answer it or encode its command.  ERROR if this member cannot. */
extern void etcd_perform(EtcdCall *call);

/* kv.c */
extern EtcdExecute etcd_range;
extern EtcdExecute etcd_put;
extern EtcdExecute etcd_delete_range;
extern EtcdExecute etcd_txn;
extern EtcdExecute etcd_compact;
extern EtcdExecute etcd_restamp;

/* Replace a part of a long Range response with the next part. */
extern void etcd_continue(EtcdCall *call);

/* postponed.c */
extern EtcdExecute etcd_deletion_outcome;
extern EtcdExecute etcd_await_deletion;

/* Do as call_write() with a request that may delete many keys, if call->may_take_long. */
extern const EtcdError *call_delete(EtcdCall *call, KeyMethod method);

/* Deal with a call that has an awaited_index.  Returns true if it is to be carried out again. */
extern bool etcd_postpone(EtcdCall *call);

/* lease.c */
extern EtcdExecute etcd_lease_grant;
extern EtcdExecute etcd_lease_revoke;
extern EtcdExecute etcd_lease_keep_alive;
extern EtcdExecute etcd_lease_time_to_live;
extern EtcdExecute etcd_lease_list;

/* Answer the calls of a batch that need the lease clock, with one request to the leader. */
extern void etcd_lease_finish(EtcdCall *calls, int n);

/* watch.c */
extern EtcdExecute etcd_begin_watch;
extern EtcdExecute etcd_note_import;
extern EtcdExecute etcd_reauthorize;

/* alarm.c */
extern EtcdAuthorize authorize_alarm;
extern EtcdExecute etcd_alarm;

/* Return NULL, or the error by which an alarm refuses the call's command. */
extern const EtcdError *etcd_check_alarms(EtcdCall *call, bool needs_space);

/* Return the type of an alarm that a client has raised, or NULL. */
extern const char *etcd_raised_alarm(void);

/* Append the alarms that affect this member to a StatusResponse. */
extern void etcd_append_alarm_errors(const NodeStatus *node, StringInfo buf);

/* metrics.c */
extern EtcdExecute etcd_report;
extern EtcdExecute etcd_metrics;
extern EtcdExecute etcd_quota_metrics;

/* quota_list.c */
extern EtcdExecute etcd_quota_list;

/* maintenance.c */
extern EtcdExecute etcd_member_list;
extern EtcdExecute etcd_cluster_id;
extern EtcdExecute etcd_move_leader;
extern EtcdExecute etcd_tell_status;
extern EtcdExecute etcd_publish_urls;
extern EtcdExecute etcd_hash;
extern EtcdExecute etcd_hash_kv;

/* Return the size of this database in bytes, measured at most a second ago. */
extern int64 etcd_database_size(void);

/* Return the size at which store.min_free_space would stop writes; 0 until that is known. */
extern int64 etcd_database_quota(void);

#endif							/* STORE_ETCD_METHODS_H */

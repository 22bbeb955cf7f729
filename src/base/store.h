/*-------------------------------------------------------------------------
 *
 * store.h
 *	  What every part of the sources may know: limits, error codes, settings.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_H
#define STORE_H

#include "postgres.h"

/* Take the error that was caught, in PG_CATCH(), into memory of the caller's context. */
static inline ErrorData *
take_error(MemoryContext caller)
{
	ErrorData  *error;

	MemoryContextSwitchTo(caller);
	error = CopyErrorData();
	FlushErrorState();
	return error;
}

/* Tell whether reading a damaged file or row can cause this SQLSTATE. */
static inline bool
error_may_be_damage(int sqlstate)
{
	return ERRCODE_TO_CATEGORY(sqlstate) == ERRCODE_INTERNAL_ERROR ||
		sqlstate == ERRCODE_UNDEFINED_FILE || sqlstate == ERRCODE_IO_ERROR;
}

#define STORE_SCHEMA			"store"
#define STORE_INTERNAL_SCHEMA	"store_internal"	/* functions for members, views, store-etcd */

/*
 * Nesting allowed in an object or a patch.  Fixed, because every member must
 * come to the same verdict, whatever its max_stack_depth.
 */
#define STORE_MAX_DEPTH			128

/* How many of the latest cases of damage a member remembers. */
#define STORE_DAMAGE_LOG_SIZE	32

/* Longest name of a member and longest connection string, with the NUL. */
#define STORE_NAME_SIZE			64
#define STORE_CONNINFO_SIZE		1024

/* Largest value of store.max_object_size, in kB. */
#define STORE_MAX_OBJECT_KB		2048

/*
 * Default and largest values of store.etcd_max_txn_ops and store.etcd_max_request_bytes.  The
 * defaults are etcd's.
 */
#define ETCD_DEFAULT_TXN_OPS	128
#define ETCD_MAX_TXN_OPS		16384
#define ETCD_DEFAULT_REQUEST	(1536 * 1024)
#define ETCD_LARGEST_REQUEST	(10 * 1024 * 1024)

/*
 * Our own class of SQLSTATE, "RS", is named after the HTTP status that an API
 * server would answer with.
 */
#define ERRCODE_STORE_REMOVED		MAKE_SQLSTATE('R','S','4','0','3')
#define ERRCODE_STORE_SHUT_OUT		MAKE_SQLSTATE('R','S','4','0','9')
#define ERRCODE_STORE_NOT_FOUND		MAKE_SQLSTATE('R','S','4','0','4')
#define ERRCODE_STORE_GONE			MAKE_SQLSTATE('R','S','4','1','0')
#define ERRCODE_STORE_REAUTHORIZE	MAKE_SQLSTATE('R','S','4','0','1')	/* reaches no client */
#define ERRCODE_STORE_UNKNOWN		MAKE_SQLSTATE('R','S','5','0','0')
#define ERRCODE_STORE_UNAVAILABLE	MAKE_SQLSTATE('R','S','5','0','3')
#define ERRCODE_STORE_TOO_NEW		MAKE_SQLSTATE('R','S','5','0','4')

/* Settings (settings.c).  Times are in milliseconds, sizes in kB. */
typedef enum ReadConsistency
{
	READ_LINEARIZABLE,
	READ_LOCAL
} ReadConsistency;

typedef enum ValidationLevel
{
	VALIDATION_IGNORE,
	VALIDATION_WARN,
	VALIDATION_STRINGS,			/* refuse a number or boolean for a string; warn of the rest */
	VALIDATION_STRICT
} ValidationLevel;

extern char *store_database;
extern char *store_node_name;
extern char *store_advertise;
extern char *store_initial_cluster;
extern char *store_peer_options;
extern int	store_heartbeat_interval;
extern int	store_election_timeout;
extern bool store_leader_lease;
extern int	store_request_timeout;
extern int	store_read_consistency;
extern int	store_max_object_size;
extern int	store_validation;
extern bool store_client_side_apply;
extern bool store_allow_publication;
extern int	store_etcd_token_ttl;	/* in seconds */
extern int	store_etcd_max_txn_ops;
extern int	store_etcd_max_request_bytes;
extern int	store_max_apply_delay;
extern int	store_checkpoint_distance;	/* in MB; 0: none */
extern int	store_max_bloat;	/* in kB; -1: no limit */
extern int	store_inbox_size;
extern int	store_log_segment_size;
extern int	store_peer_member;	/* a member's number; 0: any */
extern int	store_min_free_space;	/* in MB; 0: no limit */
extern int	store_history_retention;	/* in seconds; -1: no limit */
extern int	store_history_size;
extern int	store_check_interval;	/* in seconds; 0: only on suspicion */
extern bool store_auto_repair;
extern bool store_certificate_revocation;
extern char *store_cluster_role;
extern int	store_auto_repair_limit;	/* -1: none */
extern double store_notify_queue_limit; /* part of the whole */
extern char *store_record_directory;
extern char *store_etcd_listen;
extern char *store_etcd_advertise;
extern char *store_etcd_allowed_origins;
extern char *store_etcd_role;
extern char *store_etcd_client_ca;
extern bool store_etcd_client_cert_auth;
extern char *store_etcd_anonymous_role;

extern void settings_define(void);

/* Have a new session refuse unknown settings "store.*", if it is for the store's database. */
extern void settings_reserve_prefix(const char *database);

/*
 * Return this node's name and the conninfo under which the others reach it, from the
 * settings or from what the server is.  Palloc'd.
 */
extern char *settings_node_name(void);
extern char *settings_advertise(void);

/* How the application_name of a connection between members begins; see transport.h. */
#define STORE_CONNECTION_NAME		"store connection from "

/* Tell whether this session is in store.database.  Looks into the catalog. */
extern bool settings_in_store_database(void);

#endif							/* STORE_H */

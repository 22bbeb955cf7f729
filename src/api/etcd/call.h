/*-------------------------------------------------------------------------
 *
 * call.h
 *	  What the functions of the etcd endpoint share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_H
#define STORE_ETCD_H

#include "ipc/request.h"
#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"
#include "state/access/auth_store.h"
#include "state/keys/key_request.h"
#include "state/keys/key_store.h"
#include "state/state_machine.h"
#include "transport/peer_query.h"

/* Query the leader over a kept connection.  Returns NULL if it cannot answer now. */
extern PeerRows *etcd_try_leader(const char *query, int n_params, const char *const *params);

/* Do so for a rare query, without keeping a connection.  Returns its one value, or raises. */
extern char *etcd_ask_leader(const char *query, int n_params, const char *const *params);

/*
 * Carry out what was judged as the tables' owner, so that it depends on no policy again.  An
 * error ends that, too.
 */
typedef struct OwnerScope
{
	Oid			caller;
	int			context;
} OwnerScope;

extern void owner_enter(OwnerScope *scope);
extern void owner_leave(const OwnerScope *scope);

/* Open the keys as a snapshot sees them; *position: where it is. */
extern KeyStore *etcd_open_reader(Snapshot snapshot, AppliedPosition *position);

/* What calls that came together read from: one barrier and one snapshot serve them all. */
typedef struct EtcdView
{
	KeyStore   *keys;			/* NULL: not open */
	Snapshot	snapshot;
	AppliedPosition position;
	bool		is_linearizable;
	List	   *clients;		/* identified so far */
	bool		has_no_alarms;	/* an earlier call found none */
	bool		has_no_mirrors; /* likewise */
} EtcdView;

/* A decoded request.  The method determines which member is valid. */
typedef union EtcdRequest
{
	RangeRequest range;
	PutRequest	put;
	DeleteRequest delete;
	KeyTxn		txn;
	KeyRange	watch;
	AuthRequest auth;
	List	   *stamps;			/* of KeyStamps */
	int64		numbers[3];		/* fields 1 to 3 */
} EtcdRequest;

typedef struct EtcdClient EtcdClient;

typedef struct EtcdCall
{
	const char *method;
	Bytes		request;
	EtcdRequest decoded;
	AuthOp		auth_op;		/* of the method, if it has one */
	const char *role;			/* its name, or a token; "": a client without credentials */
	bool		is_external;	/* sent by a client, and not made by store.import() */
	const EtcdClient *client;	/* who this is; set by etcd_perform() */
	int64		generation;		/* that its command must find when applied; 0: any */
	int64		access_generation;	/* likewise */
	bool		is_stale;		/* it found another, and changed nothing */
	EtcdView   *view;
	StringInfoData command;		/* that it comes to, as the raft worker takes it */
	KeyMethod	key_method;		/* of that command */
	bool		is_scheduled;	/* that command is a KEY_SCHEDULE of it */
	uint64		awaited_index;	/* of the large deletion that it must wait for; 0: none */
	bool		may_take_long;	/* though its command is short */
	Datum		answer;			/* bytea; 0: there is none before the command is applied */
	struct LeaseQuery *lease;	/* if set, etcd_lease_finish() makes the answer */
	bool		in_parts;		/* the answer may be a first part */
	RangeRest	rest;			/* then this comes behind it, as long as the view is open */
} EtcdCall;

/*
 * The steps of a method (methods.c).  Each returns NULL, or why the call is refused.
 *
 * EtcdExecute runs as the owner of the tables.  It appends the response, without its header, to
 * buf; or it sets call->answer itself; or it returns call_write().  In the last two cases buf is
 * scratch space.  A call may be executed again if another call of its batch raises an ERROR.
 */
typedef const EtcdError *EtcdDecode (Bytes message, EtcdRequest *request);
typedef const EtcdError *EtcdAuthorize (const EtcdClient *client, const EtcdRequest *request);
typedef const EtcdError *EtcdExecute (EtcdCall *call, StringInfo buf);

extern KeyStore *etcd_open_view(EtcdView *view, bool linearizable);
extern void etcd_close_view(EtcdView *view);

/* Open the local keys for comparisons only.  This saves looking up their revision, which is 0. */
extern KeyStore *etcd_peek(EtcdView *view);

/* Build an answer, in one step or in place. */
extern Datum etcd_make_answer(const EtcdError *error, int64 revision, Bytes message);
extern void etcd_begin_answer(StringInfo buf, EtcdCode code);
extern void etcd_append_header(StringInfo buf, int64 revision);
extern Datum etcd_end_answer(StringInfo buf);

/* Check a write against the size limit. */
extern bool etcd_is_too_large(Bytes request);

/* Encode the call's command.  The batch submits it, and answers once it is applied. */
extern const EtcdError *call_write(EtcdCall *call, KeyMethod method, Bytes request);

/* Do so for a KEY_RECORD command. */
extern const EtcdError *call_write_record(EtcdCall *call, const char *section, Bytes name,
										  Bytes value, Bytes response);

/*
 * Carry out a call by itself, and return its answer: a bytea that begins with an EtcdCode, after
 * which comes the message, or the text of an error.  ERROR if this node cannot.
 */
extern Datum etcd_call(EtcdCall *call);

/* Make the answer of what the apply worker says, and set is_stale and awaited_index. */
extern void etcd_finish_write(EtcdCall *call, const Answer *answer);

/* Only make the answer. */
extern void etcd_take_answer(EtcdCall *call, Bytes answer);

/* Return the revision of the newest change applied here; at least 1. */
extern int64 etcd_revision(void);

#endif							/* STORE_ETCD_H */

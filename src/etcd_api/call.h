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
#include "storage/key_request.h"
#include "storage/key_store.h"
#include "storage/state_machine.h"

/* What the name of a role begins with if it is a token that says the role. */
#define TOKEN_PREFIX	"token:"

/* Make a token for a role, and read one: NULL if it is none, or not valid any more. */
extern char *etcd_token_make(const char *role);
extern char *etcd_token_role(const char *token);

/* Return the one value of a query to the leader; ERROR if there is none. */
extern char *etcd_ask_leader(const char *query, int n_params, const char *const *params);

/* Raise an ERROR unless the current role may read a range; NULL: all keys. */
extern void etcd_check_watch(const KeyRange *range);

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
} EtcdView;

typedef struct EtcdCall
{
	const char *method;
	Bytes		request;
	const char *role;			/* its name, or a token; "": a client without credentials */
	Oid			judged;			/* the role that this is; set by etcd_judge() */
	EtcdView   *view;
	StringInfoData command;		/* that it comes to, as the raft worker takes it */
	bool		may_take_long;	/* though its command is short */
	Datum		answer;			/* bytea; 0: there is none before the command is applied */
	bool		in_parts;		/* the answer may be a first part */
	RangeRest	rest;			/* then this comes behind it, as long as the view is open */
} EtcdCall;

/* Judge a call by the rights of its role.  Returns NULL, or why it is refused (static). */
extern const EtcdError *etcd_judge(EtcdCall *call);

/*
 * Judge a call, then answer it or make its command.  ERROR if this node cannot.  The view is
 * opened when it is needed.
 */
extern void etcd_perform(EtcdCall *call);
extern void etcd_close_view(EtcdView *view);

/* Make the next part of a long answer, in place of the last one. */
extern void etcd_continue(EtcdCall *call);

/*
 * Carry out a call by itself, and return its answer: a bytea that begins with an EtcdCode, after
 * which comes the message, or the text of an error.  ERROR if this node cannot.
 */
extern Datum etcd_call(EtcdCall *call);

/* Make the answer of what the apply worker says. */
extern void etcd_finish_write(EtcdCall *call, const Answer *answer);

/*
 * Answer a call of the services Cluster and Maintenance, but for the header: append the
 * message to buf, or set *error (static).  False if the method is none of theirs.
 */
extern bool etcd_maintain(const char *method, Bytes request, StringInfo buf,
						  const EtcdError **error);

/* Answer some of these: the same request and the same buf. */
extern const EtcdError *etcd_tell_status(Bytes request, StringInfo buf);
extern const EtcdError *etcd_report(Bytes request, StringInfo buf);
extern const EtcdError *etcd_metrics(Bytes request, StringInfo buf);

/* Return the bytes of this database, as of a second ago at most. */
extern int64 etcd_database_size(void);

/* Return the revision of the newest change applied here; at least 1. */
extern int64 etcd_revision(void);

#endif							/* STORE_ETCD_H */

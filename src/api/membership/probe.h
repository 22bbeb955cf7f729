/*-------------------------------------------------------------------------
 *
 * probe.h
 *	  Asking the declared and the known members who they are.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PROBE_H
#define STORE_PROBE_H

#include "base/store.h"
#include "ipc/node_status.h"
#include "nodes/pg_list.h"
#include "transport/peer_query.h"

/* The longest that one unreachable node may delay the questions to the others. */
#define ASK_TIMEOUT_MS		5000

/* What a node says about itself.  All but conninfo and problem are unset if it did not answer. */
typedef struct Probe
{
	const char *conninfo;
	const char *problem;		/* why it did not answer, or NULL */
	const char *instance;		/* distinguishes it even from its clones */
	const char *cluster_id;		/* the token, if it is unjoined */
	bool		unjoined;
	const char *leader;			/* address of its leader, or NULL */
	bool		is_ready;		/* it takes part in its cluster, and has its grants */
} Probe;

/* Run a query on a node that may be down.  On any failure, return NULL and set *error. */
extern PeerRows *bootstrap_ask(const char *conninfo, const char *query, ErrorData **error);
extern PeerRows *bootstrap_ask_with(const char *conninfo, int timeout_ms, const char *query,
									int n_params, const char *const *params, ErrorData **error);

/* Return the members of store.initial_cluster. */
extern Membership *bootstrap_declared_membership(void);

/* Tell whether a probe has reached this very node, or another server with its identity. */
extern bool bootstrap_is_self(const NodeStatus *node, const Probe *probe);
extern bool bootstrap_is_twin(const NodeStatus *node, const Probe *probe);

/* Tell whether members call this server; wait as long as that can take. */
extern bool bootstrap_await_call(void);

/* Do as cluster_status(), for a peer.  The error is not logged: it is routine during a join. */
extern NodeStatus *bootstrap_probed_status(void);

/* Return message and detail of an error as one line. */
extern char *bootstrap_describe(const ErrorData *error);

/* Probe conninfo or, if that is NULL, the declared and the last known members. */
extern List *bootstrap_probe(const NodeStatus *node, const char *conninfo);

/* Return a probe that names the leader.  RS503 if there is none; ERROR if clusters compete. */
extern const Probe *bootstrap_find_leader(List *probes);

/* Probe one address. */
extern Probe *probe_node(const char *conninfo);

/* Return what a probe of this node has as its instance. */
extern char *own_instance(const NodeStatus *node);

#endif							/* STORE_PROBE_H */

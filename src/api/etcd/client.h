/*-------------------------------------------------------------------------
 *
 * client.h
 *	  The identity and privileges of an etcd client.
 *
 * A client is either a PostgreSQL role of this member or a replicated etcd user.
 * Neither gains anything from the other having the same name.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_CLIENT_H
#define STORE_ETCD_CLIENT_H

#include "api/etcd/call.h"
#include "state/access/key_policy.h"

struct EtcdClient
{
	const char *credentials;
	const EtcdError *error;		/* why it is refused, or NULL */
	bool		is_current;		/* identified after a barrier */
	bool		is_doubtful;	/* replication lag could be why it is refused */
	int64		generation;		/* auth_generation() that it depends on; 0: none */
	int64		access_generation;	/* likewise, of access_store.h */
	const char *keys;			/* of its certificate; empty if it has none */

	const char *name;
	Oid			role;			/* InvalidOid for an etcd user, who has the rest: */
	bool		is_user;
	bool		is_root;
	AuthUser	user;
	List	   *readable;		/* see key_spans_add() */
	List	   *writable;
};

/* Identify a client by its credentials (etcd_wire.h).  The view caches the result. */
extern const EtcdClient *client_identify(EtcdView *view, const char *credentials);

/* As key_policy_admits() and key_policy_is_unrestricted(), for either kind of client. */
extern bool client_may(const EtcdClient *client, KeyUse use, const KeyRange *range);
extern bool client_is_unrestricted(const EtcdClient *client);

/* As key_policy_history_start(). */
extern int64 client_history_start(const EtcdClient *client, const KeyRange *range);

/* Return the name under which its leases are stored and counted. */
extern const char *client_lease_owner(const EtcdClient *client);

/* Tell whether clients without credentials are refused: etcd's "auth is enabled". */
extern bool client_auth_is_required(Snapshot snapshot);

/* Tell whether a role may vouch for certificates and act for etcd users. */
extern bool client_is_endpoint_role(Oid role);

/* Look up a role by a name of any length; InvalidOid if there is none. */
extern Oid	client_find_role(const char *name);

/* Check that the session's role may act as another. */
extern const EtcdError *client_check_can_act(const char *name, Oid role);

#endif							/* STORE_ETCD_CLIENT_H */

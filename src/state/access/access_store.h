/*-------------------------------------------------------------------------
 *
 * access_store.h
 *	  The roles of the cluster and the revoked certificates, as replicated state.
 *
 * They are records of store.cluster_data.  A session computes the new records, and the state
 * machine replaces them, all or none, if they still have the values that the session saw.
 *
 * A write is authorized by its member's state, which may lack a revocation.  So it carries the
 * access generation of that state, and is refused if that has changed by the time it is applied.
 * Only a change that takes something away begins a new generation.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ACCESS_STORE_H
#define STORE_ACCESS_STORE_H

#include "base/store.h"
#include "ipc/logins.h"
#include "lib/stringinfo.h"
#include "protocol/etcd_request.h"
#include "protocol/role_record.h"
#include "state/cluster_data.h"

/* By the name of a role; and by the name of a key (certificate_key.h), with a reason. */
#define ACCESS_ROLE_SECTION		CLUSTER_DATA_ACCESS_PREFIX "role"
#define ACCESS_REVOKED_SECTION	CLUSTER_DATA_ACCESS_PREFIX "revoked"

/* The records no longer have the values that the command expects. */
extern const EtcdError ACCESS_CONFLICT;

/* Read records into the current memory context. */
extern RoleRecord *access_get_role(Snapshot snapshot, const char *name);
extern List *access_list_roles(Snapshot snapshot);
extern int64 access_get_generation(Snapshot snapshot);
extern int	access_count(Snapshot snapshot, const char *section);

/* Append to the body of a KEY_ACCESS command.  An empty value stands for no record. */
extern void access_append_change(StringInfo command, const char *section, Bytes name,
								 Bytes before, Bytes after);
extern void access_append_new_generation(StringInfo command);

/* Apply it.  When the transaction commits, all sessions forget what they have cached. */
extern const EtcdError *access_apply(Bytes command, uint64 index);

/* Tell whether this process has done either since the last call, and for which roles. */
extern bool access_take_change(AccessScope *scope);

#endif							/* STORE_ACCESS_STORE_H */

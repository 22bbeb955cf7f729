/*-------------------------------------------------------------------------
 *
 * kubernetes_object.h
 *	  Objects as API servers store them: in protobuf, JSON or CBOR.
 *
 * Which object a value has can be told of every kind, because the metadata are the
 * first field of each.  To show the rest of one in protobuf takes the names of its
 * fields: kubernetes_types.inc has them for Kubernetes' own kinds.
 *
 * No value is refused: what cannot be read is shown as far as it can, with the reason
 * in a field "unreadable".
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KUBERNETES_OBJECT_H
#define STORE_KUBERNETES_OBJECT_H

#include "base/store.h"
#include "protocol/command.h"
#include "protocol/etcd_request.h"
#include "utils/jsonb.h"
#include "utils/uuid.h"

/* What can be told of an object without decoding it.  Strings are palloc'd. */
typedef struct KubernetesIdentity
{
	ResourceKey key;
	char	   *origin;			/* the prefix of its API server's keys; see kubernetes_key.h */
	bool		has_uid;
	pg_uuid_t	uid;
	int64		generation;
	Jsonb	   *labels;			/* NULL: none */
	bool		is_terminating; /* it has a deletionTimestamp, and is not encrypted */
} KubernetesIdentity;

/*
 * Tell whether a value is an object of an API server, and which.  Its name and namespace are
 * the last parts of the key then.  An encrypted value is identified by its key alone; see
 * kubernetes_key.h.
 *
 * Part of the rules that all members share: to change the answer is to change COMMAND_VERSION.
 */
extern bool kubernetes_identify(Bytes key, Bytes value, KubernetesIdentity *identity);

/*
 * Show a value as the API server would.  With the key that kubernetes_identify() found,
 * and the revision of the value, which becomes metadata.resourceVersion; without a key
 * (NULL) just what the value has.  An object from an API mirror keeps the resourceVersion
 * of its source.  palloc'd.
 */
extern Jsonb *kubernetes_decode(Bytes value, const ResourceKey *key, int64 revision);

#endif							/* STORE_KUBERNETES_OBJECT_H */

/*-------------------------------------------------------------------------
 *
 * kubernetes_key.h
 *	  The layout of the etcd keys that kube-apiserver writes.
 *
 *	PREFIX/RESOURCE/[NAMESPACE/]NAME		built-in resources
 *	PREFIX/GROUP/RESOURCE/[NAMESPACE/]NAME	custom resources
 *
 * kcp has a workspace in each key, and "core" for the core group:
 *
 *	PREFIX/GROUP/RESOURCE/[customresources/|IDENTITY/]WORKSPACE/[NAMESPACE/]NAME
 *
 * The origin of such an object is PREFIX:WORKSPACE.  With a slash it could be
 * the prefix of another tenant.
 *
 * The key is all that identifies an encrypted value.  PREFIX is arbitrary and a
 * namespace can be named like a resource, so a key can have several readings.  If
 * one of them is a Secret, that one is chosen, because Secrets need a grant of their
 * own.  Otherwise the reading with the shortest prefix is chosen.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KUBERNETES_KEY_H
#define STORE_KUBERNETES_KEY_H

#include "kube/kubernetes_protobuf.h"

/*
 * Derive API version, kind, namespace, name and prefix from a key; false if it has no known
 * layout.  The key of a custom resource contains neither kind nor version, so its kind is
 * reported as RESOURCE, in lower case, and its version as "unknown".
 */
extern bool kubernetes_key_parse(Bytes key, KubernetesClaims *claims, Bytes *prefix);

/* Find the prefix of an object's key; false if the key does not fit the object. */
extern bool kubernetes_key_prefix(Bytes key, Bytes group, const KubernetesClaims *claims,
								  Bytes *prefix);

/* Find the origin of an object in a workspace of kcp; false if its key has another layout. */
extern bool kubernetes_key_workspace(Bytes key, Bytes group, const KubernetesClaims *claims,
									 Bytes *origin);

/* Do as kubernetes_key_parse() for such a key, of a namespaced kind in the core group. */
extern bool kubernetes_key_parse_workspace(Bytes key, KubernetesClaims *claims, Bytes *origin);

#endif							/* STORE_KUBERNETES_KEY_H */

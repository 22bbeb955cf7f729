/*-------------------------------------------------------------------------
 *
 * kubernetes_key.h
 *	  The layout of the etcd keys that kube-apiserver writes.
 *
 *	PREFIX/RESOURCE/[NAMESPACE/]NAME		built-in resources
 *	PREFIX/GROUP/RESOURCE/[NAMESPACE/]NAME	custom resources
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

#include "resource/kubernetes_protobuf.h"

/*
 * Derive API version, kind, namespace, name and prefix from a key; false if it has no known
 * layout.  The key of a custom resource contains neither kind nor version, so its kind is
 * reported as RESOURCE, in lower case, and its version as "unknown".
 */
extern bool kubernetes_key_parse(Bytes key, KubernetesClaims *claims, Bytes *prefix);

/* The rules of command version 1, which mistake some namespaces for resources. */
extern void kubernetes_key_parse_v1(Bytes key, KubernetesClaims *claims);

/* Find the prefix of an object's key; false if the key does not fit the object. */
extern bool kubernetes_key_prefix(Bytes key, Bytes group, const KubernetesClaims *claims,
								  Bytes *prefix);

#endif							/* STORE_KUBERNETES_KEY_H */

/*-------------------------------------------------------------------------
 *
 * kubernetes_cbor.h
 *	  Kubernetes objects in CBOR (RFC 8949).
 *
 * Covers what the encoder of k8s.io/apimachinery writes: definite lengths, strings as
 * byte or text strings, and binary data as byte strings with tag 22.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KUBERNETES_CBOR_H
#define STORE_KUBERNETES_CBOR_H

#include "base/bytes.h"

/*
 * Convert one data item to JSON text, palloc'd.  The result is empty if the input is
 * malformed, is nested too deeply, or has no JSON equivalent.
 */
extern Bytes kubernetes_cbor_to_json(Bytes cbor);

#endif							/* STORE_KUBERNETES_CBOR_H */

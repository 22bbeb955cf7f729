/*-------------------------------------------------------------------------
 *
 * kubernetes_protobuf.h
 *	  Kubernetes' objects in protobuf.
 *
 * The metadata are the first field of an object of any kind.  To show the rest takes
 * the names of its fields: kubernetes_types.inc has them for Kubernetes' own kinds,
 * written by scripts/kubernetes-types.
 *
 * Every length is checked, and nesting ends at STORE_MAX_DEPTH.  Fields of a newer
 * release are left out.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KUBERNETES_PROTOBUF_H
#define STORE_KUBERNETES_PROTOBUF_H

#include "base/store.h"
#include "protocol/etcd_request.h"
#include "utils/jsonb.h"

/* How a value is written; scripts/kubernetes-types has these numbers, too. */
typedef enum FieldKind
{
	FIELD_INLINE,				/* a message whose fields belong to the one around it */
	FIELD_BOOL,
	FIELD_INT32,
	FIELD_INT64,
	FIELD_STRING,
	FIELD_BYTES,
	FIELD_MESSAGE,
	FIELD_STRINGS,				/* a message with nothing but a list of strings: the list */
	FIELD_TIME,
	FIELD_MICRO_TIME,
	FIELD_QUANTITY,
	FIELD_INT_OR_STRING,
	FIELD_RAW					/* a message with nothing but a text in JSON: its value */
} FieldKind;

#define FIELD_KIND(field)	((field)->flags & 15)
#define FIELD_IS_LIST		16
#define FIELD_IS_MAP		32
#define FIELD_IS_POINTER	64	/* one that is there is written, be it zero */
#define FIELD_IS_OMITTED	128 /* if it is zero, or not there */

typedef struct KubernetesField
{
	uint16		name;			/* in field_names, behind its length */
	uint16		message;		/* its type; of an inline one, what has its numbers */
	uint8		number;
	uint8		flags;
} KubernetesField;

/* What an object says of itself, or what is known of it.  Labels are palloc'd. */
typedef struct KubernetesClaims
{
	Bytes		api_version;
	Bytes		kind;
	Bytes		name;
	Bytes		namespace;
	Bytes		uid;
	Bytes		resource_version;
	int64		generation;
	Jsonb	   *labels;
	bool		is_terminating; /* it has a deletionTimestamp */
} KubernetesClaims;

/* Read the envelope of an object, and its metadata; what cannot be read is left as it is. */
extern void kubernetes_read_claims(Bytes envelope, KubernetesClaims *claims);

/*
 * Decode the object in an envelope, palloc'd, with what *claims has in place of what it says;
 * a text whose data are NULL is not known.  If that is impossible, *problem says why, and the
 * result has the metadata only, or is NULL.
 */
extern Jsonb *kubernetes_decode_protobuf(Bytes envelope, KubernetesClaims *claims,
										 const char **problem);

/* Find the type of a kind; -1 if it is not Kubernetes' own, or a newer one. */
extern int	kubernetes_type(Bytes api_version, Bytes kind);

/* Find a field of a type by its name in JSON; NULL if there is none. */
extern const KubernetesField *kubernetes_field(int type, Bytes name);

/* Return the name of a known kind; they are numbered from 0, in order; NULL behind. */
extern const char *kubernetes_kind(int number);

#endif							/* STORE_KUBERNETES_PROTOBUF_H */

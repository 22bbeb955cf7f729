/*-------------------------------------------------------------------------
 *
 * resource.h
 *	  What a resource is made of: required fields, names, stamps.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RESOURCE_H
#define STORE_RESOURCE_H

#include "base/compat.h"
#include "base/store.h"
#include "protocol/command.h"
#include "kube/jsonb_object.h"
#include "kube/stamps.h"
#include "utils/jsonb.h"

/*
 * Check an object that is to be stored and find its key.  Raises an ERROR, with
 * the path of the field in DETAIL, if it is not an object, if apiVersion, kind
 * or metadata.name is missing, is no string or breaks the rules of names, if
 * metadata is no object, if metadata.namespace, labels, annotations, finalizers
 * or uid has the wrong type, if metadata.resourceVersion is not as it was read,
 * if metadata.ownerReferences has two controllers, if it is nested deeper than
 * STORE_MAX_DEPTH, if a number in it is beyond the range of a double, or if a
 * string in it is not UTF-8.  A null stands for an optional field that is
 * absent.  The key's strings are palloc'd.
 */
extern void object_check(Jsonb *object, ResourceKey *key);

/* Why an object is refused, as ereport would have it. */
typedef struct ObjectError
{
	int			sqlstate;
	char	   *message;
	char	   *detail;
	char	   *hint;			/* NULL if there is none */
} ObjectError;

/* Set the error of an invalid value.  Returns false, so that a check can end with it. */
extern bool object_error(ObjectError *error, char *message, char *detail);

/* Raise it as an ERROR. */
pg_noreturn extern void object_raise(const ObjectError *error);

/* Do the same as object_check() without an ERROR: false, and why in *error. */
extern bool object_verify(Jsonb *object, ResourceKey *key, ObjectError *error);

/*
 * Do the part of object_check() that the state machine asks for: everything but
 * depth, numbers and encoding, and no ERROR: false, and why in *error.
 */
extern bool object_identify(Jsonb *object, ResourceKey *key, ObjectError *error);

/*
 * Check a patch body, or raise an ERROR: an object (merge) or an array (json),
 * not too deep, no number out of range.
 */
extern void patch_check(Jsonb *patch, PatchType type);
extern bool patch_verify(Jsonb *patch, PatchType type, ObjectError *error);

/* Return a field of metadata, in *value; NULL if it is absent or null. */
extern JsonbValue *object_metadata(Jsonb *object, const char *key, JsonbValue *value);

/*
 * An object of which the top and the metadata are open, to be changed, and the
 * text of its stamps, which the fields point to. object_close() makes a new
 * object (palloc'd); it and object_forget() give back the memory.
 */
typedef struct OpenObject
{
	Fields		root;
	Fields		metadata;		/* empty if the object has none */
	char		uid[UUID_TEXT_SIZE];
	char		time[TIME_TEXT_SIZE];
	char		resource_version[32];
} OpenObject;

extern void object_open(OpenObject *open, Jsonb *object);
extern Jsonb *object_close(OpenObject *open, Size size_hint);
extern void object_forget(OpenObject *open);

/*
 * Return the object with another value of a field of its metadata, or without
 * the field if value is NULL; without several.  Both are palloc'd.
 */
extern Jsonb *object_with(Jsonb *object, const char *field, const JsonbValue *value);
extern Jsonb *object_without(Jsonb *object, const char *const *fields, int n_fields);

/*
 * Return metadata.labels of a valid object, palloc'd, NULL if there are none.
 * Equal labels are equal bytes.
 */
extern Jsonb *object_labels(Jsonb *object);

/*
 * Parse a resource version as it was read: a string of decimal digits.  False
 * if the value is anything else.
 */
extern bool resource_version_parse(const JsonbValue *value, int64 *resource_version);

/*
 * What an object that is written says of the one that it was read as: its
 * metadata.resourceVersion and metadata.uid.  As in Kubernetes, "" and a
 * resourceVersion of "0" say nothing.
 */
typedef struct Preconditions
{
	int64		resource_version;	/* 0: none */
	JsonbValue	uid;			/* jbvNull: none; points into the object */
} Preconditions;

/* Read those of an object or of a patch that is like one; none of anything else. */
extern void object_preconditions(Jsonb *object, Preconditions *preconditions);

/* The fields of metadata that the store maintains. */
#define SERVER_MANAGED_FIELDS \
	"uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", \
	"deletionGracePeriodSeconds", "selfLink", "managedFields"

extern bool is_server_managed(const JsonbValue *key);

/* Return the object without those fields, palloc'd; store.max_object_size applies to that. */
extern Jsonb *object_content(Jsonb *object);

extern bool is_dns_subdomain(const char *s, int length);
extern bool is_kind(const char *s);

/*
 * Tell whether a kind is valid for custom resources but not CamelCase, like "postgresql".
 * The checks here accept it in groups with a dot; sessions also require its registration.
 */
extern bool kind_needs_definition(const char *kind);

/* Return metadata.generation, or 1 unless that is a positive 32-bit number. */
extern int64 object_generation(Jsonb *object);

/* Tell whether a stored object waits for its finalizers to let it go. */
extern bool object_is_terminating(Jsonb *object);

/*
 * Check the parts of a key given as arguments, to which the key then points;
 * ERROR 22023 with DETAIL naming the argument. api_version is the combined form
 * ("v1", "apps/v1").
 */
extern void key_from_arguments(const char *api_version, const char *kind,
							   const char *namespace, const char *name,
							   ResourceKey *key);

/*
 * Read a key written as {"apiVersion": ..., "kind": ..., "namespace": ...,
 * "name": ...}; place says where it stands.  False, and why in *error.
 */
extern bool key_from_object(JsonbContainer *object, const char *place,
							ResourceKey *key, ObjectError *error);

/* Return the combined form of group and version, palloc'd. */
extern char *key_api_version(const ResourceKey *key);

/* Return "Pod default/web" or "Node n1", for error messages; palloc'd. */
extern char *key_display(const ResourceKey *key);

extern bool key_equals(const ResourceKey *a, const ResourceKey *b);

/* Hash a key for a table in memory.  The value may differ between members. */
extern uint64 key_hash(const ResourceKey *key, uint64 seed);

#endif							/* STORE_RESOURCE_H */

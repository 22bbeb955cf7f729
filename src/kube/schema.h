/*-------------------------------------------------------------------------
 *
 * schema.h
 *	  What a patch has to know of the object that it changes.
 *
 * A Schema is a place in what is known of a kind: in the table of Kubernetes'
 * own kinds (builtin_schema.h), in a schema that was registered, or nowhere.
 * Where nothing is known, maps are merged field by field, and lists are values.
 *
 * Registered schemas are resources of the store like any others, of the kind
 * SCHEMA_KIND: written through the log, and read by the state machine as of the
 * entry that it applies.  So all members decide alike, and a schema can be
 * read, watched, exported and deleted.  Kubernetes' own kinds never ask for
 * one.
 *
 * What was put there by hand may say anything.  Here it is read with the
 * same result everywhere: what makes no sense is as if it were not there.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SCHEMA_H
#define STORE_SCHEMA_H

#include "base/store.h"
#include "kube/list_map.h"
#include "kube/builtin_schema.h"
#include "kube/resource.h"
#include "utils/jsonb.h"

#define SCHEMA_API_GROUP	"schema.store"
#define SCHEMA_VERSION		"v1"
#define SCHEMA_KIND			"ResourceSchema"

/* A rule of store.retain(); see state/history/retention.h. */
#define RETENTION_KIND		"HistoryRetention"

/* What else is registered for a kind; no part of the rules (api/write/admission.h). */
#define ADMISSION_KIND		"ResourceAdmission"
#define DEFINITION_GROUP	"apiextensions.k8s.io"
#define DEFINITION_KIND		"CustomResourceDefinition"

/* Kubernetes' extensions of OpenAPI. */
#define LIST_TYPE			"x-kubernetes-list-type"
#define LIST_MAP_KEYS		"x-kubernetes-list-map-keys"
#define MAP_TYPE			"x-kubernetes-map-type"
#define PATCH_STRATEGY		"x-kubernetes-patch-strategy"
#define PATCH_MERGE_KEY		"x-kubernetes-patch-merge-key"
#define EMBEDDED_RESOURCE	"x-kubernetes-embedded-resource"
#define PRESERVE			"x-kubernetes-preserve-unknown-fields"
#define INT_OR_STRING		"x-kubernetes-int-or-string"
#define CEL_RULES			"x-kubernetes-validations"

typedef struct Schema
{
	/* at most one of type, field and openapi says something */
	const BuiltinType *type;
	const BuiltinField *field;	/* by which type was reached */
	JsonbContainer *openapi;	/* not ours; NULL if nothing is known */
	bool		is_object;		/* a whole object, with metadata */
	bool		fills_defaults; /* admission adds the defaults of openapi */

	/*
	 * Apply as kubectl does without --server-side: null removes a field, and list items may
	 * repeat a key.  Set only in sessions, so it is no part of the replicated rules.
	 */
	bool		client_side;
} Schema;

/*
 * Open the schema of a kind's objects. registered is the resource that
 * schema_key() names, or NULL; the schema points into it.  False if nothing is
 * known of the kind (*schema can be used nevertheless).
 */
extern bool schema_open(const ResourceKey *key, Jsonb *registered, Schema *schema);

/* Return the name of what is registered for a kind: KIND.VERSION.GROUP; palloc'd. */
extern char *schema_name(const ResourceKey *key);

/*
 * Make the key of the resource with the schema of this kind.  False if there
 * can be none, because the kind is one of Kubernetes' own.
 */
extern bool schema_key(const ResourceKey *key, ResourceKey *of_schema);

/* Go to a field of a map; the items of a list. */
extern void schema_child(const Schema *parent, const JsonbValue *key, Schema *child);
extern void schema_items(const Schema *list, Schema *item);

/* Tell whether the value may be null.  Otherwise a null that is applied stands for nothing. */
extern bool schema_is_nullable(const Schema *value);

/* Tell whether a map is owned as a whole, and whether a strategic patch replaces it. */
extern bool schema_is_atomic(const Schema *map);
extern bool schema_replaces(const Schema *map);

/* Find out how items of a list are told apart: by apply, by a strategic patch. */
extern void schema_list_keys(const Schema *list, ListKeys *keys);
extern void schema_merge_keys(const Schema *list, ListKeys *keys);

/*
 * Return the part of an OpenAPI schema that is of use here, palloc'd; NULL, and
 * why in
 * *error, if it contradicts itself.
 */
extern Jsonb *schema_reduce(Jsonb *openapi, ObjectError *error);

#endif							/* STORE_SCHEMA_H */

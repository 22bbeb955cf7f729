/*-------------------------------------------------------------------------
 *
 * definition.h
 *	  What is registered for a kind: its CustomResourceDefinition and admission function.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DEFINITION_H
#define STORE_DEFINITION_H

#include "base/store.h"
#include "nodes/execnodes.h"
#include "protocol/command.h"

#define KIND_NAME_SIZE	512

typedef struct KindRules
{
	char		name[KIND_NAME_SIZE];	/* from schema_name(); the hash key */
	Jsonb	   *definition;		/* the CustomResourceDefinition, or NULL */
	JsonbContainer *schema;		/* of this version, or NULL */
	Jsonb	   *defaults;		/* openapi_defaults() of the schema */
	bool		is_served;
	bool		has_status;		/* as a subresource */
	bool		is_cluster_scoped;
	char	   *function;		/* or NULL */
	char	   *admitted_version;	/* if this version has no rules: an apiVersion of the
									 * kind that has a function, or NULL */
} KindRules;

/* Return the rules of a kind, empty if nothing is registered; valid in this transaction. */
extern const KindRules *definition_find(const ResourceKey *key);

/* Make the key of the resource that names the admission function of a kind. */
extern void admission_key(const ResourceKey *key, ResourceKey *of_admission);

/* Add the defaults that were registered after a stored object, or NULL, was written. */
extern Jsonb *definition_add_defaults(const ResourceKey *key, Jsonb *object);

/* Do the same for a materialized result whose only column is the object. */
extern void definition_add_defaults_to_rows(const ResourceKey *key, ReturnSetInfo *result);

/* Send a NOTICE if an object is a CustomResourceDefinition that is not registered. */
extern void definition_notice_unregistered(const ResourceKey *key, Jsonb *object);

#endif							/* STORE_DEFINITION_H */

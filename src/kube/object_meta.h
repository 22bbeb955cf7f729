/*-------------------------------------------------------------------------
 *
 * object_meta.h
 *	  Validation of object metadata, for kinds that have a CustomResourceDefinition.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OBJECT_META_H
#define STORE_OBJECT_META_H

#include "kube/openapi.h"

/*
 * Validate the metadata of an object.  Entries that the previous object (NULL if there is
 * none) also has are accepted.  "step" is NULL unless it is an embedded resource.
 */
extern void object_meta_check(JsonbContainer *object, JsonbContainer *previous,
							  const PathStep *step, Problems *problems);

#endif							/* STORE_OBJECT_META_H */

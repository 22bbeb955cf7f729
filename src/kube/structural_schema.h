/*-------------------------------------------------------------------------
 *
 * structural_schema.h
 *	  Validation of the schema in a CustomResourceDefinition.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STRUCTURAL_SCHEMA_H
#define STORE_STRUCTURAL_SCHEMA_H

#include "kube/openapi.h"

/* Report why Kubernetes would refuse an openAPIV3Schema; paths begin at "step". */
extern void structural_schema_check(JsonbContainer *schema, const PathStep *step,
									Problems *problems);

#endif							/* STORE_STRUCTURAL_SCHEMA_H */

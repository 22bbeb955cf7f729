/*-------------------------------------------------------------------------
 *
 * builtin_validation.h
 *	  Validation of field names and types, for Kubernetes' built-in kinds.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_BUILTIN_VALIDATION_H
#define STORE_BUILTIN_VALIDATION_H

#include "base/store.h"
#include "protocol/command.h"

/*
 * Validate the object or patch of a write, and raise a WARNING or ERROR 22023 as
 * store.validation says.  The body must have passed object_verify() or patch_verify().
 */
extern void builtin_validate(const Command *command);

#endif							/* STORE_BUILTIN_VALIDATION_H */

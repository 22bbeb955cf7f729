/*-------------------------------------------------------------------------
 *
 * json_patch.h
 *	  JSON Patch, RFC 6902, with the pointers of RFC 6901.
 *
 * Pure: no I/O, no clock, no setting; the same result on every member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_JSON_PATCH_H
#define STORE_JSON_PATCH_H

#include "base/store.h"
#include "kube/resource.h"
#include "utils/jsonb.h"

/* As many operations as Kubernetes allows; what they may cost is in work.h. */
#define JSON_PATCH_MAX_OPERATIONS	10000

/* A JSON pointer, taken apart: n_tokens strings, unescaped. */
typedef struct JsonPointer
{
	const JsonbValue *text;		/* as it was given */
	int			n_tokens;
	JsonbValue *tokens;
} JsonPointer;

/*
 * Check that this is an array of well-formed operations.  If not, false, and why in
 * *error, with the number of the operation (from 0) in the detail.  *reads: its outcome
 * tells what the target has, because it tests, copies or moves something.
 */
extern bool json_patch_check(Jsonb *patch, bool *reads, ObjectError *error);

/*
 * Call visit() for each operation of a well-formed patch that writes a value.  That is given
 * either by "from" or by "value"; the other is NULL.
 */
typedef void (*JsonPatchVisitor) (void *arg, const JsonPointer *path, const JsonPointer *from,
								  const JsonbValue *value);
extern void json_patch_visit(Jsonb *patch, JsonPatchVisitor visit, void *arg);

/*
 * Return the patched target, palloc'd, or NULL, and why in *error.  It is an
 * object, not nested deeper than STORE_MAX_DEPTH; how large it is, is not
 * judged.
 */
extern Jsonb *json_patch_apply(Jsonb *target, Jsonb *patch, ObjectError *error);

#endif							/* STORE_JSON_PATCH_H */

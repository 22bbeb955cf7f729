/*-------------------------------------------------------------------------
 *
 * pattern.h
 *	  Regular expressions in RE2 syntax, as Kubernetes uses them in schemas.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PATTERN_H
#define STORE_PATTERN_H

#include "base/store.h"
#include "utils/jsonb.h"

typedef enum PatternResult
{
	PATTERN_MATCH,
	PATTERN_MISMATCH,
	PATTERN_INVALID,			/* not RE2 syntax */
	PATTERN_UNSUPPORTED			/* valid, but cannot be evaluated; see pattern.c */
} PatternResult;

/* Search a string for a pattern.  Both are jbvString, in UTF-8. */
extern PatternResult pattern_search(const JsonbValue *pattern, const JsonbValue *string);

#endif							/* STORE_PATTERN_H */

/*-------------------------------------------------------------------------
 *
 * string_format.h
 *	  The string formats that Kubernetes validates in custom resources.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STRING_FORMAT_H
#define STORE_STRING_FORMAT_H

#include "base/store.h"
#include "utils/jsonb.h"

typedef struct StringFormat StringFormat;

/* Look up a format by its name, a jbvString; NULL if Kubernetes ignores it, too. */
extern const StringFormat *string_format_find(const JsonbValue *name);

extern bool string_format_accepts(const StringFormat *format, const JsonbValue *string);

#endif							/* STORE_STRING_FORMAT_H */

/*-------------------------------------------------------------------------
 *
 * field.h
 *	  store.field(), the expression of field indexes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_API_FIELD_H
#define STORE_API_FIELD_H

#include "base/store.h"

/* Tell whether the current role can find all fields with this text by store.field(). */
extern bool field_can_match(const char *value);

#endif							/* STORE_API_FIELD_H */

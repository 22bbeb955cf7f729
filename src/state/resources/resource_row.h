/*-------------------------------------------------------------------------
 *
 * resource_row.h
 *	  Whether the columns of a row of store.resources agree with its object.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RESOURCE_ROW_H
#define STORE_RESOURCE_ROW_H

#include "base/store.h"

/* The digest covers only the object and its metadata, not the columns that are derived from it. */
extern bool resource_row_fits_object(const Datum *values, const bool *isnull);

#endif							/* STORE_RESOURCE_ROW_H */

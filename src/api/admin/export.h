/*-------------------------------------------------------------------------
 *
 * export.h
 *	  The access check that exports and snapshots share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_EXPORT_H
#define STORE_EXPORT_H

#include "base/store.h"
#include "utils/snapshot.h"

/* Tell whether the current role sees every row of a table of the store. */
extern bool export_sees_all(const char *table, Snapshot snapshot);

#endif							/* STORE_EXPORT_H */

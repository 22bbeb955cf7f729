/*-------------------------------------------------------------------------
 *
 * view_scan.h
 *	  The scans of the pending writes in a query on store.writable_resources.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VIEW_SCAN_H
#define STORE_VIEW_SCAN_H

#include "base/store.h"
#include "executor/execdesc.h"

/*
 * Return the ScanStates of a started query.  Each use of the view has two.  One returns the pending
 * rows, and has all conditions of the scan of the table.  The other hides the stored rows that were
 * replaced, and has no condition.
 */
extern List *view_scan_find(const QueryDesc *query);

/* Return those conditions of a scan that can be evaluated at any time. */
extern List *view_scan_conditions(const ScanState *scan);

/* If a started query uses the view once, and selects one name, limit its scans to that. */
extern void view_scan_narrow(const QueryDesc *query);

/* Return that name for a call of store_internal.pending_resources(), or NULL. */
extern const char *view_scan_name(const ReturnSetInfo *call);

#endif							/* STORE_VIEW_SCAN_H */

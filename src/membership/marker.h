/*-------------------------------------------------------------------------
 *
 * marker.h
 *	  Flags that outlive the extension, as empty files in the data directory.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MARKER_H
#define STORE_MARKER_H

#include "base/store.h"

/* This server has belonged to a cluster with other members. */
#define MARKER_MEMBER	"store_member"

/* It has had revisions from the faster of the clocks in revision_clock.h. */
#define MARKER_HIGH_REVISIONS	"store_high_revisions"

extern bool marker_is_set(const char *marker);

/* Create or remove the file durably.  A failure is only a WARNING: consensus must continue. */
extern void marker_set(const char *marker, bool value);

#endif							/* STORE_MARKER_H */

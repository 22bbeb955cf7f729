/*-------------------------------------------------------------------------
 *
 * lease_sightings.h
 *	  When this node first saw the current version of each contested Lease object.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LEASE_SIGHTINGS_H
#define STORE_LEASE_SIGHTINGS_H

#include "base/shared_memory.h"

extern const SharedMemory lease_sightings_memory;

/*
 * Record that a Lease has this resource version, as read in this epoch.  Returns the
 * monotonic_ms() of the first such call by any session.
 */
extern uint64 lease_sighting(const char *namespace, const char *name, uint64 epoch, int64 version);

#endif							/* STORE_LEASE_SIGHTINGS_H */

/*-------------------------------------------------------------------------
 *
 * snapshot.h
 *	  Maintenance/Snapshot: stream a backup to a client.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_SNAPSHOT_H
#define STORE_ETCD_SNAPSHOT_H

#include "endpoint/call.h"

/* Call after connection_init(), so that a stream resumes in the turn that sent its data. */
extern void snapshot_init(const char *conninfo);

extern void snapshot_begin(Call *call);

/* Stop the stream of a call, if it has one. */
extern void snapshot_forget(Call *call);

#endif							/* STORE_ETCD_SNAPSHOT_H */

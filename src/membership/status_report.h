/*-------------------------------------------------------------------------
 *
 * status_report.h
 *	  What the raft worker knows of the other members, for people.
 *
 * For the raft worker alone, which has the connections and the core.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STATUS_REPORT_H
#define STORE_STATUS_REPORT_H

#include "base/store.h"
#include "ipc/node_status.h"
#include "transport/transport.h"

/* Publish the state of this node, what it knows of the members, and its problems. */
extern void status_report(const struct raft *node, const struct raft_update *update, bool removed,
						  uint64 now_ms);

#endif							/* STORE_STATUS_REPORT_H */

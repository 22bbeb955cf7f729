/*-------------------------------------------------------------------------
 *
 * repair.h
 *	  How a damaged member rebuilds itself from the others.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_REPAIR_H
#define STORE_REPAIR_H

#include "base/store.h"
#include "ipc/node_status.h"

/* Take the next step, if one is due.  For the cluster worker, outside a transaction. */
extern void repair_tend(void);

/* Return an address to rejoin at, if damage has left this node without any; else NULL. */
extern const char *repair_contact(const NodeStatus *node);

#endif							/* STORE_REPAIR_H */

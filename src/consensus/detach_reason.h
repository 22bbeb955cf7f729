/*-------------------------------------------------------------------------
 *
 * detach_reason.h
 *	  How a recovered cluster tells a member of its predecessor to detach.
 *
 * An error is all that the two exchange, so its text carries the ID of the recovered cluster,
 * behind one of these marks (see cluster_id_find()).  They are part of the protocol: never
 * reword or translate them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DETACH_REASON_H
#define STORE_DETACH_REASON_H

/* In the refusal of a message. */
#define REPLACED_MARK			"its cluster was replaced by the recovered cluster "

/* In the refusal of a revoked key, whose holder cannot log in to learn it in the usual ways. */
#define RECOVERED_MARK			"This server is a member of the recovered cluster "

#endif							/* STORE_DETACH_REASON_H */

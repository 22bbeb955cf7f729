/*-------------------------------------------------------------------------
 *
 * housekeeping.h
 *	  What the apply worker does between its batches: it looks for resources and
 *	  leases whose time is over, and for history that is too old.
 *
 * It is the apply worker's task because it may wait for locks, and the raft worker
 * may not.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HOUSEKEEPING_H
#define STORE_HOUSEKEEPING_H

#include "protocol/command.h"

/*
 * Propose a command, filling in its time and version.  It is dropped unless this node leads,
 * in the given term if that is not 0.  Returns false if the queue is full.
 */
extern bool housekeeping_propose(Command *command, uint64 term);

/*
 * Propose what the rows that SPI has just returned say, which are like those of
 * store_internal.find_garbage(); no session waits for the answers.  Returns false if there was no
 * space for all, or it would be too much at once.
 */
extern bool housekeeping_propose_rows(void);

/* Look for what expires first.  Call it at the start, in a transaction. */
extern void housekeeping_open(void);

/* Do what is due.  Call it outside of a transaction; active: a batch was applied. */
extern void housekeeping_tend(bool active);

/* Return how long the worker may sleep until the next call, in ms; -1: until it is woken. */
extern long housekeeping_sleep_ms(void);

#endif							/* STORE_HOUSEKEEPING_H */

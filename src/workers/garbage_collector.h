/*-------------------------------------------------------------------------
 *
 * garbage_collector.h
 *	  The leader deletes what depended on objects that are gone.
 *
 * Part of housekeeping.h, which says when to call these.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_GARBAGE_COLLECTOR_H
#define STORE_GARBAGE_COLLECTOR_H

/* Do what is due.  Call it outside of a transaction. */
extern void garbage_tend(void);

/* Return how long the worker may sleep until the next call, in ms; -1: until it is woken. */
extern long garbage_sleep_ms(void);

/* Lower an index to the last one whose events this member's collector can do without. */
extern uint64 garbage_settled_upto(uint64 index);

#endif							/* STORE_GARBAGE_COLLECTOR_H */

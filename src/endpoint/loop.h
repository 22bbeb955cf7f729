/*-------------------------------------------------------------------------
 *
 * loop.h
 *	  The one loop of the program: descriptors, periodic work, the time.
 *
 * Nothing that is called from the loop waits.  A turn of it serves descriptors
 * that are ready, then what has become due, then what was put off to the end of
 * the turn.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_LOOP_H
#define STORE_ETCD_LOOP_H

#include <stdbool.h>
#include <stdint.h>

/* A descriptor that the loop watches; the first member of what owns it. */
typedef struct Source
{
	void		(*on_ready) (struct Source *source, uint32_t events);
	int			fd;				/* -1: not watched */
	uint32_t	events;			/* of epoll */
	struct Source *next_released;
} Source;

extern void loop_init(void);

/* Watch a descriptor for these events from now on; the same call changes them. */
extern void loop_watch(Source *source, int fd, uint32_t events);

/* Stop watching it.  The caller closes the descriptor afterwards. */
extern void loop_forget(Source *source);

/* Free the memory of a source that was forgotten, when no event can mean it anymore. */
extern void loop_release(Source *source);

/* Call this every so many milliseconds. */
extern void loop_every(int interval_ms, void (*work) (void));

/* Do so too, but wake up for it only while it is needed.  Other turns call it in any case. */
extern void loop_while(bool (*is_needed) (void), int interval_ms, void (*work) (void));

/* While the program is idle, the work of loop_every() can be up to three seconds late. */
extern void loop_set_idle(bool idle);

/* Call this at the end of each turn. */
extern void loop_at_end_of_turn(void (*work) (void));

/* Return the time at which this turn began, in ms, of a clock that is never set. */
extern int64_t loop_now(void);

/* Begin a turn at this time at the latest; loop_now() means right after this one. */
extern void loop_wake_at(int64_t when);

/* Run until loop_stop(). */
extern void loop_run(void);
extern void loop_stop(void);

#endif							/* STORE_ETCD_LOOP_H */

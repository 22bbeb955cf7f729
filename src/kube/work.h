/*-------------------------------------------------------------------------
 *
 * work.h
 *	  How much work one log entry may ask of the state machine.
 *
 * Entries are applied one after the other, on every member, so one that takes
 * long or makes much memory holds up all others.  Therefore each entry has a
 * budget, a transaction one for all of its operations: so many steps, and so
 * many bytes held at a time.  They are counted where containers are opened,
 * walked, compared and written, from what is in them and never from a clock or
 * an allocator, so that all members refuse the same entries.  An entry that
 * goes beyond is refused by an ERROR, which rules_apply() makes an outcome.
 *
 * There is one budget in a process.  Work is always counted, and refused only
 * while work.limited is set.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WORK_H
#define STORE_WORK_H

#include "base/store.h"
#include "base/compat.h"

/*
 * The budget and the prices are part of the rules, so they change with
 * COMMAND_VERSION.  A step takes about a nanosecond, and no more than two on a
 * machine of 2020; to make a byte is a step.
 */
#define WORK_MAX_STEPS	(150 * 1000 * 1000)
#define WORK_MAX_BYTES	(40 * 1024 * 1024)

#define WORK_CHILD		25		/* visit or compare a child of a container */
#define WORK_ITEM		600		/* sort an item into a list, and look it up */
#define WORK_STORE		16		/* put a byte of an object into the tables */
#define WORK_LABEL		5000	/* enter a label into its index */
#define WORK_OWNER		50000	/* the same of an owner, and look whether it is there */
#define WORK_MOVED		8		/* bytes that are moved in one step */

typedef struct Work
{
	int64		steps;			/* of the entry, so far */
	int64		bytes;			/* held now */
	bool		limited;		/* refuse what goes beyond the budget */
} Work;

extern Work work;

/* Begin with a new entry. */
extern void work_begin(void);

/* Raise the ERROR 54000 that says what is used up. */
pg_noreturn extern void work_refuse(void);

static inline bool
work_is_exhausted(void)
{
	return work.steps > WORK_MAX_STEPS || work.bytes > WORK_MAX_BYTES;
}

/* Count steps; ERROR if there are too many. */
static inline void
work_spend(int64 steps)
{
	work.steps += steps;
	if (unlikely(work.limited && work_is_exhausted()))
		work_refuse();
}

/* Count memory that is made, and the steps that it takes to fill it. */
static inline void
work_make(Size bytes)
{
	work.bytes += bytes;
	work_spend(bytes);
}

#endif							/* STORE_WORK_H */

/*-------------------------------------------------------------------------
 *
 * state_copy.h
 *	  A copy of the state machine, as it comes in and takes the tables' place.
 *
 * One transaction replaces the rows of the tables by those of the copy, as they arrive.
 * It deletes and inserts, and does not TRUNCATE: so sessions go on reading the
 * old state until it commits, whatever snapshot they hold, and then the new
 * one; and a crash leaves no files without an owner.
 *
 * Release 0.1 gathered the rows in staging tables first, which wrote everything twice.
 * Those tables now only define the columns that are sent.
 *
 * All functions run inside a transaction of the caller.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STATE_COPY_H
#define STORE_STATE_COPY_H

#include "base/store.h"
#include "commands/copy.h"
#include "state/state_machine.h"

typedef enum StatePart
{
	STATE_RESOURCES,
	STATE_KEYS,
	STATE_LEASES,
	STATE_CLUSTER_DATA,			/* since COPY_FORMAT 2 */
	STATE_EVENTS,				/* from here on history */
	STATE_KEY_EVENTS,
	N_STATE_PARTS
} StatePart;

/*
 * Return the query whose rows, in COPY's binary format, are this part; for the sender.  From
 * release 0.3 on, that can pack the values of keys (stored_value.h).
 */
extern const char *state_copy_query(StatePart part, bool packs_values);

/* Remove what release 0.1 has left in the staging tables. */
extern void state_copy_clear(void);

/* Do the same without waiting; false if a session or an incoming Raft snapshot uses them. */
extern bool state_copy_discard(void);

/* Return their OIDs. */
extern List *state_copy_tables(void);

/* Delivers one part after the other, as COPY data in binary format. */
typedef struct StateSource
{
	void		(*begin) (StatePart part);
	copy_data_source_cb read;
	void		(*end) (StatePart part, uint64 n_rows);
	bool		packs_values;
} StateSource;

/*
 * Keep all others from writing, until the end of the transaction.  Waits
 * for the apply worker to finish what it is at.
 */
extern void state_copy_lock(void);

/*
 * Replace the rows of the tables and the applied position.  Malformed rows are
 * an ERROR, and so are resources that do not add up to the digest, and a history
 * with a gap: a member whose tables are damaged must not pass that on.
 */
extern void state_copy_install(const AppliedPosition *position, const StateSource *source);

#endif							/* STORE_STATE_COPY_H */

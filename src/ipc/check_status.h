/*-------------------------------------------------------------------------
 *
 * check_status.h
 *	  When the background integrity check runs, and when it last completed.
 *
 * The check worker exits while it rests, so that it does not occupy a worker slot.  This is
 * what its successor continues with.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CHECK_STATUS_H
#define STORE_CHECK_STATUS_H

#include "base/shared_memory.h"
#include "datatype/timestamp.h"
#include "storage/block.h"

/* The next step of a check; see state/integrity/integrity.h.  A check begins at all zeros. */
typedef struct CheckPosition
{
	int			table;
	int			relation;		/* of the table: itself, an index, or its TOAST table */
	BlockNumber block;
	uint32		seed;			/* selects samples */
} CheckPosition;

/* Times are by monotonic_ms().  Only the check worker writes this. */
typedef struct CheckSchedule
{
	bool		is_running;		/* a pass has begun and not ended */
	bool		is_urgent;		/* that pass was requested, and is not paced */
	CheckPosition position;
	uint64		begun_ms;		/* of the latest pass; 0: none since the server started */
	uint64		rested_ms;		/* when all work so far is made up for by rest */
	uint64		retry_ms;		/* no step before this time */
	uint64		next_urgent_ms; /* no urgent pass before this time */
} CheckSchedule;

/* The format of a file: do not change it. */
typedef struct CheckRecord
{
	TimestampTz completed_at;	/* of the last pass without findings; 0: none */
	int64		duration_ms;
} CheckRecord;

extern const SharedMemory check_status_memory;

extern CheckSchedule check_status_schedule(void);
extern void check_status_set_schedule(const CheckSchedule *schedule);

/* Request an urgent pass, ask whether there is a request, and withdraw it. */
extern void check_status_request(void);
extern bool check_status_is_requested(void);
extern void check_status_take_request(void);

extern CheckRecord check_status_record(void);
extern void check_status_complete(int64 duration_ms);

#endif							/* STORE_CHECK_STATUS_H */

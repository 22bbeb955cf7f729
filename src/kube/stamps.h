/*-------------------------------------------------------------------------
 *
 * stamps.h
 *	  The text of what the store writes into an object: uids and times.
 *
 * Pure: no I/O, no clock, no setting; the same result on every member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STAMPS_H
#define STORE_STAMPS_H

#include "base/store.h"
#include "datatype/timestamp.h"
#include "utils/uuid.h"

#define UUID_TEXT_SIZE		37	/* with the NUL */
#define TIME_TEXT_SIZE		21	/* "2026-01-31T12:00:00Z" and the NUL */

/* Write it in lower case, into a buffer of UUID_TEXT_SIZE. */
extern void uuid_text(const pg_uuid_t *uuid, char *text);

/* Make the uid of a new object: derived, so that all members mint the same. */
extern void mint_uid(const pg_uuid_t *cluster_id, int64 index, int32 ordinal,
					 TimestampTz time, pg_uuid_t *uid);

/*
 * Write a time as RFC 3339 in UTC, to the second, whatever the session's TimeZone; into
 * a buffer of TIME_TEXT_SIZE.
 */
extern void time_text(TimestampTz time, char *text);

#endif							/* STORE_STAMPS_H */

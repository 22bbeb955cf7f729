/*-------------------------------------------------------------------------
 *
 * subresource.h
 *	  Status: the part of an object that a controller writes by itself.
 *
 * Through the subresource "status" a write changes an object's status and
 * nothing else.  Other subresources are names for managedFields only.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SUBRESOURCE_H
#define STORE_SUBRESOURCE_H

#include "base/store.h"
#include "protocol/command.h"
#include "utils/jsonb.h"

#define STATUS_SUBRESOURCE "status"

/* Tell whether a command writes through "status". */
extern bool writes_status(const Command *command);

/*
 * Return an object with the status of another one (NULL: without), palloc'd unless it has
 * the same already.
 */
extern Jsonb *with_status_of(Jsonb *object, Jsonb *other);

/*
 * Return the stored object with the status of the one that is written through "status", and
 * with what that one says of resourceVersion and uid; palloc'd.
 */
extern Jsonb *status_written(Jsonb *stored, Jsonb *object);

/* Return what an apply through "status" wants: the identity and the status; palloc'd. */
extern Jsonb *status_alone(Jsonb *wanted);

#endif							/* STORE_SUBRESOURCE_H */

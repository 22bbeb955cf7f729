/*-------------------------------------------------------------------------
 *
 * owners.h
 *	  On which objects the life of another one depends.
 *
 * An object goes when all of its owners (metadata.ownerReferences) have gone: the leader's
 * garbage collector sees to that (garbage_collector.c).  How an owner is deleted says what
 * becomes of its dependents, and is kept as a finalizer while the collector works on them.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OWNERS_H
#define STORE_OWNERS_H

#include "base/store.h"
#include "protocol/command.h"
#include "kube/jsonb_object.h"

/*
 * Return the uids on which the object depends, as an array of strings: those of its owners,
 * and its own, which else is none of them, while it waits for its dependents.  Palloc'd; NULL
 * if there are none.  What is not written as the store writes a uid is that of no object here,
 * and left out.
 */
extern Jsonb *object_owners(Jsonb *object);

/* Tell whether this is a uid, as uuid_text() writes it. */
extern bool is_uid(const JsonbValue *value);

/* Set the finalizer that a way of deletion has, and remove that of the other one. */
extern void owners_set_propagation(Fields *metadata, Propagation propagation);

/* Restrict the finalizers of a terminating object to those held; false if it only adds some. */
extern bool let_finalizers_go(JsonbValue *wanted, const JsonbValue *held, JsonbValue *added);

#endif							/* STORE_OWNERS_H */

/*-------------------------------------------------------------------------
 *
 * suspects.h
 *	  Objects whose dependents the garbage collector has to look at.
 *
 * Whatever changes what depends on what leaves uids here: those of deleted objects, and those
 * of the owners that a changed object has or had.  They are in this process only, the apply
 * worker: the collector of a new leader begins with all that the tables have.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SUSPECTS_H
#define STORE_SUSPECTS_H

#include "base/store.h"
#include "kube/rules.h"
#include "utils/array.h"

/*
 * Note a change of a resource; before: as it was, NULL if it was not there.  Owners are as in
 * store.resources.owners, before and after the change; NULL: none.
 */
extern void suspects_note(const StoredObject *before, const Outcome *outcome,
						  Jsonb *owners_before, Jsonb *owners_after);

/* Tell whether anything was noted that was not taken yet. */
extern bool suspects_any(void);

/* Take it, as a text[] that is palloc'd.  *complete is false if there was more than fits. */
extern ArrayType *suspects_take(bool *complete);

extern void suspects_forget(void);

#endif							/* STORE_SUSPECTS_H */

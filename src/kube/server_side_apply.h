/*-------------------------------------------------------------------------
 *
 * server_side_apply.h
 *	  Server-side apply, and who owns which fields.
 *
 * Who applies says what he wants, and nothing else.  What he wants becomes his;
 * what he wanted before and wants no more goes, unless others own it, too.  To
 * change a field that others own is a conflict, unless he forces it: then it is
 * his alone.  To want what is there anyway makes it shared.
 *
 * A manager that writes in any other way owns what it changes, and
 * no other does any more.  What is written without a manager has no owner.
 *
 * Fields that the store stamps, and those that make the identity, have no
 * owner.
 *
 * Pure: no I/O, no clock, no setting; the same result on every member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SERVER_SIDE_APPLY_H
#define STORE_SERVER_SIDE_APPLY_H

#include "base/store.h"
#include "kube/resource.h"
#include "kube/schema.h"
#include "utils/jsonb.h"

/* Conflicts that are told one by one; part of the rules. */
#define APPLY_MAX_CAUSES 100

/* Who writes, how, and what is known of the object. */
typedef struct FieldWriter
{
	const char *manager;		/* NULL: none; not of an apply */
	const char *subresource;	/* NULL: none */
	const char *api_version;	/* of the object */
	const char *time;			/* RFC 3339 */
	bool		force;
	const Schema *schema;
} FieldWriter;

/*
 * Return the object with what is wanted, palloc'd, or NULL, and why in *error.
 * live is NULL if there is none.  If nothing but a time would change, it equals
 * live.
 */
extern Jsonb *apply_patch(Jsonb *live, Jsonb *wanted, const FieldWriter *writer,
						  ObjectError *error);

/*
 * Return an object that was written in another way, with its managedFields,
 * palloc'd, or NULL, and why in *error. stored is NULL if it is new.
 */
extern Jsonb *apply_ownership(Jsonb *stored, Jsonb *object, const FieldWriter *writer,
							  ObjectError *error);

/* One place that an apply would change. */
typedef struct ApplyChange
{
	char	   *path;			/* .spec.containers[name="a"].image */
	Jsonb	   *before;			/* NULL: nothing is there */
	Jsonb	   *after;			/* NULL: it goes */
	int			n_owners;		/* others who own it, or something in it */
	char	  **owners;
} ApplyChange;

/* Return how the result of an apply differs from live, in the order of the paths. */
extern ApplyChange *apply_diff(Jsonb *live, Jsonb *result, const FieldWriter *writer,
							   int *n_changes);

/* Return the object in a form for comparisons that ignore the times in managedFields. */
extern Jsonb *apply_forget_times(Jsonb *object);

/* Tell whether fields of this object have owners. */
extern bool apply_has_owners(Jsonb *object);

/* Return the object without its managedFields, palloc'd. */
extern Jsonb *apply_forget_owners(Jsonb *object);

#endif							/* STORE_SERVER_SIDE_APPLY_H */

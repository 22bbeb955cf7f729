/*-------------------------------------------------------------------------
 *
 * admission.h
 *	  Judges objects of registered kinds before they are proposed.
 *
 * A CustomResourceDefinition (store.register()) and a function of an administrator
 * (store.admit()) say what an object of a kind must be.  The session that writes does what
 * an API server does: it computes what the write makes of the stored object, completes and
 * judges that, and proposes the result with the version it was computed from; on a conflict
 * it begins again.  So the rules that members share know nothing of schemas.
 *
 * Both are resources, replicated like any others:
 *
 *	ResourceSchema KIND.VERSION.GROUP		spec.definition: the CustomResourceDefinition
 *	ResourceAdmission KIND.VERSION.GROUP	spec.function
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ADMISSION_H
#define STORE_ADMISSION_H

#include "base/store.h"
#include "ipc/request.h"
#include "nodes/pg_list.h"
#include "protocol/command.h"
#include "kube/rules.h"

/* So often a write is computed anew because the object has changed in the meantime. */
#define ADMISSION_MAX_ATTEMPTS	100

/* Tell whether objects of the key's kind are judged.  For most that costs a look into a table. */
extern bool admission_is_wanted(const ResourceKey *key);

/*
 * Do as api_submit() with a write of such a kind.  ERROR 22023 if the object is refused, with
 * a line for each field.  whole: its status counts, too, though the kind has the subresource.
 */
extern void admission_submit(const Command *command, bool whole, Answer *answer);

/*
 * Judge an operation of a transaction, which becomes one that has the result, or that fails if
 * there is another object by then.  *made has the objects that those before it make, in this
 * branch; begin with NIL.
 */
extern void admission_judge_part(Command *part, List **made);

/*
 * Validate a create, update or delete of "base" (NULL: nothing), which need not be stored yet, and
 * compute its outcome, or raise its refusal.  *write becomes the part of a transaction that has
 * this effect.  It carries no precondition.
 */
extern void admission_stage(Command *write, const StoredObject *base, Outcome *outcome);

/*
 * Combine a staged update or delete with the staged write before it, which applies to "origin"
 * (NULL: nothing).  On success, *write and *outcome become those of one write with the effect of
 * both.  False if there is no such write.
 */
extern bool admission_merge(Command *write, const Command *earlier, const StoredObject *origin,
							Outcome *outcome);

/* Make a staged update into one that clears the time to live. */
extern void admission_clear_ttl(Command *write, const Outcome *outcome);

/* Read the uid, resource version and generation from the metadata of a stored object. */
extern void admission_read_stamps(Jsonb *object, StoredObject *stored);

/*
 * Raise an ERROR if the key is that of a resource that names a function, and the role does not
 * steer the cluster, or may not read the function's kind: the function runs with the rights of
 * its owner, and sees every object.
 */
extern void admission_check_role(const ResourceKey *key);

/*
 * Return what an apply would store in place of "stored" (NULL: nothing), for any kind, or raise
 * its ERROR.  Admission functions are not called, because the role may only be a reader.
 */
extern Jsonb *admission_preview(const Command *command, Jsonb *stored);

/*
 * Find the function with a name, f(object jsonb, stored jsonb) or f(object jsonb), that returns
 * jsonb; ERROR if there is none.
 */
extern Oid	admission_function(const char *name, int *n_arguments);

#endif							/* STORE_ADMISSION_H */

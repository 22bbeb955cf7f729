/*-------------------------------------------------------------------------
 *
 * kinds.h
 *	  Which group a kind is of, if a call does not say.
 *
 * Kubernetes' own kinds are always of their own group, so that a call means the
 * same whatever else there is.  Others are of the one group that has them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KINDS_H
#define STORE_KINDS_H

#include "base/store.h"
#include "protocol/command.h"

/* What a call does with the kind: it decides where to look for the kind, and how fresh. */
typedef enum KindUse
{
	KIND_WRITTEN,				/* all that was acknowledged before */
	KIND_READ,					/* the same, or what is here; see store.read_consistency */
	KIND_READ_PAST,				/* in the history, too */
	KIND_WATCHED				/* what is here */
} KindUse;

/*
 * Do the same as key_from_arguments(), but find out the api_version if it is NULL: "v1" if
 * nothing is of the kind, ERROR 21000 if several groups or versions have it.  origin is
 * that of a read (objects.h).
 */
extern void kind_key(const char *api_version, const char *kind, const char *namespace,
					 const char *name, KindUse use, const char *origin, ResourceKey *key);

/* Tell whether a kind is registered or stored on this node, in any group. */
extern bool kind_is_known(const char *kind);

/*
 * Say in a NOTICE of which other groups there is what a call without api_version has not
 * found: this resource, or, without a name, any of the kind in the namespace.
 */
extern void kind_tell_others(const ResourceKey *key, const char *origin);

#endif							/* STORE_KINDS_H */

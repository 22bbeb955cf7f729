/*-------------------------------------------------------------------------
 *
 * scope.h
 *	  A set of objects, as a grant or a channel describes it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_SCOPE_H
#define STORE_SCOPE_H

#include "base/store.h"

#define SECRET_KIND		"Secret"

/* The origin of SQL resources, in the arguments of SQL functions. */
#define SQL_ORIGIN		"sql"

/*
 * The tables that hold the objects.  The text of an origin cannot tell them apart, because an
 * etcd client can choose the key prefix "sql".
 */
typedef enum Sources
{
	SOURCE_SQL = 1,
	SOURCE_API = 2,
	SOURCE_ALL = SOURCE_SQL | SOURCE_API
} Sources;

/* A NULL field stands for any value. */
typedef struct Scope
{
	Sources		sources;
	const char *origin;			/* set only with SOURCE_API */
	const char *api_group;
	const char *kind;
	const char *namespace;		/* "": cluster-scoped */
	bool		with_secrets;	/* does "any kind" include Secrets? */
} Scope;

#endif							/* STORE_SCOPE_H */

/*-------------------------------------------------------------------------
 *
 * host_check.h
 *	  What else this server does, as far as the store could disturb it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_HOST_CHECK_H
#define STORE_HOST_CHECK_H

#include "base/store.h"
#include "nodes/pg_list.h"

/* Before CREATE EXTENSION, raise an error if it would do harm, and give notice of the rest. */
extern void host_check_creation(void);

/* Before ALTER EXTENSION UPDATE, give notice of the standbys. */
extern void host_check_update(void);

/* After CREATE PUBLICATION, warn if it includes the store's tables. */
extern void host_check_publications(void);

/* Return the findings that store.problems shows, as a list of Problem. */
extern List *host_check_problems(void);

#endif							/* STORE_HOST_CHECK_H */

/*-------------------------------------------------------------------------
 *
 * restricted_grants.h
 *	  The replicated grants that a restrictive policy of this server narrows.
 *
 * A snapshot file has no policies.  It must not have such a grant either, because a restore on
 * other servers would then give the role more than it had.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RESTRICTED_GRANTS_H
#define STORE_RESTRICTED_GRANTS_H

#include "protocol/role_record.h"

/* Return this server's restrictions, for the function below. */
extern List *restrictions_read(void);

/* Return those of a role's grants that none of the restrictions narrows. */
extern List *unrestricted_grants(const RoleRecord *role, List *restrictions);

#endif							/* STORE_RESTRICTED_GRANTS_H */

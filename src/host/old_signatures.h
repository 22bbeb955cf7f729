/*-------------------------------------------------------------------------
 *
 * old_signatures.h
 *	  GRANT and REVOKE by the function signatures of earlier releases.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OLD_SIGNATURES_H
#define STORE_OLD_SIGNATURES_H

#include "base/store.h"
#include "nodes/parsenodes.h"

/* Replace earlier signatures in the statement with the current ones. */
extern void old_signatures_resolve(GrantStmt *stmt);

#endif							/* STORE_OLD_SIGNATURES_H */

/*-------------------------------------------------------------------------
 *
 * state_digest.h
 *	  The chain and the digest, as the process that applies entries keeps them.
 *
 * applied_position.h defines both.  They run ahead of the transaction, which stores them
 * with its position.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STATE_DIGEST_H
#define STORE_STATE_DIGEST_H

#include "base/store.h"
#include "kube/rules.h"
#include "utils/snapshot.h"

/* Continue from the values of a position, and return the current ones. */
extern void state_digest_start(uint64 first_chain, uint64 first_sum);
extern uint64 state_digest_chain(void);
extern uint64 state_digest_sum(void);

/* Add bytes to the chain. */
extern void state_digest_link(const void *data, Size length);

/* Add an outcome.  The words of a refusal are not part of the rules, its code is. */
extern void state_digest_outcome(const Outcome *outcome, uint64 floor);

/* Replace a row's digest in the sum only; 0 for no row. */
extern void state_digest_replace(uint64 before, uint64 after);

/* Account for a changed row by its digests before and after the change; 0 for no row. */
extern void state_digest_change(uint64 before, uint64 after);

/* Sum the digests of a table's rows; a NULL snapshot is the latest. */
typedef uint64 (*RowDigest) (const Datum *values, const bool *isnull);
extern uint64 state_digest_of_table(const char *name, Snapshot snapshot, RowDigest row_digest);

#endif							/* STORE_STATE_DIGEST_H */

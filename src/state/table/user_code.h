/*-------------------------------------------------------------------------
 *
 * user_code.h
 *	  Running what users attached to the store's tables.
 *
 * Expressions of indexes and statistics call functions that users wrote, and
 * these may raise anything, and never come back.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_USER_CODE_H
#define STORE_USER_CODE_H

#include "base/store.h"
#include "utils/relcache.h"

/*
 * Call a function within a subtransaction, as REINDEX calls those of an index: as
 * the table's owner, restricted, and without lasting effect on settings.  (The
 * search_path is that of the worker, which is safe.)  If it raises an error, the
 * subtransaction is rolled back, and the error returned, else NULL.
 */
extern ErrorData *user_code_run(Relation table, void (*function) (void *), void *argument);

/*
 * Time the calls themselves, within that function: give the time, in microseconds of a
 * processor, after which they are canceled, and how long they took.
 */
extern void user_code_begin(int64 patience_us);
extern int64 user_code_end(void);

/*
 * Tell whether an error need not come again: resources are short, or it was
 * canceled, by a user or by a timeout because the whole machine had paused.
 */
extern bool user_code_may_succeed(const ErrorData *error);

/*
 * Raise such an error again: that ends the worker, and its successor repeats the
 * transaction.  Returns if that has happened already.
 */
extern void user_code_repeat(ErrorData *error);

#endif							/* STORE_USER_CODE_H */

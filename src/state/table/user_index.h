/*-------------------------------------------------------------------------
 *
 * user_index.h
 *	  Indexes that users add to the store's tables.
 *
 * They are maintained like any index, but have no say in whether a row is
 * stored: one that raises an error, or takes too long, is taken out of service.
 * It is then neither read nor maintained until REINDEX INDEX builds it anew;
 * store.status.problem and the server log name it and say why.
 *
 * On the tables of consensus and of copies, "raft_...", where code of users has
 * no place, that happens to every index at first sight.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_USER_INDEX_H
#define STORE_USER_INDEX_H

#include "base/store.h"
#include "executor/tuptable.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

typedef struct UserIndexes UserIndexes;

/*
 * Open indexes of a table, given by their OIDs, to insert into them.  What is
 * returned lives in the current memory context, until it is closed; NULL if
 * nothing may be inserted there.
 *
 * From here on the table may be changed: heap_update() opens every index that is
 * in service, and those that cannot be opened no longer are.
 */
extern UserIndexes *user_indexes_open(Relation table, List *oids);

/*
 * Make entries for rows that are in the table.  An ERROR only for want of
 * resources, or after a cancel; when the transaction is repeated, that counts
 * against the index, too.
 */
extern void user_indexes_insert(UserIndexes *indexes, TupleTableSlot **rows, int n_rows,
								bool update, bool only_summarizing);

extern void user_indexes_close(UserIndexes *indexes);

/* Have store.status.problem name those of a table that went out of service earlier. */
extern void user_indexes_recall(Relation table);

/* Drop statistics of users on a table that make planning any query on it fail, and log them. */
extern void user_statistics_check(Relation table);

#endif							/* STORE_USER_INDEX_H */

/*-------------------------------------------------------------------------
 *
 * table_writer.h
 *	  Rows in and out of the store's own tables, below the executor.
 *
 * A TableWriter is one table, open for writing, with its indexes.  Opening one
 * costs a few microseconds, so it is opened for a transaction, or a part of
 * one, and never kept across two.
 *
 * Rows to insert are gathered and go to the table many at a time, as COPY
 * does.  Whatever else is asked of the writer, what was gathered goes first,
 * so the order of calls is the order of changes.
 *
 * Finding a row sees what the transaction itself has written, in the current
 * command too.  Changing a row that the current command has written is an
 * error, as everywhere in PostgreSQL: between two changes of the same row the
 * caller calls CommandCounterIncrement() (after table_writer_flush(), if the
 * first of them was an insert).
 *
 * Several processes may write one table, but not the same rows: a row found is
 * not locked, and changing it after another process has done so is an error.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_TABLE_WRITER_H
#define STORE_TABLE_WRITER_H

#include "base/store.h"
#include "access/genam.h"
#include "access/relscan.h"
#include "access/sdir.h"
#include "executor/tuptable.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

typedef struct TableWriter TableWriter;

/*
 * Look up store.NAME.  An ERROR with SQLSTATE 55000 if it is not there, because
 * the extension was dropped.  The OID may be kept: table_open_existing() and
 * table_writer_open() notice when the table has gone since.
 */
extern Oid	table_oid(const char *name);

/*
 * Open as table_open(), with that error; and an ERROR with SQLSTATE 42P16 if the table
 * has not the columns any more that the store gave it (table_shape.h).
 */
extern Relation table_open_existing(Oid table, LOCKMODE lockmode);

/* Return the index of its primary key, or InvalidOid. */
extern Oid	table_primary_key(Relation table);

/*
 * Look what users attached to a table: what would fail every query on it, or every
 * change, is taken out of service, and what is out of service is named.
 */
extern void table_inspect(Oid table);

/* Raise an ERROR if an index has damage on which an insertion could hang (index_check.h). */
extern void table_check_writable(Oid table);

/*
 * Empty store.NAME, and the tables that inherit from it, whatever is in them and
 * whether or not it can be read.  Waits for sessions that use them.  TRUNCATE builds all
 * indexes anew, so those of users that cannot be built go out of service first.
 */
extern void table_truncate(const char *name);
extern void table_truncate_only(const char *name);	/* without those that inherit */

/* Return the first number (bigint) that a query finds; 0 if that is null, or nothing. */
extern int64 table_query_number(const char *query);

/* Rebuild all indexes of a table of the store. */
extern void table_reindex(Oid table);

/*
 * Open a table for writing.  Everything is allocated in a context of its own below the
 * current memory context.  Close inserts what was gathered, and keeps the lock on the
 * table until the end of the transaction.
 */
extern TableWriter *table_writer_open(Oid table, LOCKMODE lockmode);
extern void table_writer_close(TableWriter *writer);

/*
 * Open a table that is only appended to.  Rows do not fill the gaps in earlier pages, which
 * would then be written again (write_behind.h).
 */
extern TableWriter *table_writer_open_segment(Oid table);

/* Insert a row, one value per column; it is copied. */
extern void table_writer_insert(TableWriter *writer, Datum *values, bool *isnull);

/* Insert what was gathered. */
extern void table_writer_flush(TableWriter *writer);

/*
 * Prepare to change a row that was found: one that this very transaction wrote can only
 * be changed by a later command.
 */
extern void table_writer_settle(TupleTableSlot *slot);

/*
 * Replace a whole row.  The values may point into the slot it was found in.
 * Returns whether the indexes were left alone (a HOT update), so that the row
 * is still found at the same place; if not, table_writer_found_at() has the new one.
 * The columns of unique indexes must not change.
 */
extern bool table_writer_update(TableWriter *writer, ItemPointer tid,
								Datum *values, bool *isnull);

extern void table_writer_delete(TableWriter *writer, ItemPointer tid);

/*
 * Return the size of all row versions that this process has replaced or deleted, plus what
 * other processes have shared after their commit.
 */
extern uint64 table_writer_dead_bytes(void);
extern void table_writer_share_dead_bytes(void);

/* Return one of the table's indexes, by its name. */
extern Relation table_writer_index(TableWriter *writer, const char *name);

/*
 * Make keys to scan an index for rows that have these values in its first columns, be
 * they text, bigint or boolean.  NULL equals NULL.
 */
extern void table_equal_keys(Relation index, int n_keys, const Datum *values,
							 const bool *isnull, ScanKeyData *keys);

/*
 * Return the row with this key in a unique index, one value per key column, or NULL;
 * NULL equals NULL.  The slot is the writer's, and good until the next find or close.
 * Toasted values are not fetched.
 */
extern TupleTableSlot *table_writer_find(TableWriter *writer, Relation index,
										 Datum *keys, bool *isnull);

/*
 * Return where the index said that the row is which was just found: for heap tables, the
 * root of its chain of HOT updates.
 */
extern ItemPointerData table_writer_found_at(TableWriter *writer);

/*
 * Return the row at such a place, as an earlier transaction got to know it, without
 * asking the index.  Any row may be there by now, or none: the caller looks at its key,
 * and what has the key of a unique index is the row that table_writer_find() would find.
 * NULL, too, if the table is no heap.
 */
extern TupleTableSlot *table_writer_fetch(TableWriter *writer, ItemPointerData root);

/*
 * A table open for reading, below the executor, where no policy hides a row.  The slot
 * has the row that was read last, with all of its columns; large values are not fetched.
 */
typedef struct TableReader
{
	Relation	table;
	TupleTableSlot *slot;
	Snapshot	snapshot;
	TableScanDesc pages;		/* one of these two */
	IndexScanDesc ordered;
	Relation	primary_key;	/* of "ordered" */
	MemoryContext row_context;	/* of "pages": for what is made of a row */
} TableReader;

/*
 * Read what a snapshot sees, which is that of now if it is NULL: from the first page to
 * the last, that is, in the order in which rows came to an empty table; or in the order of
 * a primary key that begins with a bigint, from that one on.  The row context is emptied
 * before each row.
 */
extern void table_reader_open(TableReader *reader, Oid table, Snapshot snapshot);
extern void table_reader_open_at(TableReader *reader, Oid table, Snapshot snapshot, uint64 from);

/*
 * Do so for the rows after one, up to another.  A scan of the history needs that end: beyond
 * the current revision there can be a million invisible rows (large_deletion.h).
 */
extern void table_reader_open_between(TableReader *reader, Oid table, Snapshot snapshot,
									  int64 after, int64 upto);

/* Do so for all rows, in the order of any primary key. */
extern void table_reader_open_all(TableReader *reader, Oid table, Snapshot snapshot);

/* Do so for the rows before that one. */
extern void table_reader_open_below(TableReader *reader, Oid table, Snapshot snapshot,
									uint64 limit);

/* Go to the next row; false at the end. */
extern bool table_reader_next(TableReader *reader, ScanDirection direction);

/* Close, and give back the locks. */
extern void table_reader_close(TableReader *reader);

#endif							/* STORE_TABLE_WRITER_H */

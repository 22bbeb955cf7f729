/*-------------------------------------------------------------------------
 *
 * table_shape.h
 *	  What the store's own tables look like.
 *
 * The workers read and write these tables below the executor, by the position
 * of each column.  So opening one compares it with the shape that this
 * library was written for (table_open_existing() in table_writer.h), and an ALTER TABLE
 * that would change it is refused (guard.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_TABLE_SHAPE_H
#define STORE_TABLE_SHAPE_H

#include "base/store.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* What a table is for.  The values can be combined. */
typedef enum TablePart
{
	PART_NONE = 0,				/* it holds nothing that lasts */
	PART_STATE = 1 << 0,		/* resources, keys, leases, and the applied position */
	PART_HISTORY = 1 << 1,
	PART_LOG = 1 << 2			/* the Raft log, the vote, and the members' incarnations */
} TablePart;

#define ALL_PARTS	(PART_STATE | PART_HISTORY | PART_LOG)

extern TablePart shape_part(const char *table);

/* Return the names of the installed tables that belong to a part.  Needs a transaction. */
extern List *shape_tables(void);

/* Tell whether a relation is a table of this server's store. */
extern bool shape_is_installed(Relation table);

/* Return how many columns store.NAME has; 0: the store has no such table. */
extern int	shape_n_columns(const char *table);

/* Return the same for an open table, which may still have the columns of release 0.4. */
extern int	shape_width(Relation table);

/* Tell whether this is one of the indexes that came with the table. */
extern bool shape_has_index(const char *table, const char *index);

/*
 * Return what is different about an open table, in words (palloc'd), or NULL.  A column
 * that was added and dropped again is no difference: it stays in the tuple descriptor,
 * behind ours, and is null in every row.
 */
extern const char *shape_difference(Relation table);

/*
 * Return the first difference of all tables, or of those of consensus; NULL if there is
 * none.  Needs a transaction, and waits for who has locked a table.
 */
extern const char *shape_problem(bool only_consensus);

#endif							/* STORE_TABLE_SHAPE_H */

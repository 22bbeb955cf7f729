/*-------------------------------------------------------------------------
 *
 * row_builder.h
 *	  The result of an SQL function, put together column by column.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ROW_BUILDER_H
#define STORE_ROW_BUILDER_H

#include "base/store.h"
#include "fmgr.h"
#include "nodes/execnodes.h"
#include "utils/jsonb.h"
#include "utils/timestamp.h"

/* Start with all zero; columns that are not put are null. */
typedef struct Row
{
	int			n;				/* columns so far */
	Datum		values[32];
	bool		isnull[32];
} Row;

extern void row_put(Row *row, Datum value, bool isnull);
extern void row_put_bigint(Row *row, uint64 value);
extern void row_put_bool(Row *row, bool value);
extern void row_put_text(Row *row, const char *value);	/* empty or NULL: null */
extern void row_put_jsonb(Row *row, const Jsonb *value);	/* NULL: null */
extern void row_put_time(Row *row, TimestampTz value);	/* 0: null */

/* Put microseconds, shown as milliseconds like in pg_stat_* views. */
extern void row_put_duration(Row *row, uint64 microseconds);

/* Return the row as the result of the function. */
extern Datum row_return(FunctionCallInfo fcinfo, Row *row);

/* Store the row as one of a set that was begun with InitMaterializedSRF(). */
extern void row_store(FunctionCallInfo fcinfo, Row *row);

#endif							/* STORE_ROW_BUILDER_H */

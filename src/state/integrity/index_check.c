/*-------------------------------------------------------------------------
 *
 * index_check.c
 *	  Checking that an index is well-formed, and has the rows of its table.
 *
 * B-trees are mostly left to amcheck.  Its library is called directly, so that its extension
 * need not be created in the user's database.  It does not check a GIN index against its table.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/integrity/index_check.h"

#include <unistd.h>

#include "access/gin_private.h"
#include "access/nbtree.h"
#include "catalog/pg_am.h"
#include "catalog/pg_type.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

/* Distinct values that one check looks up in a GIN index. */
#define SAMPLE_SIZE 1000

bool
index_check_has_amcheck(void)
{
	return access(psprintf("%s/amcheck.so", pkglib_path), R_OK) == 0;
}

static BTMetaPageData
read_btree_meta(Relation index)
{
	Buffer		buffer = _bt_getbuf(index, BTREE_METAPAGE, BT_READ);
	BTMetaPageData meta = *BTPageGetMeta(BufferGetPage(buffer));

	_bt_relbuf(index, buffer);
	return meta;
}

/*
 * Searches begin at the fast root, the lowest page that is alone on its level.  After a lost write,
 * the metapage can lead to a page that has split since, and amcheck accepts that.  The next split
 * can then fail, and searches miss rows if the page was reused.  The true root needs no check of
 * its own, because it cannot split before the fast root does.
 *
 * A fast root that splits is marked as incomplete until the metapage has changed.  Both change
 * under its lock, so we read the metapage again under that lock.
 */
static void
check_btree_root(Relation index)
{
	BTMetaPageData meta = read_btree_meta(index);
	Buffer		buffer;
	BTPageOpaque page;
	bool		is_root;
	bool		has_moved;

	if (meta.btm_fastroot == P_NONE)
		return;
	buffer = _bt_getbuf(index, meta.btm_fastroot, BT_READ);
	page = BTPageGetOpaque(BufferGetPage(buffer));
	is_root = page->btpo_level == meta.btm_fastlevel && P_LEFTMOST(page) &&
		(P_RIGHTMOST(page) || P_INCOMPLETE_SPLIT(page));
	has_moved = read_btree_meta(index).btm_fastroot != meta.btm_fastroot;
	_bt_relbuf(index, buffer);
	if (!is_root && !has_moved)
		ereport(ERROR,
				(errcode(ERRCODE_INDEX_CORRUPTED),
				 errmsg("metapage of index \"%s\" leads to block %u, which is not its root",
						RelationGetRelationName(index), meta.btm_fastroot)));
}

static void
check_btree(Relation index)
{
	static PGFunction bt_index_check = NULL;

	check_btree_root(index);
	if (bt_index_check == NULL && index_check_has_amcheck())
		bt_index_check = (PGFunction) load_external_function("$libdir/amcheck", "bt_index_check",
															 true, NULL);
	if (bt_index_check != NULL)
		(void) DirectFunctionCall2(bt_index_check, ObjectIdGetDatum(RelationGetRelid(index)),
								   BoolGetDatum(true));
}

/* ------------------------------------------------------------------------
 * GIN
 * ------------------------------------------------------------------------
 */

/* Return the blocks that a page links to, some of which may be InvalidBlockNumber. */
static List *
links_of(Page page, BlockNumber block)
{
	List	   *links;

	if (block == GIN_METAPAGE_BLKNO)
		return list_make2_oid(GinPageGetMeta(page)->head, GinPageGetMeta(page)->tail);
	if (GinPageIsDeleted(page))
		return NIL;
	links = list_make1_oid(GinPageGetOpaque(page)->rightlink);
	if (GinPageIsList(page) || (GinPageIsData(page) && GinPageIsLeaf(page)))
		return links;
	if (GinPageIsData(page))
	{
		for (OffsetNumber i = FirstOffsetNumber; i <= GinPageGetOpaque(page)->maxoff; i++)
			links = lappend_oid(links,
								PostingItemGetBlockNumber(GinDataPageGetPostingItem(page, i)));
		return links;
	}
	for (OffsetNumber i = PageGetMaxOffsetNumber(page); i >= FirstOffsetNumber; i--)
	{
		IndexTuple	entry = (IndexTuple) PageGetItem(page, PageGetItemId(page, i));

		/* The root of a posting tree is stored in the same place as a downlink. */
		if (!GinPageIsLeaf(page) || GinIsPostingTree(entry))
			links = lappend_oid(links, GinGetDownlink(entry));
	}
	return links;
}

/* Tell whether a page is initialized, and get its links if they are wanted. */
static bool
read_gin_page(Relation index, BlockNumber block, BufferAccessStrategy strategy, List **links)
{
	Buffer		buffer = ReadBufferExtended(index, MAIN_FORKNUM, block, RBM_NORMAL, strategy);
	bool		is_initialized;

	LockBuffer(buffer, GIN_SHARE);
	is_initialized = !PageIsNew(BufferGetPage(buffer));
	if (is_initialized && links != NULL)
		*links = links_of(BufferGetPage(buffer), block);
	UnlockReleaseBuffer(buffer);
	return is_initialized;
}

static void
require_pages(Relation index, List *blocks, BufferAccessStrategy strategy)
{
	for (int i = 0; i < list_length(blocks); i++)
	{
		BlockNumber block = list_nth_oid(blocks, i);

		if (BlockNumberIsValid(block) && !read_gin_page(index, block, strategy, NULL))
			ereport(ERROR,
					(errcode(ERRCODE_INDEX_CORRUPTED),
					 errmsg("index \"%s\" contains unexpected zero page at block %u",
							RelationGetRelationName(index), block)));
	}
	list_free(blocks);
}

void
index_check_gin_start(Relation index)
{
	List	   *pending = NIL;

	if (index->rd_rel->relam != GIN_AM_OID)
		return;
	if (!read_gin_page(index, GIN_METAPAGE_BLKNO, NULL, &pending))
		pending = list_make1_oid(GIN_METAPAGE_BLKNO);
	require_pages(index, lappend_oid(pending, GIN_ROOT_BLKNO), NULL);
}

/* A crash can leave unused pages of zeros, so only those with a link to them count. */
void
index_check_gin_links(Relation index)
{
	BufferAccessStrategy strategy;
	BlockNumber n_blocks;

	if (index->rd_rel->relam != GIN_AM_OID)
		return;
	index_check_gin_start(index);
	strategy = GetAccessStrategy(BAS_BULKREAD);
	n_blocks = RelationGetNumberOfBlocks(index);
	for (BlockNumber block = 0; block < n_blocks; block++)
	{
		List	   *links = NIL;

		CHECK_FOR_INTERRUPTS();
		(void) read_gin_page(index, block, strategy, &links);
		require_pages(index, links, strategy);
	}
}

static void
set_option(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0,
							 false);
}

static void
plan_by_gin(bool by_gin)
{
	set_option("enable_bitmapscan", by_gin ? "on" : "off");
	set_option("enable_seqscan", by_gin ? "off" : "on");
}

static Datum
column_of(const SPITupleTable *rows, uint64 row, int column)
{
	bool		isnull;

	return SPI_getbinval(rows->vals[row], rows->tupdesc, column, &isnull);
}

/* Count the rows with each of some values, in the table and through the index. */
static void
check_gin_sample(Relation index, uint32 seed)
{
	Oid			oid = index->rd_index->indrelid;
	const char *table = quote_identifier(get_rel_name(oid));
	const char *column = quote_identifier(get_attname(oid, index->rd_index->indkey.values[0],
													  false));
	SPITupleTable *sample;
	SPIPlanPtr	lookup;

	SetUserIdAndSecContext(index->rd_rel->relowner,
						   SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION);
	set_option("search_path", "pg_catalog, pg_temp");
	set_option("jit", "off");
	set_option("enable_indexscan", "off");
	set_option("max_parallel_workers_per_gather", "0");
	set_option("plan_cache_mode", "force_generic_plan");
	set_option("gin_fuzzy_search_limit", "0");
	SPI_connect();
	plan_by_gin(false);
	if (SPI_execute(psprintf("SELECT %2$s, count(*) FROM ONLY store.%1$s WHERE %2$s IS NOT NULL"
							 " GROUP BY 1 ORDER BY jsonb_hash_extended(%2$s, %3$u) LIMIT %4$d",
							 table, column, seed, SAMPLE_SIZE), true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read table \"%s\"", table);
	sample = SPI_tuptable;

	plan_by_gin(true);
	lookup = SPI_prepare(psprintf("SELECT count(*) FROM ONLY store.%1$s"
								  " WHERE %2$s @> $1 AND %2$s = $1", table, column),
						 1, (Oid[]) {JSONBOID});
	for (uint64 i = 0; i < sample->numvals; i++)
	{
		if (SPI_execute_plan(lookup, (Datum[]) {column_of(sample, i, 1)}, NULL, true, 0) < 0)
			elog(ERROR, "could not read table \"%s\"", table);
		if (DatumGetInt64(column_of(SPI_tuptable, 0, 1)) != DatumGetInt64(column_of(sample, i, 2)))
			ereport(ERROR,
					(errcode(ERRCODE_INDEX_CORRUPTED),
					 errmsg("index \"%s\" lacks rows of its table",
							RelationGetRelationName(index))));
		SPI_freetuptable(SPI_tuptable);
	}
	SPI_finish();
}

void
index_check(Relation index, uint32 seed)
{
	if (index->rd_rel->relam == BTREE_AM_OID)
		check_btree(index);
	else if (index->rd_rel->relam == GIN_AM_OID)
	{
		index_check_gin_links(index);
		check_gin_sample(index, seed);
	}
}

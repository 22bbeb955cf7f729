/*-------------------------------------------------------------------------
 *
 * fuzz_backup.c
 *	  A backup snapshot, as it is checked before a restore.
 *
 * This reader refuses a file by an ERROR, so that is no finding here.  The checksum is
 * always zero, or the fuzzer could not produce a valid file.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "access/table.h"
#include "catalog/pg_type.h"
#include "common/cryptohash.h"
#include "common/sha2.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/backup_file.h"
#include "storage/fd.h"
#include "storage/table_writer.h"
#include "utils/memutils.h"
#include "utils/rel.h"

/* As many as the widest table has. */
#define N_COLUMNS 16

MemoryContext CurrentMemoryContext;
volatile sig_atomic_t InterruptPending;

static sigjmp_buf refused;
static FILE *input;
static Size n_hashed;

/* fuzz.mk has the reader call these two in place of errstart_cold() and palloc(). */
bool
refuse_file(int elevel, const char *domain)
{
	siglongjmp(refused, 1);
}

void *
allocate_or_refuse(Size size)
{
	REQUIRE(AllocSizeIsValid(size));
	if (size > PG_UINT16_MAX)
		siglongjmp(refused, 1);
	return palloc(size);
}

/* Every table has columns of all types in turn, and every other one is nullable. */
Relation
table_open_existing(Oid table, LOCKMODE lockmode)
{
	static const FormData_pg_attribute columns[] = {
		{.atttypid = TEXTOID, .attlen = -1}, {.atttypid = BYTEAOID, .attlen = -1},
		{.atttypid = INT8OID, .attlen = 8}, {.atttypid = UUIDOID, .attlen = UUID_LEN},
		{.atttypid = JSONBOID, .attlen = -1}
	};
	TupleDescData header = {.natts = N_COLUMNS};
	Relation	relation = palloc0(sizeof(RelationData));

	relation->rd_att = palloc0(TupleDescSize(&header));
	relation->rd_att->natts = N_COLUMNS;
	for (int i = 0; i < N_COLUMNS; i++)
	{
		*TupleDescAttr(relation->rd_att, i) = columns[i % lengthof(columns)];
		TupleDescAttr(relation->rd_att, i)->attnotnull = i % 2 == 1;
	}
	return relation;
}

Oid
table_oid(const char *name)
{
	return InvalidOid;
}

void
table_close(Relation relation, LOCKMODE lockmode)
{
}

FILE *
AllocateFile(const char *name, const char *mode)
{
	return input;
}

int
FreeFile(FILE *file)
{
	return 0;
}

MemoryContext
AllocSetContextCreateInternal(MemoryContext parent, const char *name, Size minContextSize,
							  Size initBlockSize, Size maxBlockSize)
{
	return NULL;
}

void
MemoryContextReset(MemoryContext context)
{
}

void
MemoryContextDelete(MemoryContext context)
{
}

bool
pg_verifymbstr(const char *mbstr, int len, bool noError)
{
	return pg_encoding_verifymbstr(PG_UTF8, mbstr, len) == len;
}

pg_cryptohash_ctx *
pg_cryptohash_create(pg_cryptohash_type type)
{
	return NULL;
}

int
pg_cryptohash_init(pg_cryptohash_ctx *ctx)
{
	n_hashed = 0;
	return 0;
}

int
pg_cryptohash_update(pg_cryptohash_ctx *ctx, const uint8 *data, size_t len)
{
	n_hashed += len;
	return 0;
}

int
pg_cryptohash_final(pg_cryptohash_ctx *ctx, uint8 *dest, size_t len)
{
	memset(dest, 0, len);
	return 0;
}

void
pg_cryptohash_free(pg_cryptohash_ctx *ctx)
{
}

const char *
pg_cryptohash_error(pg_cryptohash_ctx *ctx)
{
	return "";
}

void
fuzz_one(const char *data, Size length)
{
	input = fmemopen(unconstify(char *, data), length, "r");
	REQUIRE(input != NULL);
	if (sigsetjmp(refused, 0) == 0)
	{
		REQUIRE(backup_file_check("input") <= PG_INT64_MAX / 2);
		REQUIRE(n_hashed + PG_SHA256_DIGEST_LENGTH == length && n_hashed % 512 == 0);
	}
	REQUIRE(fclose(input) == 0);
}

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
#include "state/snapshot/backup_file.h"
#include "state/cluster_data.h"
#include "storage/fd.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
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

/* The column types of the tables, in capitals where null is refused. */
static const char *const shapes[][2] = {
	{"resources", "TTTtTJULLLjlj"}, {"keys", "BBLLLL"}, {"leases", "LLLT"}, {"cluster_data", "TBB"},
	{"events_all", "LTTTTtTJTLIlj"}, {"retained_events_all", "LTTTTtTJTLIlj"},
	{"key_events", "LIBOLblllltttttt"}, {"retained_key_events", "LIBOLblllltttttt"}
};

Relation
table_open_existing(Oid table, LOCKMODE lockmode)
{
	static const char letters[] = "tblujio";
	static const FormData_pg_attribute columns[] = {
		{.atttypid = TEXTOID, .attlen = -1}, {.atttypid = BYTEAOID, .attlen = -1},
		{.atttypid = INT8OID, .attlen = 8}, {.atttypid = UUIDOID, .attlen = UUID_LEN},
		{.atttypid = JSONBOID, .attlen = -1}, {.atttypid = INT4OID, .attlen = 4},
		{.atttypid = BOOLOID, .attlen = 1}
	};
	const char *shape = shapes[table][1];
	TupleDescData header = {.natts = N_COLUMNS};
	Relation	relation = palloc0(sizeof(RelationData));

	relation->rd_att = palloc0(TupleDescSize(&header));
	relation->rd_att->natts = N_COLUMNS;
	for (int i = 0; shape[i] != '\0'; i++)
	{
		*TupleDescAttr(relation->rd_att, i) = columns[strchr(letters, shape[i] | 0x20) - letters];
		TupleDescAttr(relation->rd_att, i)->attnotnull = shape[i] < 'a';
	}
	return relation;
}

Oid
table_oid(const char *name)
{
	Oid			table = 0;

	while (strcmp(shapes[table][0], name) != 0)
		table++;
	return table;
}

bool
cluster_data_is_history(const char *section)
{
	return section[0] == 'h';
}

char *
text_to_cstring(const text *value)
{
	Size		length = VARSIZE(value) - VARHDRSZ;

	return memcpy(palloc0(length + 1), VARDATA(value), length);
}

struct varlena *
pg_detoast_datum_packed(struct varlena *value)
{
	return value;
}

struct varlena *
pg_detoast_datum_copy(struct varlena *value)
{
	return memcpy(palloc(VARSIZE(value)), value, VARSIZE(value));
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
		REQUIRE(backup_file_check("input").revision <= PG_INT64_MAX / 2);
		REQUIRE(n_hashed + PG_SHA256_DIGEST_LENGTH == length && n_hashed % 512 == 0);
	}
	REQUIRE(fclose(input) == 0);
}

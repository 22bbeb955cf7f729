/*-------------------------------------------------------------------------
 *
 * backup_file.c
 *	  The snapshot file that backups are made of.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "storage/backup_file.h"

#include "access/table.h"
#include "catalog/pg_type.h"
#include "common/cryptohash.h"
#include "common/sha2.h"
#include "ipc/request.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/cluster_data.h"
#include "storage/fd.h"
#include "storage/key_identity.h"
#include "storage/table_writer.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define MAGIC			"STORESNP"
#define MAGIC_LENGTH	8
#define BACKUP_FORMAT	1
#define BLOCK_BYTES		512
#define CHUNK_BYTES		(256 * 1024)

/* Leaves room for revisions to continue after a restore. */
#define MAX_REVISION	(PG_INT64_MAX / 2)

enum
{
	BACKUP_RESOURCES,
	BACKUP_KEYS,
	BACKUP_LEASES,
	BACKUP_USER_DATA,
	N_TABLES
};

/* The first columns of these tables are in the file; the numbers are part of the format. */
static const struct
{
	const char *name;
	int			n_columns;
}			tables[N_TABLES] = {
	[BACKUP_RESOURCES] = {"resources", 13},
	[BACKUP_KEYS] = {"keys", 6},
	[BACKUP_LEASES] = {"leases", 4},
	[BACKUP_USER_DATA] = {"cluster_data", 3}
};

/* What the end of the file says about the rest. */
typedef struct Summary
{
	pg_cryptohash_ctx *hash;
	uint64		length;
	int64		counts[N_TABLES];
} Summary;

static void
check_hash(const Summary *summary, int result)
{
	if (result < 0)
		elog(ERROR, "could not compute checksum: %s", pg_cryptohash_error(summary->hash));
}

static void
summary_begin(Summary *summary)
{
	summary->hash = pg_cryptohash_create(PG_SHA256);
	check_hash(summary, pg_cryptohash_init(summary->hash));
}

static void
summary_add(Summary *summary, const void *data, Size length)
{
	check_hash(summary, pg_cryptohash_update(summary->hash, data, length));
	summary->length += length;
}

/* Append padding, counts and checksum. */
static void
summary_end(Summary *summary, StringInfo buf)
{
	int			start = buf->len;
	uint8		checksum[PG_SHA256_DIGEST_LENGTH];

	do
		pq_sendbyte(buf, 0);
	while ((summary->length + buf->len - start + sizeof(summary->counts)) % BLOCK_BYTES != 0);
	for (int i = 0; i < N_TABLES; i++)
		pq_sendint64(buf, summary->counts[i]);
	summary_add(summary, buf->data + start, buf->len - start);
	check_hash(summary, pg_cryptohash_final(summary->hash, checksum, sizeof(checksum)));
	appendBinaryStringInfo(buf, (char *) checksum, sizeof(checksum));
}

/* ------------------------------------------------------------------------
 * Writing
 * ------------------------------------------------------------------------
 */

struct BackupWriter
{
	uint64		revision;
	Summary		summary;
	int			table;			/* being read; N_TABLES at the end */
	TableReader readers[N_TABLES];
};

BackupWriter *
backup_writer_open(Snapshot snapshot, uint64 revision)
{
	BackupWriter *writer = palloc0(sizeof(BackupWriter));

	writer->revision = revision;
	summary_begin(&writer->summary);
	for (int i = 0; i < N_TABLES; i++)
		table_reader_open(&writer->readers[i], table_oid(tables[i].name), snapshot);
	return writer;
}

void
backup_writer_close(BackupWriter *writer)
{
	for (int i = 0; i < N_TABLES; i++)
		table_reader_close(&writer->readers[i]);
	pg_cryptohash_free(writer->summary.hash);
	pfree(writer);
}

/* Append a column.  The types' send functions would convert to the client's encoding. */
static void
write_column(StringInfo buf, Oid type, Datum value)
{
	uint64		number;
	Bytes		bytes;

	if (type == INT8OID || type == TIMESTAMPTZOID)
	{
		number = pg_hton64(DatumGetInt64(value));
		bytes = (Bytes) {(const char *) &number, sizeof(number)};
	}
	else if (type == UUIDOID)
		bytes = (Bytes) {DatumGetPointer(value), UUID_LEN};
	else if (type == JSONBOID)
		bytes = bytes_from_string(DatumGetCString(DirectFunctionCall1(jsonb_out, value)));
	else
		bytes = bytes_from_datum(value);
	pq_sendint32(buf, bytes.length);
	appendBinaryStringInfo(buf, bytes.data, (int) bytes.length);
}

static void
write_record(BackupWriter *writer, const TupleTableSlot *slot, StringInfo buf)
{
	if (writer->table == BACKUP_USER_DATA &&
		strncmp(TextDatumGetCString(slot->tts_values[CLUSTER_DATA_SECTION]),
				CLUSTER_DATA_USER_PREFIX, strlen(CLUSTER_DATA_USER_PREFIX)) != 0)
		return;
	writer->summary.counts[writer->table]++;
	pq_sendbyte(buf, writer->table + 1);
	for (int i = 0; i < tables[writer->table].n_columns; i++)
	{
		if (slot->tts_isnull[i])
			pq_sendint32(buf, -1);
		else
			write_column(buf, TupleDescAttr(slot->tts_tupleDescriptor, i)->atttypid,
						 slot->tts_values[i]);
	}
}

bool
backup_writer_next(BackupWriter *writer, StringInfo buf)
{
	int			start = buf->len;

	if (writer->table == N_TABLES)
		return false;
	if (writer->summary.length == 0)
	{
		appendBinaryStringInfo(buf, MAGIC, MAGIC_LENGTH);
		pq_sendint32(buf, BACKUP_FORMAT);
		pq_sendint64(buf, writer->revision);
		pq_sendint64(buf, GetCurrentTimestamp() - SetEpochTimestamp());
	}
	while (writer->table < N_TABLES && buf->len - start < CHUNK_BYTES)
	{
		TableReader *reader = &writer->readers[writer->table];
		MemoryContext caller = MemoryContextSwitchTo(GetMemoryChunkContext(writer));

		CHECK_FOR_INTERRUPTS();
		if (table_reader_next(reader, ForwardScanDirection))
		{
			MemoryContextSwitchTo(reader->row_context);
			write_record(writer, reader->slot, buf);
		}
		else
			writer->table++;
		MemoryContextSwitchTo(caller);
	}
	summary_add(&writer->summary, buf->data + start, buf->len - start);
	if (writer->table == N_TABLES)
		summary_end(&writer->summary, buf);
	return true;
}

/* ------------------------------------------------------------------------
 * Reading
 * ------------------------------------------------------------------------
 */

typedef struct BackupReader
{
	const char *path;
	FILE	   *file;
	Summary		summary;
} BackupReader;

static void
require(const BackupReader *reader, bool condition, const char *detail)
{
	if (ferror(reader->file))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read file \"%s\": %m", reader->path)));
	if (!condition)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("snapshot file \"%s\" is corrupt", reader->path),
				 errdetail_internal("%s", detail),
				 errhint("Nothing was changed. Use another snapshot.")));
}

static void
read_bytes(BackupReader *reader, void *data, Size length)
{
	require(reader, fread(data, 1, length, reader->file) == length, "The file is truncated.");
	summary_add(&reader->summary, data, length);
}

static uint64
read_number(BackupReader *reader, Size length)
{
	uint64		number = 0;

	read_bytes(reader, (char *) &number + sizeof(number) - length, length);
	return pg_ntoh64(number);
}

/* Check the header and return the revision. */
static uint64
read_header(BackupReader *reader)
{
	char		magic[MAGIC_LENGTH];
	uint32		format;
	uint64		revision;

	read_bytes(reader, magic, sizeof(magic));
	if (memcmp(magic, MAGIC, sizeof(magic)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("file \"%s\" is not a store snapshot", reader->path),
				 errhint("To load a snapshot of etcd, restore it into etcd and copy the keys from there.")));
	format = (uint32) read_number(reader, sizeof(uint32));
	if (format != BACKUP_FORMAT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("snapshot file \"%s\" has unsupported format %u", reader->path, format),
				 errhint("Restore it with the release that saved it, or a later one.")));
	revision = read_number(reader, sizeof(int64));
	require(reader, revision <= MAX_REVISION, "The revision is out of range.");
	(void) read_number(reader, sizeof(int64));
	return revision;
}

/* Read a column.  jsonb is returned as text. */
static Datum
read_column(BackupReader *reader, Form_pg_attribute column, bool *isnull)
{
	int32		length = (int32) read_number(reader, sizeof(int32));
	bytea	   *value;

	*isnull = (length == -1 && !column->attnotnull);
	if (*isnull)
		return (Datum) 0;
	require(reader, column->attlen > 0 ? length == column->attlen :
			length >= 0 && length < MaxAllocSize - VARHDRSZ, "A column has an invalid length.");
	if (column->attlen == sizeof(int64))
		return Int64GetDatum((int64) read_number(reader, sizeof(int64)));
	value = palloc(VARHDRSZ + length);
	SET_VARSIZE(value, VARHDRSZ + length);
	read_bytes(reader, VARDATA(value), length);
	if (column->atttypid == UUIDOID)
		return PointerGetDatum(VARDATA(value));
	require(reader, column->atttypid == BYTEAOID || pg_verifymbstr(VARDATA(value), length, true),
			"A column is not valid UTF-8.");
	return PointerGetDatum(value);
}

/* Read the columns of a record, and insert the row unless writer is NULL. */
static void
read_record(BackupReader *reader, int table, TupleDesc desc, TableWriter *writer)
{
	Datum	   *values = palloc0(desc->natts * sizeof(Datum));
	bool	   *isnull = palloc0(desc->natts * sizeof(bool));

	reader->summary.counts[table]++;
	for (int i = 0; i < tables[table].n_columns; i++)
	{
		values[i] = read_column(reader, TupleDescAttr(desc, i), &isnull[i]);
		if (writer != NULL && !isnull[i] && TupleDescAttr(desc, i)->atttypid == JSONBOID)
			values[i] = DirectFunctionCall1(jsonb_in,
											CStringGetDatum(TextDatumGetCString(values[i])));
	}
	if (writer == NULL)
		return;
	if (table == BACKUP_KEYS)
		key_identity_describe(values, isnull);
	table_writer_insert(writer, values, isnull);
}

/* Read the records of one table, and insert them unless request is NULL. */
static void
read_table(BackupReader *reader, int table, const RequestId *request)
{
	Oid			oid = table_oid(tables[table].name);
	Relation	relation = table_open_existing(oid, AccessShareLock);
	TableWriter *writer = request != NULL ? table_writer_open(oid, RowExclusiveLock) : NULL;
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "store backup row",
													  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(row_context);

	while (ungetc(getc(reader->file), reader->file) == table + 1)
	{
		CHECK_FOR_INTERRUPTS();
		(void) read_number(reader, 1);
		read_record(reader, table, RelationGetDescr(relation), writer);
		MemoryContextReset(row_context);
		if (request != NULL)
			request_note_progress(request);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(row_context);
	if (writer != NULL)
		table_writer_close(writer);
	table_close(relation, AccessShareLock);
}

static void
read_end(BackupReader *reader)
{
	StringInfoData expected;
	char	   *found;
	Size		length;

	initStringInfo(&expected);
	summary_end(&reader->summary, &expected);
	found = palloc(expected.len + 1);
	length = fread(found, 1, expected.len + 1, reader->file);
	require(reader, length >= expected.len, "The file is truncated.");
	require(reader, length == expected.len && memcmp(found, expected.data, length) == 0,
			"The checksum does not match.");
}

uint64
backup_file_load(const char *path, const RequestId *request)
{
	BackupReader reader = {path, AllocateFile(path, PG_BINARY_R)};
	uint64		revision;

	if (reader.file == NULL)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\" for reading: %m", path),
				 errhint("The file must be on the server and readable by its operating system user.")));
	summary_begin(&reader.summary);
	revision = read_header(&reader);
	for (int table = 0; table < N_TABLES; table++)
		read_table(&reader, table, request);
	read_end(&reader);
	pg_cryptohash_free(reader.summary.hash);
	FreeFile(reader.file);
	return revision;
}

uint64
backup_file_check(const char *path)
{
	return backup_file_load(path, NULL);
}

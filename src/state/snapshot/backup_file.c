/*-------------------------------------------------------------------------
 *
 * backup_file.c
 *	  The snapshot file that backups are made of.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/snapshot/backup_file.h"

#include "access/table.h"
#include "catalog/pg_type.h"
#include "common/cryptohash.h"
#include "base/release.h"
#include "common/sha2.h"
#include "executor/spi.h"
#include "ipc/request.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "protocol/cluster_id.h"
#include "state/access/access_store.h"
#include "state/access/auth_store.h"
#include "state/cluster_data.h"
#include "storage/fd.h"
#include "state/integrity/integrity.h"
#include "state/keys/key_identity.h"
#include "state/access/restricted_grants.h"
#include "state/history/retention_ledger.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define MAGIC			"STORESNP"
#define MAGIC_LENGTH	8
#define FORMAT_STATE	1
#define FORMAT_HISTORY	2
#define BLOCK_BYTES		512
#define CHUNK_BYTES		(256 * 1024)

#define UNIX_EPOCH_TIMESTAMP	((UNIX_EPOCH_JDATE - POSTGRES_EPOCH_JDATE) * USECS_PER_DAY)

/* Events that go into one segment before the next is considered. */
#define BATCH_ROWS		1000

/* The record that names the cluster. */
#define ORIGIN_SECTION	"snapshot"
#define ORIGIN_NAME		"cluster_id"

/* The tables, in the order of the file. */
enum
{
	BACKUP_RESOURCES,
	BACKUP_KEYS,
	BACKUP_LEASES,
	BACKUP_EVENTS,
	BACKUP_KEY_EVENTS,
	BACKUP_RETAINED_EVENTS,
	BACKUP_RETAINED_KEY_EVENTS,
	BACKUP_HISTORY_DATA,
	BACKUP_USER_DATA,
	N_TABLES
};

/* The first columns of these tables are in the file; the numbers are part of the format. */
static const struct
{
	int			number;
	int			format;			/* the first that has it */
	const char *name;
	int			n_columns;
	const char *segments;		/* the ring that has its rows, or NULL */
	int			ordinal_column; /* in that ring */
}			tables[N_TABLES] = {
	[BACKUP_RESOURCES] = {1, FORMAT_STATE, "resources", 13},
	[BACKUP_KEYS] = {2, FORMAT_STATE, "keys", 6},
	[BACKUP_LEASES] = {3, FORMAT_STATE, "leases", 4},
	[BACKUP_EVENTS] = {5, FORMAT_HISTORY, "events_all", 13, "events", EVENTS_ORDINAL},
	[BACKUP_KEY_EVENTS] = {6, FORMAT_HISTORY, "key_events", 16, "key_events", KEY_EVENTS_ORDINAL},
	[BACKUP_RETAINED_EVENTS] = {7, FORMAT_HISTORY, "retained_events_all", 13},
	[BACKUP_RETAINED_KEY_EVENTS] = {8, FORMAT_HISTORY, "retained_key_events", 16},
	[BACKUP_HISTORY_DATA] = {9, FORMAT_HISTORY, "cluster_data", 3},
	[BACKUP_USER_DATA] = {4, FORMAT_STATE, "cluster_data", 3}
};

StaticAssertDecl(EVENTS_COLUMNS == 13 && KEY_EVENTS_COLUMNS == 16, "the file has whole events");

/* The place of an event in its history. */
typedef struct EventPosition
{
	int64		revision;
	int32		ordinal;
} EventPosition;

static EventPosition
event_position(int table, const Datum *values)
{
	Assert(tables[table].segments != NULL);
	return (EventPosition) {
		DatumGetInt64(values[0]), DatumGetInt32(values[tables[table].ordinal_column])
	};
}

static bool
precedes(EventPosition a, EventPosition b)
{
	return a.revision < b.revision || (a.revision == b.revision && a.ordinal < b.ordinal);
}

/* Tell whether the values of a section are 64-bit integers in the server's byte order. */
static bool
has_words(const char *section)
{
	return strncmp(section, "history.", strlen("history.")) == 0 &&
		strcmp(section, LEDGER_SECTION) != 0;
}

static bool
is_in_backups(const char *section)
{
	return strncmp(section, CLUSTER_DATA_USER_PREFIX, strlen(CLUSTER_DATA_USER_PREFIX)) == 0 ||
		strcmp(section, ACCESS_ROLE_SECTION) == 0 || strcmp(section, ACCESS_REVOKED_SECTION) == 0;
}

/* Convert such a value to big-endian, or back. */
static Datum
swap_words(Datum value)
{
	bytea	   *copy = DatumGetByteaPCopy(value);

	for (Size at = VARHDRSZ; at + sizeof(uint64) <= VARSIZE(copy); at += sizeof(uint64))
	{
		uint64		word;

		memcpy(&word, (char *) copy + at, sizeof(word));
		word = pg_hton64(word);
		memcpy((char *) copy + at, &word, sizeof(word));
	}
	return PointerGetDatum(copy);
}

/* What the end of the file says about the rest. */
typedef struct Summary
{
	pg_cryptohash_ctx *hash;
	int			format;
	uint64		length;
	int64		counts[N_TABLES];
} Summary;

static bool
has_table(const Summary *summary, int table)
{
	return tables[table].format <= summary->format;
}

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
	Size		counts_length = 0;
	uint8		checksum[PG_SHA256_DIGEST_LENGTH];

	for (int i = 0; i < N_TABLES; i++)
		counts_length += has_table(summary, i) ? sizeof(int64) : 0;
	do
		pq_sendbyte(buf, 0);
	while ((summary->length + buf->len - start + counts_length) % BLOCK_BYTES != 0);
	for (int i = 0; i < N_TABLES; i++)
	{
		if (has_table(summary, i))
			pq_sendint64(buf, summary->counts[i]);
	}
	summary_add(summary, buf->data + start, buf->len - start);
	check_hash(summary, pg_cryptohash_final(summary->hash, checksum, sizeof(checksum)));
	appendBinaryStringInfo(buf, (char *) checksum, sizeof(checksum));
}

/* ------------------------------------------------------------------------
 * Writing
 * ------------------------------------------------------------------------
 */

/* A table, or one of its segments. */
typedef struct Source
{
	TableReader reader;
	bool		has_row;		/* in the reader's slot, and not written yet */
} Source;

struct BackupWriter
{
	BackupOrigin origin;
	Summary		summary;
	int			secrets;		/* BackupSecrets */
	List	   *restrictions;
	int			table;			/* being read; N_TABLES at the end */
	int			n_sources[N_TABLES];
	Source		sources[N_TABLES][HISTORY_SEGMENTS];
	MemoryContext row_context;
};

static pg_uuid_t
read_cluster_id(Snapshot snapshot)
{
	TableReader reader;
	pg_uuid_t	id;

	table_reader_open(&reader, table_oid("raft_state"), snapshot);
	if (!table_reader_next(&reader, ForwardScanDirection))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("table \"store.raft_state\" is empty"),
				 errhint("Save the snapshot on another member.")));
	id = *DatumGetUUIDP(reader.slot->tts_values[SPI_fnumber(RelationGetDescr(reader.table),
															"cluster_id") - 1]);
	table_reader_close(&reader);
	return id;
}

static void
advance(Source *source)
{
	source->has_row = table_reader_next(&source->reader, ForwardScanDirection);
}

static void
open_sources(BackupWriter *writer, int table, Snapshot snapshot)
{
	const char *segments = tables[table].segments;

	writer->n_sources[table] = segments != NULL ? HISTORY_SEGMENTS : 1;
	for (int i = 0; i < writer->n_sources[table]; i++)
	{
		Source	   *source = &writer->sources[table][i];

		/* Compacted events linger in the segments. */
		if (segments != NULL)
			table_reader_open_at(&source->reader, segment_oid(segments, i), snapshot,
								 writer->origin.history.start.floor + 1);
		else
			table_reader_open(&source->reader, table_oid(tables[table].name), snapshot);
		advance(source);
	}
}

BackupWriter *
backup_writer_open(Snapshot snapshot, bool with_history, int secrets, List *restrictions)
{
	BackupWriter *writer = palloc0(sizeof(BackupWriter));

	/* The file's checksum would vouch for whatever the tables hold, and a restore trusts it. */
	integrity_require(PART_STATE | (with_history ? PART_HISTORY : 0), snapshot,
					  "save a snapshot of", "Save it on another member.");
	writer->secrets = secrets;
	writer->restrictions = restrictions;
	writer->origin.revision = state_machine_position(snapshot).index;
	writer->origin.cluster_id = read_cluster_id(snapshot);
	if (with_history)
		writer->origin.history = history_jump_describe(snapshot);
	writer->summary.format = with_history ? FORMAT_HISTORY : FORMAT_STATE;
	writer->row_context = AllocSetContextCreate(CurrentMemoryContext, "store backup row",
												ALLOCSET_DEFAULT_SIZES);
	summary_begin(&writer->summary);
	for (int i = 0; i < N_TABLES; i++)
	{
		if (has_table(&writer->summary, i))
			open_sources(writer, i, snapshot);
	}
	return writer;
}

void
backup_writer_close(BackupWriter *writer)
{
	for (int table = 0; table < N_TABLES; table++)
	{
		for (int i = 0; i < writer->n_sources[table]; i++)
			table_reader_close(&writer->sources[table][i].reader);
	}
	pg_cryptohash_free(writer->summary.hash);
	MemoryContextDelete(writer->row_context);
	pfree(writer);
}

/* Return the source that has the next row of the current table, or NULL at its end. */
static Source *
next_source(BackupWriter *writer)
{
	int			table = writer->table;
	Source	   *next = NULL;

	for (int i = 0; i < writer->n_sources[table]; i++)
	{
		Source	   *source = &writer->sources[table][i];

		if (source->has_row &&
			(next == NULL || precedes(event_position(table, source->reader.slot->tts_values),
									  event_position(table, next->reader.slot->tts_values))))
			next = source;
	}
	return next;
}

static void
write_bytes(StringInfo buf, Bytes bytes)
{
	pq_sendint32(buf, bytes.length);
	appendBinaryStringInfo(buf, bytes.data, (int) bytes.length);
}

/* Append a column.  The types' send functions would convert to the client's encoding. */
static void
write_column(StringInfo buf, Form_pg_attribute column, Datum value)
{
	if (column->attbyval)
	{
		uint64		number = pg_hton64(DatumGetInt64(value));

		write_bytes(buf, (Bytes) {(char *) (&number + 1) - column->attlen, column->attlen});
	}
	else if (column->atttypid == UUIDOID)
		write_bytes(buf, (Bytes) {DatumGetPointer(value), UUID_LEN});
	else if (column->atttypid == JSONBOID)
		write_bytes(buf, bytes_from_string(DatumGetCString(DirectFunctionCall1(jsonb_out, value))));
	else
		write_bytes(buf, bytes_from_datum(value));
}

static void
begin_record(BackupWriter *writer, int table, StringInfo buf)
{
	writer->summary.counts[table]++;
	pq_sendbyte(buf, tables[table].number);
}

/* Return a record's value as the file is to have it. */
static Datum
record_value(const BackupWriter *writer, const char *section, const Datum *values)
{
	Bytes		value;
	RoleRecord *role;

	if (has_words(section))
		return swap_words(values[CLUSTER_DATA_VALUE]);
	value = bytes_from_datum(values[CLUSTER_DATA_VALUE]);
	if (strcmp(section, AUTH_USER_SECTION) == 0 && !(writer->secrets & SECRETS_OF_ETCD_USERS))
		return bytes_to_datum(auth_user_without_password(value));
	if (strcmp(section, ACCESS_ROLE_SECTION) != 0 ||
		((writer->secrets & SECRETS_OF_ROLES) && writer->restrictions == NIL))
		return values[CLUSTER_DATA_VALUE];
	role = role_record_decode(bytes_from_datum(values[CLUSTER_DATA_NAME]), value);
	if (role == NULL)
		return bytes_to_datum(bytes_from_string(""));
	if (!(writer->secrets & SECRETS_OF_ROLES))
		role->verifier = NULL;
	role->grants = unrestricted_grants(role, writer->restrictions);
	return bytes_to_datum(role_record_encode(role));
}

static void
write_record(BackupWriter *writer, const TupleTableSlot *slot, StringInfo buf)
{
	const char *section = writer->table < BACKUP_HISTORY_DATA ? "" :
		TextDatumGetCString(slot->tts_values[CLUSTER_DATA_SECTION]);

	if (writer->table == BACKUP_USER_DATA && !is_in_backups(section))
		return;
	if (writer->table == BACKUP_HISTORY_DATA && !cluster_data_is_history(section))
		return;
	begin_record(writer, writer->table, buf);
	for (int i = 0; i < tables[writer->table].n_columns; i++)
	{
		Datum		value = slot->tts_values[i];

		if (slot->tts_isnull[i])
			pq_sendint32(buf, -1);
		else
			write_column(buf, TupleDescAttr(slot->tts_tupleDescriptor, i),
						 i == CLUSTER_DATA_VALUE && writer->table >= BACKUP_HISTORY_DATA ?
						 record_value(writer, section, slot->tts_values) : value);
	}
}

static void
write_header(const BackupWriter *writer, StringInfo buf)
{
	appendBinaryStringInfo(buf, MAGIC, MAGIC_LENGTH);
	pq_sendint32(buf, writer->summary.format);
	pq_sendint64(buf, writer->origin.revision);
	pq_sendint64(buf, GetCurrentTimestamp() - UNIX_EPOCH_TIMESTAMP);
	if (writer->summary.format == FORMAT_HISTORY)
	{
		pq_sendint64(buf, writer->origin.history.start.floor);
		pq_sendint64(buf, writer->origin.history.start.at);
	}
}

static void
write_origin(BackupWriter *writer, StringInfo buf)
{
	begin_record(writer, BACKUP_USER_DATA, buf);
	write_bytes(buf, bytes_from_string(ORIGIN_SECTION));
	write_bytes(buf, bytes_from_string(ORIGIN_NAME));
	write_bytes(buf, bytes_from_string(cluster_id_text(&writer->origin.cluster_id)));
}

bool
backup_writer_next(BackupWriter *writer, StringInfo buf)
{
	int			start = buf->len;

	if (writer->table == N_TABLES)
		return false;
	if (writer->summary.length == 0)
		write_header(writer, buf);
	while (writer->table < N_TABLES && buf->len - start < CHUNK_BYTES)
	{
		Source	   *source = next_source(writer);
		MemoryContext caller;

		CHECK_FOR_INTERRUPTS();
		if (source == NULL)
		{
			writer->table++;
			continue;
		}
		caller = MemoryContextSwitchTo(writer->row_context);
		write_record(writer, source->reader.slot, buf);
		MemoryContextSwitchTo(GetMemoryChunkContext(writer));
		MemoryContextReset(writer->row_context);
		advance(source);
		MemoryContextSwitchTo(caller);
	}
	if (writer->table == N_TABLES)
		write_origin(writer, buf);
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
	BackupOrigin origin;
	EventPosition last_event;	/* of the current table */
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

static void
read_header(BackupReader *reader)
{
	char		magic[MAGIC_LENGTH];
	uint32		format;
	BackupOrigin *origin = &reader->origin;

	read_bytes(reader, magic, sizeof(magic));
	if (memcmp(magic, MAGIC, sizeof(magic)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("file \"%s\" is not a store snapshot", reader->path),
				 errhint("To restore a snapshot of etcd, use \"storectl snapshot restore\".")));
	format = (uint32) read_number(reader, sizeof(uint32));
	if (format != FORMAT_STATE && format != FORMAT_HISTORY)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("snapshot file \"%s\" has unsupported format %u", reader->path, format),
				 errhint("Restore it with the release that saved it, or a later one.")));
	reader->summary.format = (int) format;
	origin->revision = read_number(reader, sizeof(int64));
	require(reader, origin->revision <= MAX_BASE_REVISION, "The revision is out of range.");
	origin->at = (TimestampTz) (read_number(reader, sizeof(int64)) & PG_INT64_MAX) +
		UNIX_EPOCH_TIMESTAMP;
	if (format == FORMAT_STATE)
		return;
	origin->history.last = origin->revision;
	origin->history.start.floor = read_number(reader, sizeof(int64));
	origin->history.start.at = (TimestampTz) read_number(reader, sizeof(int64));
	require(reader, origin->revision != 0 && origin->history.start.floor <= origin->revision &&
			IS_VALID_TIMESTAMP(origin->history.start.at),
			"The start of the history is out of range.");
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
	if (column->attlen == sizeof(int32))
		return Int32GetDatum((int32) read_number(reader, sizeof(int32)));
	if (column->attlen == sizeof(bool))
		return BoolGetDatum(read_number(reader, sizeof(bool)) != 0);
	value = palloc(VARHDRSZ + length);
	SET_VARSIZE(value, VARHDRSZ + length);
	read_bytes(reader, VARDATA(value), length);
	if (column->atttypid == UUIDOID)
		return PointerGetDatum(VARDATA(value));
	require(reader, column->atttypid == BYTEAOID || pg_verifymbstr(VARDATA(value), length, true),
			"A column is not valid UTF-8.");
	return PointerGetDatum(value);
}

/* Unlike uuid_in(), this raises no error of its own for a corrupt file. */
static bool
parse_uuid(Bytes text, pg_uuid_t *uuid)
{
	static const char digits[] = "0123456789abcdef";
	static const char shape[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
	int			n_digits = 0;

	if (text.length != strlen(shape))
		return false;
	for (int i = 0; shape[i] != '\0'; i++)
	{
		const char *digit = memchr(digits, text.data[i], sizeof(digits) - 1);

		if (shape[i] == '-' ? text.data[i] != '-' : digit == NULL)
			return false;
		if (digit != NULL)
		{
			uuid->data[n_digits / 2] = uuid->data[n_digits / 2] << 4 | (digit - digits);
			n_digits++;
		}
	}
	return true;
}

/* The segments rely on the order of their events, and the floor separates them from the rest. */
static void
check_event(BackupReader *reader, int table, const Datum *values)
{
	const KeptHistory *history = &reader->origin.history;
	uint64		revision = (uint64) DatumGetInt64(values[0]);
	bool		is_recent = tables[table].segments != NULL;

	require(reader, revision <= history->last && (revision > history->start.floor) == is_recent,
			"The revision of an event is out of range.");
	if (!is_recent)
		return;
	require(reader, precedes(reader->last_event, event_position(table, values)),
			"The events are not in order.");
	reader->last_event = event_position(table, values);
}

/* Check a record of store.cluster_data, and tell whether it is to be inserted. */
static bool
check_cluster_data(BackupReader *reader, int table, Datum *values)
{
	const char *section = TextDatumGetCString(values[CLUSTER_DATA_SECTION]);
	Bytes		value = bytes_from_datum(values[CLUSTER_DATA_VALUE]);

	if (table == BACKUP_HISTORY_DATA)
	{
		require(reader, cluster_data_is_history(section), "A record is not part of the history.");
		if (has_words(section))
			values[CLUSTER_DATA_VALUE] = swap_words(values[CLUSTER_DATA_VALUE]);
		return true;
	}
	if (strcmp(section, ORIGIN_SECTION) != 0)
	{
		/* Of an empty store, only access records remain.  They are newer than the file's. */
		return is_in_backups(section) &&
			!cluster_data_get(SnapshotSelf, section, bytes_from_datum(values[CLUSTER_DATA_NAME]),
							  &value);
	}
	require(reader, !reader->origin.has_cluster_id && parse_uuid(value, &reader->origin.cluster_id),
			"The cluster ID is invalid.");
	reader->origin.has_cluster_id = true;
	return false;
}

/* Read the columns of a record, and tell whether it is a row of the table. */
static bool
read_record(BackupReader *reader, int table, TupleDesc desc, Datum *values, bool *isnull)
{
	reader->summary.counts[table]++;
	(void) read_number(reader, 1);
	for (int i = 0; i < tables[table].n_columns; i++)
		values[i] = read_column(reader, TupleDescAttr(desc, i), &isnull[i]);
	if (table >= BACKUP_HISTORY_DATA)
		return check_cluster_data(reader, table, values);
	if (table >= BACKUP_EVENTS)
		check_event(reader, table, values);
	return true;
}

/* Insert a row with a writer, or else into the segments of the history. */
static void
insert_row(int table, TupleDesc desc, Datum *values, bool *isnull, TableWriter *writer)
{
	for (int i = 0; i < tables[table].n_columns; i++)
	{
		if (!isnull[i] && TupleDescAttr(desc, i)->atttypid == JSONBOID)
			values[i] = DirectFunctionCall1(jsonb_in,
											CStringGetDatum(TextDatumGetCString(values[i])));
	}
	if (table == BACKUP_KEYS)
		key_identity_describe(values, isnull);
	if (writer != NULL)
		table_writer_insert(writer, values, isnull);
	else
		history_add(table == BACKUP_EVENTS ? HISTORY_OF_RESOURCES : HISTORY_OF_KEYS,
					values, isnull);
}

/* Read the records of one table, and insert them unless request is NULL. */
static void
read_table(BackupReader *reader, int table, const RequestId *request)
{
	Oid			oid = table_oid(tables[table].name);
	Relation	relation = table_open_existing(oid, AccessShareLock);
	TupleDesc	desc = RelationGetDescr(relation);
	bool		fills_segments = request != NULL && tables[table].segments != NULL;
	TableWriter *writer = request != NULL && !fills_segments ?
		table_writer_open(oid, RowExclusiveLock) : NULL;
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "store backup row",
													  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(row_context);

	reader->last_event = (EventPosition) {0};
	while (ungetc(getc(reader->file), reader->file) == tables[table].number)
	{
		Datum	   *values = palloc0(desc->natts * sizeof(Datum));
		bool	   *isnull = palloc0(desc->natts * sizeof(bool));

		CHECK_FOR_INTERRUPTS();
		if (read_record(reader, table, desc, values, isnull) && request != NULL)
			insert_row(table, desc, values, isnull, writer);
		if (fills_segments && reader->summary.counts[table] % BATCH_ROWS == 0)
			history_end();
		MemoryContextReset(row_context);
		if (request != NULL)
			request_note_progress(request);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(row_context);
	if (writer != NULL)
		table_writer_close(writer);
	if (fills_segments)
		history_end();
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

BackupOrigin
backup_file_load(const char *path, const RequestId *request)
{
	BackupReader reader = {path, AllocateFile(path, PG_BINARY_R)};

	if (reader.file == NULL)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\" for reading: %m", path),
				 errhint("The file must be on the server and readable by its operating system user.")));
	summary_begin(&reader.summary);
	read_header(&reader);
	if (request != NULL && has_table(&reader.summary, BACKUP_EVENTS))
		history_open();
	for (int table = 0; table < N_TABLES; table++)
	{
		if (has_table(&reader.summary, table))
			read_table(&reader, table, request);
	}
	read_end(&reader);
	pg_cryptohash_free(reader.summary.hash);
	FreeFile(reader.file);
	return reader.origin;
}

BackupOrigin
backup_file_check(const char *path)
{
	return backup_file_load(path, NULL);
}

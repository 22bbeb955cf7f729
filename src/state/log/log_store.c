/*-------------------------------------------------------------------------
 *
 * log_store.c
 *	  The entries of the Raft log.
 *
 * The raft worker is the only writer, so what it once read of the segments
 * stays true until it changes it: which entries each one holds, how large its
 * files are, and where the membership entries are.  That is all that is kept
 * in memory here, for it is all that appending, truncating and compacting need
 * in order not to read the log again.
 *
 * What a crash may leave behind is what a transaction may leave behind, that
 * is: nothing by halves.  log_store_open() checks nevertheless that the entries
 * of all segments, put in order, follow one another and the base without a gap
 * and with terms that never decrease.  A log that does not is worse than none:
 * this member would vote and acknowledge on the strength of it.
 *
 * Every function that writes ends its command, so that the next one sees, and
 * may change, what it wrote.
 *
 * A reader asks a segment for entry N and gets it, and what follows, by the
 * primary key; or the segment does not have it, and the next is asked.  It
 * remembers only which segment answered last.  So nothing it knows can be
 * outdated by what the raft worker does meanwhile, and all it relies on is its
 * snapshot:
 *
 * - Entries appended, or replaced after a conflict, by transactions that the
 *	 snapshot does not see, do not exist for it.
 * - TRUNCATE empties a segment under every snapshot, but only of entries that
 *	 all have done with.  What the segment is filled with afterwards is
 *	 newer than the snapshot, so it looks empty, and the next one is asked.
 *
 * A reader that is ahead sees what the raft worker is writing, too.  It has to
 * find out whether that stays, and has the index to which it may rely on it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "ipc/damage.h"
#include "state/log/log_store.h"

#include "access/detoast.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "base/compat.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* Columns of store.raft_log_n, from 0. */
enum
{
	LOG_INDEX,
	LOG_TERM,
	LOG_KIND,
	LOG_DATA,
	LOG_COLUMNS
};

struct RaftLogReader
{
	Oid			segments[RAFT_LOG_SEGMENTS];	/* looked up when first needed */
	int			segment;		/* which answered last */
	bool		ahead;			/* reads what is not committed yet */
};

/* What a row takes on its page beside its data, about. */
#define ROW_OVERHEAD	64

static struct
{
	bool		is_open;
	SegmentRing ring;
	uint64		base_index;
	uint64		last_index;		/* base_index <= last_index */

	/* indexes of the membership entries in the log, ascending */
	uint64	   *memberships;
	uint32		n_memberships;
	uint32		max_memberships;
} raft_log;

static void
check_open(void)
{
	if (!raft_log.is_open)
		elog(ERROR, "the Raft log is not open");
}

void
log_store_close(void)
{
	if (raft_log.memberships != NULL)
		pfree(raft_log.memberships);
	memset(&raft_log, 0, sizeof(raft_log));
}

static void
remember_membership(uint64 index)
{
	if (raft_log.n_memberships == raft_log.max_memberships)
	{
		uint32		n = Max(16, raft_log.max_memberships * 2);

		/* For the life of the process, or until log_store_close(). */
		if (raft_log.memberships == NULL)
			raft_log.memberships = MemoryContextAlloc(TopMemoryContext,
													  n * sizeof(uint64));
		else
			raft_log.memberships = repalloc(raft_log.memberships,
											n * sizeof(uint64));
		raft_log.max_memberships = n;
	}
	raft_log.memberships[raft_log.n_memberships++] = index;
}

/* Return the newest membership entry at or before index; 0: it is at the base. */
static uint64
membership_at(uint64 index)
{
	for (uint32 i = raft_log.n_memberships; i > 0; i--)
		if (raft_log.memberships[i - 1] <= index)
			return raft_log.memberships[i - 1];
	return 0;
}

bool
log_store_is_crowded(void)
{
	check_open();
	return !segment_ring_has_clean(&raft_log.ring);
}

/* Reading */

/*
 * Read the next entry of a segment, all of it but its payload: *data is that as
 * it is stored.  False if there is none.
 */
static bool
next_entry(TableReader *reader, LogEntry *entry, Datum *data)
{
	Datum	   *values;

	if (!table_reader_next(reader, ForwardScanDirection))
		return false;
	values = reader->slot->tts_values;
	entry->index = DatumGetInt64(values[LOG_INDEX]);
	entry->term = DatumGetInt64(values[LOG_TERM]);
	entry->kind = (EntryKind) DatumGetInt16(values[LOG_KIND]);
	*data = values[LOG_DATA];
	entry->length = toast_raw_datum_size(*data) - VARHDRSZ;
	entry->data = NULL;
	return true;
}

/* Fetch the payload of a stored entry into the current memory context. */
static void
fetch_payload(LogEntry *entry, Datum data)
{
	struct varlena *stored = (struct varlena *) DatumGetPointer(data);
	struct varlena *plain = stored;
	char	   *copy;

	if (VARATT_IS_EXTERNAL(stored) || VARATT_IS_COMPRESSED(stored))
		plain = detoast_attr(stored);
	copy = palloc(entry->length);
	memcpy(copy, VARDATA_ANY(plain), entry->length);
	entry->data = copy;
	if (plain != stored)
		pfree(plain);
}

RaftLogReader *
log_store_reader_create(bool ahead)
{
	RaftLogReader *reader = palloc0(sizeof(RaftLogReader));

	reader->ahead = ahead;
	return reader;
}

/* Report damage, which stays, to the raft worker, or as it, before the process ends. */
static void
note_damage(void *arg)
{
	if (geterrcode() == ERRCODE_DATA_CORRUPTED || geterrcode() == ERRCODE_INDEX_CORRUPTED)
		damage_report(DAMAGE_LOG, "an entry cannot be read");
}

void
log_store_report_missing(uint64 index)
{
	char	   *evidence = psprintf("entry " UINT64_FORMAT " of the Raft log is missing", index);

	damage_report(DAMAGE_LOG, evidence);
	damage_raise(evidence);
}

uint32
log_store_read(RaftLogReader *reader, uint64 from, uint64 to,
			  uint32 max_entries, Size max_bytes, LogEntry *entries)
{
	ErrorContextCallback watcher = {error_context_stack, note_damage, NULL};
	uint32		n = 0;
	Size		n_bytes = 0;
	bool		full = max_entries == 0 || from > to;
	int			n_untried = RAFT_LOG_SEGMENTS;
	SnapshotData dirty;
	Snapshot	snapshot = reader->ahead ? &dirty : GetActiveSnapshot();

	InitDirtySnapshot(dirty);
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
	{
		if (!OidIsValid(reader->segments[i]))
			reader->segments[i] = segment_oid("raft_log", i);
	}

	error_context_stack = &watcher;
	while (!full && n_untried > 0)
	{
		TableReader rows;
		Datum		data;
		uint32		n_before = n;

		table_reader_open_at(&rows, reader->segments[reader->segment], snapshot, from + n);
		while (!full && next_entry(&rows, &entries[n], &data) && entries[n].index == from + n)
		{
			n_bytes += entries[n].length;
			full = n > 0 && n_bytes > max_bytes;
			if (full)
				break;
			fetch_payload(&entries[n], data);
			n++;
			full = n == max_entries || from + n > to;
		}
		table_reader_close(&rows);
		if (full)
			break;

		/* The rest, if there is more, is in any of the others. */
		n_untried = n > n_before ? RAFT_LOG_SEGMENTS - 1 : n_untried - 1;
		reader->segment = (reader->segment + 1) % RAFT_LOG_SEGMENTS;
	}
	error_context_stack = watcher.previous;
	return n;
}

/* Opening */

static void
report_damage(uint64 previous, uint64 previous_term, const LogEntry *entry)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("entry " UINT64_FORMAT " of term " UINT64_FORMAT
					" of the Raft log is followed by entry " UINT64_FORMAT " of term " UINT64_FORMAT,
					previous, previous_term, entry->index, entry->term)));
}

static void
note_term(RaftLogContents *contents, uint32 *max_runs, const LogEntry *entry)
{
	struct raft_run *run;

	if (contents->n_runs > 0 &&
		contents->runs[contents->n_runs - 1].term == entry->term)
		return;
	if (contents->n_runs == *max_runs)
	{
		*max_runs *= 2;
		contents->runs = repalloc(contents->runs, *max_runs * sizeof(struct raft_run));
	}
	run = &contents->runs[contents->n_runs++];
	run->first = entry->index;
	run->term = entry->term;
}

static void
note_membership(RaftLogContents *contents, LogEntry *entry, Datum data)
{
	contents->previous_membership = contents->membership;
	contents->previous_membership_index = contents->membership_index;

	fetch_payload(entry, data);
	log_store_decode_membership(entry, &contents->membership);
	contents->membership_index = entry->index;
	remember_membership(entry->index);
}

/* Read a segment through; its entries must follow contents->last_index. */
static void
read_structure(Segment *segment, RaftLogContents *contents, uint32 *max_runs)
{
	TableReader reader;
	LogEntry	entry;
	Datum		data;
	uint64		previous = contents->last_index;
	uint64		previous_term = contents->state.base_term;

	if (contents->n_runs > 0)
		previous_term = contents->runs[contents->n_runs - 1].term;

	table_reader_open_at(&reader, segment->table, NULL, 0);
	while (next_entry(&reader, &entry, &data))
	{
		if (entry.index != previous + 1 || entry.term < previous_term)
			report_damage(previous, previous_term, &entry);
		note_term(contents, max_runs, &entry);
		if (entry.kind == ENTRY_MEMBERSHIP)
			note_membership(contents, &entry, data);
		previous = entry.index;
		previous_term = entry.term;
	}
	table_reader_close(&reader);

	segment->first = contents->last_index + 1;
	segment->last = previous;
	contents->last_index = previous;
}

void
log_store_open(RaftLogContents *contents)
{
	uint32		max_runs = 16;
	SegmentRing unread;
	Segment    *next;

	log_store_close();
	memset(contents, 0, sizeof(*contents));
	log_store_read_state(&contents->state);
	contents->last_index = contents->state.base_index;
	contents->runs = palloc(max_runs * sizeof(struct raft_run));
	contents->membership = contents->state.base_membership;
	contents->previous_membership = contents->state.base_membership;

	segment_ring_open(&raft_log.ring, "raft_log", RAFT_LOG_SEGMENTS);
	unread = raft_log.ring;
	while ((next = segment_ring_after(&unread, 0)) != NULL)
	{
		next->first = 0;
		read_structure(&raft_log.ring.segments[next - unread.segments], contents, &max_runs);
	}

	raft_log.base_index = contents->state.base_index;
	raft_log.last_index = contents->last_index;
	raft_log.is_open = true;
}

/* Appending */

static Segment *
current_segment(void)
{
	return &raft_log.ring.segments[raft_log.ring.current];
}

/* Tell whether the current segment is so many times as large as it should be. */
static bool
is_full(int times)
{
	return current_segment()->n_bytes >= (Size) store_log_segment_size * 1024 * times;
}

static void
note_appended(const LogEntry *entry)
{
	Segment    *segment = current_segment();

	if (segment->first == 0)
		segment->first = entry->index;
	segment->last = entry->index;
	segment->n_bytes += entry->length + ROW_OVERHEAD;
	raft_log.last_index = entry->index;
	if (entry->kind == ENTRY_MEMBERSHIP)
		remember_membership(entry->index);
}

/* Append an entry.  buffer: room for the largest payload and its header. */
static void
append_entry(TableWriter *writer, const LogEntry *entry, bytea *buffer)
{
	Datum		values[LOG_COLUMNS];
	bool		isnull[LOG_COLUMNS] = {false};

	SET_VARSIZE(buffer, VARHDRSZ + entry->length);
	if (entry->length > 0)		/* an empty entry has no data */
		memcpy(VARDATA(buffer), entry->data, entry->length);
	values[LOG_INDEX] = Int64GetDatum((int64) entry->index);
	values[LOG_TERM] = Int64GetDatum((int64) entry->term);
	values[LOG_KIND] = Int16GetDatum((int16) entry->kind);
	values[LOG_DATA] = PointerGetDatum(buffer);
	table_writer_insert(writer, values, isnull);
}

void
log_store_append(const LogEntry *entries, uint32 n_entries)
{
	TableWriter *writer = NULL;
	bytea	   *buffer;
	uint32		max_length = 0;

	check_open();
	for (uint32 i = 0; i < n_entries; i++)
	{
		if (entries[i].index != raft_log.last_index + 1 + i)
			elog(ERROR, "cannot append entry " UINT64_FORMAT " to a Raft log that ends at "
				 UINT64_FORMAT, entries[i].index, raft_log.last_index + i);
		max_length = Max(max_length, entries[i].length);
	}
	buffer = palloc(VARHDRSZ + max_length);

	for (uint32 i = 0; i < n_entries; i++)
	{
		if (is_full(1) && segment_ring_move_on(&raft_log.ring) && writer != NULL)
		{
			table_writer_close(writer);
			writer = NULL;
		}
		if (writer == NULL)
			writer = table_writer_open_segment(current_segment()->table);
		append_entry(writer, &entries[i], buffer);
		note_appended(&entries[i]);
	}

	if (writer != NULL)
		table_writer_close(writer);
	pfree(buffer);
	CommandCounterIncrement();
}

/* Truncating */

static void
delete_entries(Segment *segment, uint64 from)
{
	TableWriter *writer = table_writer_open(segment->table, RowExclusiveLock);
	TableReader reader;
	LogEntry	entry;
	Datum		data;

	table_reader_open_at(&reader, segment->table, NULL, from);
	while (next_entry(&reader, &entry, &data))
		table_writer_delete(writer, &reader.slot->tts_tid);
	table_reader_close(&reader);
	table_writer_close(writer);
}

void
log_store_truncate(uint64 from)
{
	check_open();
	if (from <= raft_log.base_index)
		elog(ERROR, "cannot truncate a Raft log that begins after entry " UINT64_FORMAT
			 " from entry " UINT64_FORMAT " on", raft_log.base_index, from);
	if (from > raft_log.last_index)
		return;

	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
	{
		Segment    *segment = &raft_log.ring.segments[i];

		if (segment->last < from)
			continue;
		delete_entries(segment, from);
		segment->last = from - 1;
		if (segment->first >= from)
			segment->first = segment->last = 0;
	}
	while (raft_log.n_memberships > 0 &&
		   raft_log.memberships[raft_log.n_memberships - 1] >= from)
		raft_log.n_memberships--;
	raft_log.last_index = from - 1;
	segment_ring_choose(&raft_log.ring);
	CommandCounterIncrement();
}

/* Compacting */

/* Return the oldest segment that has entries; NULL if there is none. */
static Segment *
oldest_segment(void)
{
	return segment_ring_after(&raft_log.ring, raft_log.base_index);
}

/* Empty segments without entries, but with what a truncation left in their files. */
static void
clean_empty_segments(void)
{
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
	{
		Segment    *segment = &raft_log.ring.segments[i];

		if (segment != current_segment() && segment->first == 0 &&
			segment->n_bytes > 0 && segment_lock(segment))
			segment_empty(&raft_log.ring, segment);
	}
}

static void
read_one(uint64 index, LogEntry *entry)
{
	RaftLogReader *reader = log_store_reader_create(false);
	uint32		n;

	PushActiveSnapshot(GetLatestSnapshot());
	n = log_store_read(reader, index, index, 1, MaxAllocSize, entry);
	PopActiveSnapshot();
	pfree(reader);
	if (n != 1)
		log_store_report_missing(index);
}

/* Make base_index, which is still in the log, its base. */
static void
move_base(uint64 base_index, uint64 base_term)
{
	uint64		membership_index = membership_at(base_index);
	uint32		n_gone = 0;
	LogEntry	membership;

	if (membership_index != 0)
		read_one(membership_index, &membership);
	log_store_save_base(base_index, base_term,
					   membership_index != 0 ? &membership : NULL);

	while (n_gone < raft_log.n_memberships &&
		   raft_log.memberships[n_gone] <= base_index)
		n_gone++;
	raft_log.n_memberships -= n_gone;
	if (n_gone > 0)
		memmove(raft_log.memberships, raft_log.memberships + n_gone,
				raft_log.n_memberships * sizeof(uint64));
	raft_log.base_index = base_index;
}

uint64
log_store_compact(uint64 up_to, uint64 *base_term)
{
	Segment    *emptied[RAFT_LOG_SEGMENTS];
	int			n_emptied = 0;
	uint64		base_index = raft_log.base_index;
	LogEntry	base;
	Segment    *segment;

	check_open();
	clean_empty_segments();
	while ((segment = segment_ring_after(&raft_log.ring, base_index)) != NULL &&
		   segment != current_segment() && segment->last <= up_to && segment_lock(segment))
	{
		emptied[n_emptied++] = segment;
		base_index = segment->last;
	}
	if (n_emptied == 0)
		return 0;

	read_one(base_index, &base);
	move_base(base_index, base.term);
	for (int i = 0; i < n_emptied; i++)
		segment_empty(&raft_log.ring, emptied[i]);
	CommandCounterIncrement();

	*base_term = base.term;
	return base_index;
}

uint64
log_store_seal(uint64 index)
{
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
	{
		const Segment *segment = &raft_log.ring.segments[i];

		if (segment->first == 0 || index < segment->first || index > segment->last)
			continue;
		if (segment == current_segment())
			(void) segment_ring_move_on(&raft_log.ring);
		return segment->last;
	}
	return 0;
}

Oid
log_store_oldest(void)
{
	return (oldest_segment() ? oldest_segment() : current_segment())->table;
}

uint64
log_store_overflow(int times)
{
	check_open();
	return is_full(times) && log_store_is_crowded() && oldest_segment() != NULL ?
		oldest_segment()->last : 0;
}

/* Empty all segments, row by row where a reader is in the way of TRUNCATE. */
static void
empty_all_segments(void)
{
	log_store_close();
	segment_ring_locate(&raft_log.ring, "raft_log", RAFT_LOG_SEGMENTS);
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
	{
		Segment    *segment = &raft_log.ring.segments[i];

		if (segment->n_bytes > 0 && segment_lock(segment))
			segment_empty(&raft_log.ring, segment);
		else if (segment->n_bytes > 0)
			delete_entries(segment, 0);
	}
	CommandCounterIncrement();
}

void
log_store_replace(uint64 base_index, uint64 base_term,
				  const char *membership, uint32 length)
{
	LogEntry	entry = {.data = membership, .length = length};

	empty_all_segments();
	log_store_save_base(base_index, base_term, &entry);
	log_store_close();
}

void
log_store_reset(const RaftState *state)
{
	log_store_close();
	for (int i = 0; i < RAFT_LOG_SEGMENTS; i++)
		table_truncate(psprintf("raft_log_%d", i));
	table_truncate("raft_state");
	log_store_write_state(state);
}

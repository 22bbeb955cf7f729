/*-------------------------------------------------------------------------
 *
 * key_tombstones.c
 *	  A bounded summary of the key deletions that have left the history.
 *
 * The summary is a sorted list of disjoint key spans, each with its newest deletion.  When
 * the list is full, the neighbors with the longest common prefixes are merged, so that a
 * directory with many deletions becomes one span and leaves other directories unaffected.
 *
 * All members must compute the same bytes: the constants and the choice of spans to merge
 * are part of the rules.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_tombstones.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "protocol/etcd_response.h"
#include "state/cluster_data.h"
#include "state/history/event_history.h"
#include "utils/snapmgr.h"

#define MAX_SPANS		512
#define MERGED_AT_ONCE	128
#define MAX_PREFIX		128		/* keys are truncated, which preserves their order */

#define FETCH_ROWS		1000

/* The record is a protobuf message. */
#define SECTION			"history"
#define RECORD			bytes_from_string("tombstones")

enum
{
	PB_SUMMARY_SINCE = 1,
	PB_SUMMARY_SPANS = 2,

	PB_SPAN_FIRST = 1,
	PB_SPAN_LAST = 2,
	PB_SPAN_REVISION = 3
};

typedef struct Prefix
{
	uint8		length;
	char		data[MAX_PREFIX];
} Prefix;

typedef struct Span
{
	Prefix		first;
	Prefix		last;			/* inclusive */
	int64		revision;
} Span;

typedef struct Summary
{
	int64		since;			/* deletions up to this revision are unknown */
	int			n_spans;
	Span		spans[MAX_SPANS];
} Summary;

static Prefix
prefix_of(Bytes key)
{
	Prefix		prefix = {.length = Min(key.length, MAX_PREFIX)};

	memcpy(prefix.data, key.data, prefix.length);
	return prefix;
}

static Bytes
prefix_bytes(const Prefix *prefix)
{
	return (Bytes) {prefix->data, prefix->length};
}

/* Return the summary, or NULL if there is none yet. */
static Summary *
read_summary(Snapshot snapshot)
{
	Summary    *summary;
	ProtobufReader reader;
	ProtobufField field;
	ProtobufField span[PB_SPAN_REVISION + 1];
	Bytes		record;

	if (!cluster_data_get(snapshot, SECTION, RECORD, &record))
		return NULL;
	summary = palloc0(sizeof(Summary));
	reader = protobuf_reader(record.data, record.length);
	while (!reader.is_malformed && protobuf_next(&reader, &field))
	{
		if (field.number == PB_SUMMARY_SINCE)
			summary->since = (int64) field.value;
		else if (summary->n_spans == MAX_SPANS - 1 ||
				 !protobuf_read(field.data, field.length, span, lengthof(span)))
			reader.is_malformed = true;
		else
			summary->spans[summary->n_spans++] = (Span) {
				prefix_of(field_bytes(&span[PB_SPAN_FIRST])),
				prefix_of(field_bytes(&span[PB_SPAN_LAST])), (int64) span[PB_SPAN_REVISION].value
			};
	}
	if (reader.is_malformed)
		summary->since = PG_INT64_MAX;	/* a corrupt summary proves nothing */
	return summary;
}

static void
write_summary(const Summary *summary)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_number(&buf, PB_SUMMARY_SINCE, summary->since);
	for (int i = 0; i < summary->n_spans; i++)
	{
		const Span *span = &summary->spans[i];
		int			start = response_begin(&buf, PB_SUMMARY_SPANS);

		response_bytes(&buf, PB_SPAN_FIRST, prefix_bytes(&span->first));
		response_bytes(&buf, PB_SPAN_LAST, prefix_bytes(&span->last));
		response_number(&buf, PB_SPAN_REVISION, span->revision);
		response_end(&buf, start);
	}
	cluster_data_put(SECTION, RECORD, (Bytes) {buf.data, buf.len});
}

/* Return the first span that does not end before a key. */
static int
find_span(const Summary *summary, const Prefix *key)
{
	int			low = 0;
	int			high = summary->n_spans;

	while (low < high)
	{
		int			middle = (low + high) / 2;

		if (bytes_compare(prefix_bytes(&summary->spans[middle].last), prefix_bytes(key)) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static int
common_length(const Prefix *a, const Prefix *b)
{
	int			n = 0;

	while (n < a->length && n < b->length && a->data[n] == b->data[n])
		n++;
	return n;
}

/* Close the MERGED_AT_ONCE narrowest gaps of a full summary, the leftmost among equal ones. */
static void
merge_spans(Summary *summary)
{
	Span	   *spans = summary->spans;
	Span	   *kept = &spans[0];
	int			n_gaps[MAX_PREFIX + 1] = {0};
	int			threshold = MAX_PREFIX;
	int			n_at_threshold = MERGED_AT_ONCE;

	for (int i = 1; i < MAX_SPANS; i++)
		n_gaps[common_length(&spans[i - 1].last, &spans[i].first)]++;
	while (threshold > 0 && n_gaps[threshold] < n_at_threshold)
		n_at_threshold -= n_gaps[threshold--];
	for (int i = 1; i < MAX_SPANS; i++)
	{
		int			length = common_length(&kept->last, &spans[i].first);

		if (length > threshold || (length == threshold && n_at_threshold-- > 0))
		{
			kept->last = spans[i].last;
			kept->revision = Max(kept->revision, spans[i].revision);
		}
		else
			*++kept = spans[i];
	}
	summary->n_spans = (int) (kept - spans) + 1;
}

static void
add_deletion(Summary *summary, Bytes key, int64 revision)
{
	Prefix		prefix = prefix_of(key);
	int			i = find_span(summary, &prefix);
	Span	   *span = &summary->spans[i];

	if (i == summary->n_spans || bytes_compare(key, prefix_bytes(&span->first)) < 0)
	{
		memmove(span + 1, span, (summary->n_spans++ - i) * sizeof(Span));
		span->first = span->last = prefix;
	}
	span->revision = revision;
	if (summary->n_spans == MAX_SPANS)
		merge_spans(summary);
}

/* Add the deletions in (after, upto] in order, and tell whether there were any. */
static bool
add_deletions(Summary *summary, int64 after, int64 upto)
{
	Oid			types[] = {INT8OID, INT8OID};
	Datum		args[] = {Int64GetDatum(after), Int64GetDatum(upto)};
	bool		found = false;
	Portal		portal;

	history_flush(HISTORY_OF_KEYS);
	CommandCounterIncrement();
	SPI_connect();
	portal = SPI_cursor_open_with_args(NULL, "SELECT substr(key, 1, " CppAsString2(MAX_PREFIX) "),"
									   " revision FROM store.key_events"
									   " WHERE deleted AND revision > $1 AND revision <= $2"
									   " ORDER BY revision, ordinal",
									   lengthof(types), types, args, NULL, false,
									   CURSOR_OPT_FAST_PLAN | CURSOR_OPT_NO_SCROLL);
	do
	{
		SPI_cursor_fetch(portal, true, FETCH_ROWS);
		for (uint64 i = 0; i < SPI_processed; i++)
		{
			Datum		row[2];
			bool		isnull[2];

			heap_deform_tuple(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, row, isnull);
			add_deletion(summary, bytes_from_datum(row[0]), DatumGetInt64(row[1]));
			found = true;
		}
		SPI_freetuptable(SPI_tuptable);
	} while (SPI_processed == FETCH_ROWS);
	SPI_cursor_close(portal);
	SPI_finish();
	return found;
}

void
key_tombstones_add(int64 after, int64 upto)
{
	Summary    *summary = read_summary(SnapshotSelf);
	bool		is_new = summary == NULL;

	if (is_new)
	{
		summary = palloc0(sizeof(Summary));
		summary->since = after;
	}
	if (add_deletions(summary, after, upto) || is_new)
		write_summary(summary);
	pfree(summary);
}

bool
key_tombstones_exclude(Snapshot snapshot, const KeyRange *range, int64 after)
{
	const Summary *summary = read_summary(snapshot);
	Prefix		start = prefix_of(range->key);

	if (summary == NULL || after < summary->since)
		return false;
	for (int i = find_span(summary, &start); i < summary->n_spans; i++)
	{
		Bytes		first = prefix_bytes(&summary->spans[i].first);

		if (bytes_compare(first, range->key) > 0 && !key_range_contains(range, first))
			break;
		if (summary->spans[i].revision > after)
			return false;
	}
	return true;
}

/*-------------------------------------------------------------------------
 *
 * lineage.c
 *	  Which leaders wrote the log that this state comes from.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/log/lineage.h"

#include "protocol/command.h"
#include "kube/hash.h"
#include "state/cluster_data.h"
#include "utils/snapmgr.h"

/* These are part of the rules of command version 4. */
#define LINEAGE_SECTION	"lineage"
#define MAX_SPANS		1024

#define NOT_ENDED	PG_UINT64_MAX

/* The oldest is first.  There is room for one more. */
typedef struct Lineage
{
	TermSpan   *spans;
	int			n_spans;
} Lineage;

/* The term of the last entry, and whether it has its record; 0: not known. */
static uint64 noted_term = 0;
static bool is_recorded = false;

static Lineage
read_lineage(void)
{
	Bytes		value = {"", 0};
	Lineage		lineage;

	(void) cluster_data_get(SnapshotSelf, LINEAGE_SECTION, bytes_from_string(""), &value);
	lineage.n_spans = (int) (value.length / sizeof(TermSpan));
	lineage.spans = memcpy(palloc(value.length + sizeof(TermSpan)), value.data, value.length);
	return lineage;
}

static void
write_lineage(Lineage lineage)
{
	int			n_kept = Min(lineage.n_spans, MAX_SPANS);

	cluster_data_put(LINEAGE_SECTION, bytes_from_string(""), (Bytes) {
		(char *) &lineage.spans[lineage.n_spans - n_kept], n_kept * sizeof(TermSpan)
	});
}

void
lineage_open(void)
{
	noted_term = 0;
}

void
lineage_note(const LogEntry *entry)
{
	bool		counts = entry->kind == ENTRY_COMMAND && entry->length > 0;
	Lineage		lineage;
	TermSpan   *newest;

	if (entry->term == noted_term && (is_recorded || !counts))
		return;
	lineage = read_lineage();
	newest = lineage.n_spans > 0 ? &lineage.spans[lineage.n_spans - 1] : NULL;
	noted_term = entry->term;
	is_recorded = newest != NULL && newest->term == entry->term;
	if (is_recorded)
		return;

	if (newest != NULL && newest->last_index == NOT_ENDED)
	{
		newest->last_index = entry->index - 1;
		write_lineage(lineage);
	}
	if (counts)
	{
		lineage.spans[lineage.n_spans++] = (TermSpan) {
			entry->term, entry->index, digest_bytes(0, entry->data, entry->length), NOT_ENDED
		};
		write_lineage(lineage);
		is_recorded = true;
	}
}

TermSpan
lineage_newest(uint64 applied_index)
{
	Lineage		lineage = read_lineage();
	TermSpan	newest = lineage.n_spans > 0 ? lineage.spans[lineage.n_spans - 1] :
		(TermSpan) {0};

	newest.last_index = Min(newest.last_index, applied_index);
	return newest;
}

bool
lineage_excludes(TermSpan newest)
{
	Lineage		lineage = read_lineage();

	if (newest.term == 0 ||
		(lineage.n_spans == MAX_SPANS && newest.first_index < lineage.spans[0].first_index))
		return false;
	for (int i = 0; i < lineage.n_spans; i++)
	{
		const TermSpan *span = &lineage.spans[i];

		if (span->first_index == newest.first_index && span->digest == newest.digest)
			return span->last_index < newest.last_index;
	}
	return true;
}

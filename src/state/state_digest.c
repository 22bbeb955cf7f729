/*-------------------------------------------------------------------------
 *
 * state_digest.c
 *	  The chain and the digest, as the process that applies entries keeps them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/state_digest.h"

#include "miscadmin.h"
#include "kube/hash.h"
#include "state/table/table_writer.h"

static uint64 chain;			/* over all that was applied */
static uint64 digest;			/* of all resources and keys */

void
state_digest_start(uint64 first_chain, uint64 first_sum)
{
	chain = first_chain;
	digest = first_sum;
}

uint64
state_digest_chain(void)
{
	return chain;
}

uint64
state_digest_sum(void)
{
	return digest;
}

void
state_digest_link(const void *data, Size length)
{
	chain = digest_bytes(chain, data, length);
}

void
state_digest_outcome(const Outcome *outcome, uint64 floor)
{
	uint64		words[] = {
		outcome->op,
		outcome->event,
		outcome->op == OUTCOME_REFUSED ? outcome->sqlstate : 0,
		floor
	};

	state_digest_link(words, sizeof(words));
}

void
state_digest_replace(uint64 before, uint64 after)
{
	digest += after - before;
}

void
state_digest_change(uint64 before, uint64 after)
{
	uint64		words[] = {before, after};

	state_digest_link(words, sizeof(words));
	state_digest_replace(before, after);
}

uint64
state_digest_of_table(const char *name, Snapshot snapshot, RowDigest row_digest)
{
	TableReader reader;
	uint64		sum = 0;

	table_reader_open(&reader, table_oid(name), snapshot);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		MemoryContext caller = MemoryContextSwitchTo(reader.row_context);

		CHECK_FOR_INTERRUPTS();
		sum += row_digest(reader.slot->tts_values, reader.slot->tts_isnull);
		MemoryContextSwitchTo(caller);
	}
	table_reader_close(&reader);
	return sum;
}

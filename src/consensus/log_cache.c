/*-------------------------------------------------------------------------
 *
 * log_cache.c
 *	  The newest part of the Raft log, in the raft worker's memory.
 *
 * A circular array of entries, a power of two long, that doubles when it is
 * full; entry i is found at i modulo its length.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/log_cache.h"

#include "utils/memutils.h"

#define INITIAL_LENGTH 1024
#define BLOCK_BYTES	(256 * 1024)

/* Bytes kept for followers that are behind, and for those of a future leader. */
#define NEEDED_BYTES	(16 * 1024 * 1024)
#define SPARE_BYTES		(2 * 1024 * 1024)

static struct
{
	MemoryContext context;
	LogEntry   *entries;
	uint64		length;			/* of the array */
	uint64		first;			/* entries first .. last are here */
	uint64		last;			/* first - 1: none */
	Size		bytes;
}			cache;

static LogEntry *
entry_at(uint64 index)
{
	Assert((cache.length & (cache.length - 1)) == 0);
	return &cache.entries[index & (cache.length - 1)];
}

void
log_cache_init(uint64 last_index)
{
	/* Entries are freed in their order, and this kind of context does not round up their sizes. */
	cache.context = GenerationContextCreate(CurrentMemoryContext, "store log cache",
											0, BLOCK_BYTES, BLOCK_BYTES);
	cache.length = INITIAL_LENGTH;
	cache.entries = MemoryContextAlloc(cache.context, cache.length * sizeof(LogEntry));
	cache.last = last_index;
	cache.first = last_index + 1;
	cache.bytes = 0;
}

static void
grow(void)
{
	LogEntry   *old = cache.entries;
	uint64		old_length = cache.length;

	cache.length *= 2;
	cache.entries = MemoryContextAllocHuge(cache.context, cache.length * sizeof(LogEntry));
	for (uint64 i = cache.first; i <= cache.last; i++)
		*entry_at(i) = old[i & (old_length - 1)];
	pfree(old);
}

static void
forget(uint64 index)
{
	LogEntry   *entry = entry_at(index);

	Assert(cache.bytes >= entry->length);
	cache.bytes -= entry->length;
	if (entry->data != NULL)
		pfree(unconstify(char *, entry->data));
}

void
log_cache_append(const LogEntry *entry)
{
	LogEntry   *to;

	if (entry->index != cache.last + 1)
		elog(ERROR, "log entry " UINT64_FORMAT " does not follow " UINT64_FORMAT,
			 entry->index, cache.last);
	if (cache.last + 1 - cache.first == cache.length)
		grow();

	Assert(cache.last + 1 - cache.first < cache.length);
	to = entry_at(entry->index);
	*to = *entry;
	to->data = NULL;
	if (entry->length > 0)
	{
		char	   *data = MemoryContextAlloc(cache.context, entry->length);

		memcpy(data, entry->data, entry->length);
		to->data = data;
	}
	cache.bytes += entry->length;
	cache.last = entry->index;
}

void
log_cache_truncate(uint64 from)
{
	Assert(from > 0);
	while (cache.last >= from && cache.last >= cache.first)
		forget(cache.last--);
	if (cache.last >= from)
	{
		/* what is cut away was not here, and neither is what remains */
		cache.last = from - 1;
		cache.first = from;
	}
	Assert(cache.last < from && cache.first <= cache.last + 1);
}

void
log_cache_trim(uint64 written, uint64 needed)
{
	Assert(written <= cache.last);
	while (cache.bytes > (cache.first < needed ? SPARE_BYTES : NEEDED_BYTES) &&
		   cache.first <= cache.last && cache.first <= written)
		forget(cache.first++);
	/* Every entry is here or in the tables. */
	Assert(cache.first <= written + 1);
}

const LogEntry *
log_cache_get(uint64 index)
{
	return (index >= cache.first && index <= cache.last) ? entry_at(index) : NULL;
}

uint64
log_cache_last(void)
{
	return cache.last;
}

bool
log_cache_bytes_after(uint64 index, uint64 *bytes)
{
	*bytes = 0;
	if (index >= cache.last)
		return true;
	if (index + 1 < cache.first)
		return false;

	/* Whichever half is shorter: the cache may hold a hundred thousand entries. */
	if (cache.last - index < index + 1 - cache.first)
	{
		for (uint64 i = index + 1; i <= cache.last; i++)
			*bytes += entry_at(i)->length;
		return true;
	}
	*bytes = cache.bytes;
	for (uint64 i = cache.first; i <= index; i++)
		*bytes -= entry_at(i)->length;
	return true;
}

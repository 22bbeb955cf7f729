/*-------------------------------------------------------------------------
 *
 * tid_cache.c
 *	  Where in store.resources the rows lately used are.
 *
 * Sets of as many entries as a cache line holds: with one place for each hash, a
 * quarter of 20,000 keys would have to share theirs with another.
 *
 * An entry is one number, so that it is read and written whole without a lock:
 * a part of the hash, the block, and the offset in it, which is never 0.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/resources/tid_cache.h"

#include "kube/resource.h"
#include "base/compat.h"
#include "port/atomics.h"

#define N_SETS		32768
#define SET_SIZE	8

typedef pg_atomic_uint64 Entry;

static Entry *entries = NULL;	/* N_SETS times SET_SIZE */
static uint32 next_victim = 0;	/* which of a full set has to go */

const SharedMemory tid_cache_memory = {
	.name = "store row places",
	.address = (void **) &entries,
	.size = N_SETS * SET_SIZE * sizeof(Entry)
};

#define KEY_PARTS(key) \
	{(key)->api_group, (key)->version, (key)->kind, (key)->namespace, (key)->name}

uint64
tid_cache_hash(const ResourceKey *key)
{
	return key_hash(key, 0);
}

/* Compare the keys, which are too short to be toasted. */
bool
tid_cache_is_row(const ResourceKey *key, const Datum *values, const bool *isnull)
{
	const char *parts[] = KEY_PARTS(key);

	/* the name first: it is what differs */
	for (int i = lengthof(parts) - 1; i >= 0; i--)
	{
		struct varlena *have = (struct varlena *) DatumGetPointer(values[i]);

		if (isnull[i] != (parts[i] == NULL))
			return false;
		if (isnull[i])
			continue;
		if (VARATT_IS_EXTERNAL(have) || VARATT_IS_COMPRESSED(have))
			return false;
		if (VARSIZE_ANY_EXHDR(have) != strlen(parts[i]) ||
			memcmp(VARDATA_ANY(have), parts[i], VARSIZE_ANY_EXHDR(have)) != 0)
			return false;
	}
	return true;
}

static uint64
make_entry(uint64 hash, const ItemPointerData *place)
{
	return hash >> 48 << 48 | (uint64) ItemPointerGetBlockNumber(place) << 16 |
		ItemPointerGetOffsetNumber(place);
}

/* Return the entry of this hash, and what it says; NULL if there is none. */
static Entry *
find_entry(uint64 hash, uint64 *value)
{
	Entry	   *set = &entries[hash % N_SETS * SET_SIZE];

	for (int i = 0; i < SET_SIZE; i++)
	{
		*value = pg_atomic_read_u64(&set[i]);
		if (*value != 0 && *value >> 48 == hash >> 48)
			return &set[i];
	}
	return NULL;
}

bool
tid_cache_get(uint64 hash, ItemPointer place)
{
	uint64		value;

	if (find_entry(hash, &value) == NULL)
		return false;
	ItemPointerSet(place, (BlockNumber) (value >> 16), (OffsetNumber) value);
	return true;
}

void
tid_cache_put(uint64 hash, ItemPointerData place)
{
	Entry	   *set = &entries[hash % N_SETS * SET_SIZE];
	uint64		value;
	Entry	   *entry = find_entry(hash, &value);

	for (int i = 0; i < SET_SIZE && entry == NULL; i++)
	{
		if (pg_atomic_read_u64(&set[i]) == 0)
			entry = &set[i];
	}
	if (entry == NULL)
		entry = &set[next_victim++ % SET_SIZE];
	pg_atomic_write_u64(entry, make_entry(hash, &place));
}

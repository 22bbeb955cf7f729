/*-------------------------------------------------------------------------
 *
 * recent_events.c
 *	  The latest events of resources, for store.watch().
 *
 * An event is an EventHeader, and then those of its parts that are not NULL, each MAXALIGNed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/recent_events.h"

#include "base/compat.h"
#include "ipc/change_ring.h"

#define N_TEXTS		6
#define N_PARTS		(N_TEXTS + 2)

typedef struct EventHeader
{
	int64		index;
	int32		ordinal;
	uint32		sizes[N_PARTS]; /* 0: NULL */
} EventHeader;

static ChangeRing ring;

const SharedMemory recent_events_memory = {
	.name = "store recent events",
	.address = (void **) &ring.shared,
	.size = sizeof(ChangeRingShared),
	.lock = &ring.lock
};

void
recent_events_discard(void)
{
	change_ring_discard(&ring);
}

static void
append_aligned(StringInfo buf, const void *data, Size size)
{
	appendBinaryStringInfo(buf, data, (int) size);
	appendStringInfoSpaces(buf, (int) (MAXALIGN(size) - size));
}

void
recent_events_add(const WatchEvent *event, int32 ordinal)
{
	const ResourceKey *key = &event->key;
	const void *parts[N_PARTS] = {
		event->type, key->api_group, key->version, key->kind, key->namespace, key->name,
		event->object, event->previous
	};
	EventHeader header = {event->resource_version, ordinal};
	Size		size = MAXALIGN(sizeof(header));
	StringInfo	buf;

	for (int i = 0; i < N_PARTS; i++)
	{
		if (parts[i] != NULL)
			header.sizes[i] = i < N_TEXTS ? strlen(parts[i]) + 1 : VARSIZE(parts[i]);
		size += MAXALIGN(header.sizes[i]);
	}
	if ((buf = change_ring_add(&ring, size)) == NULL)
		return;
	append_aligned(buf, &header, sizeof(header));
	for (int i = 0; i < N_PARTS; i++)
	{
		if (parts[i] != NULL)
			append_aligned(buf, parts[i], header.sizes[i]);
	}
}

void
recent_events_publish(uint64 epoch, uint64 after, uint64 index)
{
	change_ring_publish(&ring, epoch, (int64) after, (int64) index);
}

static RecentEvent *
take_event(char **next)
{
	const EventHeader *header = (const EventHeader *) *next;
	RecentEvent *recent = palloc(sizeof(RecentEvent));
	char	   *parts[N_PARTS];

	*next += MAXALIGN(sizeof(EventHeader));
	for (int i = 0; i < N_PARTS; i++)
	{
		parts[i] = header->sizes[i] > 0 ? *next : NULL;
		*next += MAXALIGN(header->sizes[i]);
	}
	recent->ordinal = header->ordinal;
	recent->event = (WatchEvent) {
		.type = parts[0],
		.key = {
			.api_group = parts[1], .version = parts[2], .kind = parts[3], .namespace = parts[4],
			.name = parts[5]
		},
		.resource_version = header->index,
		.object = (Jsonb *) parts[6],
		.previous = (Jsonb *) parts[7]
	};
	return recent;
}

uint64
recent_events_read(uint64 after, List **events)
{
	Bytes		batches;
	int64		complete = change_ring_read(&ring, (int64) after, &batches);

	*events = NIL;
	if (complete < 0)
		return 0;
	for (char *next = unconstify(char *, batches.data); next < batches.data + batches.length;)
	{
		RecentEvent *recent = take_event(&next);

		if ((uint64) recent->event.resource_version > after)
			*events = lappend(*events, recent);
	}
	return (uint64) complete;
}

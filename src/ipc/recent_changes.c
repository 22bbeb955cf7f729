/*-------------------------------------------------------------------------
 *
 * recent_changes.c
 *	  The latest changes of keys, encoded for watchers.
 *
 * A change is a ChangeHeader and two varlenas, each MAXALIGNed.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/recent_changes.h"

#include "base/compat.h"
#include "ipc/change_ring.h"

typedef struct ChangeHeader
{
	int64		revision;
	bool		deleted;
} ChangeHeader;

static ChangeRing ring;

const SharedMemory recent_changes_memory = {
	.name = "store recent changes",
	.address = (void **) &ring.shared,
	.size = sizeof(ChangeRingShared),
	.lock = &ring.lock
};

/* The revisions between which the current batch leads; equal while it has no change. */
static int64 batch_after;
static int64 batch_revision;

void
recent_changes_discard(void)
{
	change_ring_discard(&ring);
}

static void
append_key(StringInfo buf, const KeyValue *kv)
{
	int			start = buf->len;

	appendStringInfoSpaces(buf, VARHDRSZ);
	if (kv != NULL)
		response_fields_of_key(buf, kv);
	SET_VARSIZE(buf->data + start, buf->len - start);
	appendStringInfoSpaces(buf, (int) MAXALIGN(buf->len) - buf->len);
}

void
recent_changes_add(int64 after, const KeyValue *kv, const KeyValue *previous)
{
	ChangeHeader header = {kv->mod_revision, kv->version == 0};
	StringInfo	buf;

	/* The second change of a key in one revision reports the value before the first. */
	if (previous != NULL && previous->mod_revision == kv->mod_revision)
		change_ring_discard(&ring);
	buf = change_ring_add(&ring, kv->value.length + (previous ? previous->value.length : 0));
	if (buf == NULL)
		return;
	if (buf->len == 0)
		batch_after = after;
	batch_revision = kv->mod_revision;
	appendBinaryStringInfo(buf, (char *) &header, sizeof(header));
	append_key(buf, kv);
	append_key(buf, previous);
}

void
recent_changes_publish(uint64 epoch)
{
	change_ring_publish(&ring, epoch, batch_after, batch_revision);
	batch_after = batch_revision;
}

static bytea *
take_key(char **next)
{
	bytea	   *kv = (bytea *) *next;

	*next += MAXALIGN(VARSIZE(kv));
	return VARSIZE(kv) > VARHDRSZ ? kv : NULL;
}

bool
recent_changes_read(int64 after, List **changes)
{
	Bytes		batches;

	if (change_ring_read(&ring, after, &batches) < 0)
		return false;
	*changes = NIL;
	for (char *next = unconstify(char *, batches.data); next < batches.data + batches.length;)
	{
		RecentChange *change = palloc(sizeof(RecentChange));

		change->revision = ((ChangeHeader *) next)->revision;
		change->deleted = ((ChangeHeader *) next)->deleted;
		next += sizeof(ChangeHeader);
		change->kv = take_key(&next);
		change->previous = take_key(&next);
		if (change->revision > after)
			*changes = lappend(*changes, change);
	}
	return true;
}

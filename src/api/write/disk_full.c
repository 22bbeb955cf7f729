/*-------------------------------------------------------------------------
 *
 * disk_full.c
 *	  Refusing writes while there is no disk space for them.
 *
 * Deletes and compaction pass: they are the way out.  So does whatever is written
 * to a resource that waits for its deletion, because those it waits for let it go
 * by writing to it, some of them in several steps.  Another patch may make an
 * object smaller, but who knows before it is applied?
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/write/disk_full.h"
#include "api/write/write.h"

#include "kube/resource.h"
#include "state/access/row_policy.h"
#include "ipc/request.h"
#include "base/stats.h"
#include "ipc/node_status.h"

#define MEGABYTE	(1024 * 1024)

/* Tell whether a resource is being deleted, but not to a role that may not read it. */
static bool
is_terminating(const ResourceKey *key)
{
	Jsonb	   *object = policy_may_read(key) ? api_get(key) : NULL;

	return object != NULL && object_is_terminating(object);
}

static bool
makes_it_grow(const Command *command)
{
	Size		position = 0;
	Command		part;

	switch (command->op)
	{
		case COMMAND_DELETE:
		case COMMAND_COMPACT:
		case COMMAND_COMPARE:
			return false;
		case COMMAND_TXN:
			while (txn_next(command, &position, &part))
			{
				if (makes_it_grow(&part))
					return true;
			}
			return false;
		case COMMAND_KEYS:
			return false;		/* decided by api/etcd/methods.c */
		case COMMAND_CREATE:
			return true;
		default:
			return !is_terminating(&command->key);
	}
}

static DiskPlace
fullest_place(void)
{
	DiskPlace	fullest = DISK_DATA;

	for (int place = 0; place < N_DISK_PLACES; place++)
	{
		if (stats_gauge((StatGauge) (STAT_DISK_SIZE + place)) != 0 &&
			stats_gauge((StatGauge) (STAT_DISK_FREE + place)) <
			stats_gauge((StatGauge) (STAT_DISK_FREE + fullest)))
			fullest = (DiskPlace) place;
	}
	return fullest;
}

static void
refuse_here(void)
{
	DiskPlace	place = fullest_place();

	ereport(ERROR,
			(errcode(ERRCODE_DISK_FULL),
			 errmsg("this node is short of disk space"),
			 errdetail("The file system of its %s has " UINT64_FORMAT " MB free; "
					   "store.min_free_space is %d MB. Nothing was written.",
					   stats_disk_place_name(place),
					   stats_gauge((StatGauge) (STAT_DISK_FREE + place)) / MEGABYTE,
					   store_min_free_space),
			 errhint("Free disk space, or write on another member. store.delete(), store.compact() "
					 "and writes that complete a deletion are still accepted.")));
}

static void
refuse_everywhere(void)
{
	char		leader[STORE_NAME_SIZE];
	uint64		node_id;
	bool		known;

	status_read_leader(leader, &known, &node_id);
	ereport(ERROR,
			(errcode(ERRCODE_DISK_FULL),
			 errmsg("too few members have disk space"),
			 errdetail("The leader, \"%s\", has no quorum of members with enough free space. "
					   "Nothing was written.",
					   leader),
			 errhint("Free disk space; see store.stat_disk on each member. store.delete(), "
					 "store.compact() and writes that complete a deletion are still accepted.")));
}

void
api_require_space(CommandOp op)
{
	SpaceVerdict verdict = (SpaceVerdict) pg_atomic_read_u32(&progress->disk_space);

	if (verdict == SPACE_ENOUGH)
		return;
	request_count_refusal(op, ERRCODE_DISK_FULL);
	if (verdict == SPACE_LOW)
		refuse_here();
	refuse_everywhere();
}

void
api_check_room(const Command *command)
{
	if (pg_atomic_read_u32(&progress->disk_space) != SPACE_ENOUGH && makes_it_grow(command))
		api_require_space(command->op);
}

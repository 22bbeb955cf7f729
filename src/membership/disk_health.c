/*-------------------------------------------------------------------------
 *
 * disk_health.c
 *	  How much space the disks have, how fast they are, and what follows.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/disk_health.h"

#include <sys/statvfs.h>

#include "common/relpath.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "consensus/configuration.h"
#include "base/stats.h"
#include "utils/memutils.h"
#include "ipc/worker.h"

#define LOOK_MS			1000

/* How often to look where the store's tables and indexes are. */
#define PLACES_MS		5000

/* Short of space until there is so much more than the limit, in per cent. */
#define RELIEF_PERCENT	10

/* Between two attempts to hand over, in election timeouts. */
#define PAUSE_TIMEOUTS	10

/* A member not heard from for so many election timeouts does not count. */
#define SILENT_TIMEOUTS 2

static List *tablespaces;		/* of OIDs, besides that of the database */
static uint64 placed_ms;		/* when we looked; 0: never */
static int	looked_limit = -1;	/* store.min_free_space then */
static uint64 looked_ms;
static bool low;				/* this node */
static bool closing;			/* as the leader, say that all must refuse */
static uint64 handed_over_ms;	/* when we last tried to; 0: not since we are low */
static uint64 slow_until_ms;	/* say so long that a write was slow */

bool
disk_health_is_low(void)
{
	return low;
}

/* ------------------------------------------------------------------------
 * This node
 * ------------------------------------------------------------------------
 */

/*
 * Members of the extension, and whatever indexes they have got since: those are found
 * by their tables, lest a large catalog be read through.
 */
static const char *const places_query =
"SELECT DISTINCT c.reltablespace FROM pg_catalog.pg_depend d"
" LEFT JOIN pg_catalog.pg_index i ON i.indrelid = d.objid"
" JOIN pg_catalog.pg_class c ON c.oid IN (d.objid, i.indexrelid)"
" WHERE d.refclassid = 'pg_catalog.pg_extension'::pg_catalog.regclass"
" AND d.refobjid = (SELECT oid FROM pg_catalog.pg_extension WHERE extname = 'store')"
" AND d.classid = 'pg_catalog.pg_class'::pg_catalog.regclass AND c.reltablespace <> 0"
" LIMIT 32";

static void
find_tablespaces(void)
{
	static SPIPlanPtr plan = NULL;
	MemoryContext caller;

	worker_begin("looking where the tables are");
	SPI_connect();
	if (plan == NULL)
	{
		plan = SPI_prepare(places_query, 0, NULL);
		if (plan == NULL || SPI_keepplan(plan) != 0)
			elog(ERROR, "could not prepare a query for tablespaces");
	}
	if (SPI_execute_plan(plan, NULL, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not look for tablespaces");

	list_free(tablespaces);
	tablespaces = NIL;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		bool		isnull;

		tablespaces = lappend_oid(tablespaces,
								  DatumGetObjectId(SPI_getbinval(SPI_tuptable->vals[i],
																 SPI_tuptable->tupdesc, 1,
																 &isnull)));
	}
	MemoryContextSwitchTo(caller);
	SPI_finish();
	worker_commit();
}

/* The least that is free anywhere, and where. */
typedef struct Fullest
{
	uint64		n_free;			/* in bytes */
	DiskPlace	place;
} Fullest;

/*
 * Look at the file system of a path, from the data directory; one that does not
 * answer has space.
 */
static void
look_at_disk(const char *path, DiskPlace place, Oid tablespace, Fullest *fullest)
{
	struct statvfs disk;
	uint64		n_free;

	if (statvfs(path, &disk) != 0)
		return;
	n_free = (uint64) disk.f_bavail * disk.f_frsize;
	stats_set((StatGauge) (STAT_DISK_SIZE + place), (uint64) disk.f_blocks * disk.f_frsize);
	stats_set((StatGauge) (STAT_DISK_FREE + place), n_free);
	stats_set((StatGauge) (STAT_DISK_OID + place), tablespace);
	if (n_free < fullest->n_free)
		*fullest = (Fullest) {n_free, place};
}

static Fullest
look_at_disks(void)
{
	Fullest		fullest = {PG_UINT64_MAX, DISK_DATA};
	int			place = DISK_OTHER_TABLESPACE;
	ListCell   *cell;

	look_at_disk(".", DISK_DATA, InvalidOid, &fullest);
	look_at_disk("pg_wal", DISK_WAL, InvalidOid, &fullest);
	look_at_disk(DatabasePath, DISK_TABLESPACE, InvalidOid, &fullest);
	foreach(cell, tablespaces)
	{
		char	   *path = GetDatabasePath(MyDatabaseId, lfirst_oid(cell));

		look_at_disk(path, (DiskPlace) place++, lfirst_oid(cell), &fullest);
		pfree(path);
	}
	while (place < N_DISK_PLACES)
		stats_set((StatGauge) (STAT_DISK_SIZE + place++), 0);
	return fullest;
}

static void
check_own_disks(void)
{
	uint64		limit = (uint64) store_min_free_space * 1024 * 1024;
	Fullest		fullest = look_at_disks();
	bool		was_low = low;

	if (low)
		limit += limit / 100 * RELIEF_PERCENT;
	low = (fullest.n_free < limit);
	if (!low)
		handed_over_ms = 0;
	if (low != was_low)
		ereport(LOG,
				(low ? errmsg("this node is short of disk space and accepts only deletes") :
				 errmsg("this node has disk space again and accepts writes"),
				 errdetail("The file system of %s has " UINT64_FORMAT " MB free; "
						   "store.min_free_space is %d MB.",
						   stats_disk_place_name(fullest.place), fullest.n_free / (1024 * 1024),
						   store_min_free_space)));
}

/* ------------------------------------------------------------------------
 * The others
 * ------------------------------------------------------------------------
 */

static bool
has_said(uint64 member, uint8 flag)
{
	const MemberNotes *notes = configuration_notes(member);

	return notes != NULL && (notes->flags & flag) != 0;
}

/*
 * Tell a leader whether a majority could do without a disk that is nearly
 * full.  *successor: the voter with space and the most of our log, among those
 * that have not said one of the unwanted flags.
 */
static bool
majority_has_room(const struct raft *node, uint64 now_ms, uint64 silent_ms, uint8 unwanted,
				  raft_id *successor)
{
	const Membership *membership = configuration_current();
	uint32		n_voters = 0;
	uint32		n_roomy = 0;
	uint32		n_low = 0;
	uint64		best = 0;

	*successor = 0;
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		const Member *member = &membership->members[i];
		struct raft_peer_progress peer;

		if (member->role != RAFT_VOTER)
			continue;
		n_voters++;
		if (member->id == this_node.id ? low : has_said(member->id, MESSAGE_DISK_LOW))
			n_low++;
		else if (member->id == this_node.id)
			n_roomy++;
		else if (raft_progress(node, member->id, &peer) && peer.last_contact_ms != 0 &&
				 now_ms - Min(now_ms, peer.last_contact_ms) <= silent_ms)
		{
			n_roomy++;
			if (!has_said(member->id, unwanted) && (*successor == 0 || peer.match_index > best))
			{
				*successor = member->id;
				best = peer.match_index;
			}
		}
	}
	return n_low == 0 || n_roomy > n_voters / 2;
}

/* ------------------------------------------------------------------------
 * What follows
 * ------------------------------------------------------------------------
 */

static void
publish_verdict(SpaceVerdict verdict)
{
	static int	published = -1;

	if (published == (int) verdict)
		return;
	published = (int) verdict;
	pg_atomic_write_u32(&progress->disk_space, verdict);
	if (verdict == SPACE_LOW)
		status_set_problem(PROBLEM_DISK, HEALTH_DISK_FULL,
						   "this node is short of disk space and accepts only deletes: see store.stat_disk");
	else if (verdict == SPACE_CLOSED)
		status_set_problem(PROBLEM_DISK, HEALTH_CLUSTER_DISK_FULL,
						   "too few members have disk space, so the cluster accepts only deletes: see store.stat_disk on each");
	else
		status_clear_problem(PROBLEM_DISK);
}

static bool
is_closed(const struct raft_update *update)
{
	if (update->state == RAFT_LEADER)
		return closing;
	return has_said(update->leader, MESSAGE_DISK_CLOSED);
}

/*
 * Close the cluster as its leader, or return who is to lead in its place, once
 * others had time to.
 */
static raft_id
lead(const struct raft *node, uint64 now_ms, uint64 election_timeout_ms)
{
	raft_id		successor;

	closing = !majority_has_room(node, now_ms,
								 SILENT_TIMEOUTS * election_timeout_ms, 0, &successor);
	if (!low)
		return 0;
	if (successor == 0)
	{
		closing = true;
		return 0;
	}
	if (handed_over_ms != 0 && now_ms - handed_over_ms < PAUSE_TIMEOUTS * election_timeout_ms)
		return 0;
	closing = closing || handed_over_ms != 0;
	handed_over_ms = now_ms;
	ereport(LOG,
			(errmsg("handing leadership over to \"%s\", because this node is short of disk space",
					configuration_name(successor))));
	return successor;
}

raft_id
disk_health_tend(const struct raft *node, const struct raft_update *update, uint64 now_ms,
				 const struct raft_options *options)
{
	raft_id		successor = 0;

	if (placed_ms == 0 || now_ms - placed_ms >= PLACES_MS)
	{
		placed_ms = now_ms;
		find_tablespaces();
	}
	if (looked_limit != store_min_free_space || now_ms - looked_ms >= LOOK_MS)
	{
		looked_limit = store_min_free_space;
		looked_ms = now_ms;
		check_own_disks();
		if (update->state == RAFT_LEADER)
			successor = lead(node, now_ms, options->election_timeout_ms);
	}
	if (update->state != RAFT_LEADER)
		closing = false;
	this_node.origin.flags = (low ? MESSAGE_DISK_LOW : 0) | (closing ? MESSAGE_DISK_CLOSED : 0) |
		(now_ms < slow_until_ms ? MESSAGE_DISK_SLOW : 0);
	publish_verdict(low ? SPACE_LOW : is_closed(update) ? SPACE_CLOSED : SPACE_ENOUGH);
	return successor;
}

/* ------------------------------------------------------------------------
 * A slow disk
 * ------------------------------------------------------------------------
 */

raft_id
disk_health_note_write(const struct raft *node, uint64 write_ms, uint64 now_ms,
					   uint64 election_timeout_ms, bool leads)
{
	static int	n_slow_writes;	/* in a row, up to SLOW_DISK_WRITES */
	static uint64 pause_until_ms;
	raft_id		successor;

	if (write_ms * 2 <= election_timeout_ms)
	{
		n_slow_writes = 0;
		return 0;
	}

	/* A slow disk has fast writes too, which end with another process's flush. */
	slow_until_ms = now_ms + PAUSE_TIMEOUTS * election_timeout_ms;
	n_slow_writes = Min(n_slow_writes + 1, SLOW_DISK_WRITES);
	if (n_slow_writes < SLOW_DISK_WRITES || !leads || now_ms < pause_until_ms)
		return 0;

	(void) majority_has_room(node, now_ms, SILENT_TIMEOUTS * election_timeout_ms,
							 MESSAGE_DISK_SLOW, &successor);
	if (successor != 0)
		pause_until_ms = now_ms + PAUSE_TIMEOUTS * election_timeout_ms;
	return successor;
}

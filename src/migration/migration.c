/*-------------------------------------------------------------------------
 *
 * migration.c
 *	  Opening the data of releases before the previous one.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "migration/migration.h"

#include "access/xact.h"
#include "base/compat.h"
#include "base/release.h"
#include "ipc/worker.h"
#include "migration/old_log.h"
#include "migration/old_state.h"
#include "state/history/event_history.h"
#include "state/history/history_jump.h"
#include "state/integrity/history_check.h"
#include "state/keys/key_identity.h"
#include "state/snapshot/state_copy.h"
#include "state/state_digest.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_begin_update);
STORE_FUNCTION(store_begin_update_0_4);
STORE_FUNCTION(store_migrate);

/* A new cluster has no mark either, until its first request for keys. */
static bool
has_old_keys(const AppliedPosition *position)
{
	return !key_identity_is_marked() &&
		(position->key_revision > history_jump_base(SnapshotSelf) ||
		 table_query_number("SELECT revision FROM store.key_events LIMIT 1") != 0);
}

static bool
needs_conversion(const AppliedPosition *position)
{
	return old_log_protocol() < OLDEST_COMMAND_VERSION || has_old_keys(position) ||
		old_ranges_exist();
}

/* Empty entries mean the same in every release. */
static void
check_all_applied(void)
{
	uint64		applied = state_machine_position(SnapshotSelf).index;
	uint64		last = old_log_last_change();

	if (last > applied)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot migrate a member that has not applied its whole Raft log"),
				 errdetail("It has applied up to entry " UINT64_FORMAT ", and only the earlier release can apply entry " UINT64_FORMAT ". Nothing was changed.",
						   applied, last),
				 errhint("Start the members with the earlier release, stop all clients, call store.barrier() on each member, and shut down cleanly. If a majority has migrated already, rebuild this member instead.")));
}

/* The scripts up to 0.4 begin with these, so a refusal comes before their long steps. */
Datum
store_begin_update(PG_FUNCTION_ARGS)
{
	check_all_applied();
	PG_RETURN_VOID();
}

Datum
store_begin_update_0_4(PG_FUNCTION_ARGS)
{
	return store_begin_update(fcinfo);
}

/*
 * Release 0.3 could erase events of keys.  The integrity check would detach a member for that, and
 * also for index entries that remain of such events below the compaction revision.
 */
static void
check_history(uint64 floor)
{
	const char *gap;

	CommandCounterIncrement();
	PushActiveSnapshot(GetLatestSnapshot());
	gap = history_find_gap(GetActiveSnapshot(), floor, NULL, NULL);
	PopActiveSnapshot();
	if (gap != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("cannot migrate a member whose history is incomplete"),
				 errdetail("Reason: %s. Nothing was changed.", gap),
				 errhint("If a majority can migrate, rebuild this member afterwards. Otherwise start the members with the earlier release, and rebuild this member or discard the history there.")));
	for (int i = 0; i < HISTORY_SEGMENTS; i++)
		table_reindex(segment_oid("key_events", i));
}

void
migration_convert_history(uint64 floor)
{
	if (!key_identity_is_marked())
		keys_reclassify();
	old_ranges_convert(floor);
	CommandCounterIncrement();
}

/* In the last update script: convert this member, if it needs that. */
Datum
store_migrate(PG_FUNCTION_ARGS)
{
	AppliedPosition position = state_machine_position(SnapshotSelf);

	if (!needs_conversion(&position))
		PG_RETURN_VOID();
	state_copy_lock();
	check_all_applied();
	state_machine_inspect();
	position = state_machine_open();

	/* The check compares the retained rows with the ledgers. */
	old_ranges_convert(position.floor);
	check_history(position.floor);
	if (position.key_revision != 0 && !key_identity_is_marked())
		keys_reclassify();
	if (position.digest != state_digest_sum())
	{
		position.digest = state_digest_sum();
		for (int i = 0; i < lengthof(marks_tables); i++)
			table_truncate(marks_tables[i]);
		state_machine_move_to(&position);
	}
	old_log_discard(old_log_last_change());
	epoch_begin_at_commit();

	/* An update script suppresses notices. */
	ereport(INFO,
			(errmsg("migrated this member at log index " UINT64_FORMAT, position.index),
			 errdetail("Its history is complete."),
			 errhint("When all members have migrated, call store.verify().")));
	PG_RETURN_VOID();
}

/* Release 0.4 founds a declared cluster at version 2, so its log can begin with such commands. */
const char *
migration_check_member(const char **hint)
{
	AppliedPosition position;
	uint64		last_old;

	/* All members have passed this by then, and users' locks on the state delay no start. */
	if (old_log_protocol() >= COMMAND_VERSION)
		return NULL;
	position = state_machine_position(SnapshotSelf);
	if (needs_conversion(&position))
	{
		*hint = release_installed() == RELEASE_0_5 ? "Rebuild this member from a migrated one." :
			MIGRATION_HINT;
		return "the data of this member has a format from before release 0.4, and must be migrated";
	}
	last_old = old_log_last_old_command();
	if (last_old > position.index)
	{
		*hint = "Start this member with release 0.4 until it has applied them, or rebuild it.";
		return "the Raft log has unapplied commands from before protocol version 4";
	}
	if (last_old != 0)
		old_log_discard(last_old);
	return NULL;
}

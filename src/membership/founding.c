/*-------------------------------------------------------------------------
 *
 * founding.c
 *	  A new cluster out of the state that a member has.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/founding.h"

#include "migration/migration.h"
#include "access/xact.h"
#include "base/clock.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "membership/revision_clock.h"
#include "membership/server_identity.h"
#include "membership/standing.h"
#include "ipc/damage.h"
#include "state/snapshot/backup_file.h"
#include "state/cluster_data.h"
#include "state/history/history_jump.h"
#include "state/integrity/integrity.h"
#include "state/integrity/salvage.h"
#include "state/state_machine.h"
#include "state/snapshot/state_copy.h"
#include "ipc/request.h"
#include "protocol/cluster_id.h"
#include "consensus/configuration.h"
#include "consensus/incarnation.h"
#include "storage/ipc.h"
#include "state/table/table_writer.h"
#include "utils/snapmgr.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/timestamp.h"
#include "ipc/worker.h"

/* An apply worker that has met damage and gets no further for so long never will. */
#define GIVE_UP_MS		3000

static struct
{
	bool		asked;
	RequestId	request;
	uint64		applied;		/* when it was last seen to move */
	uint64		moved_ms;
	char		snapshot[MAXPGPATH];	/* file to load, or empty */
	bool		discards_unreadable;
	uint64		after_revision;
	bool		only_advances;
	KeptHistory kept;
	bool		is_lossy;		/* the state or the history was corrupt */
}			founding;

/* ------------------------------------------------------------------------
 * What the tables have
 * ------------------------------------------------------------------------
 */

typedef struct Highest
{
	const char *query;
	int64		value;
} Highest;

static void
read_highest(void *arg)
{
	Highest    *highest = (Highest *) arg;

	highest->value = table_query_number(highest->query);
}

/* Find the highest number that the queries return, or none if anything cannot be read. */
static uint64
find_highest(const char *const *queries, int n)
{
	uint64		found = 0;

	for (int i = 0; i < n; i++)
	{
		Highest		highest = {.query = queries[i]};

		if (worker_try("looking for what is left", read_highest, &highest) == NULL)
			found = Max(found, (uint64) highest.value);
	}
	return found;
}

uint64
founding_find_last_entry(void)
{
	static const char *const queries[] = {
		"SELECT pg_catalog.max(index) FROM store.raft_log_0",
		"SELECT pg_catalog.max(index) FROM store.raft_log_1",
		"SELECT pg_catalog.max(index) FROM store.raft_log_2",
		"SELECT pg_catalog.max(index) FROM store.raft_log_3"
	};

	return find_highest(queries, lengthof(queries));
}

/* Return the highest revision that anything here tells of. */
static uint64
find_last_revision(const FormerMember *former)
{
	static const char *const queries[] = {
		"SELECT pg_catalog.max(index) FROM store.raft_applied_0",
		"SELECT pg_catalog.max(index) FROM store.raft_applied_1",
		"SELECT pg_catalog.max(applied) FROM store.raft_starts",
		"SELECT pg_catalog.max(resource_version) FROM store.resources",
		"SELECT pg_catalog.max(resource_version) FROM store.events"
	};
	uint64		known = Max(former->last_index, former->state.base_index);

	if (former->damage == NULL)
		return known;
	return Max(known, find_highest(queries, lengthof(queries)));
}

/* ------------------------------------------------------------------------
 * What is intact
 * ------------------------------------------------------------------------
 */

static void
note_progress(void *arg)
{
	request_note_progress(&founding.request);
}

static void
check_tables(void *findings)
{
	IntegrityCheck check = {PART_STATE | PART_HISTORY, NULL, note_progress};

	*(List **) findings = integrity_check(&check);
}

static void
reindex(void *table)
{
	if (founding.discards_unreadable)
		salvage_skip_invalid_pages();
	table_reindex(table_oid(table));
	note_progress(NULL);
}

static void
rewrite(void *table)
{
	salvage_table(table);
	note_progress(NULL);
}

/* Tell whether a finding is about a table that the new cluster takes over as it is. */
static bool
is_in_kept_table(const Finding *finding)
{
	const char *table = finding->table;

	return finding->part == PART_STATE && table != NULL &&
		strcmp(table, marks_tables[0]) != 0 && strcmp(table, marks_tables[1]) != 0;
}

/* Return what keeps such a table from being read, or NULL. */
static const char *
find_unreadable(const List *findings)
{
	foreach_ptr(Finding, finding, findings)
	{
		const char *problem = finding->message;

		if (!is_in_kept_table(finding))
			continue;
		if (founding.discards_unreadable)
			problem = worker_try("keeping the readable rows", rewrite, pstrdup(finding->table));
		if (problem != NULL)
			return problem;
	}
	return NULL;
}

/*
 * Return the damage that rebuilding the indexes does not remove.  The index entries of lost rows
 * would lead to missing pages, or to the rows that reuse them.
 */
static List *
salvage_tables(void)
{
	List	   *findings = NIL;
	List	   *tables;
	MemoryContext context = CurrentMemoryContext;

	(void) worker_try("checking the tables", check_tables, &findings);
	if (findings == NIL)
		return NIL;
	ereport(LOG,
			(errmsg("rebuilding the indexes of the store: %s",
					((Finding *) linitial(findings))->message)));
	worker_begin("listing the tables");
	MemoryContextSwitchTo(context);
	tables = shape_tables();
	worker_commit();
	foreach_ptr(char, table, tables)
	{
		if (shape_part(table) != PART_LOG)
			(void) worker_try("rebuilding the indexes", reindex, table);
	}
	(void) worker_try("checking the tables", check_tables, &findings);
	return findings;
}

static const char *
damage_of(const List *findings, TablePart part)
{
	foreach_ptr(Finding, finding, findings)
	{
		if (finding->part == part)
			return finding->message;
	}
	return NULL;
}

static void
locate_history(void *arg)
{
	AppliedPosition position = state_machine_position(GetActiveSnapshot());

	if (state_machine_last_event() > position.index ||
		table_query_number("SELECT pg_catalog.max(revision) FROM store.key_events") > position.index)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the history goes beyond the applied index")));
	founding.kept = (KeptHistory) {position.index, {position.floor, DT_NOEND}};
}

static void
describe_history(void *arg)
{
	founding.kept = history_jump_describe(GetActiveSnapshot());
}

/* Keep the history if it is intact.  Returns the damage, or NULL. */
static const char *
keep_history(const List *findings)
{
	const char *damage = damage_of(findings, PART_HISTORY);

	if (damage == NULL)
		damage = worker_try("finding the end of the history", locate_history, NULL);

	/* If the log is corrupt, the events alone tell when the history begins. */
	if (damage == NULL)
		(void) worker_try("finding the start of the history", describe_history, NULL);
	return damage;
}

/* ------------------------------------------------------------------------
 * The new cluster
 * ------------------------------------------------------------------------
 */

void
founding_describe_cluster(RaftState *state)
{
	Member		self = {.id = 1, .role = RAFT_VOTER};

	Assert(IsTransactionState());
	memset(state, 0, sizeof(*state));
	state->cluster_id = cluster_id_draw(NULL, GetCurrentTimestamp());
	state->node_id = self.id;
	state->base_membership.next_id = self.id + 1;
	state->base_membership.version = configuration_supported_version();
	strlcpy(self.name, settings_node_name(), sizeof(self.name));
	strlcpy(self.conninfo, settings_advertise(), sizeof(self.conninfo));
	(void) membership_add(&state->base_membership, &self);
	server_identity_here(&state->home);
}

/* Fill the empty tables from the snapshot file, and move the first revision past it. */
static void
load_snapshot(RaftState *next)
{
	MemoryContext context = CurrentMemoryContext;

	Assert(founding.snapshot[0] != '\0' && IsTransactionState());
	PG_TRY();
	{
		BackupOrigin origin;

		/* A write may have been applied since the session checked. */
		PushActiveSnapshot(GetLatestSnapshot());
		if (!state_machine_is_empty())
			elog(ERROR, "the node is no longer empty");
		PopActiveSnapshot();
		state_machine_clear(true);
		origin = backup_file_load(founding.snapshot, &founding.request);
		next->base_index = Max(next->base_index, revision_clock_choose(origin.revision, origin.at));
		founding.kept = origin.history;

		/* Members of the cluster that saved the file must retire if they return. */
		if (origin.has_cluster_id)
			next->cluster_id = cluster_id_draw(&origin.cluster_id, GetCurrentTimestamp());
		CommandCounterIncrement();
		if (origin.history.last != 0)
			migration_convert_history(origin.history.start.floor);
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(context);

		/* Have worker_try() return it, so that the session gets the message. */
		error->sqlerrcode = ERRCODE_DATA_CORRUPTED;
		ReThrowError(error);
	}
	PG_END_TRY();
}

/* Write the new state.  The apply worker is locked out. */
static void
write_new_cluster(void *arg)
{
	RaftState  *next = (RaftState *) arg;

	Assert(status_is_worker(WORKER_RAFT) && IsTransactionState());
	Assert(next->stage == STAGE_JOINED && next->base_membership.n_members == 1);
	Assert(next->vote == 0 && next->term == next->base_term);
	state_copy_lock();
	if (founding.snapshot[0] != '\0')
		load_snapshot(next);
	if (next->base_index < HIGH_REVISION)
		cluster_id_mark_small(&next->cluster_id);
	log_store_reset(next);
	incarnation_forget();
	state_machine_jump(next->base_index, &founding.kept, founding.is_lossy);
	epoch_begin_at_commit();
}

/* Return what the new cluster lacks, for people (palloc'd); NULL: nothing that is known. */
static char *
describe_loss(const FormerMember *former, uint64 applied)
{
	const char *damage = former->damage ? former->damage : "entries are missing or cannot be read";

	if (former->damage == NULL && applied >= former->last_index)
		return NULL;
	if (applied == 0)
		return psprintf("The data was recovered up to an unknown index. Reason: %s.", damage);
	if (applied >= former->last_index)
		return psprintf("The data was recovered up to index " UINT64_FORMAT "; any later entries are lost. Reason: %s.",
						applied, damage);
	return psprintf("The data was recovered up to index " UINT64_FORMAT "; entries up to " UINT64_FORMAT " or more are lost. Reason: %s.",
					applied, former->last_index, damage);
}

/* Add to the description of a loss what became of the history, if it was not kept. */
static char *
add_history_loss(char *loss, const char *damage)
{
	const char *lost;

	if (damage == NULL)
		return loss;
	lost = psprintf("The history was discarded, because it is corrupt: %s.", damage);
	ereport(LOG, (errmsg("could not keep all of the history"), errdetail_internal("%s", lost)));
	return loss == NULL ? pstrdup(lost) : psprintf("%s %s", loss, lost);
}

/* The new cluster gets a new digest, so nothing later would notice missing rows. */
static char *
add_corruption(char *loss)
{
	const char *text = "Objects or keys may be missing or altered: the tables did not match the applied log entries.";

	ereport(LOG, (errmsg("founding a cluster from corrupt tables"), errdetail_internal("%s", text)));
	return loss == NULL ? pstrdup(text) : psprintf("%s %s", loss, text);
}

static void
refuse_unreadable(const char *problem)
{
	request_refuse(&founding.request, ERRCODE_DATA_CORRUPTED,
				   "could not read the resources on this node", problem,
				   founding.discards_unreadable ? "Restore a backup." :
				   "Restore a backup. To give up the unreadable rows instead, copy the data directory, run SET zero_damaged_pages = on, and call store.force_new_cluster().");
}

static void
found_cluster(const FormerMember *former, uint64 applied)
{
	RaftState  *next = palloc(sizeof(RaftState));
	Answer		answer = {.kind = ANSWER_INDEX};
	const char *history_damage = NULL;
	const char *problem;
	bool		is_corrupt = false;
	uint64		last;

	Assert(!IsTransactionState() && !founding.asked);
	founding.kept = (KeptHistory) {0};
	if (founding.snapshot[0] == '\0')
	{
		List	   *findings = salvage_tables();

		if ((problem = find_unreadable(findings)) != NULL)
		{
			refuse_unreadable(problem);
			return;
		}
		is_corrupt = damage_of(findings, PART_STATE) != NULL;
		history_damage = keep_history(findings);
	}
	founding.is_lossy = is_corrupt || history_damage != NULL;
	worker_begin("founding a new cluster");
	founding_describe_cluster(next);
	if (former->state.node_id != 0 && former->state.stage != STAGE_UNJOINED)
		next->cluster_id = cluster_id_draw(&former->state.cluster_id, GetCurrentTimestamp());
	worker_commit();
	next->term = next->base_term = former->state.term + 1;
	last = Max(find_last_revision(former), founding.after_revision);
	next->base_index = founding.only_advances ?
		last + 1 : revision_clock_choose(last, GetCurrentTimestamp());
	next->start = server_identity_next_start(former->state.start);
	problem = worker_try("founding a new cluster", write_new_cluster, next);
	if (problem != NULL && founding.snapshot[0] != '\0')
	{
		request_refuse(&founding.request, ERRCODE_DATA_CORRUPTED,
					   psprintf("could not restore the snapshot: %s", problem),
					   "Nothing was changed.", NULL);
		proc_exit(1);			/* to resume as before */
	}
	if (problem != NULL)
	{
		refuse_unreadable(problem);
		return;
	}

	ereport(LOG,
			(errmsg("this node has left cluster %s and founded cluster %s",
					DatumGetCString(DirectFunctionCall1(uuid_out,
														UUIDPGetDatum(&former->state.cluster_id))),
					DatumGetCString(DirectFunctionCall1(uuid_out,
														UUIDPGetDatum(&next->cluster_id)))),
			 errdetail("The log ended at entry " UINT64_FORMAT " and was applied up to " UINT64_FORMAT "; revisions continue after "
					   UINT64_FORMAT ".",
					   former->last_index, applied, next->base_index)));
	status_clear_problem(PROBLEM_FORK);
	answer.index = next->base_index;
	answer.data = add_history_loss(describe_loss(former, applied), history_damage);
	if (is_corrupt)
		answer.data = add_corruption(answer.data);
	if (answer.data != NULL)
		answer.length = strlen(answer.data) + 1;
	request_answer(&founding.request, &answer);
	proc_exit(1);
}

/* ------------------------------------------------------------------------
 * The request
 * ------------------------------------------------------------------------
 */

bool
founding_is_asked(void)
{
	return founding.asked;
}

void
founding_begin(const QueuedRecord *record)
{
	const RecoverRequest *request = (const RecoverRequest *) record->data;

	Assert(record->kind == QUEUED_RECOVER && record->length == sizeof(RecoverRequest));
	if (founding.asked && request_is_waiting(&founding.request))
	{
		request_refuse(&record->request, ERRCODE_OBJECT_IN_USE,
					   "a new cluster is already being created", NULL, NULL);
		return;
	}
	founding.asked = true;
	founding.request = record->request;
	strlcpy(founding.snapshot, request->snapshot, MAXPGPATH);
	founding.discards_unreadable = request->discards_unreadable;
	founding.after_revision = request->after_revision;
	founding.only_advances = request->only_advances;
	founding.moved_ms = monotonic_ms();
}

/* Tell whether the rest of the log is applied, or as much of it as ever will be. */
static bool
is_applied(uint64 last_index, uint64 applied)
{
	uint64		now_ms = monotonic_ms();

	if (applied >= last_index)
		return true;
	if (pg_atomic_read_u64(&progress->commit_index) < last_index)
	{
		pg_atomic_write_u64(&progress->commit_index, last_index);
		status_wake(WORKER_APPLY);
	}
	if (applied != founding.applied || !damage_is_reported(DAMAGE_ANY))
		founding.moved_ms = now_ms;
	founding.applied = applied;
	return now_ms - founding.moved_ms > GIVE_UP_MS;
}

void
founding_tend(const FormerMember *former)
{
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);

	Assert(status_is_worker(WORKER_RAFT));
	if (!founding.asked)
		return;
	if (!request_is_waiting(&founding.request))
		founding.asked = false;
	else if (is_applied(former->last_index, applied))
	{
		founding.asked = false;
		if (request_claim(&founding.request))
			found_cluster(former, applied);
	}
}

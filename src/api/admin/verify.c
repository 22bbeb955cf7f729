/*-------------------------------------------------------------------------
 *
 * verify.c
 *	  store.verify(): do the tables of all members come to the same?
 *
 * The members are asked all at once, over libpq, for the digests of their
 * tables as of one index, and compute them side by side while the session does
 * the same with its own.  They go on applying meanwhile.
 *
 * Two things are judged.  Whether the resources of a member add up to what it
 * has applied, it knows by itself.  Whether the members have applied the same,
 * and have the same history of it, shows when they are compared; what more than
 * half of those have that could be asked counts as right.
 *
 * A history has no digest of its own, so only this comparison finds a changed value in it
 * on a server without data checksums.  A member that is outvoted reports itself as damaged.
 *
 * A member that does not answer, or whose tables cannot be read, is a row like
 * the others, which says so.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "access/xact.h"
#include "api/own_node.h"
#include "api/admin/status.h"
#include "api/admin/verify.h"
#include "api/row_builder.h"
#include "base/clock.h"
#include "base/compat.h"
#include "funcapi.h"
#include "ipc/applied_digests.h"
#include "ipc/check_status.h"
#include "ipc/damage.h"
#include "ipc/node_status.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "kube/hash.h"
#include "state/resources/resource_store.h"
#include "state/history/event_history.h"
#include "state/integrity/history_check.h"
#include "state/integrity/integrity.h"
#include "state/keys/key_store.h"
#include "state/resources/resource_row.h"
#include "state/access/row_policy.h"
#include "state/table/segment_ring.h"
#include "state/table/table_writer.h"
#include "transport/peer_query.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_verify);
STORE_FUNCTION(store_raft_digest);

/* Longest silence of a member that computes; it says how far it is before. */
#define PATIENCE_MS		60000

/* The same for a command that can do without that member. */
#define SHORT_PATIENCE_MS	10000

#define FINDING_QUERY	"(SELECT problem FROM store.check_integrity() LIMIT 1)"

#define HISTORY_OUTVOTED	"its history differs from the majority's"
#define HISTORY_UNDECIDED	"the members have different histories, and there is no majority"

/* ------------------------------------------------------------------------
 * The tables of this node
 *
 * They are read from their first page to the last, not by an index, and below
 * the executor, where no policy hides a row.
 * ------------------------------------------------------------------------
 */

typedef struct TableDigests
{
	uint64		chain;			/* at the index */
	uint64		resources;		/* as of the index */
	uint64		events;			/* above the floor, up to the index */
	uint64		n_resources;	/* rows read, which may be those of a later index */
	uint64		n_events;
	uint64		n_misfits;		/* resources whose columns are not their object's */
	bool		adds_up;		/* the resources are what was applied */
	bool		has_gap;		/* in the history; sent as a null digest of the events */
} TableDigests;

/* How often it is told how far it is. */
#define TELL_MS		2000

typedef struct Reading
{
	Snapshot	snapshot;
	uint64		index;
	uint64		floor;
	uint64		told_ms;
	TableDigests *digests;
} Reading;

typedef void (*RowReader) (Reading *reading, TupleDesc desc, Datum *values, bool *isnull);

static void
tell(void *arg)
{
	Reading    *reading = arg;
	uint64		now_ms = monotonic_ms();

	if (now_ms - reading->told_ms < TELL_MS)
		return;
	reading->told_ms = now_ms;
	ereport(NOTICE,
			(errmsg("member \"%s\" has read " UINT64_FORMAT " resources and " UINT64_FORMAT " events",
					settings_node_name(), reading->digests->n_resources,
					reading->digests->n_events)));
}

/* Read all rows that the snapshot sees. */
static void
read_table(Oid table, Reading *reading, RowReader read_row)
{
	TableReader reader;

	table_reader_open(&reader, table, reading->snapshot);
	while (table_reader_next(&reader, ForwardScanDirection))
	{
		MemoryContext caller = MemoryContextSwitchTo(reader.row_context);

		CHECK_FOR_INTERRUPTS();
		tell(reading);
		read_row(reading, RelationGetDescr(reader.table), reader.slot->tts_values,
				 reader.slot->tts_isnull);
		MemoryContextSwitchTo(caller);
	}
	table_reader_close(&reader);
}

static void
read_resource(Reading *reading, TupleDesc desc, Datum *values, bool *isnull)
{
	reading->digests->n_resources++;
	reading->digests->resources += resource_store_row_digest(values, isnull);
	if (!resource_row_fits_object(values, isnull))
		reading->digests->n_misfits++;
}

static void
read_key(Reading *reading, TupleDesc desc, Datum *values, bool *isnull)
{
	reading->digests->n_resources++;
	reading->digests->resources += key_store_row_digest(values, isnull);
}

/* Digest every column, as the bytes that it has. */
static uint64
digest_row(TupleDesc desc, const Datum *values, const bool *isnull)
{
	uint64		digest = 0;

	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(desc, i);

		if (isnull[i])
			digest = digest_bytes(digest, "", 0);
		else if (column->attbyval)
			digest = digest_bytes(digest, &values[i], sizeof(Datum));
		else if (column->attlen > 0)
			digest = digest_bytes(digest, DatumGetPointer(values[i]), column->attlen);
		else
		{
			struct varlena *value = PG_DETOAST_DATUM_PACKED(values[i]);

			digest = digest_bytes(digest, VARDATA_ANY(value), VARSIZE_ANY_EXHDR(value));
		}
	}
	return digest;
}

static void
read_event(Reading *reading, TupleDesc desc, Datum *values, bool *isnull)
{
	uint64		index = DatumGetInt64(values[0]);

	if (index <= reading->floor || index > reading->index)
		return;
	reading->digests->n_events++;
	reading->digests->events += digest_row(desc, values, isnull);
}

static void
report_too_late(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("cannot verify the tables of member \"%s\"", settings_node_name()),
			 errdetail("%s", detail),
			 errhint("Try again.")));
}

/*
 * Read all of store.resources and of the history, and compute what they come to
 * as of an index that this node has applied.
 *
 * The rows are read with one snapshot, of some later index, whose sum is known
 * from what was applied (state_machine.h).  What was read is off from the sum
 * there by as much as it would be at the index asked for: so the sum there,
 * which was published, plus what it is off, is what the rows came to at that
 * index.  Events never change, so of them just those up to the index are read.
 *
 * ERROR 40001 if the index was too long ago, or the history begins above the
 * floor; whatever a damaged page or index raises.  Says how far it is in a
 * NOTICE now and then.
 */
static void
digest_tables(uint64 index, uint64 floor, TableDigests *digests)
{
	Reading		reading = {.index = index, .floor = floor, .digests = digests};
	AppliedPosition position;
	AppliedDigest	link = {0};

	memset(digests, 0, sizeof(*digests));
	reading.told_ms = monotonic_ms();
	reading.snapshot = RegisterSnapshot(GetLatestSnapshot());
	position = state_machine_position(reading.snapshot);
	if (position.index == index)
		link = (AppliedDigest) {index, position.chain, position.digest};
	else if (position.index < index || !applied_digests_at(index, &link))
		report_too_late("Its applied index is too far from the index being verified.");
	if (!history_hold(floor))
		report_too_late("Its history was compacted meanwhile.");

	read_table(table_oid("resources"), &reading, read_resource);
	read_table(table_oid("keys"), &reading, read_key);
	digests->resources += state_machine_auxiliary_digest(reading.snapshot);
	for (int i = 0; i < HISTORY_SEGMENTS; i++)
	{
		read_table(segment_oid("events", i), &reading, read_event);
		read_table(segment_oid("key_events", i), &reading, read_event);
	}
	digests->adds_up = (digests->resources == position.digest);
	digests->has_gap = digests->adds_up &&
		history_find_gap(reading.snapshot, Max(floor, position.floor), tell, &reading) != NULL;
	UnregisterSnapshot(reading.snapshot);

	if (!digests->adds_up || digests->has_gap || digests->n_misfits > 0)
		damage_suspect();
	digests->chain = link.chain;
	digests->resources += link.digest - position.digest;
}

/* Serve another member: wait until this one has applied the index, and compute. */
Datum
store_raft_digest(PG_FUNCTION_ARGS)
{
	NodeStatus *node = status_copy();
	TableDigests digests;
	Row			row = {0};

	policy_check_peer();
	if (!node->running || node->detached || node->removed)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", node->problems[WORKER_RAFT][0] != '\0' ? node->problems[WORKER_RAFT] :
						"the store is not running on this server")));
	api_wait_applied(PG_GETARG_INT64(0), store_request_timeout);
	digest_tables((uint64) PG_GETARG_INT64(0), (uint64) PG_GETARG_INT64(1), &digests);

	row_put_bigint(&row, digests.chain);
	row_put_bigint(&row, digests.resources);
	row_put(&row, Int64GetDatum((int64) digests.events), digests.has_gap);
	row_put_bigint(&row, digests.n_resources);
	row_put_bigint(&row, digests.n_events);
	row_put_bigint(&row, digests.n_misfits);
	row_put_bool(&row, digests.adds_up);
	return row_return(fcinfo, &row);
}

typedef struct Verdict
{
	const char *name;
	PeerSession *session;		/* while it computes */
	bool		answered;
	bool		is_corrupt;		/* which is why it has not answered */
	TableDigests digests;
	const char *finding;		/* the first of its integrity check, or NULL */
	StringInfoData problem;		/* empty: none */
} Verdict;

typedef struct Verification
{
	NodeStatus *node;
	uint64		index;
	uint64		floor;
	int			patience_ms;
	bool		is_thorough;	/* the members also run the integrity check */
	const char *excluded;		/* a member that is not asked, or NULL */
	uint32		n_verdicts;
	Verdict		verdicts[RAFT_MAX_MEMBERS];
	Verdict    *own;			/* among them, or NULL */
} Verification;

static void
add_problem(Verdict *verdict, const char *problem)
{
	appendStringInfo(&verdict->problem, "%s%s", verdict->problem.len > 0 ? "; " : "", problem);
}

/*
 * Make what was raised the problem of the member, in PG_CATCH(), unless its
 * answer is not wanted.
 */
static void
catch_problem(Verdict *verdict, MemoryContext caller)
{
	ErrorData  *error = take_error(caller);

	if (error->sqlerrcode == ERRCODE_QUERY_CANCELED || ProcDiePending)
		ReThrowError(error);
	verdict->is_corrupt = error->sqlerrcode == ERRCODE_DATA_CORRUPTED ||
		error->sqlerrcode == ERRCODE_INDEX_CORRUPTED;
	add_problem(verdict, psprintf("%s%s%s", error->message, error->detail ? ": " : "",
								  error->detail ? error->detail : ""));
	FreeErrorData(error);
}

/* ------------------------------------------------------------------------
 * Asking
 * ------------------------------------------------------------------------
 */

/* Ask a member, without a subtransaction, as peer_try() does. */
static void
begin_peer(Verdict *verdict, const Member *member, const Verification *verification)
{
	MemoryContext caller = CurrentMemoryContext;
	const char *params[2];

	params[0] = psprintf(UINT64_FORMAT, verification->index);
	params[1] = psprintf(UINT64_FORMAT, verification->floor);
	PG_TRY();
	{
		verdict->session = peer_open(member->conninfo, verification->patience_ms, "verify from");

		/* When this session is gone, the work over there is of no use. */
		(void) peer_query(verdict->session, "SET client_connection_check_interval = 2000",
						  0, NULL);
		peer_send(verdict->session,
				  psprintf("SELECT chain, resources_digest, events_digest, resources, events,"
						   " misfits, adds_up, %s FROM store_internal.raft_digest($1, $2)",
						   verification->is_thorough ? FINDING_QUERY : "NULL"), 2, params);
	}
	PG_CATCH();
	{
		catch_problem(verdict, caller);
	}
	PG_END_TRY();
}

static uint64
number(PeerRows *rows, int column)
{
	const char *value = peer_value(rows, column);

	return value == NULL ? 0 : (uint64) strtoi64(value, NULL, 10);
}

static void
end_peer(Verdict *verdict)
{
	MemoryContext caller = CurrentMemoryContext;

	if (verdict->problem.len > 0)
		return;
	PG_TRY();
	{
		PeerRows   *rows = peer_take(verdict->session);
		TableDigests *digests = &verdict->digests;

		digests->chain = number(rows, 0);
		digests->resources = number(rows, 1);
		digests->events = number(rows, 2);
		digests->has_gap = peer_value(rows, 2) == NULL;
		digests->n_resources = number(rows, 3);
		digests->n_events = number(rows, 4);
		digests->n_misfits = number(rows, 5);
		digests->adds_up = strcmp(peer_text(rows, 6), "t") == 0;
		verdict->finding = peer_value(rows, 7);
		verdict->answered = true;
	}
	PG_CATCH();
	{
		catch_problem(verdict, caller);
	}
	PG_END_TRY();
}

/* Digest the tables of this node.  An error has to give back buffers and locks. */
static void
compute_own(Verdict *verdict, const Verification *verification)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(caller);
	PG_TRY();
	{
		digest_tables(verification->index, verification->floor, &verdict->digests);
		if (verification->is_thorough)
		{
			List	   *findings = integrity_check(&(IntegrityCheck) {ALL_PARTS});

			verdict->finding = findings != NIL ? ((Finding *) linitial(findings))->message : NULL;
		}
		verdict->answered = true;
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		catch_problem(verdict, caller);
		RollbackAndReleaseCurrentSubTransaction();
		if (verdict->is_corrupt)
			damage_suspect();
		verdict->is_corrupt |= damage_is_reported(DAMAGE_DATA);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
}

static void
ask_members(Verification *verification)
{
	const NodeStatus *node = verification->node;

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const Member *member = &node->members[i].member;
		Verdict    *verdict = &verification->verdicts[verification->n_verdicts];

		/* a node that is out of the cluster is compared with none */
		if (member->id != node->node_id && (node->detached || node->removed))
			continue;
		if (verification->excluded != NULL && strcmp(member->name, verification->excluded) == 0)
			continue;
		initStringInfo(&verdict->problem);
		verdict->name = member->name;
		verification->n_verdicts++;
		if (member->id == node->node_id)
			verification->own = verdict;
		else
			begin_peer(verdict, member, verification);
	}
	if (verification->own != NULL)
		compute_own(verification->own, verification);
	for (uint32 i = 0; i < verification->n_verdicts; i++)
	{
		if (&verification->verdicts[i] != verification->own)
			end_peer(&verification->verdicts[i]);
	}
}

static void
close_sessions(Verification *verification)
{
	for (uint32 i = 0; i < verification->n_verdicts; i++)
	{
		if (verification->verdicts[i].session != NULL)
			peer_close(verification->verdicts[i].session);
	}
}

static void
ask_all(Verification *verification)
{
	verification->index = pg_atomic_read_u64(&progress->applied_index);
	verification->floor = pg_atomic_read_u64(&progress->floor);
	PG_TRY();
	{
		ask_members(verification);
	}
	PG_CATCH();
	{
		close_sessions(verification);
		PG_RE_THROW();
	}
	PG_END_TRY();
	close_sessions(verification);
}

/* ------------------------------------------------------------------------
 * Judging
 * ------------------------------------------------------------------------
 */

/* Return a field of TableDigests, by its offset. */
static uint64
value_of(const Verdict *verdict, Size field)
{
	return *(const uint64 *) ((const char *) &verdict->digests + field);
}

/* A history with a gap must not outvote a complete one. */
static bool
has_value(const Verdict *verdict, Size field)
{
	return verdict->answered &&
		!(field == offsetof(TableDigests, events) && verdict->digests.has_gap);
}

/* Return how many of those that answered have this value. */
static uint32
count_equal(const Verification *verification, Size field, uint64 value)
{
	uint32		n = 0;

	for (uint32 i = 0; i < verification->n_verdicts; i++)
		n += has_value(&verification->verdicts[i], field) &&
			value_of(&verification->verdicts[i], field) == value;
	return n;
}

/* Compare one value of those that answered: right is what more than half of them have. */
static void
compare(Verification *verification, Size field, const char *outvoted, const char *undecided)
{
	uint32		n_answered = 0;
	uint32		n_most = 0;

	for (uint32 i = 0; i < verification->n_verdicts; i++)
	{
		const Verdict *verdict = &verification->verdicts[i];

		if (!has_value(verdict, field))
			continue;
		n_answered++;
		n_most = Max(n_most, count_equal(verification, field, value_of(verdict, field)));
	}
	for (uint32 i = 0; i < verification->n_verdicts && n_most < n_answered; i++)
	{
		Verdict    *verdict = &verification->verdicts[i];

		if (!has_value(verdict, field))
			continue;
		if (2 * n_most <= n_answered)
			add_problem(verdict, undecided);
		else if (count_equal(verification, field, value_of(verdict, field)) < n_most)
			add_problem(verdict, outvoted);
	}
}

static void
judge(Verification *verification)
{
	for (uint32 i = 0; i < verification->n_verdicts; i++)
	{
		Verdict    *verdict = &verification->verdicts[i];

		if (!verdict->answered)
			continue;
		if (!verdict->digests.adds_up)
			add_problem(verdict, "its resources do not match its applied log entries");
		if (verdict->digests.has_gap)
			add_problem(verdict, "its history tables do not match its applied log entries");
		if (verdict->digests.n_misfits > 0)
			add_problem(verdict, psprintf(UINT64_FORMAT " of its resources have columns that do "
														"not match their object",
										  verdict->digests.n_misfits));
		if (verdict->finding != NULL && verdict->problem.len == 0)
			add_problem(verdict, verdict->finding);
	}
	compare(verification, offsetof(TableDigests, chain),
			"its applied log entries or their results differ from the majority's",
			"the members' applied states differ, and there is no majority");
	compare(verification, offsetof(TableDigests, events), HISTORY_OUTVOTED, HISTORY_UNDECIDED);
}

/*
 * Tell whether a majority of all members have applied the same entries as this one, and agree on
 * another history.  With other entries it could be one side of a fork, which is not damage.
 */
static bool
is_outvoted(const Verification *verification, const Verdict *verdict)
{
	Size		field = offsetof(TableDigests, events);

	for (uint32 i = 0; i < verification->n_verdicts && has_value(verdict, field); i++)
	{
		const Verdict *other = &verification->verdicts[i];

		if (has_value(other, field) && other->digests.chain == verdict->digests.chain &&
			other->digests.events != verdict->digests.events &&
			2 * count_equal(verification, field, other->digests.events) >
			verification->node->n_members)
			return true;
	}
	return false;
}

/* Let an outvoted member repeat the comparison.  Only its own finding can stop it. */
static void
alert_peer(const Verification *verification, Verdict *verdict)
{
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		(void) peer_call(cluster_find(verification->node, 0, verdict->name)->member.conninfo,
						 PATIENCE_MS, "SELECT FROM store.check_integrity('{peers}')", 0, NULL);
	}
	PG_CATCH();
	{
		catch_problem(verdict, caller);
	}
	PG_END_TRY();
}

static void
put_verdict(FunctionCallInfo fcinfo, const Verification *verification, const Verdict *verdict)
{
	const TableDigests *digests = &verdict->digests;
	uint64		parts[] = {digests->chain, digests->resources, digests->events};
	Row			row = {0};

	row_put_text(&row, verdict->name);
	row_put_bigint(&row, verification->index);
	row_put(&row, Int64GetDatum((int64) digests->n_resources), !verdict->answered);
	row_put(&row, Int64GetDatum((int64) digests->n_events), !verdict->answered);
	if (verdict->answered)
		row_put_text(&row, psprintf("%016llx",
									(unsigned long long) digest_bytes(0, parts, sizeof(parts))));
	else
		row_put_text(&row, "");
	row_put(&row, BoolGetDatum(verdict->problem.len == 0),
			!verdict->answered && !verdict->is_corrupt);
	row_put_text(&row, verdict->problem.data);
	row_store(fcinfo, &row);
}

static void
verify(Verification *verification)
{
	verification->node = cluster_await_running();
	verification->patience_ms = PATIENCE_MS;
	if (!verification->node->detached)
		(void) api_barrier();
	ask_all(verification);
	judge(verification);
}

const char *
verify_own_history(void)
{
	Verification *verification = palloc0(sizeof(Verification));
	Verdict    *own;

	verification->node = status_copy();
	verification->patience_ms = SHORT_PATIENCE_MS;
	if (!status_is_active() || verification->node->n_members < 2)
		return NULL;
	ask_all(verification);
	own = verification->own;
	if (own == NULL || !own->answered)
		return NULL;
	if (is_outvoted(verification, own))
		damage_report(DAMAGE_DATA, HISTORY_OUTVOTED);

	/* A member that has applied other entries has no say. */
	for (uint32 i = 0; i < verification->n_verdicts; i++)
		verification->verdicts[i].answered &=
			verification->verdicts[i].digests.chain == own->digests.chain;
	compare(verification, offsetof(TableDigests, events), HISTORY_OUTVOTED, HISTORY_UNDECIDED);
	return own->problem.len > 0 ? own->problem.data : NULL;
}

uint32
verify_count_sound_voters(const char *excluded, StringInfo problems)
{
	Verification *verification = palloc0(sizeof(Verification));
	uint32		n_sound = 0;

	verification->excluded = excluded;
	verify(verification);
	for (uint32 i = 0; i < verification->n_verdicts; i++)
	{
		const Verdict *verdict = &verification->verdicts[i];

		if (!verdict->answered || verdict->problem.len > 0)
			appendStringInfo(problems, "; \"%s\": %.*s", verdict->name,
							 (int) strcspn(verdict->problem.data, "\n"), verdict->problem.data);
		else if (cluster_find(verification->node, 0, verdict->name)->member.role == RAFT_VOTER)
			n_sound++;
	}
	return n_sound;
}

Datum
store_verify(PG_FUNCTION_ARGS)
{
	Verification *verification = palloc0(sizeof(Verification));

	policy_check_admin("store.verify()");
	api_check_member("store.verify()");
	InitMaterializedSRF(fcinfo, 0);
	verification->is_thorough = true;
	verify(verification);
	for (uint32 i = 0; i < verification->n_verdicts; i++)
	{
		Verdict    *verdict = &verification->verdicts[i];

		if (verification->node->detached && verdict->answered)
			add_problem(verdict, problem_list_message(api_problems(status_copy_with_problems())));
		if (is_outvoted(verification, verdict) && verdict == verification->own)
			damage_report(DAMAGE_DATA, HISTORY_OUTVOTED);
		else if (is_outvoted(verification, verdict))
			alert_peer(verification, verdict);
		put_verdict(fcinfo, verification, verdict);
	}
	return (Datum) 0;
}

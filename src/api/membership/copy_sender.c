/*-------------------------------------------------------------------------
 *
 * copy_sender.c
 *	  The sending side of a copy of the state machine, and the view of both.
 *
 * A member that needs a copy opens an ordinary session here and runs one
 * transaction, REPEATABLE READ and READ ONLY: store_internal.raft_copy() says as of
 * which index its snapshot is, and two views, read by COPY, have the rows.
 * So what is copied is the state at one index, the executor streams it, and
 * this node goes on serving and applying meanwhile.
 *
 * Two things are not kept by a snapshot.  Segments of the history are emptied
 * by TRUNCATE: raft_copy() locks them against that and then sees whether it
 * came too late.  And the log that follows the copy must not be emptied while
 * the copy is on its way: so the session is listed (copy_status.h) for as long as
 * it lasts, and the raft worker looks there.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "access/xact.h"
#include "api/own_node.h"
#include "api/row_builder.h"
#include "base/compat.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "state/cluster_data.h"
#include "state/history/event_history.h"
#include "state/log/log_store.h"
#include "state/state_machine.h"
#include "state/table/stored_value.h"
#include "miscadmin.h"
#include "state/access/row_policy.h"
#include "ipc/copy_status.h"
#include "ipc/node_status.h"
#include "storage/lmgr.h"
#include "state/table/table_writer.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/uuid.h"

STORE_FUNCTION(store_raft_bytes);
STORE_FUNCTION(store_raft_stored);
STORE_FUNCTION(store_raft_copy);
STORE_FUNCTION(store_copy_status);

/* ------------------------------------------------------------------------
 * Sending
 * ------------------------------------------------------------------------
 */

/* Return the bytes of a jsonb: all members are of one architecture, as for the log. */
Datum
store_raft_bytes(PG_FUNCTION_ARGS)
{
	PG_RETURN_POINTER(PG_DETOAST_DATUM(PG_GETARG_DATUM(0)));
}

Datum
store_raft_stored(PG_FUNCTION_ARGS)
{
	PG_RETURN_BYTEA_P(stored_value_pack(PG_GETARG_DATUM(0)));
}

static void
check_caller(const pg_uuid_t *cluster_id)
{
	NodeStatus *node = status_copy();

	if (!IsolationUsesXactSnapshot())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("a Raft snapshot must be read in a single REPEATABLE READ transaction")));
	if (!node->running || memcmp(&node->cluster_id, cluster_id, sizeof(pg_uuid_t)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is not a running member of that cluster")));
}

static void
report_moved_on(const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("cannot send a Raft snapshot: %s", what),
			 errhint("Try again.")));
}

/*
 * Keep history and applied positions until the end of the transaction, and see
 * whether all is there.
 */
static AppliedPosition
hold_state(void)
{
	AppliedPosition position;

	LockRelationOid(table_oid("raft_applied_0"), AccessShareLock);
	LockRelationOid(table_oid("raft_applied_1"), AccessShareLock);
	LockRelationOid(table_oid("events"), AccessShareLock);
	position = state_machine_position(GetActiveSnapshot());
	if (position.index == 0)
		report_moved_on("its applied position is not known");
	if (!history_hold(position.floor))
		report_moved_on("its history was compacted meanwhile");
	return position;
}

/* Return the term of an entry that is applied; it is in the log, or at its base. */
static uint64
term_of(uint64 index)
{
	RaftState  *state = palloc0(sizeof(RaftState));
	LogEntry	entry;

	if (log_store_read(log_store_reader_create(false), index, index, 1,
					   MaxAllocSize, &entry) == 1)
		return entry.term;
	log_store_read_state(state);
	if (state->base_index != index)
		report_moved_on("its log was compacted meanwhile");
	return state->base_term;
}

/* Return the membership in force at an index, encoded. */
static bytea *
membership_at(uint64 index)
{
	Membership *membership = palloc0(sizeof(Membership));

	if (copy_membership(membership) > index)
		report_moved_on("its members changed meanwhile");
	if (membership->n_members == 0)
		report_moved_on("its members are not known yet");
	return log_store_encode_membership(membership);
}

static uint64
count_rows(const char *view)
{
	return table_query_number(psprintf("SELECT pg_catalog.count(*) FROM %s.%s", STORE_SCHEMA, view));
}

Datum
store_raft_copy(PG_FUNCTION_ARGS)
{
	uint64		at_least = (uint64) PG_GETARG_INT64(2);
	AppliedPosition position;
	CopySent sent = {0};
	Row			row = {0};

	policy_check_peer();
	check_caller(PG_GETARG_UUID_P(0));
	position = hold_state();
	if (position.index < at_least)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is too far behind to send a Raft snapshot"),
				 errdetail("It has applied up to index " UINT64_FORMAT ", and " UINT64_FORMAT " is needed.",
						   position.index, at_least)));

	sent.resources_total = count_rows("raft_resources") + count_rows("raft_keys") +
		count_rows("raft_leases");
	sent.events_total = count_rows("raft_events") + count_rows("raft_key_events");
	row_put(&row, Int32GetDatum(COPY_FORMAT), false);
	row_put_bigint(&row, position.index);
	row_put_bigint(&row, term_of(position.index));
	row_put_bigint(&row, position.floor);
	row_put(&row, PointerGetDatum(membership_at(position.index)), false);
	row_put_bigint(&row, sent.resources_total);
	row_put_bigint(&row, sent.events_total);
	row_put_bigint(&row, position.chain);
	row_put_bigint(&row, position.digest);
	row_put_bigint(&row, position.key_revision);
	row_put_bigint(&row, position.key_floor);

	sent.pid = MyProcPid;
	sent.member = (uint64) PG_GETARG_INT64(1);
	sent.index = position.index;
	sent.started_at = GetCurrentTimestamp();
	if (!copy_set_sent(&sent))
		ereport(ERROR,
				(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
				 errmsg("this node is already sending %d Raft snapshots",
						COPY_MAX_SENDERS),
				 errhint("Try again later, or from another member.")));
	return row_return(fcinfo, &row);
}

/* ------------------------------------------------------------------------
 * store.progress_copy
 * ------------------------------------------------------------------------
 */

static const char *const phases[] = {
	[COPY_IDLE] = "idle",
	[COPY_CONNECTING] = "connecting",
	[COPY_COPYING_RESOURCES] = "copying resources",
	[COPY_COPYING_EVENTS] = "copying events",
	[COPY_REPLACING_STATE] = "replacing the state",
	[COPY_REPLACING_LOG] = "replacing the log"
};

static void
put_received(FunctionCallInfo fcinfo)
{
	CopyReceived received;
	Row			row = {0};

	copy_received(&received);
	if (received.phase == COPY_IDLE)
		return;
	row_put(&row, Int32GetDatum(received.pid), false);
	row_put_text(&row, "receiving");
	row_put(&row, CStringGetTextDatum(received.peer), false);
	row_put_text(&row, phases[received.phase]);
	row_put(&row, Int64GetDatum((int64) received.index), received.index == 0);
	row_put_bigint(&row, received.resources_total);
	row_put_bigint(&row, received.resources_done);
	row_put_bigint(&row, received.events_total);
	row_put_bigint(&row, received.events_done);
	row_put_bigint(&row, received.bytes_done);
	row_put_time(&row, received.started_at);
	row_store(fcinfo, &row);
}

static void
put_sent(FunctionCallInfo fcinfo, const CopySent *sent, NodeStatus *node)
{
	const MemberStatus *member = cluster_find(node, sent->member, NULL);
	Row			row = {0};

	row_put(&row, Int32GetDatum(sent->pid), false);
	row_put_text(&row, "sending");
	row_put(&row, CStringGetTextDatum(member ? member->member.name : ""), false);
	row_put_text(&row, "sending");
	row_put_bigint(&row, sent->index);
	row_put_bigint(&row, sent->resources_total);
	row_put(&row, (Datum) 0, true);
	row_put_bigint(&row, sent->events_total);
	row_put(&row, (Datum) 0, true);
	row_put(&row, (Datum) 0, true);
	row_put_time(&row, sent->started_at);
	row_store(fcinfo, &row);
}

/* Show copies received and sent; of those sent, pg_stat_progress_copy has the rest. */
Datum
store_copy_status(PG_FUNCTION_ARGS)
{
	CopySent sent[COPY_MAX_SENDERS];
	NodeStatus *node = status_copy();

	InitMaterializedSRF(fcinfo, 0);
	put_received(fcinfo);
	copy_sent(sent);
	for (int i = 0; i < COPY_MAX_SENDERS; i++)
	{
		if (sent[i].pid != 0)
			put_sent(fcinfo, &sent[i], node);
	}
	return (Datum) 0;
}

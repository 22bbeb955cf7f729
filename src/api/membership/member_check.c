/*-------------------------------------------------------------------------
 *
 * member_check.c
 *	  Find what will break next, for store.problems.
 *
 * Local grants, settings and certificates belong to each server, and a fault in
 * them shows only at the next failover or reconnect.  The check opens a new
 * connection to every member, which tests the peer credentials, and fetches its
 * store.member_config.  store_internal.compare_members() has the rules.  The check also
 * compares the membership with store.initial_cluster, and the cluster IDs of both lists.
 *
 * store.problems must not wait for the network, so it reports the findings of the
 * last run, which the cluster worker keeps in shared memory.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/membership/member_check.h"

#include "api/own_node.h"
#include "api/membership/probe.h"
#include "api/api.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/initial_cluster.h"
#include "executor/spi.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/json.h"

STORE_FUNCTION(store_ask_members);

/* Time between runs.  With findings it grows from MIN to MAX, as most are short-lived. */
#define HEALTHY_INTERVAL_MS	30000
#define MIN_INTERVAL_MS		1000
#define MAX_INTERVAL_MS		10000

/* Servers are asked in turn, so one that is probably absent must not delay the others for long. */
#define ABSENT_TIMEOUT_MS	1000

/* While "storectl member" admits a node, its list has only this entry, which names no member. */
#define SEED_NAME			"_seed"

#define PEER_QUERY \
	"SELECT (SELECT jsonb_agg(c) FROM store.member_config AS c), cluster_id, unjoined," \
	" (SELECT coalesce(jsonb_object_agg(polname, pg_get_expr(polqual, polrelid)), '{}')" \
	"  FROM pg_policy WHERE polrelid IN ('store.resources'::regclass, 'store.keys'::regclass))" \
	" FROM store_internal.raft_probe()"

/* The columns of FINDINGS_QUERY. */
enum
{
	FINDING_MESSAGE = 1,
	FINDING_CODE,
	FINDING_MEMBERS,
	FINDING_OBJECT
};

#define FINDINGS_QUERY \
	"SELECT message, code, concerned, object FROM store_internal.compare_members($1)"

/* Run PEER_QUERY.  On any failure, return NULL and set *error. */
static PeerRows *
ask(const char *conninfo, bool is_expected, ErrorData **error)
{
	if (is_expected)
		return bootstrap_ask(conninfo, PEER_QUERY, error);
	return bootstrap_ask_with(conninfo, ABSENT_TIMEOUT_MS, PEER_QUERY, 0, NULL, error);
}

static void
add_finding(StringInfo findings, const char *member, const char *kind, ProblemCode code,
			const char *object, const char *message)
{
	appendStringInfo(findings, "%s{\"kind\": \"%s\", \"code\": \"%s\", \"member\": ",
					 findings->len > 0 ? ", " : "", kind, problem_code_name(code));
	escape_json(findings, member);
	appendStringInfoString(findings, ", \"message\": ");
	escape_json(findings, message);
	if (object != NULL)
	{
		appendStringInfoString(findings, ", \"object\": ");
		escape_json(findings, object);
	}
	appendStringInfoChar(findings, '}');
}

/* Given a result of PEER_QUERY, tell whether the server is outside this node's cluster. */
static bool
check_cluster(StringInfo findings, const NodeStatus *node, const char *name, const PeerRows *rows)
{
	if (peer_text(rows, 2)[0] == 't')
		add_finding(findings, name, "missing voter", HEALTH_MEMBER_UNJOINED, NULL,
					psprintf("the server of \"%s\" has not joined the cluster", name));
	else if (strcmp(peer_text(rows, 1), cluster_id_text(&node->cluster_id)) != 0)
		add_finding(findings, name, "second cluster", HEALTH_SECOND_CLUSTER, peer_text(rows, 1),
					psprintf("the server of \"%s\" belongs to another cluster, %s",
							 name, peer_text(rows, 1)));
	else
		return false;
	return true;
}

/* Compare store.initial_cluster, if it is set, with the membership. */
static void
check_declared(StringInfo findings, NodeStatus *node)
{
	InitialCluster declared;

	(void) initial_cluster_parse(store_initial_cluster, &declared);
	if (declared.n_members == 0 || strcmp(declared.members[0].name, SEED_NAME) == 0)
		return;
	for (uint32 i = 0; i < node->n_members; i++)
	{
		const char *name = node->members[i].member.name;
		bool		is_listed = false;

		for (int j = 0; j < declared.n_members; j++)
			is_listed |= strcmp(declared.members[j].name, name) == 0;
		if (!is_listed)
			add_finding(findings, name, "member list", HEALTH_MEMBER_UNDECLARED, NULL,
						psprintf("store.initial_cluster lacks member \"%s\"", name));
	}
	for (int i = 0; i < declared.n_members; i++)
	{
		const char *name = declared.members[i].name;
		ErrorData  *error = NULL;
		PeerRows   *rows;

		if (cluster_find(node, 0, name) != NULL)
			continue;
		add_finding(findings, name, "missing voter", HEALTH_MEMBER_MISSING, NULL,
					psprintf("\"%s\" is in store.initial_cluster, but is not a member", name));
		rows = ask(initial_cluster_conninfo(&declared.members[i]), false, &error);
		if (error == NULL && peer_text(rows, 2)[0] != 't')
			(void) check_cluster(findings, node, name, rows);
	}
}

static void
append_peer(StringInfo json, StringInfo findings, const NodeStatus *node, const MemberStatus *peer)
{
	const Member *member = &peer->member;
	bool		is_expected = peer->connection.connected || peer->connection.last_error[0] == '\0';
	ErrorData  *error = NULL;
	PeerRows   *rows = ask(member->conninfo, is_expected, &error);

	/* The grants of another cluster must not be compared. */
	if (error == NULL && check_cluster(findings, node, member->name, rows))
		return;
	if (error == NULL)
		appendStringInfo(json, ", \"config\": %s, \"scopes\": %s", peer_text(rows, 0),
						 peer_text(rows, 3));
	else
	{
		appendStringInfoString(json, ", \"error\": ");
		escape_json(json, bootstrap_describe(error));
	}
}

/* Return the argument of store_internal.compare_members(). */
static Datum
ask_members(void)
{
	NodeStatus *node = status_copy();
	StringInfoData json;
	StringInfoData findings;

	initStringInfo(&json);
	initStringInfo(&findings);
	appendStringInfo(&json, "[{\"id\": " UINT64_FORMAT ", \"self\": true, \"member\": ",
					 node->node_id);
	escape_json(&json, node->name);
	for (uint32 i = 0; i < node->n_members && !node->detached && !node->removed; i++)
	{
		const Member *member = &node->members[i].member;

		if (member->id == node->node_id)
			continue;
		appendStringInfo(&json, "}, {\"id\": " UINT64_FORMAT ", \"self\": false, \"member\": ",
						 member->id);
		escape_json(&json, member->name);
		append_peer(&json, &findings, node, &node->members[i]);
	}
	if (node->running && !node->detached && !node->removed)
		check_declared(&findings, node);
	appendStringInfo(&json, ", \"findings\": [%s]}]", findings.data);
	return DirectFunctionCall1(jsonb_in, CStringGetDatum(json.data));
}

Datum
store_ask_members(PG_FUNCTION_ARGS)
{
	return ask_members();
}

void
member_check_forget(void)
{
	status_clear_problem(PROBLEM_MEMBER_CHECK);
}

/* Return for how long a condition has held in consecutive runs. */
static uint64
duration_ms(pg_atomic_uint64 *since_ms, bool holds)
{
	uint64		now = monotonic_ms();
	uint64		since = pg_atomic_read_u64(since_ms);

	if (!holds || since == 0)
	{
		pg_atomic_write_u64(since_ms, holds ? now : 0);
		return 0;
	}
	return now - since;
}

static char *
finding_text(HeapTuple row, int column)
{
	return SPI_getvalue(row, SPI_tuptable->tupdesc, column);
}

static Problem *
read_finding(HeapTuple row)
{
	Problem    *problem = problem_make(problem_code_by_name(finding_text(row, FINDING_CODE)),
									   finding_text(row, FINDING_MESSAGE));
	Datum		members;
	Datum	   *names;
	int			n_names;
	bool		isnull;

	members = SPI_getbinval(row, SPI_tuptable->tupdesc, FINDING_MEMBERS, &isnull);
	Assert(!isnull);
	deconstruct_array(DatumGetArrayTypeP(members), TEXTOID, -1, false, TYPALIGN_INT,
					  &names, NULL, &n_names);
	for (int i = 0; i < n_names; i++)
		problem->members = lappend(problem->members, TextDatumGetCString(names[i]));
	if (finding_text(row, FINDING_OBJECT) != NULL)
		problem->objects = list_make1(finding_text(row, FINDING_OBJECT));
	return problem;
}

/* Publish the result of FINDINGS_QUERY.  Returns the time until the next run. */
static uint64
publish_findings(void)
{
	List	   *found = NIL;
	uint64		findings_ms;

	for (uint64 i = 0; i < SPI_processed; i++)
		problem_list_add(&found, read_finding(SPI_tuptable->vals[i]));
	status_publish_problems(PROBLEM_MEMBER_CHECK, found);
	findings_ms = duration_ms(&progress->findings_since_ms, found != NIL);
	if (found == NIL)
		return HEALTHY_INTERVAL_MS;
	return Min(MIN_INTERVAL_MS + findings_ms / 2, MAX_INTERVAL_MS);
}

void
member_check_run(void)
{
	uint64		epoch = pg_atomic_read_u64(&progress->epoch);
	uint64		due = monotonic_ms() + MAX_INTERVAL_MS;
	Oid			type = JSONBOID;
	Oid			extension;
	Datum		members;
	int			level;

	/* This is when to try again if this run does not finish. */
	pg_atomic_write_u64(&progress->check_due_ms, due);
	members = ask_members();

	/* Findings from before a join concern another cluster. */
	if (!bootstrap_lock(false))
		return;

	level = api_open_queries();
	(void) api_limit_locks();
	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	extension = get_extension_oid("store", true);
	if (OidIsValid(extension))
		LockDatabaseObject(ExtensionRelationId, extension, 0, AccessShareLock);
	if (OidIsValid(extension) && epoch == pg_atomic_read_u64(&progress->epoch))
	{
		if (SPI_execute_with_args(FINDINGS_QUERY, 1, &type, &members, NULL, false, 0) !=
			SPI_OK_SELECT)
			elog(ERROR, "could not compare the members");

		/* A reload during this run has asked for another one; keep that. */
		(void) pg_atomic_compare_exchange_u64(&progress->check_due_ms, &due,
											  monotonic_ms() + publish_findings());
	}
	api_close_queries(level);
}

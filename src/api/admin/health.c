/*-------------------------------------------------------------------------
 *
 * health.c
 *	  store.health(): is this node well, in a word and a sentence?
 *
 *		CRITICAL	clients of this node do not get what they ask for, now
 *		WARNING		they do, but something is wrong or delayed, or one more
 *					failure may be one too many
 *		OK			nothing to do
 *
 * Everything is judged by what this node knows, so ask every node.  Who answers
 * whom only the leader can tell.
 *
 * store.problems lists the problems that are found here.  store.health() has their
 * highest severity, and the messages of the most important ones.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/admin/health.h"

#include "access/xlog.h"
#include "api/admin/history_health.h"
#include "api/admin/host_check.h"
#include "api/admin/integrity_status.h"
#include "api/row_builder.h"
#include "api/admin/status.h"
#include "base/clock.h"
#include "base/compat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "membership/reserved_connections.h"
#include "membership/standing.h"
#include "base/stats.h"
#include "ipc/node_status.h"
#include "state/access/row_security_gaps.h"
#include "utils/timestamp.h"

STORE_FUNCTION(store_health);

/* So many entries behind is more than a burst: a second of the greatest load. */
#define MAX_LAG_ENTRIES	10000

/* The problems of this node, grouped by how summarize() treats them. */
typedef struct Health
{
	List	   *own;			/* those of store.status */
	List	   *symptoms;		/* often consequences of those, or of each other */
	List	   *findings;		/* of the last member check */
	List	   *notes;			/* warnings about roles and stored data */
} Health;

/* Tell whether a member is behind: a few entries for a long time, or many. */
static bool
is_slow(const MemberStatus *member)
{
	uint64		now = monotonic_ms();
	uint64		since = member->behind_since_ms;

	return !member->copying &&
		(pg_atomic_read_u64(&progress->last_index) > member->match_index + MAX_LAG_ENTRIES ||
		 (since != 0 && now > since && now - since > API_MAX_LAG_MS));
}

/* Tell whether a member has not answered lately, though each does at every heartbeat. */
static bool
is_silent(const NodeStatus *node, const MemberStatus *member)
{
	return member->member.id != node->node_id &&
		(member->last_contact == 0 ||
		 TimestampDifferenceExceeds(member->last_contact, GetCurrentTimestamp(),
									2 * Max(store_election_timeout,
											store_heartbeat_interval)));
}

/* Name the members that do not answer their leader, and say what that means for the quorum. */
static Problem *
silent_members(const NodeStatus *node)
{
	List	   *silent = NIL;
	const char *names;
	uint32		n_voters = status_count_voters(node);
	uint32		n_silent = 0;
	uint32		n_unheard = 0;

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const MemberStatus *member = &node->members[i];
		bool		voter = (member->member.role == RAFT_VOTER);

		if (is_silent(node, member))
		{
			n_silent += voter;
			n_unheard += voter && member->last_contact == 0;
			silent = lappend(silent, pstrdup(member->member.name));
		}
	}
	if (silent == NIL)
		return NULL;
	names = problem_quote_names(silent);

	/*
	 * Voters elected it, and have had no time to answer it as their leader.  If
	 * they never do, it steps down, and then no leader is known.
	 */
	if (n_silent > (n_voters - 1) / 2 && n_unheard > 0)
		return problem_of_members(HEALTH_NEWLY_ELECTED, silent,
								  psprintf("newly elected; no response yet from %s", names));
	if (n_silent > (n_voters - 1) / 2)
		return problem_of_members(HEALTH_NO_QUORUM, silent,
								  psprintf("no quorum of the %u voters: no response from %s",
										   n_voters, names));
	return problem_of_members(HEALTH_MEMBER_SILENT, silent,
							  psprintf("%s not responding; writes stop when %u more of %u voters fail",
									   names, (n_voters - 1) / 2 - n_silent + 1, n_voters));
}

/* Judge the members as their leader sees them. */
static void
judge_members(const NodeStatus *node, List **problems)
{
	List	   *slow = NIL;
	List	   *full = NIL;

	for (uint32 i = 0; i < node->n_members; i++)
	{
		const MemberStatus *member = &node->members[i];

		if (member->low_on_disk)
			full = lappend(full, pstrdup(member->member.name));
		if (!is_silent(node, member) && member->member.id != node->node_id && is_slow(member))
			slow = lappend(slow, pstrdup(member->member.name));
	}
	problem_list_add(problems, silent_members(node));
	if (full != NIL)
		problem_list_add(problems,
						 problem_of_members(HEALTH_MEMBER_DISK_FULL, full,
											psprintf("short of disk space: %s",
													 problem_quote_names(full))));
	if (slow != NIL)
		problem_list_add(problems,
						 problem_of_members(HEALTH_MEMBER_LAGGING, slow,
											psprintf("more than %d s or %d entries behind: %s",
													 API_MAX_LAG_MS / 1000, MAX_LAG_ENTRIES,
													 problem_quote_names(slow))));
}

/* Name a disk where what is left is still enough, but less than twice what must be. */
static const char *
shrinking_disk(void)
{
	uint64		limit = (uint64) store_min_free_space * 1024 * 1024;

	for (int place = 0; place < N_DISK_PLACES; place++)
	{
		uint64		n_free = stats_gauge((StatGauge) (STAT_DISK_FREE + place));

		if (stats_gauge((StatGauge) (STAT_DISK_SIZE + place)) != 0 && n_free < 2 * limit)
			return psprintf("writes will be refused below %d MB of disk space, and the file system of the %s has "
							UINT64_FORMAT " MB left",
							store_min_free_space, stats_disk_place_name((DiskPlace) place),
							n_free / (1024 * 1024));
	}
	return NULL;
}

/* Say if members take so many connections that few are left for users. */
static const char *
few_connections(const NodeStatus *node)
{
	int			n_reserved = reserved_connections_count(node->n_members) +
		SERVER_RESERVED_CONNECTIONS;

	if (n_reserved <= MaxConnections / 2)
		return NULL;
	return psprintf("max_connections is %d, of which %d are reserved for members and superusers",
					MaxConnections, n_reserved);
}

static List *
find_symptoms(const NodeStatus *node, const List *own)
{
	uint64		committed = pg_atomic_read_u64(&progress->commit_index);
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);
	bool		takes_part = node->running && !node->removed && !node->detached;
	bool		serves = takes_part && node->leader != 0 && standing_published() == STANDING_JOINED;
	List	   *problems = NIL;

	/* The raft worker publishes only one problem, and does so after the status. */
	if ((takes_part && node->leader == 0 && !problem_list_include(own, HEALTH_NO_LEADER)) ||
		(!serves && problem_list_severity(own) != SEVERITY_CRITICAL))
		problem_list_add_message(&problems, HEALTH_NO_LEADER, "no leader is known");
	if (!takes_part)
		return problems;

	problem_list_add_message(&problems, HEALTH_DISK_LOW, shrinking_disk());
	problem_list_add_message(&problems, HEALTH_FEW_CONNECTIONS, few_connections(node));
	if (committed > applied + MAX_LAG_ENTRIES)
		problem_list_add_message(&problems, HEALTH_APPLY_BACKLOG,
								 psprintf(UINT64_FORMAT " committed entries are not applied yet",
										  committed - applied));
	if (node->state == RAFT_LEADER)
		judge_members(node, &problems);
	return problems;
}

/*
 * Ask a raft worker to come round that sleeps until it is asked, and so says nothing by its
 * silence.  If it has not by the next call, it is stopped (HEALTH_RAFT_STALLED).
 */
static void
ask_raft_worker(void)
{
	uint64		due = PG_UINT64_MAX;

	if (pg_atomic_compare_exchange_u64(&progress->raft_due_ms, &due, monotonic_ms()))
		status_wake(WORKER_RAFT);
}

static List *
all_problems(const Health *health)
{
	return list_concat(list_concat_copy(health->own, health->symptoms),
					   list_concat_copy(health->findings, health->notes));
}

static Severity
severity_of(const Health *health)
{
	return problem_list_severity(all_problems(health));
}

/* Find the problems that show without reading the store's tables.  No other is critical. */
static Health
judge_service(const StatusReading *reading)
{
	Health		health = {0};

	if (RecoveryInProgress())
		return health;
	health.own = api_problems(reading);
	health.symptoms = find_symptoms(&reading->node, health.own);
	health.findings = reading->problems[PROBLEM_MEMBER_CHECK];
	ask_raft_worker();
	return health;
}

static Health
judge(const StatusReading *reading)
{
	Health		health = judge_service(reading);

	problem_list_add(&health.notes, row_security_gaps_report());
	health.notes = list_concat(health.notes, integrity_status_problems());

	/* The tables of a node that does not serve may be stale or unreadable. */
	if (severity_of(&health) == SEVERITY_CRITICAL)
		return health;
	problem_list_add(&health.symptoms, history_health_alarm());
	problem_list_add(&health.notes, history_health_mirrors());
	problem_list_add(&health.notes, history_health_retention());
	problem_list_add(&health.notes, history_health_quotas());
	health.notes = list_concat(health.notes, host_check_problems());
	Assert(severity_of(&health) != SEVERITY_CRITICAL);
	return health;
}

List *
health_problems(const StatusReading *reading)
{
	Health		health = judge(reading);

	return all_problems(&health);
}

bool
health_is_critical(void)
{
	StatusReading *reading = status_copy_with_problems();
	Health		health = judge_service(reading);

	pfree(reading);
	return severity_of(&health) == SEVERITY_CRITICAL;
}

/* Return the message for a node with problems. */
static const char *
summarize(const Health *health)
{
	List	   *shown = list_copy(health->own);
	char	   *findings = problem_list_message(health->findings);

	foreach_ptr(Problem, symptom, health->symptoms)
	{
		if (problem_severity(symptom) > problem_list_severity(shown))
			shown = lappend(shown, symptom);
	}
	if (problem_list_severity(shown) == SEVERITY_CRITICAL)
		return problem_list_message(shown);

	findings[pg_mbcliplen(findings, strlen(findings), PROBLEM_MESSAGE_SIZE - 1)] = '\0';
	if (problem_list_severity(health->findings) == SEVERITY_CRITICAL)
		return findings;
	if (health->findings != NIL)
		problem_list_add_message(&shown, ((Problem *) linitial(health->findings))->code, findings);
	return problem_list_message(list_concat(shown, health->notes));
}

/* Return the message for a node without problems. */
static const char *
describe_role(const NodeStatus *node)
{
	uint32		n_voters = status_count_voters(node);

	if (!node->running)
		return "a standby, which takes no part in the cluster";
	if (node->state == RAFT_LEADER)
		return psprintf("leader of %u voters and %u learners", n_voters, node->n_members - n_voters);
	return psprintf("%s of \"%s\"", status_state_name(node), api_leader_name(node));
}

Datum
store_health(PG_FUNCTION_ARGS)
{
	const StatusReading *reading = status_copy_with_problems();
	Health		health = judge(reading);
	Severity	severity = severity_of(&health);
	Row			row = {0};

	row_put_text(&row, severity_name(severity));
	row_put_text(&row,
				 severity == SEVERITY_OK ? describe_role(&reading->node) : summarize(&health));
	return row_return(fcinfo, &row);
}

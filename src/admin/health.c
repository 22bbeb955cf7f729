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
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "common/store.h"

#include "access/xlog.h"
#include "admin/history_health.h"
#include "admin/hooks.h"
#include "api/row_builder.h"
#include "admin/status.h"
#include "common/clock.h"
#include "common/compat.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "cluster/reserved_connections.h"
#include "cluster/standing.h"
#include "common/stats.h"
#include "etcd_api/methods.h"
#include "ipc/endpoint_status.h"
#include "ipc/node_status.h"
#include "storage/row_security_gaps.h"
#include "utils/timestamp.h"

STORE_FUNCTION(store_health);

/* So many entries behind is more than a burst: a second of the greatest load. */
#define MAX_LAG_ENTRIES	10000

typedef struct Health
{
	const char *status;
	const char *message;		/* palloc'd or static */
} Health;

static Health
critical(const char *message)
{
	return (Health) {"CRITICAL", message};
}

static Health
warning(const char *message)
{
	return (Health) {"WARNING", message};
}

static void
append_name(StringInfo list, const char *name)
{
	appendStringInfo(list, "%s\"%s\"", list->len > 0 ? ", " : "", name);
}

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

/* Judge the members as their leader sees them. */
static Health
judge_members(const NodeStatus *node)
{
	StringInfoData silent;
	StringInfoData slow;
	StringInfoData full;
	uint32		n_voters = 0;
	uint32		n_silent = 0;
	uint32		n_unheard = 0;

	initStringInfo(&silent);
	initStringInfo(&slow);
	initStringInfo(&full);
	for (uint32 i = 0; i < node->n_members; i++)
	{
		const MemberStatus *member = &node->members[i];
		bool		voter = (member->member.role == RAFT_VOTER);

		n_voters += voter;
		if (member->low_on_disk)
			append_name(&full, member->member.name);
		if (is_silent(node, member))
		{
			n_silent += voter;
			n_unheard += voter && member->last_contact == 0;
			append_name(&silent, member->member.name);
		}
		else if (member->member.id != node->node_id && is_slow(member))
			append_name(&slow, member->member.name);
	}

	/*
	 * Voters elected it, and have had no time to answer it as their leader.  If
	 * they never do, it steps down, and then no leader is known.
	 */
	if (n_silent > (n_voters - 1) / 2 && n_unheard > 0)
		return warning(psprintf("newly elected; no response yet from %s", silent.data));
	if (n_silent > (n_voters - 1) / 2)
		return critical(psprintf("no quorum of the %u voters: no response from %s",
								 n_voters, silent.data));
	if (silent.len > 0)
		return warning(psprintf("%s not responding; writes stop when %u more of %u voters fail",
								silent.data, (n_voters - 1) / 2 - n_silent + 1, n_voters));
	if (full.len > 0)
		return warning(psprintf("short of disk space: %s", full.data));
	if (slow.len > 0)
		return warning(psprintf("more than %d s or %d entries behind: %s", API_MAX_LAG_MS / 1000,
								MAX_LAG_ENTRIES, slow.data));
	return (Health) {"OK", psprintf("leader of %u voters and %u learners",
									n_voters, node->n_members - n_voters)};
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

static Health
judge_service(const NodeStatus *node)
{
	uint64		committed = pg_atomic_read_u64(&progress->commit_index);
	uint64		applied = pg_atomic_read_u64(&progress->applied_index);
	const char *problem = api_problem(node);

	if (RecoveryInProgress())
		return (Health) {"OK", "a standby, which takes no part in the cluster"};
	if (!node->running || node->removed || node->detached || node->leader == 0 ||
		standing_published() != STANDING_JOINED)
		return critical(problem[0] != '\0' ? problem : "no leader is known");
	if (node->problems[WORKER_APPLY][0] != '\0' || node->undecided || api_stall(node) != NULL ||
		pg_atomic_read_u32(&progress->disk_space) != SPACE_ENOUGH || endpoint_is_missing())
		return critical(problem);
	if (problem[0] != '\0')
		return warning(problem);
	if (shrinking_disk() != NULL)
		return warning(shrinking_disk());
	if (few_connections(node) != NULL)
		return warning(few_connections(node));
	if (committed > applied + MAX_LAG_ENTRIES)
		return warning(psprintf(UINT64_FORMAT " committed entries are not applied yet",
								committed - applied));
	if (node->state == RAFT_LEADER)
		return judge_members(node);
	return (Health) {"OK", psprintf("%s of \"%s\"", status_state_name(node),
									api_leader_name(node))};
}

static Health
add_warning(Health health, const char *message)
{
	if (message == NULL || strcmp(health.status, "CRITICAL") == 0)
		return health;
	return warning(strcmp(health.status, "OK") == 0 ? message :
				   psprintf("%s; %s", health.message, message));
}

/* Add the findings of the last member check. */
static Health
judge(const NodeStatus *node)
{
	Health		health = judge_service(node);
	const char *findings = node->problems[PROBLEM_MEMBER_CHECK];

	if (findings[0] == '\0' || strcmp(health.status, "CRITICAL") == 0)
		return health;
	if (node->problems[PROBLEM_GRANTS][0] != '\0')
		return critical(findings);
	return add_warning(health, findings);
}

/*
 * Ask a raft worker to come round that sleeps until it is asked, and so says nothing by its
 * silence.  If it has not by the next call, it is stopped (api_stall()).
 */
static void
ask_raft_worker(void)
{
	uint64		due = PG_UINT64_MAX;

	if (pg_atomic_compare_exchange_u64(&progress->raft_due_ms, &due, monotonic_ms()))
		status_wake(WORKER_RAFT);
}

bool
health_is_critical(void)
{
	NodeStatus *node = status_copy();
	bool		result = strcmp(judge(node).status, "CRITICAL") == 0;

	ask_raft_worker();
	pfree(node);
	return result;
}

Datum
store_health(PG_FUNCTION_ARGS)
{
	NodeStatus *node = status_copy();
	const char *alarm;
	Health		health;
	Row			row = {0};

	health = judge(node);
	alarm = strcmp(health.status, "OK") == 0 ? etcd_raised_alarm() : NULL;
	if (alarm != NULL)
		health = warning(psprintf("etcd alarm %s refuses writes until it is disarmed", alarm));
	health = add_warning(health, row_security_gaps_report());
	if (strcmp(health.status, "CRITICAL") != 0)
	{
		health = add_warning(health, history_health_mirrors());
		health = add_warning(health, history_health_retention());
		health = add_warning(health, history_health_quotas());
	}
	ask_raft_worker();
	row_put_text(&row, health.status);
	row_put_text(&row, health.message);
	return row_return(fcinfo, &row);
}

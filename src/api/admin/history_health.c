/*-------------------------------------------------------------------------
 *
 * history_health.c
 *	  Warnings of store.health() about history that is being lost, quotas and alarms.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/admin/history_health.h"

#include "access/table.h"
#include "base/release.h"
#include "api/etcd/methods.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "state/keys/key_quota.h"
#include "storage/lmgr.h"
#include "state/history/retention.h"
#include "utils/acl.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define MAX_NAMES		3
#define MAX_NAME_BYTES	64

typedef struct Names
{
	StringInfoData text;
	List	   *all;			/* complete and unchanged, unlike the text */
} Names;

/* Lock a relation and its indexes for reading, unless that would wait. */
static bool
try_lock(const char *name)
{
	Relation	relation;
	List	   *indexes;
	ListCell   *cell;

	if (!ConditionalLockRelationOid(table_oid(name), AccessShareLock))
		return false;
	relation = table_open(table_oid(name), NoLock);
	indexes = RelationGetIndexList(relation);
	table_close(relation, NoLock);
	foreach(cell, indexes)
	{
		if (!ConditionalLockRelationOid(lfirst_oid(cell), AccessShareLock))
			return false;
	}
	return true;
}

/*
 * Clients choose these names, and alerts search the message for phrases.  So a name gets no
 * space or quote, with which it could pass for another finding.
 */
static void
add_name(Names *names, const char *name)
{
	int			count = list_length(names->all) + 1;

	names->all = lappend(names->all, pstrdup(name));
	if (count == 1)
		initStringInfo(&names->text);
	if (count == MAX_NAMES + 1)
		appendStringInfoString(&names->text, ", ...");
	if (count > MAX_NAMES)
		return;
	appendStringInfoString(&names->text, count > 1 ? ", \"" : "\"");
	for (int i = 0; i < MAX_NAME_BYTES && name[i] != '\0'; i++)
		appendStringInfoChar(&names->text,
							 name[i] > ' ' && name[i] <= '~' && name[i] != '"' ? name[i] : '?');
	appendStringInfoChar(&names->text, '"');
}

Problem *
history_health_mirrors(void)
{
	MemoryContext caller = CurrentMemoryContext;
	Names		names = {0};

	if (!try_lock("mirrors") || !try_lock("keys") ||
		pg_class_aclcheck(table_oid("mirrors"), GetUserId(), ACL_SELECT) != ACLCHECK_OK)
		return NULL;
	SPI_connect();
	if (SPI_execute("SELECT prefix FROM store.mirrors"
					" WHERE coalesce(state OPERATOR(pg_catalog.=) 'stalled', true) ORDER BY 1",
					true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read store.mirrors");
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
		add_name(&names, SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1));
	SPI_finish();
	if (names.all == NIL)
		return NULL;
	return problem_of_objects(HEALTH_MIRROR_STALLED, names.all,
							  psprintf("mirror is stalled: %s (see store.mirrors)",
									   names.text.data));
}

/* The monitor grant shows no origins, so only the kinds are named. */
Problem *
history_health_retention(void)
{
	Names		names = {0};
	List	   *ledgers;
	List	   *rules;
	ListCell   *cell;

	if (!try_lock("cluster_data"))
		return NULL;
	ledgers = ledgers_read(GetActiveSnapshot());
	if (ledgers == NIL || !try_lock("resources"))
		return NULL;
	rules = retention_rules(GetActiveSnapshot());
	foreach(cell, rules)
	{
		const RetentionRule *rule = lfirst(cell);

		if (ledgers_shortfalls(ledgers, rule, GetCurrentTimestamp()) != NIL)
			add_name(&names, rule->scope.kind ? rule->scope.kind : "*");
	}
	if (names.all == NIL)
		return NULL;
	return problem_of_objects(HEALTH_RETENTION_UNMET, names.all,
							  psprintf("retention is not met, because max_size is too small for kind %s"
									   " (see store.retention)", names.text.data));
}

Problem *
history_health_quotas(void)
{
	Names		full = {0};
	Names		nearly = {0};
	char	   *text = "";
	ListCell   *cell;

	if (!try_lock("cluster_data"))
		return NULL;
	foreach(cell, key_quota_read(GetActiveSnapshot()))
	{
		const KeyQuota *quota = lfirst(cell);

		if (key_quota_is_nearly_full(quota))
			add_name(key_quota_is_full(quota) ? &full : &nearly, key_quota_name(quota));
	}
	if (full.all != NIL)
		text = psprintf("quota is full: %s%s", full.text.data, nearly.all != NIL ? "; " : "");
	if (nearly.all != NIL)
		text = psprintf("%squota is nearly full: %s", text, nearly.text.data);
	if (text[0] == '\0')
		return NULL;
	return problem_of_objects(HEALTH_QUOTA_NEARLY_FULL, list_concat(full.all, nearly.all),
							  psprintf("%s (see store.quotas)", text));
}

Problem *
history_health_alarm(void)
{
	const char *alarm;

	if (!try_lock("cluster_data"))
		return NULL;
	alarm = etcd_raised_alarm();
	if (alarm == NULL)
		return NULL;
	return problem_of_object(HEALTH_ETCD_ALARM, alarm,
							 psprintf("etcd alarm %s refuses writes until it is disarmed", alarm));
}

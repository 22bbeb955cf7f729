/*-------------------------------------------------------------------------
 *
 * purge_kind.c
 *	  store.purge(), which discards the history of one kind.
 *
 * The default history is one sequence, from which no event can be taken.  So it is compacted as
 * usual, which retains what the rules cover, and the kind is then removed from those events.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "api/write/write.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "protocol/etcd_request.h"
#include "state/history/retention.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_purge);
STORE_FUNCTION(store_has_purged);

static const char *
name_argument(FunctionCallInfo fcinfo, int number, const char *name)
{
	const char *value = text_to_cstring(PG_GETARG_TEXT_PP(number));

	if (value[0] == '\0' || strlen(value) > ETCD_MAX_KEY)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"%s\" is empty or too long", name),
				 errhint("Spell it as store.objects does.")));
	return value;
}

/* A misspelled name must not pass for a successful purge. */
static void
warn_unless_retained(const char *kind, const char *origin)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	EventCursor event;

	event_cursor_open_retained(&event, snapshot, 0, kind, origin);
	if (!event_cursor_next(&event) && ledgers_read(snapshot) != NIL)
		ereport(WARNING,
				(origin == NULL ? errmsg("the retained history has no kind \"%s\"", kind) :
				 errmsg("the retained history has no kind \"%s\" in origin \"%s\"", kind, origin),
				 errhint("Unless it is purged already or not retained, check the spelling in store.objects.")));
	event_cursor_close(&event);
	UnregisterSnapshot(snapshot);
}

static void
submit(Command command)
{
	Answer		answer;

	CHECK_FOR_INTERRUPTS();
	api_submit(&command, &answer);
}

Datum
store_purge(PG_FUNCTION_ARGS)
{
	Command		command = {.op = COMMAND_COMPACT, .key = {.api_group = "", .version = ""}};
	const char *origin;

	policy_check_admin("store.purge()");
	api_check_argument(fcinfo, 0, "kind");
	origin = PG_ARGISNULL(1) ? NULL : name_argument(fcinfo, 1, "origin");
	command.key.kind = name_argument(fcinfo, 0, "kind");
	command.key.name = origin != NULL ? origin : "";
	api_check_write("store.purge()");
	command.revision = (int64) api_barrier();

	/* Until the floor is there, each command only takes a step towards it. */
	while (pg_atomic_read_u64(&progress->floor) < (uint64) command.revision)
		submit(command);
	warn_unless_retained(command.key.kind, origin);
	submit(command);
	PG_RETURN_INT64(command.revision);
}

Datum
store_has_purged(PG_FUNCTION_ARGS)
{
	uint64		revision = (uint64) Max(PG_GETARG_INT64(0), 0);

	PG_RETURN_BOOL(retention_purged(GetActiveSnapshot()).floor >= revision &&
				   !retention_awaits_deletion(GetActiveSnapshot(), revision));
}

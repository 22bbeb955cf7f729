/*-------------------------------------------------------------------------
 *
 * access_change.c
 *	  One atomic change of the access records.
 *
 * The edit is first made on this member's state, without a barrier.  If it yields a command, the
 * state machine's comparison proves that state current.  Any other outcome is confirmed after a
 * barrier.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/access/access_change.h"

#include "api/api.h"
#include "api/write/write.h"
#include "base/clock.h"
#include "base/compat.h"
#include "ipc/logins.h"
#include "miscadmin.h"
#include "state/keys/key_request.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_await_access);

#define MAX_ROLES			10000
#define MAX_REVOKED_KEYS	100000
#define MAX_RECORD_KB		256

void
access_change_check(const char *function)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to call %s", function),
				 errdetail("Only superusers can change who has access.")));
	api_check_write(function);
}

void
access_change_refuse(AccessChange *change, int sqlstate, const char *message, const char *hint)
{
	change->refusal = message;
	change->sqlstate = sqlstate;
	change->hint = hint;
}

static void
refuse_excess(AccessChange *change, const char *message)
{
	access_change_refuse(change, ERRCODE_PROGRAM_LIMIT_EXCEEDED, message,
						 "Remove some that are no longer needed.");
}

void
access_change_set(AccessChange *change, const char *section, const char *name, Bytes value)
{
	bool		is_role = strcmp(section, ACCESS_ROLE_SECTION) == 0;
	int			limit = is_role ? MAX_ROLES : MAX_REVOKED_KEYS;
	Bytes		before;

	if (is_role)
		access_scope_add(&change->roles, bytes_from_string(name));
	if (!cluster_data_get(change->snapshot, section, bytes_from_string(name), &before))
		before = bytes_from_string("");
	if (bytes_compare(before, value) == 0)
		return;
	if (before.length == 0 && access_count(change->snapshot, section) >= limit)
		refuse_excess(change, psprintf("the cluster cannot have more than %d %s", limit,
									   is_role ? "roles" : "revoked certificates"));
	if (value.length > MAX_RECORD_KB * 1024)
		refuse_excess(change, psprintf("the grants of a role cannot take more than %d kB",
									   MAX_RECORD_KB));
	access_append_change(&change->command, section, bytes_from_string(name), before, value);
}

void
access_change_revoke(AccessChange *change, const char *key, const char *reason)
{
	Bytes		value;

	Assert(reason[0] != '\0');
	if (!cluster_data_get(change->snapshot, ACCESS_REVOKED_SECTION, bytes_from_string(key), &value))
		access_change_set(change, ACCESS_REVOKED_SECTION, key, bytes_from_string(reason));
	change->takes_away = change->needs_worker = true;
}

/* Returns false if the records have changed meanwhile. */
static bool
submit(AccessChange *change)
{
	Command		command = {.op = COMMAND_KEYS, .key_method = KEY_ACCESS};
	Answer		answer;
	int			code;

	if (change->takes_away)
		access_append_new_generation(&change->command);
	command.key_request = (Bytes) {change->command.data, change->command.len};
	api_submit(&command, &answer);
	code = answer.length < VARHDRSZ + KEY_ANSWER_MESSAGE ?
		ETCD_INTERNAL : answer.data[VARHDRSZ + KEY_ANSWER_CODE];
	if (code != ETCD_OK && code != ACCESS_CONFLICT.code)
		elog(ERROR, "the state machine refused a change of access");
	return code == ETCD_OK;
}

/* Wait until the access worker has made a pass, and warn if it does not. */
static void
await_worker(AccessScope scope)
{
	if (!access_worker_await(access_worker_request(scope), monotonic_ms() + store_request_timeout))
		ereport(WARNING,
				(errmsg("the roles of this server do not reflect the change yet"),
				 errdetail("The change is committed. The access worker has not finished."),
				 errhint("See store.problems.")));
	AcceptInvalidationMessages();
}

bool
access_change_make(void (*edit) (AccessChange *change, void *arg), void *arg)
{
	api_check_serving();
	for (bool is_current = false;; is_current = true)
	{
		AccessChange change = {.snapshot = RegisterSnapshot(GetLatestSnapshot())};

		CHECK_FOR_INTERRUPTS();
		initStringInfo(&change.command);
		edit(&change, arg);
		UnregisterSnapshot(change.snapshot);
		if (change.refusal != NULL && is_current)
			ereport(ERROR,
					(errcode(change.sqlstate), errmsg_internal("%s", change.refusal),
					 errhint("%s", change.hint)));
		if (change.refusal == NULL && (change.command.len > 0 ? submit(&change) : is_current))
		{
			if (change.needs_worker)
				await_worker(change.roles);
			return change.command.len > 0;
		}
		(void) api_barrier();
	}
}

Datum
store_await_access(PG_FUNCTION_ARGS)
{
	api_check_member("store.await_access()");
	(void) api_barrier();
	await_worker(ALL_ROLES);
	PG_RETURN_VOID();
}

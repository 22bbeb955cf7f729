/*-------------------------------------------------------------------------
 *
 * pass_by.c
 *	  Lets drivers pass by a node that does not serve.
 *
 * Drivers that know several hosts and want one to write on (target_session_attrs or
 * targetServerType) ask each for default_transaction_read_only.  For roles that opt in,
 * with ALTER ROLE ... SET store.read_only_if_down = on, a session that begins while
 * store.health() is CRITICAL has that set.  It ends when the node is well again, so that
 * a pool does not keep it.
 *
 * Never for superusers: they are to mend the node.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/admin/health.h"
#include "host/host.h"

#include "access/xact.h"
#include "base/hook_flags.h"
#include "miscadmin.h"
#include "utils/guc.h"

static bool read_only_if_down;

/* Judge the node when the settings of a role are taken, which is when a session begins. */
static bool
check_setting(bool *value, void **extra, GucSource source)
{
	if (*value && (source == PGC_S_USER || source == PGC_S_DATABASE_USER) &&
		MyProcPort != NULL && IsTransactionState() && !superuser())
		hook_flags.is_passed_by = health_is_critical();
	return true;
}

static void
assign_setting(bool value, void *extra)
{
	if (value && hook_flags.is_passed_by)
		SetConfigOption("default_transaction_read_only", "on", PGC_USERSET, PGC_S_SESSION);
}

void
pass_by_check(void)
{
	Assert(hook_flags.is_passed_by);
	if (!health_is_critical())
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("the store is available again on this node"),
				 errdetail("The session was read-only because it started while the store was "
						   "unavailable."),
				 errhint("Connect again.")));
}

void
pass_by_init(void)
{
	DefineCustomBoolVariable("store.read_only_if_down",
							 "Makes new sessions read-only while this node is unavailable.",
							 "Drivers with several hosts then try the next one. Set it with ALTER "
							 "ROLE ... SET. Superusers are exempt.",
							 &read_only_if_down,
							 false,
							 PGC_USERSET, GUC_DISALLOW_IN_FILE,
							 check_setting, assign_setting, NULL);
}

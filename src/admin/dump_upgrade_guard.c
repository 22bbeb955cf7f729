/*-------------------------------------------------------------------------
 *
 * dump_upgrade_guard.c
 *	  Refuses the dump method of Debian's pg_upgradecluster.
 *
 * That method is the default.  A dump holds no store data, so it would report success
 * and put an empty store on the member's port.
 *
 * pg_upgradecluster restarts the old server with a temporary hba_file and runs
 * pg_dumpall.  If that fails, it drops the new cluster and restarts the old one
 * normally.  Its hook scripts can also abort, but they leave the old server closed to
 * clients, and they protect only where a package has installed them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "common/store.h"

#include <fnmatch.h>

#include "admin/hooks.h"
#include "utils/guc.h"

/* Nothing here needs Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/auth.h"

/* See temp_hba_conf() in pg_upgradecluster. */
#define TEMPORARY_HBA_FILE	"*/pg_hba.??????.conf"

static ClientAuthentication_hook_type prev_ClientAuthentication_hook = NULL;

static void
refuse_dump_upgrade(Port *port, int status)
{
	if (prev_ClientAuthentication_hook)
		prev_ClientAuthentication_hook(port, status);

	if (status == STATUS_OK && port->application_name != NULL &&
		strcmp(port->application_name, "pg_dumpall") == 0 &&
		fnmatch(TEMPORARY_HBA_FILE, HbaFileName, 0) == 0)
		ereport(FATAL,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot upgrade a server with extension \"store\" by a dump"),
				 errdetail("A dump holds no store data."),
				 errhint("Run pg_upgradecluster with --method=upgrade.")));
}

void
dump_upgrade_guard_init(void)
{
	prev_ClientAuthentication_hook = ClientAuthentication_hook;
	ClientAuthentication_hook = refuse_dump_upgrade;
}

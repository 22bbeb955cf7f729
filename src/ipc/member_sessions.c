/*-------------------------------------------------------------------------
 *
 * member_sessions.c
 *	  The sessions that other members and store-etcd have opened on this server.
 *
 * They are known by their names, as any client can call its session: the worst
 * that comes of it is that such a session ends, or gets settings that it could choose itself.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/member_sessions.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "base/compat.h"
#include "ipc/node_status.h"
#include "miscadmin.h"
#include "protocol/etcd_wire.h"
#include "storage/fd.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/guc.h"
#include "utils/pidfile.h"

/* What the postmaster says of itself, in the data directory. */
#define POSTMASTER_FILE		"postmaster.pid"

/* Links, and what libpq_connect() is called for besides (peer_query.h). */
static const char *const names[] = {
	STORE_CONNECTION_NAME, "store copy to ", "store call from ", "store verify from ",
	"store requests from "
};

typedef struct Setting
{
	const char *name;
	const char *value;
} Setting;

/* Defaults that are meant for users must not break internal sessions. */
static const Setting session_defaults[] = {
	{"role", "none"},
	{"search_path", "pg_catalog, pg_temp"},
	{"statement_timeout", "0"},
	{"lock_timeout", "0"},
	{"idle_session_timeout", "0"},
	{"idle_in_transaction_session_timeout", "0"},
#if PG_VERSION_NUM >= 170000
	{"transaction_timeout", "0"},
#endif
	{"default_transaction_isolation", "read committed"},
	{"default_transaction_read_only", "off"},
	{"exit_on_error", "off"}
};

/* Parameters reach the log with their statement, with errors, and as constants in plans. */
static const Setting no_parameter_logging[] = {
	{"log_parameter_max_length", "0"},
	{"log_parameter_max_length_on_error", "0"},
	{"debug_print_plan", "off"},
	{"auto_explain.log_min_duration", "-1"},
	{"pgaudit.log_parameter", "off"}
};

/* The endpoint polls with the same statement that carries requests, and that names no client. */
static const Setting no_auditing[] = {
	{"pgaudit.log", "none"}
};

static bool
is_of_member(const char *name)
{
	for (int i = 0; i < lengthof(names); i++)
	{
		if (strncmp(name, names[i], strlen(names[i])) == 0)
			return true;
	}
	return false;
}

static bool
is_of_endpoint(const char *name)
{
	return strcmp(name, ETCD_PROGRAM) == 0;
}

static void
apply_settings(const Setting *settings, int count, GucSource source)
{
	for (int i = 0; i < count; i++)
		(void) set_config_option_ext(settings[i].name, settings[i].value, PGC_SUSET, source,
									 BOOTSTRAP_SUPERUSERID, GUC_ACTION_SET, true, LOG, false);
}

/*
 * Configure an internal session before its first statement.  The client cannot do this with
 * connection options: it does not know the server's version, and need not be a superuser.
 */
void
member_sessions_configure(const char *name, const char *user)
{
	if (name == NULL || !(is_of_member(name) || is_of_endpoint(name)))
		return;

	/* This source outranks the configuration files and ALTER ROLE, but not connection options. */
	apply_settings(session_defaults, lengthof(session_defaults), PGC_S_CLIENT);

	/* The name alone must not let an ordinary user evade logging. */
	if (is_of_endpoint(name) && has_bypassrls_privilege(get_role_oid(user, true)))
		apply_settings(no_parameter_logging, lengthof(no_parameter_logging), PGC_S_OVERRIDE);

	/* A superuser could set this as a connection option anyway.  ALTER ROLE outranks it. */
	if (is_of_endpoint(name) && superuser_arg(get_role_oid(user, true)))
		apply_settings(no_auditing, lengthof(no_auditing), PGC_S_USER);
}

/*
 * End the sessions of members in a database (InvalidOid: in all), unless end is
 * false.  Returns how many clients there are besides.
 */
static int
look_at_sessions(Oid database, bool end)
{
	int			n_others = 0;

	pgstat_clear_backend_activity_snapshot();
	for (int i = 1; i <= pgstat_fetch_stat_numbackends(); i++)
	{
		PgBackendStatus *session = &store_local_beentry(i)->backendStatus;

		if (session->st_backendType != B_BACKEND ||
			(OidIsValid(database) && session->st_databaseid != database))
			continue;
		if (!is_of_member(session->st_appname) && !is_of_endpoint(session->st_appname))
			n_others++;
		else if (end)
			(void) kill(session->st_procpid, SIGTERM);
	}
	return n_others;
}

void
member_sessions_end(Oid database)
{
	(void) look_at_sessions(database, true);
}

/* Tell whether a smart shutdown has begun, from where "pg_ctl" knows it. */
bool
server_is_stopping(void)
{
	char		text[1024];
	char	   *line = text;
	int			file = OpenTransientFile(POSTMASTER_FILE, O_RDONLY);
	ssize_t		length;

	if (file < 0)
		return false;
	length = read(file, text, sizeof(text) - 1);
	CloseTransientFile(file);
	text[Max(length, 0)] = '\0';
	for (int i = 1; i < LOCK_FILE_LINE_PM_STATUS && line != NULL; i++)
	{
		line = strchr(line, '\n');
		if (line != NULL)
			line++;
	}
	return line != NULL && strncmp(line, PM_STATUS_STOPPING, strlen(PM_STATUS_STOPPING)) == 0;
}

void
member_sessions_tend_shutdown(void)
{
	if (!server_is_stopping())
		return;

	/* The etcd worker exits by itself, after store-etcd has drained its clients. */
	if (status_worker_pid(WORKER_ETCD) != 0)
		status_wake(WORKER_ETCD);
	else if (look_at_sessions(InvalidOid, false) == 0)
		member_sessions_end(InvalidOid);
}

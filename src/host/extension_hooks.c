/*-------------------------------------------------------------------------
 *
 * extension_hooks.c
 *	  CREATE and DROP of the extension and of its database, as the workers see
 *	  them.
 *
 * The workers need no polling to learn that their tables have come or gone:
 * the object access hook sees the extension being created or dropped, however
 * that came about (DROP SCHEMA CASCADE, DROP OWNED), and the commit of that
 * transaction starts a new epoch and wakes them.
 *
 * A utility hook refuses CREATE EXTENSION where it could not work, before
 * anything is made.  It also stands between a database and the workers that
 * are connected to it: as long as there is a store in it, dropping or renaming
 * it is refused with words that say what to do instead of "other users"; when
 * there is none, the workers are only waiting for one, and are sent away.  So
 * are the connections of other members from one that the store is not in any more.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include <signal.h>

#include "host/host.h"
#include "api/admin/host_check.h"

#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "membership/lock_conflict.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "base/compat.h"
#include "base/release.h"
#include "ipc/worker.h"
#include "mb/pg_wchar.h"
#include "ipc/member_sessions.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "ipc/node_status.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

/* Warn that this node leaves its cluster without a word, and goes on counting as a member. */
static void
warn_member(void)
{
	NodeStatus *node = status_copy();

	if (node->running && !node->removed && !node->unjoined && node->n_members > 1)
		ereport(WARNING,
				(errmsg("this node is still a member of its cluster"),
				 errdetail("The others count it as a member that is down."),
				 errhint("Call store.remove_member('%s') on another member, or create the extension again and call store.rejoin().",
						 node->name)));
	pfree(node);
}

void
extension_note_drop(Oid extension)
{
	char	   *name = get_extension_name(extension);

	if (name != NULL && strcmp(name, "store") == 0)
	{
		warn_member();
		epoch_begin_at_commit();
	}
}

static void
check_create_extension(void)
{
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot create extension \"store\" on a standby"),
				 errdetail("A physical standby replays what its primary does, and never runs Raft itself."),
				 errhint("Create the extension on the primary, or make this server a member of its own with store.join().")));
	if (!settings_in_store_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot create extension \"store\" in database \"%s\"",
						get_database_name(MyDatabaseId)),
				 errdetail("This server's store is in database \"%s\".", store_database),
				 errhint("Connect to that database, or set store.database in postgresql.conf and restart the server.")));
	if (GetDatabaseEncoding() != PG_UTF8)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot create extension \"store\" in a database with encoding \"%s\"",
						GetDatabaseEncodingName()),
				 errdetail("Every member must store the same bytes for the same text."),
				 errhint("Use a database with encoding UTF8.")));
	if (superuser() && release_installed() == RELEASE_NONE)
		host_check_creation();
}

/*
 * Send the workers away from a locked database: the launcher's next ones wait
 * for the statement.
 */
static void
send_workers_away(Oid database)
{
	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	for (int i = 0; i < N_WORKERS; i++)
	{
		int			pid = i == WORKER_LAUNCHER ? 0 : status_worker_pid((WorkerKind) i);

		if (pid != 0)
			(void) kill(pid, SIGTERM);
	}
}

/*
 * Tell whether it is the store's database, and the asking role's; else the
 * server refuses in its own words.
 */
static bool
is_store_of_user(const char *name)
{
	Oid			database;

	if (name == NULL || strcmp(name, store_database) != 0 || RecoveryInProgress())
		return false;
	database = get_database_oid(name, true);
	return OidIsValid(database) && store_owns_database(database, GetUserId());
}

/*
 * Clear a database of workers and members' sessions; hint: what to do about a
 * store in it.  Members that still call a database that was taken out of use
 * come back later than the server, about to lock it, has looked for others
 * there.
 */
static void
clear_database(const char *name, const char *hint)
{
	Oid			database = name ? get_database_oid(name, true) : InvalidOid;

	if (!is_store_of_user(name))
	{
		if (OidIsValid(database) && store_owns_database(database, GetUserId()))
			member_sessions_end(database);
		return;
	}
	if (status_copy()->running)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" holds the store of this server", name),
				 errdetail("The workers of the store are connected to it."),
				 errhint("%s", hint)));
	send_workers_away(database);
}

/* Return the value of an option of a statement about databases, or NULL. */
static DefElem *
find_option(List *options, const char *name)
{
	ListCell   *cell;

	foreach(cell, options)
	{
		DefElem    *option = (DefElem *) lfirst(cell);

		if (strcmp(option->defname, name) == 0)
			return option;
	}
	return NULL;
}

static void
check_database_statement(Node *stmt)
{
	if (IsA(stmt, CreatedbStmt))
	{
		DefElem    *option = find_option(((CreatedbStmt *) stmt)->options, "template");

		clear_database(option && option->arg ? defGetString(option) : "template1",
					   "Copy resources with store.export(); or set store.database to another name and restart the server for as long as it takes to copy the database.");
		return;
	}

	/* The server does none of these to the database that one is in. */
	if (settings_in_store_database())
		return;
	if (IsA(stmt, DropdbStmt))
	{
		DropdbStmt *drop = (DropdbStmt *) stmt;

		if (is_store_of_user(drop->dbname) && find_option(drop->options, "force") != NULL)
			warn_member();
		else
			clear_database(drop->dbname,
						   "Connect to it, call store.leave() if it is a member of a cluster, and drop the extension; or use WITH (FORCE).");
	}
	else if (IsA(stmt, RenameStmt) && ((RenameStmt *) stmt)->renameType == OBJECT_DATABASE)
		clear_database(((RenameStmt *) stmt)->subname,
					   "Set store.database to the new name, restart the server, and rename the database then.");
	else if (IsA(stmt, AlterDatabaseStmt) &&
			 find_option(((AlterDatabaseStmt *) stmt)->options, "tablespace") != NULL)
		clear_database(((AlterDatabaseStmt *) stmt)->dbname,
					   "Set store.database to another name, restart the server, move the database, and then set it back and restart again.");
}

static bool
drops_store(const Node *stmt)
{
	const DropStmt *drop = (const DropStmt *) stmt;

	/* A superuser may be dropping the extension's owner. */
	if (IsA(stmt, DropOwnedStmt))
		return superuser();
	return IsA(stmt, DropStmt) &&
		(drop->removeType == OBJECT_EXTENSION || drop->removeType == OBJECT_SCHEMA) &&
		list_member(drop->objects, makeString(pstrdup("store")));
}

/*
 * Other members and monitors query the store's views at any time, and so lock a view before its
 * tables.  DROP EXTENSION locks the tables first.  The process that detects a deadlock fails.
 */
static void
let_others_detect_deadlocks(void)
{
	int			timeout = 10 * Min(DeadlockTimeout, PG_INT32_MAX / 10);

	(void) set_config_option("deadlock_timeout", psprintf("%d", timeout), PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_LOCAL, true, 0, false);
}

void
extension_before_utility(Node *stmt)
{
	if (IsA(stmt, CreateExtensionStmt) &&
		strcmp(((CreateExtensionStmt *) stmt)->extname, "store") == 0)
		check_create_extension();
	if (IsA(stmt, AlterExtensionStmt) && superuser() &&
		strcmp(((AlterExtensionStmt *) stmt)->extname, "store") == 0)
		host_check_update();
	check_database_statement(stmt);

	/* The workers wait for all of it, and a busy server needs longer than store.max_apply_delay. */
	if (drops_store(stmt) && OidIsValid(get_extension_oid("store", true)))
	{
		lock_conflict_spare_me();
		let_others_detect_deadlocks();
	}
}

/* ALTER PUBLICATION can do that since PostgreSQL 19. */
static bool
publishes_all_tables(const Node *stmt)
{
	if (IsA(stmt, AlterPublicationStmt))
		return ((const AlterPublicationStmt *) stmt)->for_all_tables;
	return IsA(stmt, CreatePublicationStmt) &&
		((const CreatePublicationStmt *) stmt)->for_all_tables;
}

void
extension_after_utility(const Node *stmt)
{
	if (publishes_all_tables(stmt) && release_installed() != RELEASE_NONE)
		host_check_publications();
}

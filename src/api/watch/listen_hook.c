/*-------------------------------------------------------------------------
 *
 * listen_hook.c
 *	  Follows LISTEN and UNLISTEN of this session.
 *
 * async.c keeps the channels in each backend and has no hook, so a utility
 * hook sees LISTEN, UNLISTEN and DISCARD ALL, wherever they are executed, and
 * keeps them until the transaction ends, with the rules of async.c for
 * subtransactions.  Before the commit everything that the session will listen
 * to is counted (listeners.h), after it everything that it did before is not
 * any more; so nothing that stays is missing in between.  An abort takes the
 * first half back, and so does the exit of the process.
 *
 * A plain channel such as store.Pod carries all origins, and async.c delivers a
 * notification to every listener of its name.  A role that may read only the SQL
 * resources is therefore subscribed to a twin, [sql].Pod, which carries only those.
 * The twin's notifications get the requested name back on their way to the client.
 * Nothing that the role may not read is ever addressed to its session, and other
 * listeners of the plain channel are not affected.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/watch/listen_hook.h"

#include "access/xact.h"
#include "api/kinds.h"
#include "api/watch/listen_filter.h"
#include "commands/async.h"
#include "commands/extension.h"
#include "base/compat.h"
#include "base/release.h"
#include "workers/listen_rights.h"
#include "ipc/listeners.h"
#include "ipc/node_status.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "nodes/pg_list.h"
#include "kube/resource.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

/* Of the current transaction, in TopTransactionContext. */
static List *actions = NIL;

/*
 * What this session listens to, and, while it commits, what it will listen to
 * afterwards.  Both are lists of Listening, are counted, and in
 * TopMemoryContext.
 */
static List *current = NIL;
static List *next = NIL;

static ListCell *
find(List *channels, const char *channel)
{
	ListCell   *lc;

	foreach(lc, channels)
	{
		if (strcmp(((Listening *) lfirst(lc))->channel, channel) == 0)
			return lc;
	}
	return NULL;
}

static List *
append_copy(List *channels, const Listening *which)
{
	Listening  *copy = palloc(sizeof(Listening));

	*copy = *which;
	return lappend(channels, copy);
}

/* Return what "current" will be once the actions are done. */
static List *
result_of_actions(void)
{
	List	   *result = NIL;
	ListCell   *lc;

	foreach(lc, current)
		result = append_copy(result, lfirst(lc));
	foreach(lc, actions)
	{
		ListenAction *action = lfirst(lc);
		ListCell   *found = action->all ? NULL : find(result, action->which.channel);

		if (action->all)
		{
			list_free_deep(result);
			result = NIL;
		}
		if (found != NULL)
		{
			pfree(lfirst(found));
			result = list_delete_cell(result, found);
		}
		if (action->listen)
			result = append_copy(result, &action->which);
	}
	return result;
}

static bool
add_channel(ListeningSession *session, const Listening *which)
{
	if (!listeners_is_channel(which->channel))
		return true;
	for (int i = 0; i < session->n_channels; i++)
	{
		if (memcmp(&session->channels[i], which, sizeof(Listening)) == 0)
			return true;
	}
	if (session->n_channels == LISTENERS_MAX_CHANNELS)
		return false;
	session->channels[session->n_channels++] = *which;
	return true;
}

/*
 * Collect what this session listens to, or has asked for in this transaction;
 * check_listen() has seen that it fits.
 */
static void
collect(ListeningSession *session)
{
	ListCell   *lc;

	session->pid = current != NIL || actions != NIL ? MyProcPid : 0;
	session->n_channels = 0;
	foreach(lc, current)
		(void) add_channel(session, lfirst(lc));
	foreach(lc, actions)
	{
		const ListenAction *action = lfirst(lc);

		if (action->listen)
			(void) add_channel(session, &action->which);
	}
}

static void
publish(void)
{
	ListeningSession session;

	collect(&session);
	listeners_publish(&session);
}

static void
forget(List **channels)
{
	listeners_add(*channels, false);
	list_free_deep(*channels);
	*channels = NIL;
}

static void
before_commit(void)
{
	MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);
	List	   *result = result_of_actions();
	ListCell   *lc;

	MemoryContextSwitchTo(old);
	listeners_add(result, true);
	next = result;
	publish();
	status_wake(WORKER_NOTIFY); /* bookmarks may be wanted now */

	/*
	 * From here on the notify worker knows of this session.  What has changed
	 * since the statement it may have looked at before.
	 */
	foreach(lc, actions)
	{
		const ListenAction *action = lfirst(lc);

		if (action->listen && listeners_is_channel(action->which.channel))
			listen_rights_check(&action->which);
	}
}

static void
end_of_transaction(XactEvent event, void *arg)
{
	if (actions == NIL)
		return;
	switch (event)
	{
		case XACT_EVENT_PRE_COMMIT:
			before_commit();
			return;
		case XACT_EVENT_COMMIT:
			forget(&current);
			current = next;
			next = NIL;
			break;
		case XACT_EVENT_ABORT:
			forget(&next);
			break;
		case XACT_EVENT_PREPARE:
			break;				/* refused, unless there was nothing to UNLISTEN */
		default:
			return;
	}
	actions = NIL;				/* gone with its context */
	publish();
}

static void
end_of_subtransaction(SubXactEvent event, SubTransactionId me,
					  SubTransactionId parent, void *arg)
{
	int			level = GetCurrentTransactionNestLevel();

	if (event != SUBXACT_EVENT_COMMIT_SUB && event != SUBXACT_EVENT_ABORT_SUB)
		return;
	for (int i = list_length(actions) - 1; i >= 0; i--)
	{
		ListenAction *action = list_nth(actions, i);

		if (action->level < level)
			break;
		if (event == SUBXACT_EVENT_COMMIT_SUB)
			action->level = level - 1;
		else
			actions = list_delete_last(actions);
	}
}

static void
forget_at_exit(int code, Datum arg)
{
	forget(&current);
	forget(&next);
	actions = NIL;
	publish();
}

static void
add_action(const ListenAction *new)
{
	static bool registered = false;
	MemoryContext old;
	ListenAction *action;

	/* A session that does not listen has nothing to give up. */
	if (!new->listen && actions == NIL && current == NIL)
		return;
	if (!registered)
	{
		RegisterXactCallback(end_of_transaction, NULL);
		RegisterSubXactCallback(end_of_subtransaction, NULL);
		before_shmem_exit(forget_at_exit, (Datum) 0);
		registered = true;
	}

	old = MemoryContextSwitchTo(TopTransactionContext);
	action = palloc(sizeof(ListenAction));
	*action = *new;
	action->level = GetCurrentTransactionNestLevel();
	actions = lappend(actions, action);
	MemoryContextSwitchTo(old);
}

/* Check that a session may listen to a channel, since PostgreSQL lets every role. */
static void
check_listen(const Listening *which)
{
	ListeningSession *session;

	if (!listeners_is_channel(which->channel))
		return;
	if (which->shape < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid channel name \"%s\"", which->channel),
				 errdetail("No scope has this channel. Long values appear as a hash."),
				 errhint("Use the name that store.channel() returns.")));
	listen_rights_check(which);
	session = palloc(sizeof(ListeningSession));
	collect(session);
	if (!add_channel(session, which))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("cannot listen to more than %d channels of the store in one session",
						LISTENERS_MAX_CHANNELS),
				 errhint("Listen to all namespaces of a kind, or to all kinds.")));
	pfree(session);
}

/*
 * Refuse a channel name that the parser has truncated: it would name another namespace.
 * Only the text of the statement still shows that.
 */
static void
check_not_truncated(const char *channel, const PlannedStmt *pstmt, const char *query)
{
	if (!listeners_is_channel(channel) || strlen(channel) < NAMEDATALEN - MAX_MULTIBYTE_CHAR_LEN)
		return;
	query += Max(pstmt->stmt_location, 0);
	if (pstmt->stmt_len > 0)
		query = pnstrdup(query, pstmt->stmt_len);
	if (strstr(query, quote_identifier(channel)) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_NAME_TOO_LONG),
				 errmsg("channel name is too long"),
				 errdetail("Channel names are limited to %d bytes.", NAMEDATALEN - 1),
				 errhint("Use the name that store.channel() returns, which always fits.")));
}

/* Tell whether objects can have this kind.  An unconventional one must be registered first. */
static bool
is_possible_kind(const char *kind)
{
	bool		is_known;

	if (is_kind(kind) || !OidIsValid(get_extension_oid("store", true)))
		return true;
	PushActiveSnapshot(GetTransactionSnapshot());
	is_known = kind_is_known(kind);
	PopActiveSnapshot();
	return is_known;
}

/* Tell whether a plain name has the form PREFIX[.KIND[.NAMESPACE]][/key], without wildcards. */
static bool
is_well_formed(const char *channel, const Scope *scope)
{
	const char *suffix = strchr(channel, '/');

	if (suffix != NULL && strcmp(suffix, CHANNEL_KEY_SUFFIX) != 0)
		return false;
	if (channel[CHANNEL_PREFIX_LENGTH] == '.' && scope->kind == NULL)
		return false;
	return scope->namespace == NULL ||
		(scope->namespace[0] != '\0' && strcmp(scope->namespace, "*") != 0);
}

static void
warn_silent(const char *channel, const char *detail, const char *hint)
{
	ereport(WARNING,
			(errcode(ERRCODE_WARNING),
			 errmsg("the store will send no notifications on channel \"%s\"", channel),
			 errdetail("%s", detail),
			 errhint("%s", hint)));
}

/* Warn of a channel that stays silent.  An error would break programs that listen to one. */
static void
check_audible(const char *channel)
{
	Scope		scope;
	int			shape;

	if (!listeners_is_channel(channel))
		return;
	shape = channel_parse(channel, NIL, &scope);
	if (status_is_removed() ||
		(status_is_detached() && pg_atomic_read_u32(&progress->standing) == STANDING_JOINED))
		warn_silent(channel, "This node was removed or detached from its cluster.",
					"Listen on another member.");
	else if ((shape == CHANNEL_PLAIN || shape == CHANNEL_PLAIN_SQL) &&
			 !is_well_formed(channel, &scope))
		warn_silent(channel, "No channel has a name of this form.",
					"Use store, \"store.KIND\" or \"store.KIND.NAMESPACE\", optionally followed by "
					"/key, or the name that store.channel() returns.");
	else if (scope.kind != NULL && !is_possible_kind(scope.kind))
		warn_silent(channel, psprintf("Kind \"%s\" is neither registered nor stored.", scope.kind),
					"Write the kind as in a manifest, for example \"Pod\" instead of \"pods\".");
}

/* Read what a statement does about listening; false if nothing. */
static bool
read_action(Node *stmt, ListenAction *action)
{
	const char *channel = NULL;
	Scope		scope;

	if (IsA(stmt, ListenStmt))
		channel = ((ListenStmt *) stmt)->conditionname;
	else if (IsA(stmt, UnlistenStmt))
		channel = ((UnlistenStmt *) stmt)->conditionname;
	else if (!IsA(stmt, DiscardStmt) || ((DiscardStmt *) stmt)->target != DISCARD_ALL)
		return false;

	memset(action, 0, sizeof(ListenAction));
	action->listen = IsA(stmt, ListenStmt);
	action->all = (channel == NULL);
	action->which.login = GetSessionUserId();
	action->which.role = GetUserId();
	if (channel != NULL)
		strlcpy(action->which.channel, channel, NAMEDATALEN);
	if (listeners_is_channel(action->which.channel))
		action->which.shape = channel_parse(action->which.channel, NIL, &scope);
	return true;
}

/* Turn a plain channel into its twin for SQL resources, or the reverse. */
static void
switch_to_twin(Listening *which)
{
	bool		is_sql = which->shape == CHANNEL_PLAIN_SQL;

	Assert(is_sql || which->shape == CHANNEL_PLAIN);
	memcpy(which->channel, is_sql ? CHANNEL_PREFIX : CHANNEL_SQL_PREFIX, CHANNEL_PREFIX_LENGTH);
	which->shape = is_sql ? CHANNEL_PLAIN : CHANNEL_PLAIN_SQL;
}

/* Without the extension, an application may have a channel with such a name. */
static bool
is_stores_channel(const char *channel)
{
	return listeners_is_channel(channel) && release_installed() != RELEASE_NONE;
}

/* Listeners would drop the notification anyway (listen_filter.c). */
static void
check_notify(const NotifyStmt *stmt)
{
	if (is_stores_channel(stmt->conditionname))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot notify on channel \"%s\"", stmt->conditionname),
				 errdetail("Only the store sends notifications on its channels."),
				 errhint("Use another channel name.")));
}

bool
listen_hook_uses_twin(const char *channel)
{
	return find(current, psprintf(CHANNEL_SQL_PREFIX "%s", channel + CHANNEL_PREFIX_LENGTH)) != NULL;
}

/* Authorize a LISTEN, and return the statement to execute for it. */
static PlannedStmt *
prepare_listen(Listening *which, PlannedStmt *pstmt, const char *query)
{
	const char *requested = ((ListenStmt *) pstmt->utilityStmt)->conditionname;

	check_not_truncated(which->channel, pstmt, query);
	if (which->shape == CHANNEL_PLAIN && !listen_rights_include_api(which))
	{
		switch_to_twin(which);
		pstmt = copyObject(pstmt);
		((ListenStmt *) pstmt->utilityStmt)->conditionname = pstrdup(which->channel);
	}
	check_listen(which);
	check_audible(requested);
	if (is_stores_channel(requested) || which->shape == CHANNEL_PLAIN_SQL)
		listen_filter_install();
	return pstmt;
}

/* To the client the twins are one channel, so a statement about one ends the other. */
static void
unlisten_twin(ListenAction action)
{
	if (action.which.shape != CHANNEL_PLAIN && action.which.shape != CHANNEL_PLAIN_SQL)
		return;
	switch_to_twin(&action.which);
	action.listen = false;
	Async_Unlisten(action.which.channel);
	add_action(&action);
}

bool
listen_hook_prepare(PlannedStmt **pstmt, const char *query, ListenAction *action)
{
	Node	   *stmt = (*pstmt)->utilityStmt;

	if (IsA(stmt, NotifyStmt))
		check_notify((NotifyStmt *) stmt);
	if (!read_action(stmt, action))
		return false;
	listen_filter_unfollow(action->all ? NULL : action->which.channel);
	if (action->listen)
		*pstmt = prepare_listen(&action->which, *pstmt, query);
	return true;
}

void
listen_hook_record(const ListenAction *action)
{
	add_action(action);
	unlisten_twin(*action);
}

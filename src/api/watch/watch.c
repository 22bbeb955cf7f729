/*-------------------------------------------------------------------------
 *
 * watch.c
 *	  store.watch(): what changed after an index, or else what changes next.
 *
 * A call reads the retained history after an index and returns what its
 * watcher is to be told of, in order.  If that is nothing, it waits for the
 * first change that may concern it (watchers.h) and reads again.  The last row
 * is a BOOKMARK with the index up to which the answer is complete; the next
 * call goes on from there, on this node or another one.
 *
 * Nothing is kept between calls, so a slow watcher delays no other and a lost
 * one leaves nothing behind.  While a call waits, it holds neither a lock on
 * the history nor, if it is all of its statement, a snapshot
 * (statement_snapshot.h).
 *
 * A member that is cut off sees no changes either.  So before a call reports
 * that nothing happened, and once a second while it waits, the cluster must
 * confirm that this member is current, as for a linearizable read.
 *
 * A watcher that follows a stream of changes pauses briefly between its calls, so that it gets
 * several events at a time.  The pause grows with the number of watchers that were last woken
 * together.  Without it, they would take the processors from the writers.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/kinds.h"
#include "api/watch/watch_rows.h"

#include "access/xlog.h"
#include "api/statement_snapshot.h"
#include "base/clock.h"
#include "base/compat.h"
#include "funcapi.h"
#include "ipc/local_commits.h"
#include "ipc/node_status.h"
#include "ipc/read_index.h"
#include "ipc/watchers.h"
#include "kube/builtin_schema.h"
#include "kube/resource.h"

STORE_FUNCTION(store_watch);

/* How often a waiting call checks that this member is current. */
#define CONFIRM_EVERY_MS	1000

/* How long one confirmation serves all watchers, so that their number adds no messages. */
#define CONFIRMED_FOR_MS	500

/* The pause between two results with events, for each watcher that a batch concerns. */
#define PAUSE_US_PER_WATCHER	200
#define MAX_PAUSE_MS			50

/* This session's last result that had events and was complete. */
static uint64 last_bookmark;
static uint64 last_result_ms;

/* ------------------------------------------------------------------------
 * Arguments
 * ------------------------------------------------------------------------
 */

/*
 * Add a kind, "Pod" or "apps/v1/Deployment".  Without a group, Kubernetes' own kinds are of
 * their own; of others the first object may be still to come, so all groups count.
 */
static void
add_kind(WatchRequest *request, char *kind, const char *api_version)
{
	char	   *slash = strrchr(kind, '/');
	ResourceKey *key = palloc(sizeof(ResourceKey));

	if (slash != NULL)
	{
		*slash = '\0';
		api_version = kind;
		kind = slash + 1;
	}
	kind_key(api_version, kind, request->namespace, "any", KIND_WATCHED, request->origin, key);
	key->name = NULL;
	if (api_version == NULL && builtin_api_version(kind) == NULL)
		key->api_group = NULL;
	request->kinds = lappend(request->kinds, key);
}

/* Check these like everywhere else; what is not given is replaced by what will do. */
static void
key_arguments(FunctionCallInfo fcinfo, WatchRequest *request)
{
	char	   *kinds = api_optional_text(fcinfo, 1);
	char	   *api_version = api_optional_text(fcinfo, 3);
	char	   *comma;
	ResourceKey key;

	request->namespace = api_optional_text(fcinfo, 2);
	for (; kinds != NULL; kinds = comma ? comma + 1 : NULL)
	{
		comma = strchr(kinds, ',');
		if (comma != NULL)
			*comma = '\0';
		add_kind(request, kinds + strspn(kinds, " "), api_version);
	}
	if (request->kinds != NIL)
		return;
	key_from_arguments(api_version ? api_version : "v1", "Any", request->namespace, "any", &key);
	if (api_version != NULL)
	{
		request->api_group = key.api_group;
		request->version = key.version;
	}
}

static void
parse_arguments(FunctionCallInfo fcinfo, WatchRequest *request)
{
	memset(request, 0, sizeof(*request));
	if (PG_ARGISNULL(0) || PG_GETARG_INT64(0) < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"since\" must be a resource version"),
				 errhint("Start with 0, and resume from the resource version of the last "
						 "BOOKMARK.")));
	request->since = (uint64) PG_GETARG_INT64(0);
	request->origin = api_optional_text(fcinfo, 8);
	key_arguments(fcinfo, request);
	request->selector = selector_parse(api_optional_text(fcinfo, 4),
									   api_optional_text(fcinfo, 5));
	if (!PG_ARGISNULL(6))
		request->limit = (int) api_check_number(PG_GETARG_INT32(6), "limit");
	if (!PG_ARGISNULL(7))
		request->timeout_ms = api_interval_ms(PG_GETARG_INTERVAL_P(7), "timeout");
}

static void
check_can_wait(const WatchRequest *request)
{
	if (request->timeout_ms == 0)
		return;
	api_check_can_wait("store.watch()", "Use isolation level \"read committed\", or a timeout of 0.");
	if (RecoveryInProgress())
		api_begin_read();		/* refuses unless reads are local */
	else if (!status_is_removed())	/* there, reads are local by now */
		api_check_member("store.watch() with a timeout");
}

/* ------------------------------------------------------------------------
 * Waiting
 * ------------------------------------------------------------------------
 */

/* Raise an ERROR if the tables were replaced: then they have other indexes. */
static void
check_epoch(uint64 epoch)
{
	if (pg_atomic_read_u64(&progress->epoch) != epoch)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_GONE),
				 errmsg("the store's tables were recreated or replaced during the watch"),
				 errhint("Restart from the current state with store.watch(0).")));
}

/* Have the cluster confirm that this member is current.  Returns why it is not, or NULL. */
static const char *
confirm_current(void)
{
	uint64		now = monotonic_ms();
	uint64		deadline = now + store_request_timeout;
	uint64		index;

	if (status_is_removed())
		return "It was removed from its cluster.";
	if (now < pg_atomic_read_u64(&progress->confirmed_ms) + CONFIRMED_FOR_MS)
		return NULL;
	if (!read_index_sleep(deadline, &index))
		return status_is_detached() ? "It is detached from its cluster." :
			"It has not reached a leader within store.request_timeout.";
	if (!api_sleep_until_applied(index, deadline))
		return "It has not applied the committed changes within store.request_timeout.";
	pg_atomic_write_u64(&progress->confirmed_ms, now);
	return NULL;
}

/* Raise RS503 if this member may be missing changes.  Needs no snapshot. */
static void
check_current(uint64 epoch)
{
	const char *problem;

	if (store_read_consistency == READ_LOCAL || RecoveryInProgress() ||
		!settings_in_store_database())
		return;
	problem = confirm_current();
	check_epoch(epoch);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("cannot watch on this node, because it may be missing changes"),
				 errdetail("%s", problem),
				 errhint("Resume on another member, or set store.read_consistency to local to "
						 "watch this node's data.")));
}

static uint64
next_check(uint64 deadline)
{
	return Min(deadline, monotonic_ms() + CONFIRM_EVERY_MS);
}

/* Wait until this node is where the client was, on another node perhaps. */
static void
wait_for_since(const WatchRequest *request, ReturnSetInfo *result, uint64 epoch, uint64 deadline)
{
	StatementPause pause;

	if (api_applied_index() >= request->since)
		return;
	statement_pause(result, &pause);
	while (!api_sleep_until_applied(request->since, next_check(deadline)) &&
		   monotonic_ms() < deadline)
		check_current(epoch);
	statement_resume(&pause);
}

/* Do as watchers_sleep(), while this member is current.  A standby wakes for every change. */
static bool
sleep_until_change(uint64 *complete, uint64 epoch, uint64 deadline)
{
	if (RecoveryInProgress())
		return monotonic_ms() < deadline && api_sleep_until_applied(*complete + 1, deadline);
	while (!watchers_sleep(complete, next_check(deadline)))
	{
		check_current(epoch);
		if (monotonic_ms() >= deadline)
			return false;
	}
	return true;
}

/*
 * Read, and sleep while there is nothing for this watcher.  Returns up to where
 * it is complete.
 */
static uint64
watch(const WatchRequest *request, WatchReceiver *receiver, uint64 epoch,
	  uint64 deadline)
{
	uint64		complete = request->since;

	for (;;)
	{
		StatementPause pause;
		bool		woken;
		uint64		applied;

		complete = watch_read_changes(request, complete, receiver);
		check_epoch(epoch);
		if (receiver->n_rows > 0)
			return complete;
		if (request->timeout_ms == 0)
		{
			check_current(epoch);
			return complete;
		}

		receiver->is_synced = true;
		statement_pause(receiver->result, &pause);
		woken = sleep_until_change(&complete, epoch, deadline);
		statement_resume(&pause);
		check_epoch(epoch);
		if (woken)
			continue;

		/* The order matters: see watchers.h. */
		applied = pg_atomic_read_u64(&progress->applied_index);
		pg_read_barrier();
		if (watchers_mark() <= complete)
			return Max(complete, applied);
	}
}

/* Let events gather if this call continues one that has only just returned. */
static void
pace(const WatchRequest *request, uint64 deadline)
{
	uint64		pause_ms = Min(watchers_last_marked() * PAUSE_US_PER_WATCHER / 1000, MAX_PAUSE_MS);

	if (request->since == last_bookmark)
		watchers_pause(Min(last_result_ms + pause_ms, deadline));
}

/* Do the same as a watcher that the apply worker knows of. */
static uint64
watch_and_wait(const WatchRequest *request, WatchReceiver *receiver, uint64 epoch)
{
	uint64		deadline = monotonic_ms() + request->timeout_ms;
	WatchSet	wanted = watch_set_of(NULL, request->namespace);
	ListCell   *lc;
	volatile uint64 complete = 0;

	if (request->kinds != NIL)
		wanted.kinds = 0;
	foreach(lc, request->kinds)
		wanted.kinds |= watch_set_of(((ResourceKey *) lfirst(lc))->kind, NULL).kinds;

	wait_for_since(request, receiver->result, epoch, deadline);
	watchers_begin(&wanted);
	PG_TRY();
	{
		pace(request, deadline);
		complete = watch(request, receiver, epoch, deadline);
	}
	PG_FINALLY();
	{
		watchers_end();
	}
	PG_END_TRY();
	return complete;
}

/* Say where else there are the kinds of which there is nothing. */
static void
tell_others(const WatchRequest *request)
{
	ListCell   *lc;

	foreach(lc, request->kinds)
	{
		const ResourceKey *key = lfirst(lc);

		if (key->api_group != NULL)
			kind_tell_others(key, request->origin);
	}
}

Datum
store_watch(PG_FUNCTION_ARGS)
{
	WatchRequest request;
	WatchReceiver receiver;
	uint64		epoch = pg_atomic_read_u64(&progress->epoch);
	uint64		complete;

	if (status_is_removed())
		check_current(epoch);	/* at once: it will never be current again */
	parse_arguments(fcinfo, &request);
	api_check_serving();
	check_can_wait(&request);
	InitMaterializedSRF(fcinfo, 0);
	watch_open_receiver(&receiver, &request, (ReturnSetInfo *) fcinfo->resultinfo);

	if (request.since == 0)
	{
		check_current(epoch);
		complete = watch_read_state(&request, &receiver);
		if (receiver.n_rows == 0 && PG_ARGISNULL(3))
			tell_others(&request);
	}
	else if (request.timeout_ms == 0)
		complete = watch(&request, &receiver, epoch, 0);
	else
		complete = watch_and_wait(&request, &receiver, epoch);
	if (receiver.n_rows > 0)
		local_commits_await(complete);
	last_bookmark = receiver.n_rows > 0 && !receiver.is_cut ? complete : 0;
	last_result_ms = monotonic_ms();
	watch_return_bookmark(&receiver, complete);
	return (Datum) 0;
}

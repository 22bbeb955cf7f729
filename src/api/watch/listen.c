/*-------------------------------------------------------------------------
 *
 * listen.c
 *	  store.listen(): LISTEN that resumes after a notification, without gaps or repetitions.
 *
 * The procedure commits a LISTEN, and then sends the events that the client lacks from the
 * history, as notifications.  PostgreSQL delivers queued notifications only after the call, and
 * listen_filter.c drops those that were sent already.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/watch/listen_filter.h"
#include "api/watch/listen_hook.h"

#include "base/compat.h"
#include "executor/spi.h"
#include "ipc/local_commits.h"
#include "miscadmin.h"
#include "kube/channel.h"
#include "kube/resource.h"
#include "state/table/checked_scan.h"
#include "state/history/event_history.h"
#include "state/history/history_jump.h"
#include "state/keys/key_objects.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "workers/notify_payload.h"

STORE_FUNCTION(store_listen);

#define BATCH_EVENTS	64

#define REPLAY_QUERY(events) \
	"SELECT * FROM " events " WHERE " IN_SCOPE " ORDER BY resource_version, ordinal"

/* What the client has. */
typedef struct Position
{
	bool		is_given;
	uint64		complete;		/* all events up to this index, */
	int64		ordinal;		/* and those of the next one up to here; -1: none */
} Position;

typedef struct Replay
{
	const char *channel;
	int			shape;
	Scope		scope;
	bool		with_objects;
	Position	after;
	uint64		previous;		/* the index of the last event that was sent */
	uint64		held_index;		/* of an event that may be the last of its transaction, or 0 */
	StringInfoData held[2];		/* its payload if it is not, and if it is */
} Replay;

/* ------------------------------------------------------------------------
 * Arguments
 * ------------------------------------------------------------------------
 */

static void
take_channel(FunctionCallInfo fcinfo, Replay *replay)
{
	const char *channel = api_text_argument(fcinfo, 0, "channel");
	const char *suffix = strrchr(channel, '/');

	replay->shape = strlen(channel) < NAMEDATALEN && channel_is_reserved(channel) ?
		channel_parse(channel, NIL, &replay->scope) : -1;
	if (replay->shape < 0 || replay->shape > CHANNEL_PLAIN)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("\"%s\" is not a channel with events of the store", channel),
				 errhint("Use a name such as store.Pod, or one that store.channel() returns.")));
	replay->channel = channel;
	replay->with_objects = suffix == NULL || strcmp(suffix, CHANNEL_KEY_SUFFIX) != 0;
}

/* Returns -1 for anything but digits. */
static int64
parse_digits(const char *text)
{
	return text[0] != '\0' && strspn(text, "0123456789") == strlen(text) ? pg_strtoint64(text) : -1;
}

static int64
number_of(JsonbValue *value)
{
	if (value == NULL || (value->type != jbvString && value->type != jbvNumeric))
		return -1;
	return parse_digits(value->type == jbvNumeric ? numeric_normalize(value->val.numeric) :
						pnstrdup(value->val.string.val, value->val.string.len));
}

static JsonbValue *
field_of(Jsonb *object, const char *name)
{
	return getKeyJsonValueFromContainer(&object->root, name, (int) strlen(name), NULL);
}

static Position
take_position(FunctionCallInfo fcinfo)
{
	char	   *text = api_optional_text(fcinfo, 1);
	Jsonb	   *after = NULL;
	JsonbValue *last = NULL;
	int64		index = -1;
	int64		ordinal = -1;

	if (text == NULL)
		return (Position) {.ordinal = -1};
	if (text[0] == '{')
		after = DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum(text)));
	if (after == NULL)
		index = parse_digits(text);
	else if ((last = field_of(after, "last")) != NULL && last->type == jbvBool)
		index = number_of(field_of(after, "resourceVersion"));
	if (index > 0 && last != NULL && !last->val.boolean)
	{
		ordinal = number_of(field_of(after, "ordinal"));
		index = ordinal >= 0 ? index - 1 : -1;
	}
	if (index < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"after\" must be a resource version or the payload of a notification")));
	return (Position) {true, (uint64) index, ordinal};
}

/* ------------------------------------------------------------------------
 * Replaying
 * ------------------------------------------------------------------------
 */

/* The query cannot select by the hashed fields of a channel's name. */
static bool
is_on_channel(const Replay *replay, const Event *event)
{
	char		name[NAMEDATALEN];
	Scope		scope;

	if (replay->shape == CHANNEL_PLAIN)
		return true;
	if (!channel_scope_of_event(replay->shape, &event->scope, &scope))
		return false;
	channel_name(&scope, name);
	if (!replay->with_objects)
		strlcat(name, CHANNEL_KEY_SUFFIX, sizeof(name));
	return strcmp(name, replay->channel) == 0;
}

static void
send_held(Replay *replay, uint64 next_index)
{
	if (replay->held_index == 0)
		return;
	listen_filter_send(replay->channel, replay->held[next_index != replay->held_index].data);
	replay->previous = replay->held_index;
}

static void
replay_event(Replay *replay, Event *event)
{
	const EventText *text;

	if (!is_on_channel(replay, event) ||
		(event->index == replay->after.complete + 1 && event->ordinal <= replay->after.ordinal))
		return;
	send_held(replay, event->index);
	text = payload_format(event, replay->with_objects);
	for (int is_last = 0; is_last < lengthof(replay->held); is_last++)
		payload_of_event(&replay->held[is_last], text, replay->previous, is_last,
						 replay->with_objects);
	replay->held_index = event->index;
}

/* The query runs with the privileges of the caller, in the active snapshot. */
static void
replay_events(Replay *replay, uint64 upto)
{
	bool		with_keys = (replay->scope.sources & SOURCE_API) != 0 && key_store_has_objects();
	int			level = api_open_queries();
	MemoryContext batch = AllocSetContextCreate(CurrentMemoryContext, "store replayed events",
												ALLOCSET_DEFAULT_SIZES);
	Datum		values[N_SCOPE_ARGUMENTS];
	char		nulls[N_SCOPE_ARGUMENTS];
	Portal		cursor;

	(void) set_config_option("search_path", "pg_catalog, pg_temp", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	checked_scan_prefer();
	scope_arguments(&replay->scope, replay->after.complete, upto, values, nulls);
	cursor = SPI_cursor_open_with_args(NULL, with_keys ? REPLAY_QUERY(ALL_EVENTS) :
									   REPLAY_QUERY(SQL_EVENTS), N_SCOPE_ARGUMENTS,
									   scope_argument_types, values, nulls, true,
									   CURSOR_OPT_NO_SCROLL);
	do
	{
		MemoryContext caller;

		SPI_freetuptable(SPI_tuptable);
		SPI_cursor_fetch(cursor, true, BATCH_EVENTS);
		caller = MemoryContextSwitchTo(batch);
		for (uint64 i = 0; i < SPI_processed; i++)
		{
			Event		event = event_of_row(SPI_tuptable->vals[i], SPI_tuptable->tupdesc);

			replay_event(replay, &event);
		}
		MemoryContextSwitchTo(caller);
		MemoryContextReset(batch);
	} while (SPI_processed > 0);
	SPI_cursor_close(cursor);
	api_close_queries(level);
	send_held(replay, 0);
}

/* Send the events that the client lacks, and a bookmark.  Returns the index of that. */
static uint64
catch_up(Replay *replay)
{
	uint64		after = replay->after.complete;
	bool		is_held = !replay->after.is_given || history_hold(after);
	AppliedPosition position;
	Snapshot	snapshot = api_snapshot_at((int64) after + (replay->after.ordinal >= 0), &position);

	for (int i = 0; i < lengthof(replay->held); i++)
		initStringInfo(&replay->held[i]);
	replay->previous = after + (replay->after.ordinal >= 0);
	if (replay->after.is_given)
	{
		api_check_floor((int64) after, Max(history_resume_floor(snapshot, &position),
										   is_held ? 0 : after + 1));
		local_commits_await(position.index);
		PushActiveSnapshot(snapshot);
		replay_events(replay, position.index);
		PopActiveSnapshot();
	}
	UnregisterSnapshot(snapshot);
	payload_of_bookmark(&replay->held[0], position.index, replay->previous);
	listen_filter_send(CHANNEL_OF_BOOKMARKS, replay->held[0].data);
	return position.index;
}

Datum
store_listen(PG_FUNCTION_ARGS)
{
	Replay		replay = {.after = take_position(fcinfo)};
	const char *followed = listen_filter_channel();

	take_channel(fcinfo, &replay);
	if (castNode(CallContext, fcinfo->context)->atomic)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("store.listen() cannot run inside a transaction block"),
				 errhint("Send CALL by itself, with autocommit.")));
	if (followed != NULL && strcmp(followed, replay.channel) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this session already follows channel \"%s\"", followed),
				 errhint("Use another connection, or run UNLISTEN first.")));
	api_check_member("store.listen()");

	SPI_connect_ext(SPI_OPT_NONATOMIC);
	if (SPI_execute(psprintf("LISTEN %s; LISTEN \"" CHANNEL_OF_BOOKMARKS "\"",
							 quote_identifier(replay.channel)), false, 0) != SPI_OK_UTILITY)
		elog(ERROR, "could not listen");
	listen_filter_follow(replay.channel);
	SPI_commit();

	if (replay.shape == CHANNEL_PLAIN && listen_hook_uses_twin(replay.channel))
		replay.scope.sources = SOURCE_SQL;
	PushActiveSnapshot(GetTransactionSnapshot());
	listen_filter_open(catch_up(&replay));
	PopActiveSnapshot();
	SPI_finish();
	PG_RETURN_VOID();
}

/*-------------------------------------------------------------------------
 *
 * listen_filter.c
 *	  Decides which notifications on the store's channels reach this session's client.
 *
 * PostgreSQL lets any role notify on any channel, and no hook sees the arguments of
 * pg_notify().  But each notification names the process that sent it.  So the listening session
 * drops those that do not come from a notify worker, on their way to the client.
 *
 * It also gives a twin channel its requested name back (listen_hook.c).
 *
 * For store.listen(), it drops what the client already has.  It cannot run a query here to fill
 * a gap, so it ends the session instead, and the client resumes as after any other failure.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/watch/listen_filter.h"

#include "ipc/listeners.h"
#include "ipc/node_status.h"
#include "port/pg_bswap.h"
#include "workers/notify_payload.h"

/* Nothing here needs Kerberos' headers. */
#undef ENABLE_GSS
#include "libpq/libpq.h"
#include "libpq/pqformat.h"
#include "tcop/tcopprot.h"

static const PQcommMethods *prev_comm_methods = NULL;

static struct
{
	char		channel[NAMEDATALEN];	/* empty: none */
	bool		is_open;
	uint64		complete;		/* the client has all events up to here */
	uint64		begun;			/* and some or all of those at this index */
}			followed;

static bool
is_news(const char *payload, bool is_bookmark)
{
	PayloadPosition position = payload_position(payload);

	/* An idle member repeats its bookmark, to show that it is current. */
	if (!followed.is_open || position.index < followed.complete + (is_bookmark ? 0 : 1))
		return false;
	if (position.previous > followed.begun)
		ereport(FATAL,
				(errcode(ERRCODE_STORE_UNAVAILABLE),
				 errmsg("notifications on channel \"%s\" may be missing", followed.channel),
				 errhint("Connect again, and call store.listen() with the last payload.")));
	followed.begun = position.index;
	if (position.is_last)
		followed.complete = position.index;
	return true;
}

static bool
is_wanted(const char *channel, const char *payload)
{
	bool		is_bookmark = strcmp(channel, CHANNEL_OF_BOOKMARKS) == 0;

	if (followed.channel[0] == '\0' || (!is_bookmark && strcmp(channel, followed.channel) != 0))
		return true;
	return is_news(payload, is_bookmark);
}

/* A NotificationResponse consists of a process ID, the channel and the payload. */
static int
put_message(char type, const char *body, size_t length)
{
	uint32		sender;
	char	   *renamed;
	char	   *channel;
	int			result = 0;

	if (type != 'A' || !channel_is_reserved(body + sizeof(sender)))
		return prev_comm_methods->putmessage(type, body, length);
	memcpy(&sender, body, sizeof(sender));
	if (!listeners_is_publisher((int) pg_ntoh32(sender)))
		return 0;

	renamed = memcpy(palloc(length), body, length);
	channel = memcpy(renamed + sizeof(sender), CHANNEL_PREFIX, CHANNEL_PREFIX_LENGTH);
	if (is_wanted(channel, channel + strlen(channel) + 1))
		result = prev_comm_methods->putmessage(type, renamed, length);
	pfree(renamed);
	return result;
}

void
listen_filter_install(void)
{
	static PQcommMethods methods;

	if (prev_comm_methods != NULL)
		return;
	prev_comm_methods = PqCommMethods;
	methods = *PqCommMethods;
	methods.putmessage = put_message;
	PqCommMethods = &methods;
}

void
listen_filter_follow(const char *channel)
{
	strlcpy(followed.channel, channel, sizeof(followed.channel));
	followed.is_open = false;
}

void
listen_filter_open(uint64 complete)
{
	followed.complete = followed.begun = complete;
	followed.is_open = true;
}

const char *
listen_filter_channel(void)
{
	return followed.channel[0] != '\0' && followed.is_open ? followed.channel : NULL;
}

void
listen_filter_unfollow(const char *channel)
{
	if (channel == NULL || strcmp(channel, followed.channel) == 0)
		followed.channel[0] = '\0';
}

void
listen_filter_send(const char *channel, const char *payload)
{
	StringInfoData message;

	if (whereToSendOutput != DestRemote)
		return;
	initStringInfo(&message);
	pq_sendint32(&message, status_worker_pid(WORKER_NOTIFY));
	pq_sendstring(&message, channel);
	pq_sendstring(&message, payload);
	(void) prev_comm_methods->putmessage('A', message.data, message.len);
	pfree(message.data);
}

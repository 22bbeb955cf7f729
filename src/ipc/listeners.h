/*-------------------------------------------------------------------------
 *
 * listeners.h
 *	  Which channels the sessions of this server listen to.
 *
 * PostgreSQL knows that of each session by itself only, so that a notifier must
 * write every notification into the queue and wake every listener, whether
 * it is listened to or not.  Here sessions count what they listen to in
 * shared memory.
 *
 * A channel counts from before the commit of LISTEN until the commit of
 * UNLISTEN or the end of the session.  So a process that looks after an event
 * became visible finds every session that was listening by then.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LISTENERS_H
#define STORE_LISTENERS_H

#include "base/shared_memory.h"
#include "nodes/pg_list.h"
#include "kube/channel.h"

/* Channels of the store that one session can listen to. */
#define LISTENERS_MAX_CHANNELS	64

/* A channel that a session listens to, and as whom. */
typedef struct Listening
{
	Oid			login;			/* the user of the session, */
	Oid			role;			/* and the role that it had taken */
	int			shape;			/* by channel_parse(), if it is a channel of the store */
	char		channel[NAMEDATALEN];	/* filled up with zeros */
} Listening;

typedef struct ListeningSession
{
	int			pid;			/* 0: listens to nothing */
	uint64		change;			/* what listeners_changes() was after the last change here */
	int			n_channels;		/* those of the store */
	Listening	channels[LISTENERS_MAX_CHANNELS];
} ListeningSession;

extern const SharedMemory listeners_memory;

/*
 * Tell whether it is a channel of the store.  Notifications stay within a
 * database, so elsewhere the name means nothing.
 */
extern bool listeners_is_channel(const char *channel);

/* Count channels (a list of Listening), or take them back. */
extern void listeners_add(const List *channels, bool up);

/* Write down what this session listens to; "change" is set here. */
extern void listeners_publish(const ListeningSession *session);

/* Tell whether any session listens to a channel of the store, in its database. */
extern bool listeners_any(void);

/*
 * Return the newest index with an event at the time when the first of those
 * that listen now began.  What is not newer need not be told.
 */
extern uint64 listeners_since(void);

/*
 * Tell whether any session listens to this channel of the store.  Channels may
 * share a counter, so "yes" may be wrong; "no" is not.
 */
extern bool listeners_has(const char *channel);

/* Return a bit for each shape (channel.h) of which a channel is listened to. */
extern uint64 listeners_shapes(void);

/*
 * Return the sessions that listen to a channel of the store, or else to anything in any
 * database: their process ids, palloc'd, and how many they are.
 */
extern int *listeners_pids(bool of_store, int *n);

/*
 * Return how often sessions have changed what they listen to.  A session counts
 * before the commit of LISTEN, too.
 */
extern uint64 listeners_changes(void);

/*
 * Read what the process of this number (below MaxBackends) listens to.  False
 * if it listens to no channel of the store, or has not changed that since its
 * last change had this number.
 */
extern bool listeners_read(int process, uint64 change, ListeningSession *session);

/* Count the channels of the store that are listened to, once for each session. */
extern uint32 listeners_count(void);

/* Record that this process publishes the store's notifications. */
extern void listeners_add_publisher(void);

/* Tell whether a process does so, or recently did.  Its notifications can still be queued. */
extern bool listeners_is_publisher(int pid);

/* Record that this process is a client's, in case it has the process ID of a former publisher. */
extern void listeners_exclude_client(void);

/* Begin anew: the store's tables were replaced, and have other indexes. */
extern void listeners_new_epoch(void);

#endif							/* STORE_LISTENERS_H */

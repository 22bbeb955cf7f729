/*-------------------------------------------------------------------------
 *
 * channel.h
 *	  The names of notification channels, and the scopes that they stand for.
 *
 *	store, store.KIND, store.KIND.NAMESPACE		plain: all groups and origins
 *	[sql], [sql].KIND, [sql].KIND.NAMESPACE		their SQL resources only (listen_hook.c)
 *	store/ORIGIN:GROUP:KIND:NAMESPACE			scoped: as narrow as any grant
 *
 * Each name can end in "/key", for payloads without the object.  One more channel,
 * store/bookmarks, carries no events; it tells how far all the others are complete.
 *
 * In a scoped name, "*" is any value, but for KIND it excludes Secrets.  ORIGIN is "sql",
 * "api" for all API servers, "*" for both, or a key prefix.  A value that is long or has
 * special characters is replaced by 72 bits of its SHA-256, and its ":" by "#", so that
 * every name fits into 63 bytes.  LISTEN has nothing but the name to authorize, so each field
 * is hashed by itself: it can then be compared with the constants in the role's policies.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CHANNEL_H
#define STORE_CHANNEL_H

#include "base/store.h"
#include "nodes/pg_list.h"
#include "kube/scope.h"

#define CHANNEL_PREFIX		"store"
#define CHANNEL_SQL_PREFIX	"[sql]"
#define CHANNEL_PREFIX_LENGTH	(sizeof(CHANNEL_PREFIX) - 1)
#define CHANNEL_KEY_SUFFIX	"/key"
#define CHANNEL_OF_BOOKMARKS	CHANNEL_PREFIX "/bookmarks"

/*
 * The shape of a scoped channel says which of its fields have a value.  An event belongs to
 * at most one channel of each such shape, so only the shapes in use have to be tried.
 */
#define CHANNEL_SCOPED_SHAPES	32
#define CHANNEL_PLAIN			CHANNEL_SCOPED_SHAPES
#define CHANNEL_PLAIN_SQL		(CHANNEL_SCOPED_SHAPES + 1)
#define CHANNEL_BOOKMARKS		(CHANNEL_SCOPED_SHAPES + 2)
#define CHANNEL_SHAPES			(CHANNEL_SCOPED_SHAPES + 3)

/* Tell whether a name is reserved: one of the prefixes, followed by nothing, "." or "/". */
extern bool channel_is_reserved(const char *name);

/* Write the name of a scope's channel into NAMEDATALEN bytes.  The suffix always fits, too. */
extern void channel_name(const Scope *scope, char *name);

/*
 * Return the shape of a reserved name, or -1 if it is a malformed scoped one, and set a scope
 * that includes all events of the channel.  A hashed field gets the value that has this hash in
 * "candidates", a list of Scope.  If there is none, it stands for any value.
 */
extern int	channel_parse(const char *name, const List *candidates, Scope *scope);

/*
 * Find the scope of a scoped shape that includes an event, which is given as the narrowest
 * scope around it.  False if there is none.
 */
extern bool channel_scope_of_event(int shape, const Scope *event, Scope *scope);

#endif							/* STORE_CHANNEL_H */

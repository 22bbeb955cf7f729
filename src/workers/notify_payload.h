/*-------------------------------------------------------------------------
 *
 * notify_payload.h
 *	  The events of the history as payloads of notifications.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_NOTIFY_PAYLOAD_H
#define STORE_NOTIFY_PAYLOAD_H

#include "base/store.h"
#include "access/htup.h"
#include "access/tupdesc.h"
#include "lib/stringinfo.h"
#include "kube/scope.h"

/*
 * Like store.object_events.  But if a key is overwritten with another object, the event has the
 * identity of the old one, whose readers may not see the new one.  Row-level security hides it
 * from them in the view; here the joins have to.
 */
#define SAME_OBJECT(other) \
	other ".origin = e.origin AND " other ".api_group = e.api_group AND " other ".kind = e.kind" \
	" AND " other ".namespace IS NOT DISTINCT FROM e.namespace AND " other ".name = e.name"
#define EVENTS_OF_SQL \
	"SELECT resource_version, type, api_group, version, kind, namespace, name, object, ordinal," \
	" NULL::text COLLATE \"C\" AS origin FROM store.events"
#define EVENTS_OF_KEYS \
	"SELECT e.revision, CASE WHEN e.deleted THEN 'DELETED' WHEN e.previous_value IS NULL" \
	" THEN 'ADDED' ELSE 'MODIFIED' END COLLATE \"C\"," \
	" e.api_group, e.kind_version, e.kind, e.namespace, e.name," \
	" store.decode(CASE WHEN e.deleted THEN e.previous_value" \
	" WHEN " SAME_OBJECT("k") " THEN k.value WHEN " SAME_OBJECT("n") " THEN n.previous_value END," \
	" e.revision, e.api_group, e.kind_version, e.kind, e.namespace, e.name), e.ordinal, e.origin" \
	" FROM store.key_events AS e" \
	" LEFT JOIN store.keys AS k ON k.key = e.key AND k.mod_revision = e.revision" \
	" LEFT JOIN LATERAL (SELECT * FROM store.key_events AS next" \
	" WHERE next.key = e.key AND next.revision > e.revision ORDER BY next.revision LIMIT 1) AS n" \
	" ON k.key IS NULL AND NOT e.deleted WHERE e.kind IS NOT NULL AND e.origin <> 'sql'"

/* The origin of a SQL resource is null in these. */
#define SQL_EVENTS	"(" EVENTS_OF_SQL ") AS event"
#define ALL_EVENTS	"(" EVENTS_OF_SQL " UNION ALL " EVENTS_OF_KEYS ") AS event"

/* A condition on these events, for a range of revisions and a scope. */
#define IN_SCOPE \
	"resource_version > $1 AND resource_version <= $2" \
	" AND CASE WHEN origin IS NULL THEN $3 ELSE $4 END AND coalesce(origin = $6, true)" \
	" AND coalesce(api_group = $7, true) AND coalesce(kind = $8, $5 OR kind <> 'Secret')" \
	" AND coalesce(coalesce(namespace, '') = $9, true)"
#define N_SCOPE_ARGUMENTS	9

extern Oid	scope_argument_types[N_SCOPE_ARGUMENTS];

extern void scope_arguments(const Scope *scope, uint64 after, uint64 upto, Datum *values,
							char *nulls);

/* The parts of a payload that all channels share. */
typedef struct EventText
{
	char	   *head;			/* up to "previous" */
	char	   *key;
	char	   *object;			/* empty if it does not fit; NULL: not formatted */
} EventText;

/* A row of SQL_EVENTS or ALL_EVENTS. */
typedef struct Event
{
	HeapTuple	row;
	TupleDesc	desc;
	uint64		index;
	int32		ordinal;
	Scope		scope;			/* the narrowest one that includes it */
	EventText	text;			/* as far as it was needed */
} Event;

extern Event event_of_row(HeapTuple row, TupleDesc desc);

/* Format an event in the current memory context, unless that is done already. */
extern const EventText *payload_format(Event *event, bool with_object);

extern void payload_of_event(StringInfo payload, const EventText *text, uint64 previous,
							 bool is_last, bool with_object);
extern void payload_of_bookmark(StringInfo payload, uint64 index, uint64 previous);

typedef struct PayloadPosition
{
	uint64		index;
	uint64		previous;
	bool		is_last;
} PayloadPosition;

/* Read these fields of a payload that one of the two functions above has made. */
extern PayloadPosition payload_position(const char *payload);

#endif							/* STORE_NOTIFY_PAYLOAD_H */

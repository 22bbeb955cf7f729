/*-------------------------------------------------------------------------
 *
 * retention_rule.h
 *	  The rules of store.retain().
 *
 * A rule is a resource.  One for a kind in all origins is named after the kind.  The others
 * need command version 3; their names begin with SCOPED_RULE_PREFIX, and spec.scope says what
 * they cover.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_RETENTION_RULE_H
#define STORE_RETENTION_RULE_H

#include "base/store.h"

#include "datatype/timestamp.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

#define SCOPED_RULE_PREFIX	"scope:"

typedef struct RetentionScope
{
	const char *kind;			/* NULL: all but the exceptions */
	const char *origin;			/* NULL: each */
	List	   *except_kinds;	/* of String */
} RetentionScope;

typedef struct RetentionRule
{
	const char *name;
	RetentionScope scope;
	int64		seconds;
	int64		max_bytes;		/* for each origin */
} RetentionRule;

/* List the rules by name. */
extern List *retention_rules(Snapshot snapshot);

/* Return the first rule with the kind and origin of a scope, whatever its exceptions; or NULL. */
extern const RetentionRule *retention_rule_for(List *rules, const RetentionScope *scope);

/* Tell whether two scopes have the same kind and origin, and so belong to the same rule. */
extern bool retention_scopes_match(const RetentionScope *a, const RetentionScope *b);

/* Tell whether a scope covers a kind in an origin.  Only "all" and "each" cover a NULL. */
extern bool retention_scope_covers(const RetentionScope *scope, const char *kind,
								   const char *origin);

/* Tell whether a time is beyond a rule's duration. */
static inline bool
retention_has_expired(const RetentionRule *rule, TimestampTz at, TimestampTz now)
{
	return at < now - rule->seconds * USECS_PER_SEC;
}

#endif							/* STORE_RETENTION_RULE_H */

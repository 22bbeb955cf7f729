/*-------------------------------------------------------------------------
 *
 * states_policy.c
 *	  The policies of store.events, for store.states.
 *
 * The server asks for them whenever a role under row security reads store.states,
 * and applies them like a table's own: subqueries, functions and all.  A plan that
 * is kept is made anew when they change, for it depends on store.events by the one
 * policy that store.states has itself.
 *
 * The tables of retained history borrow their policies in the same way.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/row_policy.h"

#include "access/attmap.h"
#include "access/table.h"
#include "base/release.h"
#include "nodes/makefuncs.h"
#include "rewrite/rewriteManip.h"
#include "rewrite/rowsecurity.h"
#include "state/access/grant_policy.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/plancache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

static const struct
{
	const char *table;
	const char *source;
}			borrowers[] = {
	{"states", "events"},
	{"retained_events", "events"},
	{"retained_states", "events"},
	{"retained_key_events", "key_events"}
};

/* Return where the columns of events are in states, which has "previous" for "object". */
static AttrMap *
map_columns(Relation events, Oid states)
{
	TupleDesc	desc = RelationGetDescr(events);
	AttrMap    *map = make_attrmap(desc->natts);

	for (int i = 0; i < desc->natts; i++)
	{
		const char *name = NameStr(TupleDescAttr(desc, i)->attname);

		map->attnums[i] = get_attnum(states, name);
		if (map->attnums[i] == InvalidAttrNumber && strcmp(name, "object") == 0)
			map->attnums[i] = get_attnum(states, "previous");
	}
	return map;
}

/* Make a policy of store.states.  A policy that looks at the row as a whole admits no state. */
static RowSecurityPolicy *
policy_of_states(const RowSecurityPolicy *policy, const AttrMap *map)
{
	RowSecurityPolicy *copy = palloc0(sizeof(RowSecurityPolicy));
	bool		whole_row;

	copy->policy_name = pstrdup(policy->policy_name);
	copy->polcmd = policy->polcmd;
	copy->roles = DatumGetArrayTypePCopy(PointerGetDatum(policy->roles));
	copy->permissive = policy->permissive;
	copy->hassublinks = policy->hassublinks;
	copy->qual = (Expr *) map_variable_attnos((Node *) policy->qual, 1, 0, map, InvalidOid,
											  &whole_row);
	if (whole_row)
		copy->qual = (Expr *) makeBoolConst(false, false);
	return copy;
}

/* Return what the server is to add to the policies of a relation. */
List *
states_policies(CmdType command, Relation rel, bool permissive)
{
	List	   *policies = NIL;
	List	   *policies_of_events;
	const char *source = NULL;
	Relation	events;
	AttrMap    *map;
	ListCell   *lc;

	for (int i = 0; i < lengthof(borrowers); i++)
	{
		if (strcmp(RelationGetRelationName(rel), borrowers[i].table) == 0)
			source = borrowers[i].source;
	}
	if (command != CMD_SELECT || source == NULL || !release_owns_schema(RelationGetNamespace(rel)))
		return NIL;
	events = table_open(table_oid(source), AccessShareLock);
	map = map_columns(events, RelationGetRelid(rel));
	policies_of_events = permissive ? grant_policies_for_query(events) : NIL;
	foreach(lc, list_concat(policies_of_events,
							events->rd_rsdesc ? events->rd_rsdesc->policies : NIL))
	{
		RowSecurityPolicy *policy = lfirst(lc);

		if (policy->permissive == permissive &&
			(policy->polcmd == '*' || policy->polcmd == ACL_SELECT_CHR))
			policies = lappend(policies, policy_of_states(policy, map));
	}
	table_close(events, NoLock);
	return policies;
}

/* Make plans anew when a role belongs to others than before.  Old minor releases do not. */
static void
forget_plans(Datum arg, int cache, uint32 hash)
{
	ResetPlanCache();
}

void
states_policy_init(void)
{
	CacheRegisterSyscacheCallback(AUTHMEMMEMROLE, forget_plans, (Datum) 0);
}

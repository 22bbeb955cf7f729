/*-------------------------------------------------------------------------
 *
 * write_order.c
 *	  Makes the planner join a write function in FROM after the tables that select its rows.
 *
 * The planner is free to call a function in FROM as soon as its arguments are
 * available, and to join the other tables afterwards.  A write would then happen for
 * rows that a join removes.  So the function gets a lateral dependency on those tables,
 * as if its arguments mentioned them, and the usual join search does the rest.
 *
 * Relations that need the function's result stay after it, as do later writes.
 *
 * This only helps statements to a safe plan.  filtered_write.c decides whether a plan is safe.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include "api/plan_guard/plan_guard.h"
#include "api/plan_guard/write_calls.h"
#include "base/compat.h"
#include "optimizer/joininfo.h"
#include "optimizer/optimizer.h"
#include "optimizer/pathnode.h"
#include "optimizer/paths.h"

/* Return the functions of a base relation, or NULL. */
static Node *
functions_of(PlannerInfo *root, const RelOptInfo *rel)
{
	if (rel->reloptkind != RELOPT_BASEREL || rel->rtekind != RTE_FUNCTION)
		return NULL;
	return (Node *) root->simple_rte_array[rel->relid]->functions;
}

/* A subquery counts only if it is lateral, because a dependency would repeat any other. */
static bool
is_write(PlannerInfo *root, const RelOptInfo *rel)
{
	if (rel->reloptkind == RELOPT_BASEREL && rel->subroot != NULL && rel->lateral_relids != NULL)
		return write_call_exists((Node *) root->simple_rte_array[rel->relid]->subquery);
	return write_call_exists(functions_of(root, rel));
}

/* Add the relations that cannot be joined until one of the set is. */
static Relids
add_dependents(PlannerInfo *root, List *rels, Relids set)
{
	int			n_before;

	do
	{
		n_before = bms_num_members(set);
		foreach_ptr(RelOptInfo, rel, rels)
		{
			if (bms_overlap(rel->relids, set) || bms_overlap(rel->lateral_relids, set))
				set = bms_add_members(set, rel->relids);
		}
		foreach_ptr(SpecialJoinInfo, join, root->join_info_list)
		{
			if (!bms_overlap(join->min_lefthand, set) && !bms_overlap(join->min_righthand, set))
				continue;
			if (bms_overlap(join->min_lefthand, set) || join->jointype == JOIN_FULL)
				set = bms_add_members(set, join->syn_righthand);
			if (join->jointype == JOIN_FULL)
				set = bms_add_members(set, join->syn_lefthand);
		}
	} while (bms_num_members(set) > n_before);
	return set;
}

static bool
is_joined_to(PlannerInfo *root, List *rels, RelOptInfo *rel, Relids set)
{
	foreach_ptr(RelOptInfo, other, rels)
	{
		if (other != rel && bms_overlap(other->relids, set) &&
			(have_relevant_joinclause(root, rel, other) ||
			 bms_overlap(rel->lateral_relids, other->relids) ||
			 bms_overlap(other->lateral_relids, rel->relids)))
			return true;
	}
	return false;
}

/* Extend a set along join conditions, but not into the excluded relations. */
static Relids
add_joined(PlannerInfo *root, List *rels, Relids set, Relids excluded)
{
	int			n_before;

	do
	{
		n_before = bms_num_members(set);
		foreach_ptr(RelOptInfo, rel, rels)
		{
			if (!bms_overlap(rel->relids, excluded) && is_joined_to(root, rels, rel, set))
				set = bms_add_members(set, rel->relids);
		}
	} while (bms_num_members(set) > n_before);
	return set;
}

/* Return the relations that select the rows of a write.  rels is in the order of FROM. */
static Relids
find_selectors(PlannerInfo *root, List *rels, RelOptInfo *write)
{
	Relids		after = NULL;
	Relids		readers = NULL;
	Relids		selectors = bms_copy(write->lateral_relids);

	foreach_ptr(RelOptInfo, rel, rels)
	{
		if (rel == write || (after != NULL && is_write(root, rel)))
			after = bms_add_members(after, rel->relids);

		/* A later store.get() is meant to see the write, unless it is joined to other rows. */
		else if (after != NULL && contain_volatile_functions(functions_of(root, rel)) &&
				 rel->joininfo == NIL && !rel->has_eclass_joins)
			readers = bms_add_members(readers, rel->relids);
	}
	after = add_dependents(root, rels, bms_add_members(after, readers));

	/* A table that is joined only to the result would multiply the calls, and select none. */
	selectors = add_joined(root, rels, selectors, after);
	after = add_dependents(root, rels, add_joined(root, rels, after, selectors));

	selectors = NULL;
	foreach_ptr(RelOptInfo, rel, rels)
	{
		if (!bms_overlap(rel->relids, after))
			selectors = bms_add_members(selectors, rel->relids);
	}
	return selectors;
}

static void
join_after(PlannerInfo *root, RelOptInfo *write, Relids selectors)
{
	Path	   *path = write->cheapest_total_path;

	if (bms_is_subset(selectors, write->lateral_relids) || IS_DUMMY_REL(write))
		return;
	write->lateral_relids = bms_union(write->lateral_relids, selectors);
	write->direct_lateral_relids = bms_union(write->direct_lateral_relids, selectors);
	root->hasLateralRTEs = true;

	/* Hash and merge joins need an unparameterized side, so only a nested loop remains. */
	if (write->rtekind == RTE_FUNCTION)
		path = create_functionscan_path(root, write, NIL, write->lateral_relids);
	else
		path = reparameterize_path(root, path, write->lateral_relids, 1);
	Assert(path != NULL);
	write->pathlist = list_make1(path);
	set_cheapest(write);
	forget_grouped_paths(write);
}

void
write_order_prepare(PlannerInfo *root, List *rels)
{
	foreach_ptr(RelOptInfo, rel, rels)
	{
		if (is_write(root, rel))
			join_after(root, rel, find_selectors(root, rels, rel));
	}
}

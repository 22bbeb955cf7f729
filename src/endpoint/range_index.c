/*-------------------------------------------------------------------------
 *
 * range_index.c
 *	  An index of ranges of keys.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/range_index.h"

#include <stdbool.h>
#include <string.h>

int
key_compare(const uint8_t *a, size_t a_length, const uint8_t *b, size_t b_length)
{
	size_t		common = a_length < b_length ? a_length : b_length;
	int			order = common == 0 ? 0 : memcmp(a, b, common);

	if (order != 0)
		return order;
	return (a_length > b_length) - (a_length < b_length);
}

/* Compare keys, equal ones by their addresses, so that each node can be found. */
static bool
is_before(const RangeNode *a, const RangeNode *b)
{
	int			order = key_compare(a->key, a->key_length, b->key, b->key_length);

	return order != 0 ? order < 0 : (uintptr_t) a < (uintptr_t) b;
}

static const RangeNode *
later_end(const RangeNode *a, const RangeNode *b)
{
	if (b == NULL || a->end == NULL)
		return a;
	if (b->end == NULL || key_compare(a->end, a->end_length, b->end, b->end_length) < 0)
		return b;
	return a;
}

static void
update_last(RangeNode *node)
{
	node->last = later_end(node, node->left == NULL ? NULL : node->left->last);
	node->last = later_end(node->last, node->right == NULL ? NULL : node->right->last);
}

/* Split a tree into what is before a node and what is behind it. */
static void
split(RangeNode *root, const RangeNode *at, RangeNode **before, RangeNode **behind)
{
	if (root == NULL)
	{
		*before = *behind = NULL;
		return;
	}
	if (is_before(root, at))
	{
		split(root->right, at, &root->right, behind);
		*before = root;
	}
	else
	{
		split(root->left, at, before, &root->left);
		*behind = root;
	}
	update_last(root);
}

/* Join two trees, of which one is wholly before the other. */
static RangeNode *
join(RangeNode *before, RangeNode *behind)
{
	if (before == NULL || behind == NULL)
		return before == NULL ? behind : before;
	if (before->priority > behind->priority)
	{
		before->right = join(before->right, behind);
		update_last(before);
		return before;
	}
	behind->left = join(before, behind->left);
	update_last(behind);
	return behind;
}

void
range_insert(RangeNode **root, RangeNode *node)
{
	static uint32_t random = 2463534242;

	if (node->priority == 0)
	{
		random ^= random << 13;
		random ^= random >> 17;
		random ^= random << 5;
		node->priority = random;
	}
	if (*root != NULL && (*root)->priority >= node->priority)
	{
		range_insert(is_before(node, *root) ? &(*root)->left : &(*root)->right, node);
		update_last(*root);
		return;
	}
	split(*root, node, &node->left, &node->right);
	update_last(node);
	*root = node;
}

void
range_remove(RangeNode **root, RangeNode *node)
{
	if (*root == node)
	{
		*root = join(node->left, node->right);
		node->left = node->right = NULL;
		return;
	}
	range_remove(is_before(node, *root) ? &(*root)->left : &(*root)->right, node);
	update_last(*root);
}

bool
range_meets(const RangeNode *range, const KeySpan *span)
{
	return key_compare(range->key, range->key_length, span->last, span->last_length) <= 0 &&
		(range->end == NULL ||
		 key_compare(range->end, range->end_length, span->first, span->first_length) > 0);
}

void
range_find(RangeNode *root, const KeySpan *span, void (*found) (RangeNode *node, void *context),
		   void *context)
{
	/* nothing below ends behind the first key */
	if (root == NULL ||
		(root->last->end != NULL &&
		 key_compare(root->last->end, root->last->end_length,
					 span->first, span->first_length) <= 0))
		return;
	range_find(root->left, span, found, context);
	if (key_compare(root->key, root->key_length, span->last, span->last_length) > 0)
		return;
	if (range_meets(root, span))
		found(root, context);
	range_find(root->right, span, found, context);
}

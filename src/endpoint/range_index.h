/*-------------------------------------------------------------------------
 *
 * range_index.h
 *	  An index of ranges of keys: which of them have this key?
 *
 * A treap by the first key, in which each node knows the range below it that ends
 * last.  What a search costs depends on the number of ranges that it finds, and only
 * by its logarithm on the number of all.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_RANGE_INDEX_H
#define STORE_ETCD_RANGE_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A range: from a key, which is in it, to another, which is not.  Part of its owner. */
typedef struct RangeNode
{
	const uint8_t *key;
	size_t		key_length;
	const uint8_t *end;			/* NULL: there is no end */
	size_t		end_length;

	/* the index's own */
	uint32_t	priority;
	struct RangeNode *left;
	struct RangeNode *right;
	const struct RangeNode *last;	/* the one that ends last, of this and those below */
} RangeNode;

extern void range_insert(RangeNode **root, RangeNode *node);
extern void range_remove(RangeNode **root, RangeNode *node);

/* The keys from one to another, both included. */
typedef struct KeySpan
{
	const uint8_t *first;
	size_t		first_length;
	const uint8_t *last;
	size_t		last_length;
} KeySpan;

/* Say whether a range has any of these keys. */
extern bool range_meets(const RangeNode *range, const KeySpan *span);

/* Call found() for each range that does.  It must not change the index. */
extern void range_find(RangeNode *root, const KeySpan *span,
					   void (*found) (RangeNode *node, void *context), void *context);

/* Compare keys as etcd does: by bytes, the shorter one first. */
extern int	key_compare(const uint8_t *a, size_t a_length, const uint8_t *b, size_t b_length);

#endif							/* STORE_ETCD_RANGE_INDEX_H */

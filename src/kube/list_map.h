/*-------------------------------------------------------------------------
 *
 * list_map.h
 *	  The items of a list that is a set or a map.
 *
 * An item has an identity: of a set it is its value, of a map it is the values
 * of some of its fields.  It is written as managedFields does, v:"a" or
 * k:{"name":"a"}, with the fields in ascending order, so that equal items have
 * equal bytes.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LIST_MAP_H
#define STORE_LIST_MAP_H

#include "base/store.h"
#include "utils/jsonb.h"

#define LIST_MAX_KEYS 8

typedef enum ListKind
{
	LIST_ATOMIC,				/* a value: items are not told apart */
	LIST_SET,
	LIST_MAP
} ListKind;

/* How items are told apart; names are in ascending order. */
typedef struct ListKeys
{
	ListKind	kind;
	int			n;				/* of LIST_MAP; 1 <= n <= LIST_MAX_KEYS */
	JsonbValue	names[LIST_MAX_KEYS];
	JsonbValue	defaults[LIST_MAX_KEYS];	/* jbvNull: there is none */
} ListKeys;

/*
 * Return the identity of an item, palloc'd.  False if it has none: of a set
 * because it is no scalar, of a map because a field is missing.
 */
extern bool item_identity(const ListKeys *keys, const JsonbValue *item, JsonbValue *identity);

/* Tell whether this is one of the fields that tell items apart. */
extern bool is_list_key(const ListKeys *keys, const JsonbValue *name);

/* Items by identity. */
typedef struct ListIndex
{
	int			n_items;		/* of the list */
	JsonbValue *items;			/* in their order */
	JsonbValue *identities;		/* of each; jbvNull if it has none */
	int			n_sorted;		/* <= n_items: those with an identity */
	int		   *sorted;			/* where they are, ascending by identity, then place */
} ListIndex;

/* Index a list.  The items may be open or in binary form. */
extern void list_index(ListIndex *index, const ListKeys *keys, const JsonbValue *array);

/* Return where the first item of this identity is, -1 if there is none. */
extern int	list_find(const ListIndex *index, const JsonbValue *identity);

#endif							/* STORE_LIST_MAP_H */

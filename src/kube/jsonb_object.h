/*-------------------------------------------------------------------------
 *
 * jsonb_object.h
 *	  An object's fields, opened one level deep, changed, and closed again.
 *
 * PostgreSQL's own way to change a jsonb is to take it apart to the last leaf
 * and to build it anew.  The state machine changes a few fields at the top of
 * every object that passes through it, and it is the one place that cannot be
 * spread over processes.  So it opens only the levels that change; everything
 * below them stays in binary form and is copied as a block, which the format
 * allows, because offsets in it are relative to the container.
 *
 * Fields are kept in the order that jsonb stores them in: shorter keys first,
 * keys of one length by their bytes.  No locale has a say in that.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_JSONB_OBJECT_H
#define STORE_JSONB_OBJECT_H

#include "base/store.h"
#include "utils/jsonb.h"

typedef struct Fields
{
	int			n_pairs;		/* 0 <= n_pairs <= room */
	int			room;
	JsonbPair  *pairs;			/* ascending by key_compare(), no key twice;
								 * "order" is not used */
} Fields;

/* Make an object without fields. */
extern void fields_init(Fields *fields, int room);

/*
 * Open the fields of an object, which must outlive them: strings, numbers and
 * nested containers (as jbvBinary) point into it.  There is room for more.
 */
extern void fields_open(Fields *fields, JsonbContainer *object, int more);

/* Do the same with a value, open or in binary form; one that is NULL has no fields. */
extern void fields_open_value(Fields *fields, const JsonbValue *object);

/* Give back the memory of fields; what their values point to is not in it. */
extern void fields_forget(Fields *fields);

/* Give back what fields_open_value() made of a value. */
extern void fields_forget_value(Fields *fields, const JsonbValue *object);

/* A walk along the fields of two objects at once; begins with indexes of 0. */
typedef struct PairWalk
{
	const Fields *olds;
	const Fields *news;
	int			old_index;
	int			new_index;
} PairWalk;

/* Go to the next key: *old and *new are its pairs, NULL where there is none. */
extern bool pairs_next(PairWalk *walk, JsonbPair **old, JsonbPair **new);

/* Return the value of a field, NULL if there is none. */
extern JsonbValue *fields_find(const Fields *fields, const char *key);
extern JsonbValue *fields_find_key(const Fields *fields, const JsonbValue *key);

/* Return where a key is among pairs in order, or where it would have to be. */
extern int	pairs_find(const JsonbPair *pairs, int n, const JsonbValue *key, bool *found);

/* Add or replace a field; key and what value points to are borrowed. */
extern void fields_set(Fields *fields, const char *key, const JsonbValue *value);

/* Do the same with a string as the value, which is borrowed, too. */
extern void fields_set_string(Fields *fields, const char *key, const char *string);

extern void fields_remove(Fields *fields, const char *key);

/* Add a field whose key comes after all others. */
extern void fields_append(Fields *fields, const JsonbValue *key,
						  const JsonbValue *value);

/* Return them as a value of another object's field. */
extern void fields_value(const Fields *fields, JsonbValue *value);

/*
 * Make the binary form, palloc'd: the same bytes that JsonbValueToJsonb() would
 * make.  size_hint: about how long it will be.
 */
extern Jsonb *fields_close(const Fields *fields, Size size_hint);

/*
 * Do the same for an object or array whose children may be open (jbvObject,
 * jbvArray) or in binary form.  An open object's keys are in order.
 */
extern Jsonb *value_close(const JsonbValue *value, Size size_hint);

/* Make an array without elements, as a value (jbvArray), with room for so many. */
extern void array_init(JsonbValue *array, int room);
extern void array_add(JsonbValue *array, const JsonbValue *element);

/* Go to the next element of an array, of which JsonbIteratorInit() began the walk. */
extern bool array_next(JsonbIterator **it, JsonbValue *element);

/* Tell whether a value, which may be NULL, is a binary array with this element. */
extern bool array_contains(const JsonbValue *array, const JsonbValue *element);

/* Open an array: a value whose elements can be reached and changed (jbvArray). */
extern void array_open(JsonbContainer *array, JsonbValue *result);

/* Tell whether it is an object, open or in binary form. */
extern bool value_is_object(const JsonbValue *value);
extern bool value_is_array(const JsonbValue *value);

/* Compare keys in the order that they have in an object. */
extern int	key_compare(const JsonbValue *a, const JsonbValue *b);

/* Tell whether two values are equal as JSON; see there for what that means. */
extern bool value_equals(const JsonbValue *a, const JsonbValue *b);

/* Make a string value; the string is borrowed. */
extern void value_string(JsonbValue *value, const char *string);

/* Tell whether a value is this string. */
extern bool string_is(const JsonbValue *value, const char *string);

/* Find a member of an object in binary form (NULL: it has none); borrowed from it. */
extern bool member_value(JsonbContainer *object, const char *name, JsonbValue *value);

/* Return a member that is an object, in binary form; NULL: it is none. */
extern JsonbContainer *member_object(JsonbContainer *object, const char *name);

/* Tell whether a member is this string, or true. */
extern bool member_is(JsonbContainer *object, const char *name, const char *string);
extern bool member_true(JsonbContainer *object, const char *name);

#endif							/* STORE_JSONB_OBJECT_H */

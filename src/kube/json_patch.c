/*-------------------------------------------------------------------------
 *
 * json_patch.c
 *	  JSON Patch, RFC 6902, with the pointers of RFC 6901.
 *
 * The target becomes a tree of JsonbValues of which only what a pointer has
 * gone through is open (jbvObject, jbvArray); the rest stays in binary form.
 * Operations change the tree, and at the end it is closed once.  If one of
 * them fails, the tree is dropped, so a patch happens as a whole or not at all.
 *
 * Open nodes may change, so no two places share one: what is copied is closed
 * first.  What is in binary form never changes and may be shared; therefore a
 * copy costs what it will take in the result (work.h), or a few of them could
 * make a target of any size.
 *
 * What operations see is the tree, whatever was open in it before; so members
 * come to the same result.  Recursion is as deep as values are nested, and
 * that is checked before a value is put anywhere.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/jsonb_object.h"
#include "port/pg_bitutils.h"
#include "kube/json_patch.h"
#include "kube/work.h"

typedef enum OperationKind
{
	OPERATION_ADD,
	OPERATION_REMOVE,
	OPERATION_REPLACE,
	OPERATION_MOVE,
	OPERATION_COPY,
	OPERATION_TEST
} OperationKind;

static const char *const operation_names[] = {
	[OPERATION_ADD] = "add",
	[OPERATION_REMOVE] = "remove",
	[OPERATION_REPLACE] = "replace",
	[OPERATION_MOVE] = "move",
	[OPERATION_COPY] = "copy",
	[OPERATION_TEST] = "test",
};

typedef struct Operation
{
	int			number;			/* in the patch, from 0 */
	OperationKind kind;
	JsonbValue	path_text;
	JsonbValue	from_text;
	JsonPointer path;
	JsonPointer from;			/* of move and copy */
	JsonbValue	value;			/* of add, replace and test */
} Operation;

/* What is being patched. */
typedef struct Tree
{
	JsonbValue	root;
	ObjectError *error;
} Tree;

#define refuse(error, ...) object_error(error, "invalid patch", psprintf(__VA_ARGS__))

/* Refuse an operation that meets something it cannot do. */
static bool
refuse_operation(Tree *tree, const Operation *operation, const JsonPointer *at, const char *why)
{
	return refuse(tree->error, "Operation %d (%s) at \"%.*s\": %s.",
				  operation->number, operation_names[operation->kind],
				  at->text->val.string.len, at->text->val.string.val, why);
}

/* ------------------------------------------------------------------------
 * The patch
 * ------------------------------------------------------------------------
 */

/* Parse by RFC 6901, section 3: tokens behind slashes, with ~0 for ~ and ~1 for /. */
static bool
parse_pointer(const JsonbValue *text, JsonPointer *pointer)
{
	const char *s = text->val.string.val;
	int			length = text->val.string.len;
	int			n_slashes = 0;
	char	   *unescaped;

	pointer->text = text;
	pointer->n_tokens = 0;
	pointer->tokens = NULL;
	if (length == 0)
		return true;
	if (s[0] != '/')
		return false;

	for (int i = 0; i < length; i++)
		n_slashes += (s[i] == '/');
	work_make(sizeof(JsonbValue) * n_slashes + length);
	pointer->tokens = palloc(sizeof(JsonbValue) * n_slashes);
	unescaped = palloc(length);
	for (int i = 1; i <= length; i++)
	{
		JsonbValue *token = &pointer->tokens[pointer->n_tokens++];

		token->type = jbvString;
		token->val.string.val = unescaped;
		for (; i < length && s[i] != '/'; i++)
		{
			char		c = s[i];

			if (c == '~')
			{
				if (++i == length || (s[i] != '0' && s[i] != '1'))
					return false;
				c = s[i] == '0' ? '~' : '/';
			}
			*unescaped++ = c;
		}
		token->val.string.len = unescaped - token->val.string.val;
	}
	return true;
}

static bool
take_pointer(JsonbContainer *object, const char *name, int number,
			 JsonbValue *text, JsonPointer *pointer, ObjectError *error)
{
	if (!member_value(object, name, text))
		return refuse(error, "Operation %d has no member \"%s\".", number, name);
	if (text->type != jbvString)
		return refuse(error, "Operation %d: member \"%s\" must be a string, but its type is %s.",
					  number, name, JsonbTypeName(text));
	if (!parse_pointer(text, pointer))
		return refuse(error, "Operation %d: member \"%s\" is \"%.*s\", which is not a JSON "
							 "pointer.",
					  number, name, text->val.string.len, text->val.string.val);
	return true;
}

static bool
parse_kind(const JsonbValue *name, OperationKind *kind)
{
	for (int i = 0; i < lengthof(operation_names); i++)
	{
		if (string_is(name, operation_names[i]))
		{
			*kind = i;
			return true;
		}
	}
	return false;
}

/* Parse an operation.  Members that the RFC does not name are ignored, as it demands. */
static bool
parse_operation(const JsonbValue *element, int number, Operation *operation,
				ObjectError *error)
{
	JsonbContainer *object = element->val.binary.data;
	JsonbValue	name;

	operation->number = number;
	if (element->type != jbvBinary || !JsonContainerIsObject(object))
		return refuse(error, "Operation %d must be an object, but its type is %s.",
					  number, JsonbTypeName(unconstify(JsonbValue *, element)));
	if (!member_value(object, "op", &name))
		return refuse(error, "Operation %d has no member \"op\".", number);
	if (name.type != jbvString)
		return refuse(error, "Operation %d: member \"op\" must be a string, but its type is %s.",
					  number, JsonbTypeName(&name));
	if (!parse_kind(&name, &operation->kind))
		return refuse(error, "Operation %d: unknown operation \"%.*s\".",
					  number, name.val.string.len, name.val.string.val);

	if (!take_pointer(object, "path", number, &operation->path_text, &operation->path, error))
		return false;
	switch (operation->kind)
	{
		case OPERATION_MOVE:
		case OPERATION_COPY:
			return take_pointer(object, "from", number, &operation->from_text,
								&operation->from, error);
		case OPERATION_ADD:
		case OPERATION_REPLACE:
		case OPERATION_TEST:
			if (!member_value(object, "value", &operation->value))
				return refuse(error, "Operation %d has no member \"value\".", number);
			return true;
		case OPERATION_REMOVE:
			break;
	}
	return true;
}

/* Check that it is an array, and not a longer one than is allowed. */
static bool
check_array(Jsonb *patch, ObjectError *error)
{
	if (!JB_ROOT_IS_ARRAY(patch) || JB_ROOT_IS_SCALAR(patch))
		return refuse(error, "A JSON patch must be an array of operations.");
	if (JB_ROOT_COUNT(patch) > JSON_PATCH_MAX_OPERATIONS)
	{
		refuse(error, "A JSON patch must not have more than %d operations.",
			   JSON_PATCH_MAX_OPERATIONS);
		error->sqlstate = ERRCODE_PROGRAM_LIMIT_EXCEEDED;
		return false;
	}
	return true;
}

bool
json_patch_check(Jsonb *patch, bool *reads, ObjectError *error)
{
	JsonbIterator *it;
	JsonbValue	element;
	int			n = 0;

	*reads = false;
	if (!check_array(patch, error))
		return false;
	it = JsonbIteratorInit(&patch->root);
	while (array_next(&it, &element))
	{
		Operation	operation;

		if (!parse_operation(&element, n++, &operation, error))
			return false;
		*reads = *reads || operation.kind == OPERATION_TEST ||
			operation.kind == OPERATION_COPY || operation.kind == OPERATION_MOVE;
	}
	return true;
}

void
json_patch_visit(Jsonb *patch, JsonPatchVisitor visit, void *arg)
{
	JsonbIterator *it = JsonbIteratorInit(&patch->root);
	JsonbValue	element;
	Operation	operation;
	ObjectError error;

	while (array_next(&it, &element) && parse_operation(&element, 0, &operation, &error))
	{
		if (operation.kind == OPERATION_ADD || operation.kind == OPERATION_REPLACE)
			visit(arg, &operation.path, NULL, &operation.value);
		else if (operation.kind == OPERATION_MOVE || operation.kind == OPERATION_COPY)
			visit(arg, &operation.path, &operation.from, NULL);
	}
}

/* ------------------------------------------------------------------------
 * The tree
 * ------------------------------------------------------------------------
 */

/* Open a container, with room for its children up to the next power of two, to change them. */
static void
open_node(JsonbValue *node)
{
	JsonbContainer *container = node->val.binary.data;
	Fields		fields;
	int			room;

	if (node->type != jbvBinary)
		return;
	room = pg_nextpower2_32(Max(JsonContainerSize(container), 1));
	if (JsonContainerIsArray(container))
	{
		array_open(container, node);
		node->val.array.elems = repalloc(node->val.array.elems, sizeof(JsonbValue) * room);
		return;
	}
	fields_open(&fields, container, room - JsonContainerSize(container));
	fields_value(&fields, node);
}

/* Make room for one more in front of the child number "at" of n open ones. */
static void *
insert_room(void *children, int n, int at, Size size)
{
	char	   *place;

	if (n > 0 && (n & (n - 1)) == 0)
	{
		work_make(size * n);
		children = repalloc(children, size * 2 * n);
	}
	place = (char *) children + size * at;
	work_spend(size * (n - at) / WORK_MOVED);
	memmove(place + size, place, size * (n - at));
	return children;
}

/* Close the gap that the child number "at" of n leaves. */
static void
remove_room(void *children, int n, int at, Size size)
{
	char	   *place = (char *) children + size * at;

	work_spend(size * (n - at) / WORK_MOVED);
	memmove(place, place + size, size * (n - at - 1));
}

/* Read an index by RFC 6901, section 4: digits, or "-" for the end; below 0: neither. */
static int
array_index(const JsonbValue *token, int n_elements)
{
	const char *s = token->val.string.val;
	int			length = token->val.string.len;
	int			number = 0;

	if (length == 1 && s[0] == '-')
		return n_elements;
	if (length == 0 || length > 9 || (s[0] == '0' && length > 1))
		return -1;
	for (int i = 0; i < length; i++)
	{
		if (s[i] < '0' || s[i] > '9')
			return -1;
		number = number * 10 + (s[i] - '0');
	}
	return number;
}

/* Return the child of a node by that name, NULL if there is none. */
static JsonbValue *
find_child(JsonbValue *node, const JsonbValue *token)
{
	int			at;
	bool		found;

	if (!value_is_object(node) && !value_is_array(node))
		return NULL;
	open_node(node);
	if (node->type == jbvObject)
	{
		at = pairs_find(node->val.object.pairs, node->val.object.nPairs, token, &found);
		return found ? &node->val.object.pairs[at].value : NULL;
	}
	at = array_index(token, node->val.array.nElems);
	return at >= 0 && at < node->val.array.nElems ? &node->val.array.elems[at] : NULL;
}

/* Return the node at the first n_tokens tokens of a pointer, NULL if there is none. */
static JsonbValue *
find_node(Tree *tree, const JsonPointer *pointer, int n_tokens)
{
	JsonbValue *node = &tree->root;

	for (int i = 0; node != NULL && i < n_tokens; i++)
		node = find_child(node, &pointer->tokens[i]);
	return node;
}

/* Return how deep a value is nested: 0 for a scalar, 1 for a flat container. */
static int
value_depth(const JsonbValue *value)
{
	int			depth = 0;

	work_spend(WORK_CHILD);
	if (value->type == jbvBinary)
	{
		JsonbIterator *it = JsonbIteratorInit(value->val.binary.data);
		JsonbIteratorToken token;
		JsonbValue	child;
		int			level = 0;

		while ((token = JsonbIteratorNext(&it, &child, false)) != WJB_DONE)
		{
			if (token == WJB_BEGIN_OBJECT || token == WJB_BEGIN_ARRAY)
			{
				level++;
				depth = Max(depth, level);
			}
			else if (token == WJB_END_OBJECT || token == WJB_END_ARRAY)
				level--;
			work_spend(WORK_CHILD);
		}
	}
	else if (value->type == jbvObject || value->type == jbvArray)
	{
		bool		is_object = (value->type == jbvObject);
		int			n = is_object ? value->val.object.nPairs : value->val.array.nElems;

		for (int i = 0; i < n; i++)
		{
			int			child_depth = value_depth(is_object ? &value->val.object.pairs[i].value :
												  &value->val.array.elems[i]);

			depth = Max(depth, child_depth);
		}
		depth++;
	}
	return depth;
}

/* Compare as value_equals() does, but a may be open.  This costs what b costs. */
static bool
node_equals(const JsonbValue *a, const JsonbValue *b)
{
	JsonbValue	other = *b;

	if (a->type != jbvObject && a->type != jbvArray)
		return value_equals(a, b);
	if (a->type == jbvObject ? !value_is_object(b) : !value_is_array(b))
		return false;
	if ((a->type == jbvObject ? a->val.object.nPairs : a->val.array.nElems) !=
		JsonContainerSize(b->val.binary.data))
		return false;

	open_node(&other);
	if (a->type == jbvArray)
	{
		for (int i = 0; i < a->val.array.nElems; i++)
		{
			if (!node_equals(&a->val.array.elems[i], &other.val.array.elems[i]))
				return false;
		}
		return true;
	}
	for (int i = 0; i < a->val.object.nPairs; i++)
	{
		if (key_compare(&a->val.object.pairs[i].key, &other.val.object.pairs[i].key) != 0 ||
			!node_equals(&a->val.object.pairs[i].value, &other.val.object.pairs[i].value))
			return false;
	}
	return true;
}

/* ------------------------------------------------------------------------
 * Operations
 * ------------------------------------------------------------------------
 */

static void
insert_pair(JsonbValue *object, const JsonbValue *key, const JsonbValue *value)
{
	JsonbPair  *pairs = object->val.object.pairs;
	int			n = object->val.object.nPairs;
	bool		found;
	int			at = pairs_find(object->val.object.pairs, object->val.object.nPairs, key, &found);

	if (!found)
	{
		pairs = insert_room(pairs, n, at, sizeof(JsonbPair));
		pairs[at].key = *key;
		object->val.object.pairs = pairs;
		object->val.object.nPairs = n + 1;
	}
	pairs[at].value = *value;
}

static void
insert_element(JsonbValue *array, int at, const JsonbValue *value)
{
	int			n = array->val.array.nElems;
	JsonbValue *elements = insert_room(array->val.array.elems, n, at, sizeof(JsonbValue));

	elements[at] = *value;
	array->val.array.elems = elements;
	array->val.array.nElems = n + 1;
}

/* Check that a value is not nested too deep where the operation puts it. */
static bool
check_depth(Tree *tree, const Operation *operation, const JsonbValue *value)
{
	return operation->path.n_tokens + value_depth(value) <= STORE_MAX_DEPTH ||
		refuse_operation(tree, operation, &operation->path, "the object would be nested too deep");
}

/* Add by section 4.1.  The value, whose depth has been checked, becomes part of the tree. */
static bool
add(Tree *tree, const Operation *operation, const JsonbValue *value)
{
	const JsonPointer *path = &operation->path;
	JsonbValue *parent;
	const JsonbValue *token;
	int			at;

	if (path->n_tokens == 0)
	{
		tree->root = *value;
		return true;
	}

	parent = find_node(tree, path, path->n_tokens - 1);
	token = &path->tokens[path->n_tokens - 1];
	if (parent == NULL || (!value_is_object(parent) && !value_is_array(parent)))
		return refuse_operation(tree, operation, path, "the parent object or array does not exist");
	open_node(parent);
	if (parent->type == jbvObject)
	{
		insert_pair(parent, token, value);
		return true;
	}

	at = array_index(token, parent->val.array.nElems);
	if (at < 0)
		return refuse_operation(tree, operation, path, "invalid array index");
	if (at > parent->val.array.nElems)
		return refuse_operation(tree, operation, path, "the array index is out of range");
	insert_element(parent, at, value);
	return true;
}

/* Remove by section 4.2, for remove and move; the value removed is still good. */
static bool
remove_node(Tree *tree, const Operation *operation, const JsonPointer *path, JsonbValue *removed)
{
	JsonbValue *node = find_node(tree, path, path->n_tokens);
	JsonbValue *parent;
	int			at;

	if (node == NULL)
		return refuse_operation(tree, operation, path, "there is no such value");
	if (path->n_tokens == 0)
		return refuse_operation(tree, operation, path, "the whole object cannot be removed");
	*removed = *node;

	parent = find_node(tree, path, path->n_tokens - 1);
	if (parent->type == jbvObject)
	{
		bool		found;

		at = pairs_find(parent->val.object.pairs, parent->val.object.nPairs,
						&path->tokens[path->n_tokens - 1], &found);
		remove_room(parent->val.object.pairs, parent->val.object.nPairs--, at,
					sizeof(JsonbPair));
	}
	else
	{
		at = node - parent->val.array.elems;
		remove_room(parent->val.array.elems, parent->val.array.nElems--, at, sizeof(JsonbValue));
	}
	return true;
}

static bool
is_prefix(const JsonPointer *prefix, const JsonPointer *of)
{
	if (prefix->n_tokens > of->n_tokens)
		return false;
	for (int i = 0; i < prefix->n_tokens; i++)
	{
		if (key_compare(&prefix->tokens[i], &of->tokens[i]) != 0)
			return false;
	}
	return true;
}

/*
 * Move by section 4.4, as if removed there and added here, without looking
 * through all of it.
 */
static bool
move(Tree *tree, const Operation *operation)
{
	JsonbValue	value;

	if (is_prefix(&operation->from, &operation->path))
	{
		if (operation->from.n_tokens < operation->path.n_tokens)
			return refuse_operation(tree, operation, &operation->from,
									"a value cannot be moved into itself");
		return find_node(tree, &operation->from, operation->from.n_tokens) != NULL ||
			refuse_operation(tree, operation, &operation->from, "there is no such value");
	}
	return remove_node(tree, operation, &operation->from, &value) &&
		(operation->path.n_tokens <= operation->from.n_tokens ||
		 check_depth(tree, operation, &value)) &&
		add(tree, operation, &value);
}

/* Copy by section 4.5.  The copy is closed; see the top. */
static bool
copy(Tree *tree, const Operation *operation)
{
	JsonbValue *node = find_node(tree, &operation->from, operation->from.n_tokens);
	JsonbValue	value;

	if (node == NULL)
		return refuse_operation(tree, operation, &operation->from, "there is no such value");
	value = *node;
	if (value.type == jbvObject || value.type == jbvArray)
		JsonbToJsonbValue(value_close(&value, 0), &value);
	if (value.type == jbvBinary)
		work_make(value.val.binary.len);
	else if (value.type == jbvString)
		work_make(value.val.string.len);
	return check_depth(tree, operation, &value) && add(tree, operation, &value);
}

static bool
perform(Tree *tree, const Operation *operation)
{
	const JsonPointer *path = &operation->path;
	JsonbValue *node;
	JsonbValue	removed;

	switch (operation->kind)
	{
		case OPERATION_ADD:
			return check_depth(tree, operation, &operation->value) &&
				add(tree, operation, &operation->value);
		case OPERATION_REMOVE:
			return remove_node(tree, operation, path, &removed);
		case OPERATION_MOVE:
			return move(tree, operation);
		case OPERATION_COPY:
			return copy(tree, operation);
		case OPERATION_REPLACE:
			node = find_node(tree, path, path->n_tokens);
			if (node == NULL)
				return refuse_operation(tree, operation, path, "there is no such value");
			if (!check_depth(tree, operation, &operation->value))
				return false;
			*node = operation->value;
			return true;
		case OPERATION_TEST:
			node = find_node(tree, path, path->n_tokens);
			if (node == NULL)
				return refuse_operation(tree, operation, path, "there is no such value");
			return node_equals(node, &operation->value) ||
				refuse_operation(tree, operation, path, "the value does not match");
	}
	return false;				/* keep compiler quiet */
}

Jsonb *
json_patch_apply(Jsonb *target, Jsonb *patch, ObjectError *error)
{
	Tree		tree = {.error = error};
	JsonbIterator *it;
	JsonbValue	element;
	int			n = 0;

	if (!check_array(patch, error))
		return NULL;
	JsonbToJsonbValue(target, &tree.root);

	it = JsonbIteratorInit(&patch->root);
	while (array_next(&it, &element))
	{
		Operation  *operation = palloc(sizeof(Operation));	/* the tree points into it */

		work_make(sizeof(Operation));
		if (!parse_operation(&element, n++, operation, error) ||
			!perform(&tree, operation))
			return NULL;
	}

	if (!value_is_object(&tree.root))
	{
		refuse(error, "A resource must be a JSON object.");
		return NULL;
	}
	return value_close(&tree.root, VARSIZE(target) + VARSIZE(patch));
}

/*-------------------------------------------------------------------------
 *
 * json_reader.h
 *	  A text in JSON, written as jsonb.
 *
 * The server's own reader raises an ERROR for a text that is none, and for strings
 * that a jsonb cannot hold.  What clients of etcd have stored must not make a query
 * on other rows fail, so this one says false, or has U+FFFD in the string.
 *
 * Pure: no I/O, no clock, no setting.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_JSON_READER_H
#define STORE_JSON_READER_H

#include "kube/jsonb_writer.h"

/*
 * A value.  Those in it follow, each with what is in it: of an array the elements, of
 * an object names and values in turn.
 */
typedef struct JsonNode
{
	char		type;			/* its first character; 0 for any number */
	Bytes		text;			/* of a string or number */
	int			n_children;
	int			next;			/* the node behind this one and all that is in it */
} JsonNode;

/*
 * Read a text into nodes, palloc'd; texts in them point into it, or are palloc'd.  NULL
 * if it is no JSON, or nested deeper than STORE_MAX_DEPTH, of which "depth" levels are
 * around it already.
 */
extern JsonNode *json_parse(Bytes text, int depth);

/* Find the value of a field; 0 if there is none, or the node is no object. */
extern int	json_field(const JsonNode *nodes, int object, const char *name);

/*
 * Append a node as a value, and set *type for jsonb_child().  False if a number in it
 * is none; what was appended then is to be dropped.
 */
extern bool json_append(StringInfo buf, const JsonNode *nodes, int node, JEntry *type);

#endif							/* STORE_JSON_READER_H */

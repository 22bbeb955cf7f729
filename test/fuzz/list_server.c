/*-------------------------------------------------------------------------
 *
 * list_server.c
 *	  The server's lists, for the targets that need them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "nodes/pg_list.h"

List *
list_insert_nth(List *list, int pos, void *datum)
{
	REQUIRE(pos >= 0 && pos <= list_length(list));
	if (list == NIL)
		list = palloc0(sizeof(List));
	list->type = T_List;
	list->elements = repalloc(list->elements, (list->length + 1) * sizeof(ListCell));
	for (int i = list->length++; i > pos; i--)
		list->elements[i] = list->elements[i - 1];
	lfirst(&list->elements[pos]) = datum;
	return list;
}

List *
lappend(List *list, void *datum)
{
	return list_insert_nth(list, list_length(list), datum);
}

List *
list_delete_nth_cell(List *list, int n)
{
	REQUIRE(n >= 0 && n < list_length(list));
	for (list->length--; n < list->length; n++)
		list->elements[n] = list->elements[n + 1];
	return list->length > 0 ? list : NIL;
}

/*-------------------------------------------------------------------------
 *
 * old_signatures.c
 *	  GRANT and REVOKE by the function signatures of earlier releases.
 *
 * Releases 0.1 and 0.3 appended arguments to some functions.  Their earlier
 * signatures cannot be kept as overloads, because calls that omit the new argument
 * would be ambiguous.  So the statement is rewritten instead.
 *
 * store.patch() does have an overload for its earlier argument order.  Either signature,
 * or the bare name, stands for both functions, so that their privileges stay equal.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "host/old_signatures.h"

#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "base/compat.h"
#include "base/release.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"
#include "utils/lsyscache.h"

static const struct
{
	const char *function;
	Oid			types[2];
}			appended[] = {
	{"delete", {TEXTOID}}, {"get", {TEXTOID}}, {"grant_read", {TEXTOID}}, {"list", {TEXTOID}},
	{"list_page", {TEXTOID}}, {"revoke_read", {TEXTOID}}, {"txn", {INTERVALOID}},
	{"watch", {TEXTOID}},

	{"check_revision", {TEXTOID, BOOLOID}}, {"history_start", {TEXTOID}}, {"objects_at", {TEXTOID}},
	{"retain", {TEXTOID, TEXTARRAYOID}}, {"revision_at", {TEXTOID}}, {"revision_since", {TEXTOID}}
};

static bool
is_in_store_schema(Oid function)
{
	return OidIsValid(function) &&
		(get_func_namespace(function) == get_namespace_oid(STORE_SCHEMA, true) ||
		 get_func_namespace(function) == get_namespace_oid("store_internal", true));
}

static Oid
look_up(ObjectWithArgs *signature)
{
	return LookupFuncWithArgs(OBJECT_ROUTINE, signature, true);
}

static List *
resolve_patch(ObjectWithArgs *given)
{
	FuncCandidateList found = FuncnameGetCandidates(given->objname, -1, NIL, false, false,
													false, true);
	List	   *signatures = NIL;

	if (found == NULL || (!given->args_unspecified && !is_in_store_schema(look_up(given))))
		return list_make1(given);
	for (; found != NULL; found = found->next)
	{
		ObjectWithArgs *signature = makeNode(ObjectWithArgs);

		signature->objname = given->objname;
		for (int i = 0; i < found->nargs; i++)
			signature->objargs = lappend(signature->objargs,
										 makeTypeNameFromOid(found->args[i], -1));
		if (is_in_store_schema(found->oid))
			signatures = lappend(signatures, signature);
		else if (given->args_unspecified)
			return list_make1(given);
	}
	return signatures;
}

/* Return the current signatures for the given one. */
static List *
resolve(ObjectWithArgs *given)
{
	const char *name = strVal(llast(given->objname));

	if (strcmp(name, "patch") == 0)
		return resolve_patch(given);
	for (int i = 0; i < lengthof(appended) && !given->args_unspecified; i++)
	{
		ObjectWithArgs *current;

		if (strcmp(name, appended[i].function) != 0 || OidIsValid(look_up(given)))
			continue;
		current = makeNode(ObjectWithArgs);
		current->objname = given->objname;
		current->objargs = list_copy(given->objargs);
		for (int j = 0; j < lengthof(appended[i].types) && OidIsValid(appended[i].types[j]); j++)
			current->objargs = lappend(current->objargs,
									   makeTypeNameFromOid(appended[i].types[j], -1));
		if (is_in_store_schema(look_up(current)))
			return list_make1(current);
	}
	return list_make1(given);
}

void
old_signatures_resolve(GrantStmt *stmt)
{
	List	   *objects = NIL;
	ListCell   *lc;

	/* pg_upgrade restores the privileges of each function exactly. */
	if (stmt->targtype != ACL_TARGET_OBJECT || IsBinaryUpgrade ||
		(stmt->objtype != OBJECT_FUNCTION && stmt->objtype != OBJECT_ROUTINE) ||
		release_installed() < RELEASE_0_1)
		return;

	/* An update script must not change the privileges of one overload through the other. */
	if (creating_extension && CurrentExtensionObject == get_extension_oid("store", true))
		return;
	foreach(lc, stmt->objects)
		objects = list_concat(objects, resolve(lfirst_node(ObjectWithArgs, lc)));
	stmt->objects = objects;
}

/*-------------------------------------------------------------------------
 *
 * read_access.c
 *	  store.read_access() and store.channel(): a scope's readability and its channel.
 *
 * Row-level security hides rows silently, so an empty result can mean that nothing exists or
 * that a grant is missing.  store.read_access() reads the catalogs alone, and so reveals
 * nothing about stored objects.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include "base/compat.h"
#include "kube/channel.h"
#include "state/access/row_policy.h"
#include "utils/builtins.h"

STORE_FUNCTION(store_channel);
STORE_FUNCTION(store_read_access);

/* store.read_access(kind, namespace, api_group, origin) */
Datum
store_read_access(PG_FUNCTION_ARGS)
{
	static const char *const names[] = {
		[ACCESS_NONE] = "none", [ACCESS_SOME] = "some", [ACCESS_ALL] = "all"
	};
	const char *origin = api_optional_text(fcinfo, 3);
	Scope		scope = {
		.sources = SOURCE_ALL,
		.kind = api_optional_text(fcinfo, 0),
		.namespace = api_optional_text(fcinfo, 1),
		.api_group = api_optional_text(fcinfo, 2)
	};

	if (origin != NULL)
		scope.sources = strcmp(origin, SQL_ORIGIN) == 0 ? SOURCE_SQL : SOURCE_API;
	if (scope.sources == SOURCE_API)
		scope.origin = origin;
	PG_RETURN_TEXT_P(cstring_to_text(names[policy_read_access(&scope)]));
}

/* store.channel(api_group, kind, namespace, origin, all_origins) */
Datum
store_channel(PG_FUNCTION_ARGS)
{
	const char *origin = api_optional_text(fcinfo, 3);
	char		name[NAMEDATALEN];
	Scope		scope = {
		.sources = SOURCE_API,
		.api_group = api_optional_text(fcinfo, 0),
		.kind = api_optional_text(fcinfo, 1),
		.namespace = api_optional_text(fcinfo, 2)
	};

	if (scope.api_group != NULL &&
		(strchr(scope.api_group, '/') != NULL || strcmp(scope.api_group, "v1") == 0))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("\"%s\" is an API version, not an API group", scope.api_group),
				 errhint("Use the part before the slash, or '' for the core group.")));
	if (origin != NULL && strcmp(origin, SQL_ORIGIN) == 0)
		scope.sources = SOURCE_SQL;
	else
		scope.origin = origin;
	if (!PG_ARGISNULL(4) && PG_GETARG_BOOL(4))
	{
		if (scope.origin != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("cannot specify both \"origin\" and \"all_origins\""),
					 errdetail("A channel carries one origin, all API servers, or all origins."),
					 errhint("Omit one of the two arguments.")));
		scope.sources = SOURCE_ALL;
	}
	channel_name(&scope, name);
	PG_RETURN_TEXT_P(cstring_to_text(name));
}

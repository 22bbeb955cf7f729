/*-------------------------------------------------------------------------
 *
 * fuzz_initial_cluster.c
 *	  The value of store.initial_cluster.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "base/initial_cluster.h"

void
fuzz_one(const char *data, Size length)
{
	char	   *text = strndup(data, length);
	InitialCluster cluster;

	REQUIRE(text != NULL);
	if (initial_cluster_parse(text, &cluster) == NULL)
		REQUIRE((cluster.n_members == 0) == (text[0] == '\0'));
	for (int i = 0; i < cluster.n_members; i++)
	{
		const DeclaredMember *member = &cluster.members[i];

		REQUIRE(member->name[0] != '\0' && strstr(text, member->name) != NULL);
		REQUIRE(member->host[0] != '\0' && strpbrk(member->host, " \t\n\r\f\v'\\=,/@") == NULL);
		REQUIRE(member->port >= 1 && member->port <= PG_UINT16_MAX);
	}
	free(text);
}

/*-------------------------------------------------------------------------
 *
 * initial_cluster.h
 *	  The syntax of store.initial_cluster: name=host[:port], ...
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_INITIAL_CLUSTER_H
#define STORE_INITIAL_CLUSTER_H

#include "base/store.h"

/* As many as a cluster can have. */
#define MAX_DECLARED_MEMBERS	32

typedef struct DeclaredMember
{
	char		name[STORE_NAME_SIZE];
	char		host[256];
	int			port;
} DeclaredMember;

typedef struct InitialCluster
{
	int			n_members;
	DeclaredMember members[MAX_DECLARED_MEMBERS];
} InitialCluster;

/*
 * Parse the setting.  Returns NULL, or a static sentence about the entry that
 * follows the n_members valid ones.
 */
extern const char *initial_cluster_parse(const char *text, InitialCluster *cluster);

/* Return the connection string of a member, palloc'd. */
extern char *initial_cluster_conninfo(const DeclaredMember *member);

#endif							/* STORE_INITIAL_CLUSTER_H */

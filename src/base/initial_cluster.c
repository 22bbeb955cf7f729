/*-------------------------------------------------------------------------
 *
 * initial_cluster.c
 *	  The syntax of store.initial_cluster: name=host[:port], ...
 *
 * Hosts are limited to characters that need no quoting in a connection string,
 * so an entry cannot add connection options.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/initial_cluster.h"

#define DEFAULT_PORT	5432

#define SPACES			" \t\r\n"
#define DIGITS			"0123456789"
#define HOST_CHARACTERS	DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_"

/* Move length bytes of the input to a buffer; false if that is none or too many. */
static bool
take(const char **input, Size length, char *buffer, Size size)
{
	if (length == 0 || length >= size)
		return false;
	memcpy(buffer, *input, length);
	buffer[length] = '\0';
	*input += length;
	return true;
}

static bool
skip(const char **input, char expected)
{
	if (**input != expected)
		return false;
	(*input)++;
	return true;
}

static const char *
parse_member(const char **input, DeclaredMember *member)
{
	bool		bracketed;
	char		port[6];

	*input += strspn(*input, SPACES);
	if (!take(input, strcspn(*input, "=," SPACES), member->name, sizeof(member->name)) ||
		!skip(input, '='))
		return "It must begin with a name of 1 to 63 bytes, followed by \"=\".";

	bracketed = skip(input, '[');
	if (!take(input, strspn(*input, bracketed ? HOST_CHARACTERS ":%" : HOST_CHARACTERS),
			  member->host, sizeof(member->host)) ||
		(bracketed && !skip(input, ']')))
		return "The host must be a host name, an IPv4 address, or an IPv6 address in brackets.";

	member->port = DEFAULT_PORT;
	if (skip(input, ':'))
		member->port = take(input, strspn(*input, DIGITS), port, sizeof(port)) ?
			(int) strtol(port, NULL, 10) : 0;
	if (member->port < 1 || member->port > PG_UINT16_MAX)
		return "The port must be between 1 and 65535.";

	*input += strspn(*input, SPACES);
	return **input == ',' || **input == '\0' ? NULL : "Unexpected text follows the address.";
}

const char *
initial_cluster_parse(const char *text, InitialCluster *cluster)
{
	cluster->n_members = 0;
	if (text[0] == '\0')
		return NULL;
	do
	{
		DeclaredMember member;
		const char *problem = parse_member(&text, &member);

		if (problem != NULL)
			return problem;
		if (cluster->n_members == MAX_DECLARED_MEMBERS)
			return "A cluster can have at most " CppAsString2(MAX_DECLARED_MEMBERS) " members.";
		for (int i = 0; i < cluster->n_members; i++)
		{
			const DeclaredMember *other = &cluster->members[i];

			if (strcmp(other->name, member.name) == 0)
				return "The name is listed twice.";
			if (strcmp(other->host, member.host) == 0 && other->port == member.port)
				return "The address is listed twice.";
		}
		cluster->members[cluster->n_members++] = member;
	} while (skip(&text, ','));
	return NULL;
}

char *
initial_cluster_conninfo(const DeclaredMember *member)
{
	return psprintf("host=%s port=%d", member->host, member->port);
}

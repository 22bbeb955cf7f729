/*-------------------------------------------------------------------------
 *
 * fuzz_channel.c
 *	  The name of a channel, as given to LISTEN.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "kube/channel.h"

/* OpenSSL keeps what its first use allocates, and that must not be freed after an input. */
__attribute__((constructor))
static void
initialize_openssl(void)
{
	Scope		hashed = {SOURCE_API, "no slash"};
	char		name[NAMEDATALEN];

	channel_name(&hashed, name);
}

/* A scoped name without hashes must be the name of the scope that authorizes it. */
static void
check_name(const char *text)
{
	char		name[NAMEDATALEN];
	Scope		scope;
	int			shape = channel_parse(text, NIL, &scope);

	REQUIRE(shape >= -1 && shape < CHANNEL_SHAPES);
	if (shape < 0 || shape >= CHANNEL_SCOPED_SHAPES || strchr(text, '#') != NULL)
		return;
	channel_name(&scope, name);
	if (strcmp(name, text) != 0)
		strlcat(name, CHANNEL_KEY_SUFFIX, sizeof(name));
	REQUIRE(strcmp(name, text) == 0);
}

/* Any value must come back from the name of its channel. */
static void
check_value(const char *text)
{
	Scope		scope = {SOURCE_API, text, text, text, text};
	ListCell	cell = {.ptr_value = &scope};
	List		candidates = {.type = T_List, .length = 1, .elements = &cell};
	char		name[NAMEDATALEN];
	Scope		parsed;

	channel_name(&scope, name);
	REQUIRE(channel_parse(name, &candidates, &parsed) >= 0 && parsed.sources == SOURCE_API);
	REQUIRE(strcmp(parsed.origin, text) == 0 && strcmp(parsed.api_group, text) == 0 &&
			strcmp(parsed.kind, text) == 0 && strcmp(parsed.namespace, text) == 0);
}

void
fuzz_one(const char *data, Size length)
{
	char	   *text = strndup(data, length);

	REQUIRE(text != NULL);
	if (channel_is_reserved(text))
		check_name(text);
	check_value(text);
	free(text);
}

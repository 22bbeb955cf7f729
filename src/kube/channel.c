/*-------------------------------------------------------------------------
 *
 * channel.c
 *	  The names of notification channels, and the scopes that they stand for.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "kube/channel.h"

#include "common/cryptohash.h"
#include "common/sha2.h"

#define SCOPED_PREFIX	CHANNEL_PREFIX "/"

/* The longest literal value, and the length of a hash, in characters. */
#define VALUE_LENGTH	12

/* ":" and a value, or "#" and a hash. */
typedef char Token[1 + VALUE_LENGTH + 1];

#define TOKEN_ANY		":*"
#define TOKEN_SQL		":" SQL_ORIGIN
#define TOKEN_API		":api"

typedef enum Field
{
	FIELD_ORIGIN,
	FIELD_GROUP,
	FIELD_KIND,
	FIELD_NAMESPACE,
	N_FIELDS
} Field;

/* A scoped shape has a bit for each field with a value, and one more to encode the sources. */
#define HAS(field)		(1 << (field))
#define WITH_SQL		(1 << N_FIELDS)
#define ONLY_SQL		(WITH_SQL | HAS(FIELD_ORIGIN))

StaticAssertDecl(2 * WITH_SQL == CHANNEL_SCOPED_SHAPES, "wrong number of shapes");
StaticAssertDecl(sizeof(CHANNEL_PREFIX) == sizeof(CHANNEL_SQL_PREFIX),
				 "one prefix must be able to replace the other");
StaticAssertDecl(sizeof(SCOPED_PREFIX CHANNEL_KEY_SUFFIX) + N_FIELDS * (sizeof(Token) - 1) <=
				 NAMEDATALEN, "a scoped name must always fit");
StaticAssertDecl(sizeof(SECRET_KIND) - 1 <= VALUE_LENGTH,
				 "a hashed kind is assumed not to be Secret");

/* The first 64 are also the digits of a hash. */
#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."

static const char **
field_of(Scope *scope, Field field)
{
	const char **fields[] = {&scope->origin, &scope->api_group, &scope->kind, &scope->namespace};

	return fields[field];
}

/* An origin must not look like "sql" or "api", nor the last field like the suffix. */
static bool
is_literal(Field field, const char *value)
{
	Size		length = strlen(value);

	if (field == FIELD_ORIGIN)
		return length <= VALUE_LENGTH && value[0] == '/' && strspn(value, LETTERS "/") == length;
	return length <= VALUE_LENGTH && strspn(value, LETTERS) == length;
}

static void
make_token(Field field, const char *value, Token token)
{
	uint8		digest[PG_SHA256_DIGEST_LENGTH];
	pg_cryptohash_ctx *hash;

	if (value == NULL || is_literal(field, value))
	{
		token[0] = ':';
		strlcpy(token + 1, value ? value : "*", sizeof(Token) - 1);
		return;
	}
	hash = pg_cryptohash_create(PG_SHA256);
	if (pg_cryptohash_init(hash) < 0 ||
		pg_cryptohash_update(hash, (const uint8 *) value, strlen(value)) < 0 ||
		pg_cryptohash_final(hash, digest, sizeof(digest)) < 0)
		elog(ERROR, "could not hash a channel name: %s", pg_cryptohash_error(hash));
	pg_cryptohash_free(hash);
	token[0] = '#';
	for (int i = 0; i < VALUE_LENGTH; i++)
		token[1 + i] = LETTERS[digest[i] % 64];
	token[1 + VALUE_LENGTH] = '\0';
}

bool
channel_is_reserved(const char *name)
{
	return (strncmp(name, CHANNEL_PREFIX, CHANNEL_PREFIX_LENGTH) == 0 ||
			strncmp(name, CHANNEL_SQL_PREFIX, CHANNEL_PREFIX_LENGTH) == 0) &&
		(name[CHANNEL_PREFIX_LENGTH] == '\0' || name[CHANNEL_PREFIX_LENGTH] == '.' ||
		 name[CHANNEL_PREFIX_LENGTH] == '/');
}

void
channel_name(const Scope *scope, char *name)
{
	Scope		fields = *scope;

	Assert(scope->kind != NULL || !scope->with_secrets);
	strlcpy(name, SCOPED_PREFIX, NAMEDATALEN);
	for (Field field = 0; field < N_FIELDS; field++)
	{
		Token		token;

		make_token(field, *field_of(&fields, field), token);
		if (field == FIELD_ORIGIN && scope->origin == NULL && scope->sources != SOURCE_ALL)
			strlcpy(token, scope->sources == SOURCE_SQL ? TOKEN_SQL : TOKEN_API, sizeof(token));

		/* The first ":" is left out. */
		strlcat(name, token + (field == FIELD_ORIGIN && token[0] == ':'), NAMEDATALEN);
	}
}

static int
parse_plain(const char *name, Scope *scope)
{
	bool		is_sql = name[0] == CHANNEL_SQL_PREFIX[0];
	char	   *rest = pnstrdup(name, strcspn(name, "/")) + CHANNEL_PREFIX_LENGTH;

	*scope = (Scope) {.sources = is_sql ? SOURCE_SQL : SOURCE_ALL, .with_secrets = true};
	if (rest[0] == '.')
	{
		char	   *kind = rest + 1;
		char	   *namespace = strchr(kind, '.');

		if (namespace != NULL)
			*namespace++ = '\0';
		scope->kind = kind[0] != '\0' ? kind : NULL;
		scope->namespace = namespace;
	}
	if (strcmp(name, CHANNEL_OF_BOOKMARKS) == 0)
		return CHANNEL_BOOKMARKS;
	return is_sql ? CHANNEL_PLAIN_SQL : CHANNEL_PLAIN;
}

/* Split what follows the prefix of a scoped name; false unless it consists of these tokens. */
static bool
split_tokens(const char *text, Token *tokens)
{
	for (Field field = 0; field < N_FIELDS; field++)
	{
		Size		length;

		if (text[0] == '#' || (field != FIELD_ORIGIN && text[0] == ':'))
			tokens[field][0] = *text++;
		else if (field == FIELD_ORIGIN)
			tokens[field][0] = ':';
		else
			return false;
		length = strcspn(text, field == FIELD_ORIGIN ? ":#" : ":#/");
		if (length > VALUE_LENGTH)
			return false;
		strlcpy(tokens[field] + 1, text, length + 1);
		text += length;
	}
	return text[0] == '\0' || strcmp(text, CHANNEL_KEY_SUFFIX) == 0;
}

static const char *
find_hashed(Field field, const Token hashed, const List *candidates)
{
	ListCell   *lc;

	foreach(lc, candidates)
	{
		const char *value = *field_of(lfirst(lc), field);
		Token		token;

		make_token(field, value, token);
		if (strcmp(token, hashed) == 0)
			return value;
	}
	return NULL;
}

static Sources
sources_of_shape(int shape)
{
	if ((shape & ONLY_SQL) == ONLY_SQL)
		return SOURCE_SQL;
	return shape & WITH_SQL ? SOURCE_ALL : SOURCE_API;
}

int
channel_parse(const char *name, const List *candidates, Scope *scope)
{
	Token		tokens[N_FIELDS];
	int			shape = 0;

	Assert(channel_is_reserved(name));
	if (strncmp(name, SCOPED_PREFIX, strlen(SCOPED_PREFIX)) != 0 || strpbrk(name, ":#") == NULL)
		return parse_plain(name, scope);
	*scope = (Scope) {.sources = SOURCE_ALL, .with_secrets = true};
	if (!split_tokens(name + strlen(SCOPED_PREFIX), tokens))
		return -1;
	for (Field field = 0; field < N_FIELDS; field++)
	{
		const char *token = tokens[field];

		if (strcmp(token, TOKEN_ANY) == 0)
			shape |= field == FIELD_ORIGIN ? WITH_SQL : 0;
		else if (field == FIELD_ORIGIN && strcmp(token, TOKEN_SQL) == 0)
			shape |= ONLY_SQL;
		else if (field == FIELD_ORIGIN && strcmp(token, TOKEN_API) == 0)
			continue;
		else if (token[0] == '#' ? strspn(token + 1, LETTERS) != VALUE_LENGTH :
				 !is_literal(field, token + 1))
			return -1;
		else
		{
			shape |= HAS(field);
			*field_of(scope, field) = token[0] == '#' ? find_hashed(field, token, candidates) :
				pstrdup(token + 1);
		}
	}
	scope->sources = sources_of_shape(shape);
	scope->with_secrets = false;
	return shape;
}

bool
channel_scope_of_event(int shape, const Scope *event, Scope *scope)
{
	Assert(shape >= 0 && shape < CHANNEL_SCOPED_SHAPES);
	Assert(event->sources != SOURCE_ALL && event->kind != NULL && event->namespace != NULL);
	*scope = *event;
	scope->sources = sources_of_shape(shape);
	for (Field field = 0; field < N_FIELDS; field++)
	{
		if (!(shape & HAS(field)))
			*field_of(scope, field) = NULL;
	}
	return (scope->sources & event->sources) != 0 &&
		(scope->kind != NULL || strcmp(event->kind, SECRET_KIND) != 0);
}

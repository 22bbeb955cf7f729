/*-------------------------------------------------------------------------
 *
 * conninfo.c
 *	  Connection strings: what they may contain, and how to write one.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/conninfo.h"

#include "lib/stringinfo.h"
#include "libpq-fe.h"

static const char *const address_keywords[] = {"host", "hostaddr", "port", "dbname"};

/* Of any version; what others may read has none of them. */
static const char *const secret_keywords[] = {
	"password", "sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key"
};

static bool
is_among(const char *keyword, const char *const *keywords, int n_keywords)
{
	for (int i = 0; i < n_keywords; i++)
	{
		if (strcmp(keywords[i], keyword) == 0)
			return true;
	}
	return false;
}

bool
conninfo_is_address_keyword(const char *keyword)
{
	return is_among(keyword, address_keywords, lengthof(address_keywords));
}

const char *
conninfo_problem(const char *string, bool is_address)
{
	PQconninfoOption *parsed = PQconninfoParse(string, NULL);
	const char *problem = NULL;

	if (parsed == NULL)
		return "It is not a connection string, or has an option that libpq does not know.";
	for (PQconninfoOption *option = parsed; option->keyword != NULL; option++)
	{
		if (option->val == NULL)
			continue;
		if (is_among(option->keyword, secret_keywords, lengthof(secret_keywords)))
			problem = "It must not contain a password.";
		else if (problem == NULL && is_address && !conninfo_is_address_keyword(option->keyword))
			problem = "It may contain host, hostaddr, port and dbname, and nothing else.";
	}
	PQconninfoFree(parsed);
	return problem;
}

char *
conninfo_option(const char *string, const char *keyword)
{
	PQconninfoOption *parsed = PQconninfoParse(string, NULL);
	char	   *value = NULL;

	for (PQconninfoOption *option = parsed; option != NULL && option->keyword != NULL; option++)
	{
		if (option->val != NULL && strcmp(option->keyword, keyword) == 0)
			value = pstrdup(option->val);
	}
	PQconninfoFree(parsed);
	return value;
}

const char *
conninfo_value(const char *value)
{
	StringInfoData quoted;

	if (value[0] != '\0' && strpbrk(value, " \t\n\r\f\v'\\") == NULL)
		return value;
	initStringInfo(&quoted);
	appendStringInfoChar(&quoted, '\'');
	for (; *value != '\0'; value++)
	{
		if (*value == '\'' || *value == '\\')
			appendStringInfoChar(&quoted, '\\');
		appendStringInfoChar(&quoted, *value);
	}
	appendStringInfoChar(&quoted, '\'');
	return quoted.data;
}

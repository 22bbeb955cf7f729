/*-------------------------------------------------------------------------
 *
 * problem.c
 *	  A health problem: a code for programs, and a sentence for people.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/problem.h"

#include "base/compat.h"
#include "mb/pg_wchar.h"

/* Hundreds of roles can differ at once, so one code gets only this fraction of the space. */
#define SHARES_OF_SPACE	8

StaticAssertDecl(N_PROBLEM_CODES <= PG_UINT8_MAX, "a code is packed into one byte");

static const struct
{
	const char *name;
	Severity	severity;
}			codes[N_PROBLEM_CODES] = {
#define PROBLEM_CODE(symbol, name, severity) [symbol] = {name, severity},
#include "base/problem_codes.h"
#undef PROBLEM_CODE
};

/* A message can quote a translated error that was cut short, or is in another encoding. */
static char *
copy_valid_text(const char *text)
{
	char	   *copy = pstrdup(text);
	int			length = strlen(copy);
	int			at = 0;

	while ((at += pg_encoding_verifymbstr(GetDatabaseEncoding(), copy + at, length - at)) < length)
		copy[at] = '?';
	return copy;
}

Problem *
problem_make(ProblemCode code, const char *message)
{
	Problem    *problem = palloc0(sizeof(Problem));

	Assert(code < N_PROBLEM_CODES && message[0] != '\0');
	problem->code = code;
	problem->message = copy_valid_text(message);
	return problem;
}

Problem *
problem_of_members(ProblemCode code, List *members, const char *message)
{
	Problem    *problem = problem_make(code, message);

	problem->members = members;
	return problem;
}

Problem *
problem_of_objects(ProblemCode code, List *objects, const char *message)
{
	Problem    *problem = problem_make(code, message);

	problem->objects = objects;
	return problem;
}

Problem *
problem_of_object(ProblemCode code, const char *object, const char *message)
{
	return problem_of_objects(code, list_make1(pstrdup(object)), message);
}

char *
problem_quote_names(const List *names)
{
	StringInfoData text;

	initStringInfo(&text);
	foreach_ptr(char, name, names)
		appendStringInfo(&text, "%s\"%s\"", text.len > 0 ? ", " : "", name);
	return text.data;
}

const char *
problem_code_name(ProblemCode code)
{
	return codes[code].name;
}

ProblemCode
problem_code_by_name(const char *name)
{
	for (int code = 0; code < N_PROBLEM_CODES; code++)
	{
		if (strcmp(codes[code].name, name) == 0)
			return (ProblemCode) code;
	}
	elog(ERROR, "unrecognized problem code \"%s\"", name);
}

Severity
problem_severity(const Problem *problem)
{
	return codes[problem->code].severity;
}

const char *
severity_name(Severity severity)
{
	static const char *const names[] = {
		[SEVERITY_OK] = "OK", [SEVERITY_WARNING] = "WARNING", [SEVERITY_CRITICAL] = "CRITICAL"
	};

	return names[severity];
}

/* ------------------------------------------------------------------------
 * Lists of problems
 * ------------------------------------------------------------------------
 */

void
problem_list_add(List **problems, Problem *problem)
{
	if (problem != NULL)
		*problems = lappend(*problems, problem);
}

void
problem_list_add_message(List **problems, ProblemCode code, const char *message)
{
	if (message != NULL && message[0] != '\0')
		problem_list_add(problems, problem_make(code, message));
}

bool
problem_list_include(const List *problems, ProblemCode code)
{
	foreach_ptr(Problem, problem, problems)
	{
		if (problem->code == code)
			return true;
	}
	return false;
}

Severity
problem_list_severity(const List *problems)
{
	Severity	highest = SEVERITY_OK;

	foreach_ptr(Problem, problem, problems)
		highest = Max(highest, problem_severity(problem));
	return highest;
}

char *
problem_list_message(const List *problems)
{
	StringInfoData text;

	initStringInfo(&text);
	foreach_ptr(Problem, problem, problems)
		appendStringInfo(&text, "%s%s", text.len > 0 ? "; " : "", problem->message);
	return text.data;
}

/* ------------------------------------------------------------------------
 * The packed form: a code, a message, and two counted lists of names
 * ------------------------------------------------------------------------
 */

static void
pack_text(StringInfo packed, const char *text)
{
	appendBinaryStringInfo(packed, text,
						   pg_mbcliplen(text, strlen(text), PROBLEM_MESSAGE_SIZE - 1));
	appendStringInfoChar(packed, '\0');
}

static void
pack_names(StringInfo packed, const List *names)
{
	int			count = Min(list_length(names), PG_UINT8_MAX);

	appendStringInfoChar(packed, (char) count);
	for (int i = 0; i < count; i++)
		pack_text(packed, list_nth(names, i));
}

void
problem_list_pack(const List *problems, int max_bytes, StringInfo packed)
{
	int			used_bytes[N_PROBLEM_CODES] = {0};

	foreach_ptr(Problem, problem, problems)
	{
		int			start = packed->len;

		if (used_bytes[problem->code] >= max_bytes / SHARES_OF_SPACE)
			continue;
		appendStringInfoChar(packed, (char) problem->code);
		pack_text(packed, problem->message);
		pack_names(packed, problem->members);
		pack_names(packed, problem->objects);
		if (packed->len > max_bytes)
			packed->len = start;
		used_bytes[problem->code] += packed->len - start;
	}
}

static const char *
unpack_text(const char **next)
{
	const char *text = *next;

	*next += strlen(text) + 1;
	return text;
}

static List *
unpack_names(const char **next)
{
	List	   *names = NIL;

	for (int count = (uint8) *(*next)++; count > 0; count--)
		names = lappend(names, copy_valid_text(unpack_text(next)));
	return names;
}

List *
problem_list_unpack(const char *packed, int length)
{
	const char *next = packed;
	List	   *problems = NIL;

	while (next < packed + length)
	{
		ProblemCode code = (uint8) *next++;
		Problem    *problem = problem_make(code, unpack_text(&next));

		problem->members = unpack_names(&next);
		problem->objects = unpack_names(&next);
		problems = lappend(problems, problem);
	}
	Assert(next == packed + length);
	return problems;
}

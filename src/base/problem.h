/*-------------------------------------------------------------------------
 *
 * problem.h
 *	  A health problem: a code for programs, and a sentence for people.
 *
 * A problem gets its code where it is found.  Workers publish theirs in shared memory
 * (ipc/node_status.h), and api/admin/health.c adds those that a session can see for itself.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PROBLEM_H
#define STORE_PROBLEM_H

#include "base/store.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

/* The limit for a message in shared memory, with its terminator. */
#define PROBLEM_MESSAGE_SIZE	512

/* In ascending order; api/admin/health.c says what they mean. */
typedef enum Severity
{
	SEVERITY_OK,
	SEVERITY_WARNING,
	SEVERITY_CRITICAL
} Severity;

typedef enum ProblemCode
{
#define PROBLEM_CODE(symbol, name, severity) symbol,
#include "base/problem_codes.h"
#undef PROBLEM_CODE
	N_PROBLEM_CODES
} ProblemCode;

typedef struct Problem
{
	ProblemCode code;
	const char *message;
	List	   *members;		/* names of the members concerned, as C strings */
	List	   *objects;		/* names of roles, settings and so on, depending on the code */
} Problem;

/* Make a problem.  These copy the message and a single name, but not a list. */
extern Problem *problem_make(ProblemCode code, const char *message);
extern Problem *problem_of_members(ProblemCode code, List *members, const char *message);
extern Problem *problem_of_objects(ProblemCode code, List *objects, const char *message);
extern Problem *problem_of_object(ProblemCode code, const char *object, const char *message);

/* Return names in double quotes and separated by commas, for a message. */
extern char *problem_quote_names(const List *names);

extern const char *problem_code_name(ProblemCode code);
extern ProblemCode problem_code_by_name(const char *name);	/* ERROR if there is none */
extern Severity problem_severity(const Problem *problem);
extern const char *severity_name(Severity severity);

/* Append a problem to a list, unless it or its message is NULL or empty. */
extern void problem_list_add(List **problems, Problem *problem);
extern void problem_list_add_message(List **problems, ProblemCode code, const char *message);

extern bool problem_list_include(const List *problems, ProblemCode code);

/* Return the highest severity in a list. */
extern Severity problem_list_severity(const List *problems);

/* Return the messages, separated by semicolons. */
extern char *problem_list_message(const List *problems);

/* Serialize as many problems as fit into max_bytes, and read them back. */
extern void problem_list_pack(const List *problems, int max_bytes, StringInfo packed);
extern List *problem_list_unpack(const char *packed, int length);

#endif							/* STORE_PROBLEM_H */

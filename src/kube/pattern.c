/*-------------------------------------------------------------------------
 *
 * pattern.c
 *	  Regular expressions in RE2 syntax, as Kubernetes uses them in schemas.
 *
 * PostgreSQL's engine does the matching, but its syntax gives other meanings to
 * the same text: \b is a backspace, a dot matches a newline, flags are global
 * and counts end at 255.  So a pattern is parsed by the grammar of Go's
 * regexp/syntax and rewritten with explicit code point ranges.  Greediness and
 * captures are dropped, as they do not affect whether there is a match.
 *
 * Unsupported are Unicode scripts such as \p{Greek}, case-insensitive matching
 * of non-ASCII letters, and patterns that are too large for the engine.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "kube/pattern.h"

#include "kube/unicode_categories.h"
#include "catalog/pg_collation.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "regex/regex.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#define N_ASCII				128
#define MAX_CODE_POINT		0x10FFFF
#define MAX_REPEAT			1000	/* RE2's, also for the product of nested counts */
#define MAX_ENGINE_REPEAT	255
#define MAX_NESTING			1000
#define MAX_TRANSLATION		(1024 * 1024)
#define UNBOUNDED			(-1)

/* Bits in the order of FLAG_LETTERS. */
#define FLAG_LETTERS		"imsU"
#define FLAG_FOLD_CASE		0x01
#define FLAG_MULTILINE		0x02
#define FLAG_DOT_ALL		0x04

#define DIGITS	"0123456789"
#define LETTERS	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

typedef struct Parser
{
	const char *next;
	int			flags;
	bool		quoting;		/* between \Q and \E */
	bool		invalid;
	bool		unsupported;
	StringInfoData out;
} Parser;

/* Ranges are pairs of characters.  They omit NUL, which jsonb strings cannot contain. */
static const struct
{
	const char *name;
	const char *negated_name;
	const char *ranges;
}			ascii_classes[] =
{
	{"\\d", "\\D", "09"},
	{"\\s", "\\S", "\t\n\f\r  "},
	{"\\w", "\\W", "09AZ__az"},
	{"[:alnum:]", "[:^alnum:]", "09AZaz"},
	{"[:alpha:]", "[:^alpha:]", "AZaz"},
	{"[:ascii:]", "[:^ascii:]", "\x01\x7F"},
	{"[:blank:]", "[:^blank:]", "\t\t  "},
	{"[:cntrl:]", "[:^cntrl:]", "\x01\x1F\x7F\x7F"},
	{"[:digit:]", "[:^digit:]", "09"},
	{"[:graph:]", "[:^graph:]", "!~"},
	{"[:lower:]", "[:^lower:]", "az"},
	{"[:print:]", "[:^print:]", " ~"},
	{"[:punct:]", "[:^punct:]", "!/:@[`{~"},
	{"[:space:]", "[:^space:]", "\t\r  "},
	{"[:upper:]", "[:^upper:]", "AZ"},
	{"[:word:]", "[:^word:]", "09AZ__az"},
	{"[:xdigit:]", "[:^xdigit:]", "09AFaf"}
};

static int	parse_alternatives(Parser *p, int depth);

/* Record a syntax error and drop the remaining input, which ends every loop. */
static void
fail(Parser *p)
{
	p->invalid |= p->out.len <= MAX_TRANSLATION;
	p->next = "";
}

/* Tell whether to continue parsing; gives up on an oversized translation. */
static bool
has_input(Parser *p)
{
	CHECK_FOR_INTERRUPTS();
	if (p->out.len > MAX_TRANSLATION)
	{
		p->unsupported = true;
		p->next = "";
	}
	return *p->next != '\0';
}

static bool
take(Parser *p, const char *token)
{
	if (strncmp(p->next, token, strlen(token)) != 0)
		return false;
	p->next += strlen(token);
	return true;
}

/* Return the position of the next character in a set, or -1. */
static int
peek_in(const Parser *p, const char *set)
{
	const char *found = *p->next != '\0' ? strchr(set, *p->next) : NULL;

	return found != NULL ? (int) (found - set) : -1;
}

/* Read min to max digits.  The result saturates above MAX_CODE_POINT. */
static int
parse_number(Parser *p, int base, int min, int max)
{
	int			number = 0;
	int			n;

	for (n = 0; n < max; n++, p->next++)
	{
		int			digit = Max(peek_in(p, DIGITS "abcdef"), peek_in(p, DIGITS "ABCDEF"));

		if (digit < 0 || digit >= base)
			break;
		number = Min(number * base + digit, MAX_CODE_POINT + 1);
	}
	if (n < min)
		fail(p);
	return number;
}

/* Read one literal character, escaped or not. */
static int
parse_character(Parser *p)
{
	int			c;

	if (!p->quoting && take(p, "\\"))
	{
		int			control = peek_in(p, "abtnvfr");

		if (control >= 0 && *p->next != 'b')
		{
			p->next++;
			return '\a' + control;
		}
		if (peek_in(p, DIGITS) >= 0)	/* a lone \1 would be a back reference */
			return parse_number(p, 8, *p->next == '0' ? 1 : 2, 3);
		if (take(p, "x{"))
		{
			c = parse_number(p, 16, 1, PG_INT32_MAX);
			if (c > MAX_CODE_POINT || !take(p, "}"))
				fail(p);
			return c;
		}
		if (take(p, "x"))
			return parse_number(p, 16, 2, 2);
		if (peek_in(p, LETTERS) >= 0 || IS_HIGHBIT_SET(*p->next))
			fail(p);
	}
	c = (int) utf8_to_unicode((const unsigned char *) p->next);
	if (c == 0)
		fail(p);
	else
		p->next += pg_utf_mblen((const unsigned char *) p->next);
	return c;
}

/* ------------------------------------------------------------------------
 * Character classes
 * ------------------------------------------------------------------------
 */

/* Write a range of a bracket expression, unless it is empty. */
static void
emit_range(Parser *p, int first, int last)
{
	if (first <= last)
		appendStringInfo(&p->out, "\\x%X-\\x%X", first, last);
}

static bool
is_cased(const char *category)
{
	return category[0] == 'L' && (category[1] == 'l' || category[1] == 'u' || category[1] == 't');
}

/* Write a range, and the other case of its letters if case is ignored. */
static void
emit_folded_range(Parser *p, int first, int last)
{
	emit_range(p, first, last);
	if (!(p->flags & FLAG_FOLD_CASE))
		return;
	emit_range(p, Max(first, 'A') + ('a' - 'A'), Min(last, 'Z') + ('a' - 'A'));
	emit_range(p, Max(first, 'a') - ('a' - 'A'), Min(last, 'z') - ('a' - 'A'));
	for (Size i = 0; i + 1 < lengthof(category_starts) && category_starts[i] <= last; i++)
	{
		if (category_starts[i + 1] > Max(first, N_ASCII) && is_cased(&category_names[2 * i]))
			p->unsupported = true;
	}
}

static void
emit_ascii_class(Parser *p, const char *ranges, bool negated)
{
	bool		member[N_ASCII] = {false};
	int			first = 0;

	for (const unsigned char *range = (const unsigned char *) ranges; *range; range += 2)
	{
		for (int c = range[0]; c <= range[1]; c++)
		{
			member[c] = true;
			if (p->flags & FLAG_FOLD_CASE)
				member[pg_ascii_tolower(c)] = member[pg_ascii_toupper(c)] = true;
		}
	}
	for (int c = 0; c < N_ASCII; c++)
	{
		if (member[c] != negated)
			continue;
		emit_range(p, first, c - 1);
		first = c + 1;
	}
	emit_range(p, first, negated ? MAX_CODE_POINT : N_ASCII - 1);
}

/* Translate what follows \p or \P. */
static void
parse_unicode_class(Parser *p, bool negated)
{
	bool		braced = take(p, "{");
	bool		known = false;
	const char *name;
	Size		length;
	int			first = 0;

	negated ^= braced && take(p, "^");
	name = p->next;
	length = braced ? strspn(name, LETTERS "_") : peek_in(p, LETTERS) >= 0;
	p->next += length;
	if (length == 0 || (braced && !take(p, "}")))
	{
		fail(p);
		return;
	}
	if (length > 2 || strncmp(name, "Yi}", 3) == 0 ||
		(length == 2 && (p->flags & FLAG_FOLD_CASE) && is_cased(name)))
	{
		p->unsupported = true;
		return;
	}
	for (Size i = 0; i < lengthof(category_starts); i++)
	{
		const char *category = &category_names[2 * i];
		bool		member = strncmp(category, name, length) == 0 && strncmp(category, "Cn", 2) != 0;

		known |= member;
		if (member != negated)
			continue;
		emit_range(p, first, category_starts[i] - 1);
		first = i + 1 < lengthof(category_starts) ? category_starts[i + 1] : MAX_CODE_POINT + 1;
	}
	emit_range(p, first, MAX_CODE_POINT);
	if (!known)
		fail(p);
}

/* Translate a class such as \d, \pL or [:alpha:] into ranges; false if none follows. */
static bool
parse_named_class(Parser *p)
{
	if (peek_in(p, "\\[") < 0)
		return false;
	if (take(p, "\\p") || take(p, "\\P"))
	{
		parse_unicode_class(p, p->next[-1] == 'P');
		return true;
	}
	for (int i = 0; i < lengthof(ascii_classes); i++)
	{
		bool		negated = take(p, ascii_classes[i].negated_name);

		if (negated || take(p, ascii_classes[i].name))
		{
			emit_ascii_class(p, ascii_classes[i].ranges, negated);
			return true;
		}
	}
	if (strncmp(p->next, "[:", 2) == 0 && strstr(p->next + 2, ":]") != NULL)
		fail(p);
	return false;
}

/* Translate what follows "[".  A "]" in first place is a literal. */
static void
parse_brackets(Parser *p)
{
	if (take(p, "^"))
		appendStringInfoChar(&p->out, '^');
	do
	{
		int			first;
		int			last;

		if (parse_named_class(p))
			continue;
		first = last = parse_character(p);
		if (strncmp(p->next, "-]", 2) != 0 && take(p, "-"))
			last = parse_character(p);
		if (last < first)
			fail(p);
		emit_folded_range(p, first, last);
	} while (has_input(p) && *p->next != ']');
	if (!take(p, "]"))
		fail(p);
}

/* ------------------------------------------------------------------------
 * Expressions
 * ------------------------------------------------------------------------
 */

/* Translate an atom that is not a group.  The engine repeats assertions only in a group. */
static void
parse_atom(Parser *p)
{
	const struct
	{
		const char *token;
		const char *translation;
	}			specials[] =
	{
		{".", p->flags & FLAG_DOT_ALL ? "." : "[^\\n]"},
		{"^", p->flags & FLAG_MULTILINE ? "(?:^|(?<=\\n))" : "(?:^)"},
		{"$", p->flags & FLAG_MULTILINE ? "(?:$|(?=\\n))" : "(?:$)"},
		{"\\A", "(?:^)"}, {"\\z", "(?:$)"}, {"\\b", "(?:\\y)"}, {"\\B", "(?:\\Y)"}
	};

	for (int i = 0; i < lengthof(specials) && !p->quoting; i++)
	{
		if (take(p, specials[i].token))
		{
			appendStringInfoString(&p->out, specials[i].translation);
			return;
		}
	}
	appendStringInfoChar(&p->out, '[');
	if (!p->quoting && take(p, "["))
		parse_brackets(p);
	else if (p->quoting || !parse_named_class(p))
	{
		int			c = parse_character(p);

		emit_folded_range(p, c, c);
	}
	appendStringInfoChar(&p->out, ']');
}

/* Read flag letters and return their bits. */
static int
parse_flags(Parser *p)
{
	int			flags = 0;

	for (int bit; (bit = peek_in(p, FLAG_LETTERS)) >= 0; p->next++)
		flags |= 1 << bit;
	return flags;
}

/* Translate what follows "(".  Returns as parse_alternatives(), or 0 if it only sets flags. */
static int
parse_group(Parser *p, int depth)
{
	int			outer_flags = p->flags;
	int			weight;

	if (take(p, "?P<") || take(p, "?<"))
	{
		Size		length = strspn(p->next, LETTERS DIGITS "_");

		p->next += length;
		if (length == 0 || !take(p, ">"))
			fail(p);
	}
	else if (take(p, "?"))
	{
		p->flags |= parse_flags(p);
		if (take(p, "-") && peek_in(p, FLAG_LETTERS) < 0)
			fail(p);
		p->flags &= ~parse_flags(p);
		if (take(p, ")"))
			return 0;
		if (!take(p, ":"))
			fail(p);
	}
	appendStringInfoString(&p->out, "(?:");
	weight = parse_alternatives(p, depth + 1);
	appendStringInfoChar(&p->out, ')');
	if (!take(p, ")"))
		fail(p);
	p->flags = outer_flags;
	return weight;
}

/* Read a decimal number without leading zeros. */
static int
parse_count(Parser *p)
{
	return take(p, "0") ? 0 : parse_number(p, 10, 1, PG_INT32_MAX);
}

/* Read a repetition operator; false if none follows.  Malformed braces are literal text. */
static bool
parse_repetition(Parser *p, int *min, int *max)
{
	Parser		ahead = *p;

	*min = *p->next == '+';
	*max = *p->next == '?' ? 1 : UNBOUNDED;
	if (take(&ahead, "{"))
	{
		*min = *max = parse_count(&ahead);
		if (take(&ahead, ","))
			*max = *ahead.next == '}' ? UNBOUNDED : parse_count(&ahead);
		if (!take(&ahead, "}"))
			return false;
	}
	else if (!take(&ahead, "*") && !take(&ahead, "+") && !take(&ahead, "?"))
		return false;
	(void) take(&ahead, "?");
	p->next = ahead.next;
	return true;
}

/* Repeat the output from "start" on, in several pieces if the engine cannot count so far. */
static void
emit_repetition(Parser *p, int start, int min, int max)
{
	char	   *atom = pstrdup(p->out.data + start);

	p->out.len = start;
	while (Max(min, max) > MAX_ENGINE_REPEAT)
	{
		int			required = Min(min, MAX_ENGINE_REPEAT);

		appendStringInfo(&p->out, "(?:%s){%d,%d}", atom, required, MAX_ENGINE_REPEAT);
		min -= required;
		if (max != UNBOUNDED)
			max -= MAX_ENGINE_REPEAT;
	}
	if (max == UNBOUNDED)
		appendStringInfo(&p->out, "(?:%s){%d,}", atom, min);
	else
		appendStringInfo(&p->out, "(?:%s){%d,%d}", atom, min, max);
	pfree(atom);
}

/* Translate up to ")" or the end.  Returns the weight: the largest product of nested counts. */
static int
parse_alternatives(Parser *p, int depth)
{
	int			start = 0;		/* of the last atom in the output */
	int			weight = 0;		/* of that atom; 0 if there is none */
	int			heaviest = 1;

	check_stack_depth();
	if (depth > MAX_NESTING)
		fail(p);
	while (has_input(p) && (p->quoting || *p->next != ')'))
	{
		int			end = p->out.len;
		int			min;
		int			max;

		if (take(p, p->quoting ? "\\E" : "\\Q"))
			p->quoting = !p->quoting;
		else if (!p->quoting && take(p, "|"))
		{
			appendStringInfoChar(&p->out, '|');
			weight = 0;
		}
		else if (!p->quoting && parse_repetition(p, &min, &max))
		{
			weight *= Max(Max(min, max), 1);
			if (weight == 0 || weight > MAX_REPEAT || (max != UNBOUNDED && max < min) ||
				parse_repetition(p, &(int) {0}, &(int) {0}))
				fail(p);
			else
				emit_repetition(p, start, min, max);
		}
		else
		{
			int			inner = 1;

			if (!p->quoting && take(p, "("))
				inner = parse_group(p, depth);
			else
				parse_atom(p);
			if (inner == 0)
				continue;
			start = end;
			weight = inner;
		}
		heaviest = Max(heaviest, weight);
	}
	return heaviest;
}

/* Run a translated pattern.  PostgreSQL caches the compiled form. */
static PatternResult
execute(const char *translation, const JsonbValue *string)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile PatternResult result = PATTERN_UNSUPPORTED;

	PG_TRY();
	{
		result = RE_compile_and_execute(cstring_to_text(translation), string->val.string.val,
										string->val.string.len, REG_ADVANCED | REG_NOSUB,
										C_COLLATION_OID, 0, NULL) ?
			PATTERN_MATCH : PATTERN_MISMATCH;
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(caller);

		if (error->sqlerrcode != ERRCODE_INVALID_REGULAR_EXPRESSION)
			ReThrowError(error);
	}
	PG_END_TRY();
	return result;
}

PatternResult
pattern_search(const JsonbValue *pattern, const JsonbValue *string)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "store pattern",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	Parser		parser = {.next = pnstrdup(pattern->val.string.val, pattern->val.string.len)};
	PatternResult result;

	initStringInfo(&parser.out);
	(void) parse_alternatives(&parser, 0);
	if (parser.invalid || *parser.next != '\0')
		result = PATTERN_INVALID;
	else
		result = parser.unsupported ? PATTERN_UNSUPPORTED : execute(parser.out.data, string);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
	return result;
}

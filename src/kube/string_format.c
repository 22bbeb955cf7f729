/*-------------------------------------------------------------------------
 *
 * string_format.c
 *	  The string formats that Kubernetes validates in custom resources.
 *
 * The reference is the behavior of kube-apiserver 1.34, not the RFCs: an object
 * that is valid there must be valid here.  So IPv4 addresses may have leading
 * zeros, and a duration is any text that contains a number with a unit.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "kube/string_format.h"

#include <arpa/inet.h>

#include "kube/pattern.h"
#include "kube/jsonb_object.h"
#include "utils/datetime.h"

/* A string must pass both tests; either may be NULL. */
struct StringFormat
{
	const char *name;			/* without hyphens */
	const char *pattern;
	bool		(*check) (char *s);	/* runs second, and may overwrite the string */
};

#define HEX			"[0-9a-fA-F]"
#define BASE64		"[A-Za-z0-9+/]"
#define DATE		"\\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[1-3]\\d)"
#define OCTET		"(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)"
#define HOST_CHARS	"0-9\\pL\\pS"
#define UUID(version, variant) \
	"^" HEX "{8}-?" HEX "{4}-?" version HEX "{3}-?" variant HEX "{3}-?" HEX "{12}$"

/* Hardware addresses have 6, 8 or 20 bytes. */
#define MAC_BYTES(separator, n) "(" separator HEX "{2}){" #n "}"
#define MAC(separator) \
	HEX "{2}(" MAC_BYTES(separator, 5) "|" MAC_BYTES(separator, 7) "|" MAC_BYTES(separator, 19) ")"
#define MAC_DOTTED	HEX "{4}((\\." HEX "{4}){2,3}|(\\." HEX "{4}){9})"

/* RFC 5322, with the UTF-8 of RFC 6532. */
#define MAIL_ATOM	"[^\\x00- \\x7F()<>\\[\\]:;@\\\\,.\"]+"
#define MAIL_DOTTED	MAIL_ATOM "(\\." MAIL_ATOM ")*"
#define MAIL_QUOTED	"\"([^[:cntrl:]\"\\\\]|\\\\[^[:cntrl:]]|\\\\?\\t)+\""
#define MAIL_SPACE	"[ \\t]*"
#define MAIL_COMMENTS "(\\([^()]*\\)" MAIL_SPACE ")*"
#define MAIL_PHRASE	"((" MAIL_ATOM "|\\.|\"\"|" MAIL_QUOTED ")" MAIL_SPACE MAIL_COMMENTS ")"
#define MAIL_ADDRESS \
	MAIL_SPACE "(" MAIL_DOTTED "|" MAIL_QUOTED ")@" MAIL_SPACE \
	"(" MAIL_DOTTED "|\\[(" OCTET "(\\." OCTET "){3}|" HEX "*:" HEX "*:[0-9a-fA-F:.]*)\\])"
#define MAILBOX \
	MAIL_SPACE "(" MAIL_ADDRESS "|" MAIL_PHRASE "*<" MAIL_ADDRESS ">)" MAIL_SPACE MAIL_COMMENTS

/* The target of an HTTP request: an absolute URI or an absolute path. */
#define URI_SEGMENT	"([^[:cntrl:]%?/]|%" HEX HEX ")"
#define URI_PATH	"(/" URI_SEGMENT "*)"
#define URI_USER	"([-\\w.:~!$&'()*+,;=@]|%" HEX HEX ")*@"
#define URI_NAME	"([-\\w.~!$&'()*+,;=<>\"\\][:^ascii:]]|%[89a-fA-F]" HEX "|%25)"
#define URI_HOST \
	"(\\[" HEX "*:" HEX "*:[0-9a-fA-F:.]*(%25" URI_NAME "+)?\\](:\\d*)?|" \
	URI_NAME "*|(" URI_NAME "|:)*:\\d*)"
#define URI_AFTER_SCHEME \
	"(//(" URI_USER ")?" URI_HOST URI_PATH "*|/(" URI_SEGMENT "+" URI_PATH "*)?|" \
	"[^[:cntrl:]/?][^[:cntrl:]?]*)?"

static bool
matches(const char *pattern, const char *s)
{
	JsonbValue	expression;
	JsonbValue	string;

	value_string(&expression, pattern);
	value_string(&string, s);
	return pattern_search(&expression, &string) == PATTERN_MATCH;
}

/* Remove the characters of a set in place or, with "keep", all others. */
static char *
filter(char *s, const char *set, bool keep)
{
	char	   *to = s;

	for (const char *from = s; *from != '\0'; from++)
	{
		if ((strchr(set, *from) != NULL) == keep)
			*to++ = *from;
	}
	*to = '\0';
	return s;
}

/* The string begins with a match of DATE. */
static bool
day_exists(char *s)
{
	long		year = strtol(s, &s, 10);
	long		month = strtol(s + 1, &s, 10);

	return strtol(s + 1, NULL, 10) <= day_tab[isleap(year)][month - 1];
}

static bool
has_hostname_lengths(char *s)
{
	for (const char *label = s; *label != '\0'; label += *label == '.')
	{
		if (strcspn(label, ".") > 63)
			return false;
		label += strcspn(label, ".");
	}
	return strlen(s) <= 255;
}

static bool
is_ipv6(char *s)
{
	struct in6_addr address;

	return inet_pton(AF_INET6, s, &address) == 1;
}

/* Accept an address of either family, ignoring leading zeros. */
static bool
is_ip(char *s)
{
	struct in_addr address;
	char	   *to = s;

	for (const char *from = s; *from != '\0'; from++)
	{
		bool		leading = to == s || to[-1] == '.' || to[-1] == ':';

		if (!leading || *from != '0' || !isxdigit((unsigned char) from[1]))
			*to++ = *from;
	}
	*to = '\0';
	return inet_pton(AF_INET, s, &address) == 1 || is_ipv6(s);
}

/* The string has one slash, followed by digits. */
static bool
is_cidr(char *s)
{
	char	   *slash = s + strcspn(s, "/");

	*slash = '\0';
	return strtol(slash + 1, NULL, 10) <= (strchr(s, ':') ? 128 : 32) && is_ip(s);
}

static bool
is_isbn10(char *s)
{
	int			sum = 0;

	if (!matches("^\\d{9}[\\dX]$", filter(s, "- \t\n\f\r", false)))
		return false;
	for (int i = 0; i < 10; i++)
		sum += (i + 1) * (s[i] == 'X' ? 10 : s[i] - '0');
	return sum % 11 == 0;
}

static bool
is_isbn13(char *s)
{
	int			sum = 0;

	if (!matches("^\\d{13}$", filter(s, "- \t\n\f\r", false)))
		return false;
	for (int i = 0; i < 13; i++)
		sum += (i % 2 == 0 ? 1 : 3) * (s[i] - '0');
	return sum % 10 == 0;
}

static bool
is_isbn(char *s)
{
	return is_isbn10(s) || is_isbn13(s);
}

/* Check the issuer's prefix, the length and Luhn's check digit. */
static bool
is_credit_card(char *s)
{
	Size		length = strlen(filter(s, "0123456789", true));
	int			sum = 0;

	if (!matches("^(4\\d|4\\d{4}|(5[1-5]|[36]5)\\d{3}|6011\\d|3[47]\\d\\d|30[0-5]|3[68]\\d|2131|1800)"
				 "\\d{11}$", s))
		return false;
	for (Size i = 0; i < length; i++)
	{
		int			term = (s[i] - '0') * ((length - i) % 2 == 0 ? 2 : 1);

		sum += term / 10 + term % 10;
	}
	return sum % 10 == 0;
}

static const StringFormat formats[] = {
	{"bsonobjectid", "^" HEX "{24}$"},
	{"byte", "^(" BASE64 "{4})*" BASE64 "{2}(==|" BASE64 "=|" BASE64 "{2})$"},
	{"cidr", "^[^/]+/\\d+$", is_cidr},
	{"creditcard", NULL, is_credit_card},
	{"date", "^" DATE "$", day_exists},
	{"datetime", "(?i)^" DATE "t([01]\\d|2[0-3])(:[0-5]\\d){2}([^t\\n]\\d+)?(z|[-+]\\d\\d:\\d\\d)($|t)",
	day_exists},
	{"duration", "^[-+]?(0|((\\d+\\.?\\d*|\\.\\d+)([num\\xB5\\x{3BC}]?s|m|h))+)$|"
		"\\d\\s*(((?i:[num]?s|m|hr?|d|wk?)|\\xB5[sS])($|[^A-Za-z\\xB5])|"
	"(?i:nano|micro|milli|sec|min|hour|day|week))"},
	{"email", "^(" MAILBOX "|" MAIL_PHRASE "+:" MAILBOX ";" MAIL_SPACE ")$"},
	{"hexcolor", "^#?(" HEX "{3}){1,2}$"},
	{"hostname", "^([" HOST_CHARS "]-?[" HOST_CHARS "]*|"
	"([" HOST_CHARS "](-*[" HOST_CHARS "])*\\.)+\\pL{2,})$", has_hostname_lengths},
	{"ipv4", "\\.", is_ip},
	{"ipv6", NULL, is_ipv6},
	{"isbn", NULL, is_isbn},
	{"isbn10", NULL, is_isbn10},
	{"isbn13", NULL, is_isbn13},
	{"mac", "^(" MAC(":") "|" MAC("-") "|" MAC_DOTTED ")$"},
	{"password"},
	{"rgbcolor", "^rgb\\((\\s*" OCTET "\\s*,){2}\\s*" OCTET "\\s*\\)$"},
	{"ssn", "^\\d{3}[- ]\\d\\d[- ]\\d{4}$"},
	{"uri", "^\\*$|^(" URI_PATH "+|[A-Za-z][-+.A-Za-z0-9]*:" URI_AFTER_SCHEME ")(\\?[^[:cntrl:]]*)?$"},
	{"uuid", UUID(HEX, HEX)},
	{"uuid3", UUID("3", HEX)},
	{"uuid4", UUID("4", "[89abAB]")},
	{"uuid5", UUID("5", "[89abAB]")}
};

const StringFormat *
string_format_find(const JsonbValue *name)
{
	char	   *wanted = filter(pnstrdup(name->val.string.val, name->val.string.len), "-", false);
	const StringFormat *found = NULL;

	for (int i = 0; i < lengthof(formats) && found == NULL; i++)
	{
		if (strcmp(formats[i].name, wanted) == 0)
			found = &formats[i];
	}
	pfree(wanted);
	return found;
}

bool
string_format_accepts(const StringFormat *format, const JsonbValue *string)
{
	char	   *s = pnstrdup(string->val.string.val, string->val.string.len);
	bool		valid = (format->pattern == NULL || matches(format->pattern, s)) &&
		(format->check == NULL || format->check(s));

	pfree(s);
	return valid;
}

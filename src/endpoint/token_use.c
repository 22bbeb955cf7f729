/*-------------------------------------------------------------------------
 *
 * token_use.c
 *	  Keep the tokens that clients use from expiring.
 *
 * The member decides which tokens are due for renewal (api/etcd/token.c).  It gets a
 * report even if none was used, and then only looks for changed passwords.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/token_use.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "endpoint/loop.h"
#include "endpoint/service.h"
#include "protocol/protobuf.h"

#define PREFIX_LENGTH	(sizeof(ETCD_TOKEN_PREFIX) - 1)
#define REPORT_BYTES	((size_t) 64 * 1024)

/* A use beyond this is not queued; the token's next use can be. */
#define MAX_QUEUED		100000

_Static_assert(sizeof(ETCD_TOKEN_PREFIX) == sizeof(ETCD_ACCEPTED_TOKEN_PREFIX),
			   "one prefix replaces the other in place");

/* A token stays queued until a report that includes it succeeds. */
typedef struct UsedToken
{
	struct UsedToken *next;
	char		text[];
} UsedToken;

static UsedToken *queue;
static UsedToken **queue_end = &queue;
static void *queued_texts;		/* tsearch() tree */
static int	n_queued;

static Query *report_query;		/* in flight, with the first n_reported tokens */
static int	n_reported;
static bool report_was_full;

static void report(void);

static int
compare_texts(const void *a, const void *b)
{
	return strcmp(a, b);
}

void
token_use_note(char *credentials)
{
	const char *text;
	UsedToken  *token;

	if (credentials == NULL ||
		(strncmp(credentials, ETCD_TOKEN_PREFIX, PREFIX_LENGTH) != 0 &&
		 strncmp(credentials, ETCD_ACCEPTED_TOKEN_PREFIX, PREFIX_LENGTH) != 0))
		return;

	text = credentials + PREFIX_LENGTH;
	if (text[0] != ETCD_TOKEN_OF_ROLE && text[0] != ETCD_TOKEN_OF_USER)
		return;
	memcpy(credentials, ETCD_ACCEPTED_TOKEN_PREFIX, PREFIX_LENGTH);
	if (n_queued >= MAX_QUEUED || tfind(text, &queued_texts, compare_texts) != NULL)
		return;
	token = allocate(sizeof(UsedToken) + strlen(text) + 1);
	memcpy(token->text, text, strlen(text) + 1);
	(void) tsearch(token->text, &queued_texts, compare_texts);
	*queue_end = token;
	queue_end = &token->next;
	n_queued++;
}

static void
on_reported(void *context, PGresult *result)
{
	size_t		length;
	bool		succeeded = service_answer(result, &length) != NULL;

	(void) context;
	PQclear(result);
	report_query = NULL;
	if (!succeeded)
		return;
	for (; n_reported > 0; n_reported--, n_queued--)
	{
		UsedToken  *token = queue;

		queue = token->next;
		(void) tdelete(token->text, &queued_texts, compare_texts);
		free(token);
	}
	if (queue == NULL)
		queue_end = &queue;
	if (report_was_full)
		report();
}

static void
report(void)
{
	Buffer		request = {0};
	UsedToken  *token = queue;

	if (report_query != NULL || !member.has_leader)
		return;
	for (n_reported = 0; token != NULL && request.length < REPORT_BYTES; token = token->next)
	{
		size_t		length = strlen(token->text);
		size_t		size = protobuf_bytes_size(PB_RENEW_TOKENS, length);

		protobuf_write_bytes(buffer_reserve(&request, size), PB_RENEW_TOKENS, token->text, length);
		request.length += size;
		n_reported++;
	}
	report_was_full = token != NULL;
	report_query = service_query(SHARES_COMMIT, NULL, "Endpoint/RenewTokens", request.data,
								 request.length, on_reported, NULL);
	buffer_free(&request);
}

void
token_use_init(void)
{
	loop_every(ETCD_TOKEN_REPORT_MS, report);
}

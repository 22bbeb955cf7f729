/*-------------------------------------------------------------------------
 *
 * token.c
 *	  Tokens for clients of etcd that logged in with a password.
 *
 * A token says for which role it is, and until when, and is signed: ROLE.END.SIGNATURE,
 * each in hexadecimal digits.  So no member has to remember any.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "etcd_api/auth.h"

#include "common/compat.h"
#include "common/hmac.h"
#include "common/sha2.h"
#include "ipc/node_status.h"
#include "ipc/token_secret.h"
#include "storage/row_policy.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

STORE_FUNCTION(store_raft_secret);

/* A role that lost its password or LOGIN is served for so long. */
#define TOKEN_SECONDS	3600

static char *
hexadecimal(const void *bytes, Size length)
{
	char	   *text = palloc(2 * length + 1);

	text[hex_encode(bytes, length, text)] = '\0';
	return text;
}

/* Answer other members, as the leader.  Null if this node is none. */
Datum
store_raft_secret(PG_FUNCTION_ARGS)
{
	uint8		secret[TOKEN_SECRET_SIZE];

	policy_check_peer();
	if (!status_is_leader())
		PG_RETURN_NULL();
	token_secret_make(secret);
	PG_RETURN_TEXT_P(cstring_to_text(hexadecimal(secret, sizeof(secret))));
}

/* Get the secret that the leader has. */
static void
learn_secret(uint8 *secret)
{
	char	   *text;

	if (status_is_leader())
	{
		token_secret_make(secret);
		return;
	}
	text = etcd_ask_leader("SELECT store_internal.raft_secret()", 0, NULL);
	if (strlen(text) != 2 * TOKEN_SECRET_SIZE)
		elog(ERROR, "the leader's secret has a wrong length");
	hex_decode(text, strlen(text), (char *) secret);
	token_secret_set(secret);
}

static char *
sign(const uint8 *secret, const char *text)
{
	uint8		signature[PG_SHA256_DIGEST_LENGTH];
	pg_hmac_ctx *hmac = pg_hmac_create(PG_SHA256);

	if (hmac == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	if (pg_hmac_init(hmac, secret, TOKEN_SECRET_SIZE) < 0 ||
		pg_hmac_update(hmac, (const uint8 *) text, strlen(text)) < 0 ||
		pg_hmac_final(hmac, signature, sizeof(signature)) < 0)
		elog(ERROR, "could not sign a token: %s", pg_hmac_error(hmac));
	pg_hmac_free(hmac);
	return hexadecimal(signature, sizeof(signature));
}

char *
etcd_token_make(const char *role)
{
	uint8		secret[TOKEN_SECRET_SIZE];
	int64		end = (int64) GetCurrentTimestamp() / USECS_PER_SEC + TOKEN_SECONDS;
	char	   *text = psprintf("%s.%llx", hexadecimal(role, strlen(role)), (long long) end);

	learn_secret(secret);
	return psprintf("%s.%s", text, sign(secret, text));
}

/*
 * Tell whether this is the signature of a text.  The time that takes does not
 * tell how much of it is.
 */
static bool
is_signed(const uint8 *secret, const char *text, const char *signature)
{
	const char *right = sign(secret, text);

	return strlen(signature) == strlen(right) &&
		timingsafe_bcmp(signature, right, strlen(right)) == 0;
}

char *
etcd_token_role(const char *token)
{
	uint8		secret[TOKEN_SECRET_SIZE];
	char	   *text = pstrdup(token);
	char	   *signature = strrchr(text, '.');
	char	   *end = strchr(text, '.');
	char	   *role;

	if (signature == NULL || end == signature)
		return NULL;
	*signature++ = '\0';
	if (!(token_secret_get(secret) && is_signed(secret, text, signature)))
	{
		/* another leader may have another secret */
		if (status_is_leader() || !token_secret_is_due())
			return NULL;
		learn_secret(secret);
		if (!is_signed(secret, text, signature))
			return NULL;
	}
	*end++ = '\0';
	if (strtoll(end, NULL, 16) <= (int64) GetCurrentTimestamp() / USECS_PER_SEC)
		return NULL;
	role = palloc0(strlen(text) / 2 + 1);
	hex_decode(text, strlen(text), role);
	return role;
}

/*-------------------------------------------------------------------------
 *
 * token.c
 *	  Tokens of etcd clients that logged in with a password.
 *
 * A token is a letter for its kind followed by NAME.EXPIRY.SIGNATURE in hexadecimal.
 * The signing keys are replicated (state/access/token_store.h), so a token is valid on
 * all members and across restarts, and only a first login writes to the log.  An
 * etcd user's signature also covers the password verifier.
 *
 * Clients cannot be given a new token, so a token in use is extended by a replicated
 * record.  store-etcd reports the tokens it saw once a second; no request waits for
 * that, and a token is renewed at most twice per store.etcd_token_ttl.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/write/write.h"
#include "api/etcd/token.h"

#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "base/clock.h"
#include "base/compat.h"
#include "common/hmac.h"
#include "common/sha2.h"
#include "ipc/node_status.h"
#include "state/cluster_data.h"
#include "state/access/token_store.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#define TOKEN_SECRET_SIZE	32

/* Time allowed for a use to be reported and its renewal applied. */
#define RENEWAL_DELAY_MS	((int64) 3 * ETCD_TOKEN_REPORT_MS)

#define NO_VERIFIER			((Bytes) {"", 0})

typedef struct Token
{
	char		kind;			/* ETCD_TOKEN_OF_* */
	char	   *name;
	TimestampTz expiry;
	Bytes		claims;			/* the signed part */
	const char *signature;
} Token;

static char *
hexadecimal(const void *bytes, Size length)
{
	char	   *text = palloc(2 * length + 1);

	text[hex_encode(bytes, length, text)] = '\0';
	return text;
}

static char *
sign(Bytes secret, Bytes claims, Bytes verifier)
{
	uint8		signature[PG_SHA256_DIGEST_LENGTH];
	pg_hmac_ctx *hmac = pg_hmac_create(PG_SHA256);

	if (hmac == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	if (pg_hmac_init(hmac, (const uint8 *) secret.data, secret.length) < 0 ||
		pg_hmac_update(hmac, (const uint8 *) claims.data, claims.length) < 0 ||
		pg_hmac_update(hmac, (const uint8 *) verifier.data, verifier.length) < 0 ||
		pg_hmac_final(hmac, signature, sizeof(signature)) < 0)
		elog(ERROR, "could not sign a token: %s", pg_hmac_error(hmac));
	pg_hmac_free(hmac);
	return hexadecimal(signature, sizeof(signature));
}

static bool
is_signed(const Token *token, Bytes secret, Bytes verifier)
{
	const char *expected = sign(secret, token->claims, verifier);

	return secret.length > 0 && strlen(token->signature) == strlen(expected) &&
		timingsafe_bcmp(token->signature, expected, strlen(expected)) == 0;
}

static char *
format_token(char kind, const char *name, int64 expiry, Bytes secret, Bytes verifier)
{
	char	   *claims = psprintf("%c%s.%llx", kind, hexadecimal(name, strlen(name)),
								  (long long) expiry);

	return psprintf("%s.%s", claims, sign(secret, bytes_from_string(claims), verifier));
}

static bool
parse_token(const char *text, Token *token)
{
	const char *name = text + 1;
	char	   *end;
	Size		n_digits;

	*token = (Token) {.kind = text[0]};
	if (token->kind != ETCD_TOKEN_OF_ROLE && token->kind != ETCD_TOKEN_OF_USER)
		return false;
	n_digits = strspn(name, "0123456789abcdef");
	if (n_digits % 2 != 0 || name[n_digits] != '.')
		return false;
	token->name = palloc0(n_digits / 2 + 1);
	hex_decode(name, n_digits, token->name);
	token->expiry = strtoi64(name + n_digits + 1, &end, 16);
	token->claims = (Bytes) {text, end - text};
	if (*end != '.')
		return false;
	token->signature = pnstrdup(end + 1, strcspn(end + 1, (char[]) {ETCD_KEYS_SEPARATOR, 0}));
	return token->name[0] != '\0';
}

bool
token_is_of_role(const char *text)
{
	Token		token;

	return parse_token(text, &token) && token.kind == ETCD_TOKEN_OF_ROLE;
}

/* ------------------------------------------------------------------------
 * Signing keys
 * ------------------------------------------------------------------------
 */

static uint64
this_member(void)
{
	char		leader[STORE_NAME_SIZE];
	bool		has_leader;
	uint64		id;

	status_read_leader(leader, &has_leader, &id);
	return id;
}

/* Hash a role's stored password on this server.  Returns 0 if there is none, or no such role. */
static uint64
password_fingerprint(const char *role)
{
	HeapTuple	tuple = SearchSysCache1(AUTHNAME, CStringGetDatum(role));
	uint64		fingerprint = 0;
	Datum		password;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return 0;
	password = SysCacheGetAttr(AUTHNAME, tuple, Anum_pg_authid_rolpassword, &isnull);
	if (!isnull)
		memcpy(&fingerprint, bytes_from_datum(DirectFunctionCall1(sha256_bytea, password)).data,
			   sizeof(fingerprint));
	ReleaseSysCache(tuple);
	return fingerprint;
}

static Bytes
encode_changes(StringInfo changes)
{
	return auth_encode(AUTH_TOKENS, &(AuthRequest) {.argument = {changes->data, changes->len}});
}

/* Read a key's secret; empty unless it belongs to this member's current password. */
static Bytes
current_secret(Bytes name, uint64 fingerprint)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TokenKey	key = token_store_get_key(snapshot, name, this_member());

	UnregisterSnapshot(snapshot);
	return key.fingerprint == fingerprint ? key.secret : (Bytes) {"", 0};
}

/* Return a key's secret, creating the key through the log if necessary. */
static Bytes
require_secret(Bytes name, uint64 fingerprint)
{
	Bytes		secret = current_secret(name, fingerprint);
	char		fresh[TOKEN_SECRET_SIZE];
	Command		command = {.op = COMMAND_KEYS, .key_method = KEY_AUTH};
	StringInfoData changes;
	Answer		answer;

	if (secret.length > 0)
		return secret;
	api_check_write("store_internal.etcd_call()");
	if (!pg_strong_random(fresh, sizeof(fresh)))
		elog(ERROR, "could not generate a signing key");
	initStringInfo(&changes);
	token_change_key(&changes, name, this_member(),
					 &(TokenKey) {{fresh, sizeof(fresh)}, fingerprint});
	command.key_request = encode_changes(&changes);
	api_submit(&command, &answer);

	secret = current_secret(name, fingerprint);
	if (secret.length == 0)
		request_raise_unavailable("the credentials changed during the login");
	return secret;
}

/* ------------------------------------------------------------------------
 * Issuing and verifying
 * ------------------------------------------------------------------------
 */

/* Return the time up to which a token that is used now must stay valid. */
static TimestampTz
minimum_expiry(void)
{
	return TimestampTzPlusMilliseconds(GetCurrentTimestamp(), RENEWAL_DELAY_MS) +
		store_etcd_token_ttl * USECS_PER_SEC;
}

static TimestampTz
new_expiry(void)
{
	return minimum_expiry() + store_etcd_token_ttl * USECS_PER_SEC / 2;
}

char *
token_issue_for_role(const char *role)
{
	Bytes		secret = require_secret(bytes_from_string(role), password_fingerprint(role));

	return format_token(ETCD_TOKEN_OF_ROLE, role, new_expiry(), secret, NO_VERIFIER);
}

char *
token_issue_for_user(const char *user, Bytes verifier)
{
	Bytes		secret = require_secret(TOKEN_USERS_KEY, 0);

	return format_token(ETCD_TOKEN_OF_USER, user, new_expiry(), secret, verifier);
}

/* Tell whether a token was issued for the current password of its role or user. */
static bool
is_authentic(Snapshot snapshot, const Token *token)
{
	Bytes		name = bytes_from_string(token->name);
	AuthUser	user;
	TokenKey	key;

	if (token->kind == ETCD_TOKEN_OF_USER)
	{
		key = token_store_get_key(snapshot, TOKEN_USERS_KEY, 0);
		return auth_get_user(snapshot, name, &user) && is_signed(token, key.secret, user.verifier);
	}

	/* A password change counts here at once, and elsewhere when it has been reported. */
	key = token_store_get_key(snapshot, name, this_member());
	return is_signed(token, key.secret, NO_VERIFIER) &&
		(key.fingerprint == 0 || key.fingerprint == password_fingerprint(token->name));
}

static bool
expires_by(Snapshot snapshot, const Token *token, TimestampTz time)
{
	return token->expiry <= time && token_store_get_expiry(snapshot, token->claims) <= time;
}

char *
token_verify(Snapshot snapshot, const char *text, bool ignore_expiry)
{
	Token		token;

	if (!parse_token(text, &token))
		return NULL;
	if (!ignore_expiry && expires_by(snapshot, &token, GetCurrentTimestamp()))
		return NULL;
	return is_authentic(snapshot, &token) ? token.name : NULL;
}

/* ------------------------------------------------------------------------
 * Renewal
 * ------------------------------------------------------------------------
 */

static bool
report_password(void *changes, Bytes name, Bytes value)
{
	uint64		fingerprint = password_fingerprint(pnstrdup(name.data, name.length));

	if (current_secret(name, fingerprint).length == 0)
		token_change_key(changes, name, this_member(), &(TokenKey) {.fingerprint = fingerprint});
	return true;
}

/*
 * Renew the listed tokens if that is due, report changed passwords, and purge old renewals.
 * A listed token was valid when store-etcd saw it, so it does not matter if it expired since.
 */
const EtcdError *
etcd_renew_tokens(EtcdCall *call, StringInfo buf)
{
	static uint64 purged_at_ms = 0;
	ProtobufReader reader = protobuf_reader(call->request.data, call->request.length);
	ProtobufField field;
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());

	while (protobuf_next(&reader, &field))
	{
		Token		token;

		if (field.number == PB_RENEW_TOKENS &&
			parse_token(pnstrdup(field_bytes(&field).data, field.length), &token) &&
			expires_by(snapshot, &token, minimum_expiry()) && is_authentic(snapshot, &token))
			token_change_renew(buf, token.claims, new_expiry());
	}
	cluster_data_scan(snapshot, TOKEN_KEY_SECTION, report_password, buf);
	if (monotonic_ms() - purged_at_ms >= (uint64) Min(store_etcd_token_ttl, SECS_PER_MINUTE) * 1000)
	{
		purged_at_ms = monotonic_ms();
		token_change_purge(buf, snapshot, GetCurrentTimestamp());
	}
	UnregisterSnapshot(snapshot);
	return buf->len > 0 ? call_write(call, KEY_AUTH, encode_changes(buf)) : NULL;
}

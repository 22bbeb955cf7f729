/*-------------------------------------------------------------------------
 *
 * password.c
 *	  The passwords of etcd users.
 *
 * A verifier is PostgreSQL's SCRAM-SHA-256, or etcd's bcrypt.  The latter takes ten times as long
 * to check, so new passwords get it only if the user "root" has one.  That is so after a
 * migration, whose users can then return to etcd whatever passwords they have set.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include <crypt.h>
#include <openssl/crypto.h>

#include "common/base64.h"
#include "base/compat.h"
#include "api/etcd/password.h"
#include "libpq/crypt.h"
#include "state/access/auth_store.h"

/* A hash is "$2a$", two digits of cost and "$", 22 characters of salt, and 31 of the result. */
#define BCRYPT_LENGTH		60
#define BCRYPT_HEAD			7
#define BCRYPT_ALPHABET		"./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define BCRYPT_MAX_PASSWORD	72

/* Each step doubles the time, which is about a second here.  etcd's default is 10. */
#define MIN_COST			4
#define MAX_COST			14

/* Return the cost of a bcrypt hash, or 0 for anything else. */
static int
bcrypt_cost(Bytes verifier)
{
	const char *text = bytes_to_string(verifier);
	int			cost;

	if (verifier.length != BCRYPT_LENGTH || strlen(text) != BCRYPT_LENGTH ||
		strncmp(text, "$2", 2) != 0 || strchr("aby", text[2]) == NULL || text[3] != '$' ||
		strspn(text + 4, "0123456789") != 2 || text[6] != '$' ||
		strspn(text + BCRYPT_HEAD, BCRYPT_ALPHABET) != BCRYPT_LENGTH - BCRYPT_HEAD)
		return 0;
	cost = 10 * (text[4] - '0') + (text[5] - '0');
	return cost >= MIN_COST && cost <= MAX_COST ? cost : 0;
}

/* libcrypt treats a few passwords differently for "$2a$", to flag a bug that Go never had. */
static char *
bcrypt(Bytes password, const char *setting)
{
	struct crypt_data *state = palloc0(sizeof(struct crypt_data));
	char	   *prefix = pnstrdup(password.data, Min(password.length, BCRYPT_MAX_PASSWORD));
	char	   *hash = crypt_r(prefix, psprintf("$2b%s", setting + 3), state);

	if (hash == NULL || strlen(hash) != BCRYPT_LENGTH)
		elog(ERROR, "could not compute a bcrypt hash");
	return psprintf("%.3s%s", setting, hash + 3);
}

static char *
make_bcrypt(Bytes password, int cost)
{
	uint8		random[BCRYPT_LENGTH - BCRYPT_HEAD];
	char	   *setting = psprintf("$2a$%02d$%*s", cost, (int) sizeof(random), "");

	if (!pg_strong_random(random, sizeof(random)))
		elog(ERROR, "could not generate a salt");
	for (int i = 0; i < sizeof(random); i++)
		setting[BCRYPT_HEAD + i] = BCRYPT_ALPHABET[random[i] % strlen(BCRYPT_ALPHABET)];
	return bcrypt(password, setting);
}

/* Add a prefix: encrypt_password() returns a password that looks like a verifier unchanged. */
static char *
tag_password(Bytes password)
{
	return psprintf("etcd:%s", bytes_to_string(password));
}

int
password_usual_cost(Snapshot snapshot)
{
	AuthUser	root;

	return auth_get_user(snapshot, AUTH_ROOT, &root) ? bcrypt_cost(root.verifier) : 0;
}

const char *
password_make_verifier(Bytes password, int cost)
{
	if (cost > 0 && password.length <= BCRYPT_MAX_PASSWORD)
		return make_bcrypt(password, cost);
	return encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, "", tag_password(password));
}

const char *
password_take_hash(Bytes encoded)
{
	char		hash[BCRYPT_LENGTH];
	int			length = encoded.length > pg_b64_enc_len(BCRYPT_LENGTH) ? -1 :
		pg_b64_decode(encoded.data, (int) encoded.length, (void *) hash, sizeof(hash));

	return length > 0 && bcrypt_cost((Bytes) {hash, length}) > 0 ? pnstrdup(hash, length) : NULL;
}

bool
password_matches(Bytes password, Bytes verifier, int usual_cost)
{
	const char *detail;

	if (verifier.length == 0 || password.length == 0)
	{
		password.length = Min(password.length, BCRYPT_MAX_PASSWORD);
		(void) password_make_verifier(password, usual_cost);
		return false;
	}
	if (bcrypt_cost(verifier) == 0)
		return plain_crypt_verify("", bytes_to_string(verifier), tag_password(password),
								  &detail) == STATUS_OK;
	return CRYPTO_memcmp(bcrypt(password, bytes_to_string(verifier)),
						 verifier.data, BCRYPT_LENGTH) == 0;
}

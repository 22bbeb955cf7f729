/*-------------------------------------------------------------------------
 *
 * fuzz_token.c
 *	  A login token of an etcd client.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

/* NOLINTNEXTLINE(bugprone-suspicious-include): parse_token() is static */
#include "api/etcd/token.c"

/* The server's version raises an ERROR for anything but pairs of digits. */
uint64
hex_decode(const char *src, size_t len, char *dst)
{
	REQUIRE(len % 2 == 0 && strspn(src, "0123456789abcdefABCDEF") >= len);
	for (size_t i = 0; i < len; i += 2)
		dst[i / 2] = (char) strtol((char[]) {src[i], src[i + 1], '\0'}, NULL, 16);
	return len / 2;
}

void
fuzz_one(const char *data, Size length)
{
	char	   *string = pnstrdup(data, length);
	Token		token;
	Token		signed_part;
	const char *rest;

	if (!parse_token(string, &token))
		return;
	REQUIRE(token.name[0] != '\0' && token.claims.data == string);

	/* Only the keys of the client's certificate can follow the signature. */
	rest = string + token.claims.length + 1 + strlen(token.signature);
	REQUIRE(rest <= string + strlen(string) && (*rest == '\0' || *rest == ETCD_KEYS_SEPARATOR));

	/* The signature covers everything that the token claims. */
	REQUIRE(parse_token(psprintf("%.*s.", (int) token.claims.length, string), &signed_part));
	REQUIRE(signed_part.kind == token.kind && signed_part.expiry == token.expiry &&
			strcmp(signed_part.name, token.name) == 0);
}

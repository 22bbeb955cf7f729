/*-------------------------------------------------------------------------
 *
 * revocation.c
 *	  The SQL functions for revoked certificates.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "api/access/access_change.h"
#include "api/row_builder.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "funcapi.h"
#include "ipc/logins.h"
#include "mb/pg_wchar.h"
#include "postmaster/postmaster.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

STORE_FUNCTION(store_public_key);
STORE_FUNCTION(store_revoke_certificate);
STORE_FUNCTION(store_unrevoke_certificate);
STORE_FUNCTION(store_revoked_certificates);

#define MAX_REASON_BYTES	1024

typedef struct Revocation
{
	const char *key;
	const char *reason;
} Revocation;

/* Take the name of a key, or the first certificate of a PEM file. */
static const char *
key_argument(FunctionCallInfo fcinfo)
{
	const char *text = api_text_argument(fcinfo, 0, "certificate");
	char	   *key = palloc(CERTIFICATE_KEY_LENGTH + 1);
	BIO		   *input;
	X509	   *certificate;
	bool		is_valid;

	if (certificate_key_is_valid(text, strlen(text)))
		return text;
	input = BIO_new_mem_buf(text, -1);
	certificate = input != NULL ? PEM_read_bio_X509_AUX(input, NULL, NULL, "") : NULL;
	is_valid = certificate != NULL && certificate_key(certificate, key);
	X509_free(certificate);
	BIO_free(input);
	ERR_clear_error();

	/* It may be the private key. */
	if (!is_valid)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid certificate"),
				 errhint("Pass a certificate in PEM format, or the result of store.public_key()."),
				 errhidestmt(true)));
	return key;
}

/* Append the certificates of a file, if there is one. */
static void
read_certificates(STACK_OF(X509) *certificates, const char *path)
{
	BIO		   *input = path != NULL && path[0] != '\0' ? BIO_new_file(path, "r") : NULL;
	X509	   *certificate;

	while (input != NULL && (certificate = PEM_read_bio_X509_AUX(input, NULL, NULL, "")) != NULL)
	{
		if (!sk_X509_push(certificates, certificate))
			X509_free(certificate);
	}
	BIO_free(input);
}

static X509 *
find_issuer(STACK_OF(X509) *candidates, X509 *certificate)
{
	for (int i = 0; i < sk_X509_num(candidates); i++)
	{
		X509	   *issuer = sk_X509_value(candidates, i);

		if (X509_check_issued(issuer, certificate) == X509_V_OK &&
			X509_verify(certificate, X509_get0_pubkey(issuer)) == 1)
			return issuer;
	}
	return NULL;
}

/* Tell whether the certificate in a file, or one of its issuers, has a key.  Raises no error. */
static bool
depends_on(const char *path, const char *ca_path, const char *key)
{
	STACK_OF(X509) *known = sk_X509_new_null();
	X509	   *certificate;
	bool		found = false;

	if (known == NULL)
		return false;
	read_certificates(known, path);
	certificate = sk_X509_value(known, 0);
	read_certificates(known, ca_path);
	for (int depth = 0; depth < CERTIFICATE_MAX_CHAIN && certificate != NULL && !found; depth++)
	{
		char		own[CERTIFICATE_KEY_LENGTH + 1];

		found = certificate_key(certificate, own) && strcmp(own, key) == 0;
		certificate = find_issuer(known, certificate);
	}
	sk_X509_pop_free(known, X509_free);
	ERR_clear_error();
	return found;
}

/* Members that refuse each other could not even take the revocation back. */
static void
check_not_own(const char *key)
{
	const char *ca_path = GetConfigOption("ssl_ca_file", false, false);

	if ((EnableSSL && depends_on(GetConfigOption("ssl_cert_file", false, false), ca_path, key)) ||
		depends_on(conninfo_option(store_peer_options, "sslcert"), ca_path, key))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot revoke a certificate that this member depends on"),
				 errhint("Install a certificate with another key first, or use another member.")));
	if (login_own() != NULL && certificate_keys_include(login_own()->keys, key))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot revoke the certificate of this session"),
				 errhint("Connect with another certificate.")));
}

static void
revoke_key(AccessChange *change, void *arg)
{
	const Revocation *revocation = arg;

	access_change_revoke(change, revocation->key, revocation->reason);
}

static void
unrevoke_key(AccessChange *change, void *key)
{
	access_change_set(change, ACCESS_REVOKED_SECTION, key, bytes_from_string(""));
	change->needs_worker = true;
}

Datum
store_public_key(PG_FUNCTION_ARGS)
{
	PG_RETURN_TEXT_P(cstring_to_text(key_argument(fcinfo)));
}

Datum
store_revoke_certificate(PG_FUNCTION_ARGS)
{
	Revocation	revocation;

	access_change_check("store.revoke_certificate()");
	revocation.key = key_argument(fcinfo);
	revocation.reason = api_text_argument(fcinfo, 1, "reason");
	if (revocation.reason[0] == '\0' || strlen(revocation.reason) > MAX_REASON_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument \"reason\" must have 1 to %d bytes", MAX_REASON_BYTES)));
	check_not_own(revocation.key);
	PG_RETURN_BOOL(access_change_make(revoke_key, &revocation));
}

Datum
store_unrevoke_certificate(PG_FUNCTION_ARGS)
{
	access_change_check("store.unrevoke_certificate()");
	PG_RETURN_BOOL(access_change_make(unrevoke_key, unconstify(char *, key_argument(fcinfo))));
}

static bool
store_revocation(void *fcinfo, Bytes key, Bytes reason)
{
	Row			row = {0};

	if (!certificate_key_is_valid(key.data, key.length))
		return true;
	row_put(&row, bytes_to_datum(key), false);
	row_put(&row, bytes_to_datum(reason), !pg_verifymbstr(reason.data, reason.length, true));
	row_store(fcinfo, &row);
	return true;
}

Datum
store_revoked_certificates(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	cluster_data_scan(GetActiveSnapshot(), ACCESS_REVOKED_SECTION, store_revocation, fcinfo);
	return (Datum) 0;
}

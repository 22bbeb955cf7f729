/*-------------------------------------------------------------------------
 *
 * certificates.c
 *	  The certificates that the settings of this server refer to.
 *
 * The files are read on every call, so the result is what the next reload or
 * the next peer connection will use.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "base/store.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "api/row_builder.h"
#include "base/compat.h"
#include "base/conninfo.h"
#include "funcapi.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/guc.h"

STORE_FUNCTION(store_certificates);

typedef struct Certificate
{
	char		subject[256];	/* ASCII; OpenSSL escapes other bytes */
	TimestampTz not_after;		/* 0: unknown */
} Certificate;

/* Read the next certificate of a file.  Raises no error, so nothing of OpenSSL's leaks. */
static bool
read_certificate(FILE *file, Certificate *certificate)
{
	/* The empty passphrase keeps OpenSSL from prompting for one. */
	X509	   *x509 = PEM_read_X509_AUX(file, NULL, NULL, "");
	bool		found = x509 != NULL;
	struct tm	not_after;

	memset(certificate, 0, sizeof(*certificate));
	if (found)
	{
		(void) X509_NAME_oneline(X509_get_subject_name(x509), certificate->subject,
								 sizeof(certificate->subject));
		if (ASN1_TIME_to_tm(X509_get0_notAfter(x509), &not_after) == 1)
			certificate->not_after = time_t_to_timestamptz(timegm(&not_after));
		X509_free(x509);
	}
	ERR_clear_error();
	return found;
}

/* Return a row for each certificate in a file, or one with nulls if none can be read. */
static void
list_file(FunctionCallInfo fcinfo, const char *setting, const char *path)
{
	Certificate certificate = {0};
	FILE	   *file;

	/* sslrootcert=system names no file. */
	if (path == NULL || path[0] == '\0' || strcmp(path, "system") == 0)
		return;
	file = AllocateFile(path, "r");
	if (file != NULL)
		(void) read_certificate(file, &certificate);
	do
	{
		Row			row = {0};

		row_put_text(&row, setting);
		row_put_text(&row, path);
		row_put_text(&row, certificate.subject);
		row_put_time(&row, certificate.not_after);
		row_store(fcinfo, &row);
	} while (file != NULL && read_certificate(file, &certificate));
	if (file != NULL)
		FreeFile(file);
}

Datum
store_certificates(PG_FUNCTION_ARGS)
{
	static const char *const settings[] = {"ssl_cert_file", "ssl_ca_file", "store.etcd_client_ca"};
	static const char *const peer_options[] = {"sslcert", "sslrootcert"};

	InitMaterializedSRF(fcinfo, 0);
	for (int i = 0; i < lengthof(settings) && EnableSSL; i++)
		list_file(fcinfo, settings[i], GetConfigOption(settings[i], false, false));
	for (int i = 0; i < lengthof(peer_options); i++)
		list_file(fcinfo, peer_options[i], conninfo_option(store_peer_options, peer_options[i]));
	return (Datum) 0;
}

/*-------------------------------------------------------------------------
 *
 * revocation_list.c
 *	  The revoked keys, for checks that cannot read the store's tables.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "transport/revocation_list.h"

#include <fnmatch.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <unistd.h>

#include "lib/stringinfo.h"
#include "protocol/certificate_key.h"
#include "storage/fd.h"
#include "utils/guc.h"

#define LIST_FILE	"store_revoked_keys"
#define LINE_LENGTH	(CERTIFICATE_KEY_LENGTH + 1)

bool
revocation_list_exists(void)
{
	return access(LIST_FILE, F_OK) == 0;
}

static bool
has_text(const char *text)
{
	FILE	   *file = AllocateFile(LIST_FILE, PG_BINARY_R);
	Size		length = strlen(text);
	char	   *found = palloc(length + 1);
	bool		is_same = file != NULL && fread(found, 1, length + 1, file) == length &&
		memcmp(found, text, length) == 0;

	if (file != NULL)
		FreeFile(file);
	pfree(found);
	return is_same;
}

void
revocation_list_write(const char *text)
{
	FILE	   *file;

	if (has_text(text))
		return;
	file = AllocateFile(LIST_FILE ".tmp", PG_BINARY_W);
	if (file == NULL || fputs(text, file) == EOF || FreeFile(file) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", LIST_FILE ".tmp")));
	(void) durable_rename(LIST_FILE ".tmp", LIST_FILE, ERROR);
}

const char *
revocation_list_check(const char *keys)
{
	static const char unreadable[] = "File \"" LIST_FILE "\" could not be read.";
	char		line[LINE_LENGTH];
	const char *problem = NULL;
	FILE	   *file;

	if (keys[0] == '\0' || !store_certificate_revocation)
		return NULL;
	file = AllocateFile(LIST_FILE, PG_BINARY_R);
	if (file == NULL)
		return errno == ENOENT ? NULL : unreadable;
	while (problem == NULL && fread(line, sizeof(line), 1, file) == 1)
	{
		if (certificate_keys_include(keys, line))
			problem = "The certificate or its CA has been revoked.";
	}
	if (ferror(file))
		problem = unreadable;
	FreeFile(file);
	return problem;
}

/*
 * Tell whether a CRL file lists a certificate of the chain.  libpq's own check would refuse
 * every server whose CA has no list in that file.
 */
static bool
is_in_crl_file(STACK_OF(X509) *chain, const char *path)
{
	FILE	   *file = path[0] != '\0' ? AllocateFile(path, "r") : NULL;
	bool		is_listed = false;
	X509_CRL   *list;

	if (file == NULL)
		return false;
	while ((list = PEM_read_X509_CRL(file, NULL, NULL, "")) != NULL)
	{
		X509_REVOKED *entry;

		for (int i = 0; i < sk_X509_num(chain); i++)
			is_listed |= X509_CRL_get0_by_cert(list, &entry, sk_X509_value(chain, i)) == 1;
		X509_CRL_free(list);
	}
	ERR_clear_error();
	FreeFile(file);
	return is_listed;
}

static bool
is_in_crl_directory(STACK_OF(X509) *chain, const char *directory)
{
	DIR		   *entries = directory[0] != '\0' ? AllocateDir(directory) : NULL;
	struct dirent *entry;
	bool		is_found = false;

	if (entries == NULL)
		return false;
	while (!is_found && (entry = ReadDirExtended(entries, directory, LOG)) != NULL)
	{
		char		path[MAXPGPATH];

		join_path_components(path, directory, entry->d_name);
		is_found = fnmatch(CRL_FILE_PATTERN, entry->d_name, 0) == 0 && is_in_crl_file(chain, path);
	}
	FreeDir(entries);
	return is_found;
}

const char *
revocation_list_check_server(PGconn *connection)
{
	const SSL  *ssl = PQsslStruct(connection, "OpenSSL");
	ConnStatusType status = PQstatus(connection);
	STACK_OF(X509) *chain;
	char		keys[CERTIFICATE_KEYS_SIZE];

	if (ssl == NULL || (status != CONNECTION_AWAITING_RESPONSE && status != CONNECTION_OK))
		return NULL;
	chain = SSL_get0_verified_chain(ssl);
	if (is_in_crl_file(chain, GetConfigOption("ssl_crl_file", false, false)))
		return "The server's certificate is listed in ssl_crl_file.";
	if (is_in_crl_directory(chain, GetConfigOption("ssl_crl_dir", false, false)))
		return "The server's certificate is listed in ssl_crl_dir.";
	if (!certificate_keys(ssl, keys) || revocation_list_check(keys) != NULL)
		return "The server's certificate or its CA has been revoked.";
	return NULL;
}

/*-------------------------------------------------------------------------
 *
 * tls.c
 *	  The TLS configuration for client connections.
 *
 * A reload builds a complete new SSL_CTX and switches to it only on success.  Each connection
 * holds a reference to the context that it was accepted with.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/tls.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "protocol/certificate_key.h"
#include "protocol/etcd_wire.h"

/* Identifies one version of some files, by sums. */
typedef struct FileVersion
{
	uint64_t	inode;
	uint64_t	size;
	uint64_t	changed_ns;
} FileVersion;

typedef struct FileVersions
{
	FileVersion files[5];		/* certificate, key, CA file, CRL file and CRL directory */
	FileVersion lists;			/* the files in that directory */
} FileVersions;

static SSL_CTX *current;
static bool is_certificate_required;
static FileVersions attempted;	/* at the last tls_configure() */

/* Find the next revocation list, ignoring dangling links.  Returns false at the end. */
static bool
find_next_list(DIR *entries, const char *directory, char path[PATH_MAX])
{
	const struct dirent *entry;

	while ((entry = readdir(entries)) != NULL)
	{
		if (fnmatch(CRL_FILE_PATTERN, entry->d_name, 0) == 0 &&
			snprintf(path, PATH_MAX, "%s/%s", directory, entry->d_name) < PATH_MAX &&
			access(path, F_OK) == 0)
			return true;
	}
	return false;
}

static void
add_file(FileVersion *version, const char *path)
{
	struct stat status;

	if (path == NULL || stat(path, &status) != 0)
		return;
	version->inode += status.st_ino;
	version->size += (uint64_t) status.st_size;
	version->changed_ns +=
		(uint64_t) status.st_ctim.tv_sec * 1000000000 + (uint64_t) status.st_ctim.tv_nsec;
}

static FileVersions
stat_files(const Options *options)
{
	const char *paths[] = {
		options->cert, options->key, options->client_ca, options->crl, options->crl_dir
	};
	DIR		   *entries = options->crl_dir != NULL ? opendir(options->crl_dir) : NULL;
	FileVersions versions = {0};
	char		path[PATH_MAX];

	for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++)
		add_file(&versions.files[i], paths[i]);
	if (entries == NULL)
		return versions;
	while (find_next_list(entries, options->crl_dir, path))
		add_file(&versions.lists, path);
	closedir(entries);
	return versions;
}

bool
tls_files_changed(const Options *options)
{
	static FileVersions previous;
	FileVersions now = stat_files(options);
	bool		is_stable = memcmp(&now, &previous, sizeof(now)) == 0;

	previous = now;
	return is_stable && memcmp(&now, &attempted, sizeof(now)) != 0;
}

/* Choose HTTP/2 if the client offers it: gRPC clients insist. */
static int
choose_protocol(SSL *ssl, const unsigned char **chosen, unsigned char *length,
				const unsigned char *offered, unsigned int offered_length, void *context)
{
	static const unsigned char ours[] = "\x02h2\x08http/1.1";

	(void) ssl;
	(void) context;
	if (SSL_select_next_proto((unsigned char **) chosen, length, ours, sizeof(ours) - 1, offered,
							  offered_length) != OPENSSL_NPN_NEGOTIATED)
		return SSL_TLSEXT_ERR_ALERT_FATAL;
	return SSL_TLSEXT_ERR_OK;
}

static int
supply_passphrase(char *to, int size, int is_writing, void *passphrase)
{
	(void) is_writing;
	snprintf(to, (size_t) size, "%s", passphrase == NULL ? "" : (const char *) passphrase);
	return (int) strlen(to);
}

static bool
has_issuer(const STACK_OF(X509_OBJECT) *objects, X509 *certificate)
{
	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
	{
		X509	   *issuer = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

		if (issuer != NULL && X509_check_issued(issuer, certificate) == X509_V_OK)
			return true;
	}
	return false;
}

/*
 * Make each certificate whose issuer is missing from the file a trust anchor.
 * X509_V_FLAG_PARTIAL_CHAIN would also stop at an intermediate CA whose issuer is present, and
 * so miss that the issuer has been revoked.
 */
static void
prepare_trust(X509_STORE *store)
{
	const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);

	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
	{
		X509	   *certificate = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

		if (certificate != NULL && !has_issuer(objects, certificate))
			X509_add1_trust_object(certificate, OBJ_nid2obj(NID_client_auth));
	}
}

static bool
is_revoked(const STACK_OF(X509_OBJECT) *objects, X509 *certificate)
{
	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++)
	{
		X509_CRL   *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
		X509_REVOKED *entry;

		if (list != NULL && X509_CRL_get0_by_cert(list, &entry, certificate) == 1)
			return true;
	}
	return false;
}

/*
 * Refuse a chain if a CRL from any of the files lists one of its certificates.
 *
 * As in etcd, a CRL is configuration: its dates and signature do not matter, and a CA needs
 * none.  X509_V_FLAG_CRL_CHECK would refuse all clients of a CA without a current CRL.
 */
static int
verify_certificate(int is_valid, X509_STORE_CTX *verification)
{
	const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(verification);
	X509_STORE *store = X509_STORE_CTX_get0_store(verification);

	/* The client's own certificate comes last. */
	if (!is_valid || X509_STORE_CTX_get_error_depth(verification) > 0)
		return is_valid;
	for (int i = 0; i < sk_X509_num(chain); i++)
	{
		if (is_revoked(X509_STORE_get0_objects(store), sk_X509_value(chain, i)))
		{
			X509_STORE_CTX_set_error(verification, X509_V_ERR_CERT_REVOKED);
			return false;
		}
	}
	return true;
}

/* Certificates in that file must not become trusted. */
static bool
load_revocation_lists(SSL_CTX *context, const char *path)
{
	X509_STORE *store = SSL_CTX_get_cert_store(context);
	X509_LOOKUP *lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file());

	return lookup != NULL && X509_load_crl_file(lookup, path, X509_FILETYPE_PEM) > 0;
}

/* Returns NULL, or the path that could not be loaded. */
static const char *
load_revocation_directory(SSL_CTX *context, const char *directory)
{
	static char path[PATH_MAX];
	DIR		   *entries = opendir(directory);
	bool		is_loaded = true;

	if (entries == NULL)
	{
		ERR_put_error(ERR_LIB_SYS, 0, errno, __FILE__, __LINE__);
		return directory;
	}
	while (is_loaded && find_next_list(entries, directory, path))
		is_loaded = load_revocation_lists(context, path);
	closedir(entries);
	return is_loaded ? NULL : path;
}

/* Returns NULL, or the path or cipher list that could not be loaded. */
static const char *
load_files(SSL_CTX *context, const Options *options)
{
	const char *failed;

	if (options->ciphers != NULL && SSL_CTX_set_cipher_list(context, options->ciphers) != 1)
		return options->ciphers;

	/* OpenSSL's own prompt would block the event loop, so allow it only at startup. */
	if (current != NULL || !isatty(STDIN_FILENO))
		SSL_CTX_set_default_passwd_cb(context, supply_passphrase);
	SSL_CTX_set_default_passwd_cb_userdata(context, (void *) options->passphrase);
	if (SSL_CTX_use_certificate_chain_file(context, options->cert) != 1)
		return options->cert;
	if (SSL_CTX_use_PrivateKey_file(context, options->key, SSL_FILETYPE_PEM) != 1 ||
		SSL_CTX_check_private_key(context) != 1)
		return options->key;
	if (options->client_ca == NULL)
		return NULL;
	if (SSL_CTX_load_verify_locations(context, options->client_ca, NULL) != 1)
		return options->client_ca;
	if (options->crl != NULL && !load_revocation_lists(context, options->crl))
		return options->crl;
	if (options->crl_dir != NULL &&
		(failed = load_revocation_directory(context, options->crl_dir)) != NULL)
		return failed;
	SSL_CTX_set_client_CA_list(context, SSL_load_client_CA_file(options->client_ca));
	SSL_CTX_set_verify(context, SSL_VERIFY_PEER |
					   (options->requires_certificate ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
					   verify_certificate);
	prepare_trust(SSL_CTX_get_cert_store(context));
	return NULL;
}

bool
tls_configure(const Options *options, Buffer *problem)
{
	SSL_CTX    *context;
	const char *failed;

	attempted = stat_files(options);
	if (options->requires_certificate && options->client_ca == NULL)
	{
		buffer_printf(problem, "client certificate authentication requires TLS and a client CA");
		return false;
	}
	if (options->requires_tls13 && options->refuses_tls13)
	{
		buffer_printf(problem, "the minimum TLS version is higher than the maximum");
		return false;
	}
	if (options->cert == NULL)
	{
		/* Keep the context, for listeners that cannot switch to plaintext. */
		is_certificate_required = false;
		return true;
	}
	ERR_clear_error();
	context = SSL_CTX_new(TLS_server_method());
	failed = context == NULL ? options->cert : load_files(context, options);
	if (failed != NULL)
	{
		unsigned long error = ERR_get_error();
		const char *reason = ERR_GET_LIB(error) == ERR_LIB_SYS ?
			strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);

		buffer_printf(problem, "could not load \"%s\": %s", failed, reason ? reason : "TLS error");
		SSL_CTX_free(context);
		return false;
	}
	SSL_CTX_set_min_proto_version(context,
								  options->requires_tls13 ? TLS1_3_VERSION : TLS1_2_VERSION);
	if (options->refuses_tls13)
		SSL_CTX_set_max_proto_version(context, TLS1_2_VERSION);
	SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
					 SSL_MODE_RELEASE_BUFFERS);
	SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
	SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_alpn_select_cb(context, choose_protocol, NULL);
	SSL_CTX_free(current);
	current = context;
	is_certificate_required = options->requires_certificate;
	return true;
}

SSL_CTX *
tls_context(void)
{
	return current;
}

bool
tls_requires_certificate(void)
{
	return is_certificate_required;
}

bool
tls_still_accepts(SSL *ssl)
{
	X509	   *certificate;
	X509_STORE_CTX *verification;
	bool		is_valid = false;

	if (SSL_get_SSL_CTX(ssl) == current)
		return true;
	if ((SSL_get_verify_mode(ssl) ^ SSL_CTX_get_verify_mode(current)) &
		SSL_VERIFY_FAIL_IF_NO_PEER_CERT)
		return false;
	certificate = SSL_get_peer_certificate(ssl);
	if (certificate == NULL)
		return true;
	verification = X509_STORE_CTX_new();
	if (verification != NULL &&
		X509_STORE_CTX_init(verification, SSL_CTX_get_cert_store(current), certificate,
							SSL_get_peer_cert_chain(ssl)))
	{
		/* Expiry alone does not end a connection, with or without a reload. */
		X509_STORE_CTX_set_default(verification, "ssl_client");
		X509_STORE_CTX_set_flags(verification, X509_V_FLAG_NO_CHECK_TIME);
		X509_STORE_CTX_set_verify_cb(verification, verify_certificate);
		is_valid = X509_verify_cert(verification) == 1;
	}
	X509_STORE_CTX_free(verification);
	X509_free(certificate);
	return is_valid;
}

static bool
starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Return the last common name, as Go does: directories issue /CN=Users/CN=alice. */
static X509_NAME_ENTRY *
find_common_name(X509 *certificate)
{
	X509_NAME  *subject = X509_get_subject_name(certificate);
	int			last = -1;
	int			next;

	while ((next = X509_NAME_get_index_by_NID(subject, NID_commonName, last)) >= 0)
		last = next;
	return X509_NAME_get_entry(subject, last);
}

bool
tls_read_identity(SSL *ssl, char **role)
{
	X509	   *certificate = SSL_get_peer_certificate(ssl);
	const char *prefix = is_certificate_required ? ETCD_CERTIFICATE_PREFIX : "";
	X509_NAME_ENTRY *entry;
	unsigned char *utf8 = NULL;
	char	   *name;
	int			length;

	if (certificate == NULL)
		return true;
	entry = find_common_name(certificate);

	/* Another encoding would fail the statement that this client shares with others. */
	length = entry != NULL ? ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(entry)) : 0;
	X509_free(certificate);
	if (length < 0)
		return false;
	*role = allocate(strlen(prefix) + (size_t) length + 1);
	name = stpcpy(*role, prefix);
	if (length > 0)
		memcpy(name, utf8, (size_t) length + 1);
	OPENSSL_free(utf8);

	/* An embedded NUL or a reserved prefix would claim an identity that the CA did not sign. */
	return strlen(name) == (size_t) length && !starts_with(name, ETCD_TOKEN_PREFIX) &&
		!starts_with(name, ETCD_ACCEPTED_TOKEN_PREFIX) &&
		!starts_with(name, ETCD_CERTIFICATE_PREFIX);
}

bool
tls_read_keys(SSL *ssl, const char *role, char **role_with_keys)
{
	char		keys[CERTIFICATE_KEYS_SIZE];
	Buffer		text = {0};

	if (role == NULL)
		return true;
	if (!certificate_keys(ssl, keys) || keys[0] == '\0')
		return false;
	buffer_printf(&text, "%s%c%s", role, ETCD_KEYS_SEPARATOR, keys);
	*role_with_keys = strdup((const char *) text.data);
	buffer_free(&text);
	return *role_with_keys != NULL;
}

/*-------------------------------------------------------------------------
 *
 * certificate_key.h
 *	  The name by which a certificate is revoked.
 *
 * That is the SHA-256 hash of its public key (SubjectPublicKeyInfo), in hexadecimal.  A serial
 * number would not do: renewal keeps the private key, so a leaked copy of that key works with all
 * certificates that were ever issued for it.  The key of a CA stands for all that it has signed.
 *
 * store-etcd is built without PostgreSQL's headers, so this file is plain C.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CERTIFICATE_KEY_H
#define STORE_CERTIFICATE_KEY_H

#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <stdbool.h>
#include <string.h>

#define CERTIFICATE_KEY_LENGTH	64

/* The keys of a chain are concatenated, beginning with that of the certificate itself. */
#define CERTIFICATE_MAX_CHAIN	8
#define CERTIFICATE_KEYS_SIZE	(CERTIFICATE_MAX_CHAIN * CERTIFICATE_KEY_LENGTH + 1)

/* The files in ssl_crl_dir that PostgreSQL reads, as "openssl rehash" names them. */
#define CRL_FILE_PATTERN	"????????.r[0-9]*"

/* Write the name of a certificate's key, and a NUL.  False if OpenSSL fails. */
static inline bool
certificate_key(X509 *certificate, char *name)
{
	static const char digits[] = "0123456789abcdef";
	unsigned char hash[CERTIFICATE_KEY_LENGTH / 2];
	unsigned char *der = NULL;
	int			length = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &der);
	bool		is_done = length > 0 &&
		EVP_Digest(der, (size_t) length, hash, NULL, EVP_sha256(), NULL) == 1;

	OPENSSL_free(der);
	for (size_t i = 0; i < sizeof(hash) && is_done; i++)
	{
		*name++ = digits[hash[i] >> 4];
		*name++ = digits[hash[i] & 0xF];
	}
	*name = '\0';
	return is_done;
}

/* Name the keys of the chain that the other side has presented; none if it presented nothing. */
static inline bool
certificate_keys(const SSL *ssl, char keys[CERTIFICATE_KEYS_SIZE])
{
	STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);

	keys[0] = '\0';
	for (int i = 0; i < sk_X509_num(chain) && i < CERTIFICATE_MAX_CHAIN; i++)
	{
		if (!certificate_key(sk_X509_value(chain, i), keys + i * CERTIFICATE_KEY_LENGTH))
			return false;
	}
	return true;
}

static inline bool
certificate_key_is_valid(const char *name, size_t length)
{
	for (size_t i = 0; i < length; i++)
	{
		if (name[i] == '\0' || strchr("0123456789abcdef", name[i]) == NULL)
			return false;
	}
	return length == CERTIFICATE_KEY_LENGTH;
}

static inline bool
certificate_keys_include(const char *keys, const char *name)
{
	for (size_t at = 0; at + CERTIFICATE_KEY_LENGTH <= strlen(keys); at += CERTIFICATE_KEY_LENGTH)
	{
		if (strncmp(keys + at, name, CERTIFICATE_KEY_LENGTH) == 0)
			return true;
	}
	return false;
}

#endif							/* STORE_CERTIFICATE_KEY_H */

/*-------------------------------------------------------------------------
 *
 * tls.h
 *	  The TLS configuration for client connections.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_TLS_H
#define STORE_ETCD_TLS_H

#include <openssl/ssl.h>

#include "endpoint/buffer.h"
#include "endpoint/options.h"

/*
 * Load the files that the options name, for new connections.  On failure, append the reason to
 * "problem" and keep the previous configuration.
 */
extern bool tls_configure(const Options *options, Buffer *problem);

/* Have the files changed since tls_configure(), and then not since the previous call? */
extern bool tls_files_changed(const Options *options);

/* Return the current configuration, or NULL if none was ever loaded. */
extern SSL_CTX *tls_context(void);

/* Is --client-cert-auth in effect? */
extern bool tls_requires_certificate(void);

/* Would the current configuration accept the client of this established connection? */
extern bool tls_still_accepts(SSL *ssl);

/*
 * Set *role to the client's identity (malloc'd) if it has presented a certificate.  Returns
 * false if the common name is unusable.
 */
extern bool tls_read_identity(SSL *ssl, char **role);

/* Append the keys of the certificate to a copy of that role, if there is one. */
extern bool tls_read_keys(SSL *ssl, const char *role, char **role_with_keys);

#endif							/* STORE_ETCD_TLS_H */

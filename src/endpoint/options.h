/*-------------------------------------------------------------------------
 *
 * options.h
 *	  Command-line options of store-etcd.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_OPTIONS_H
#define STORE_ETCD_OPTIONS_H

#include <stdbool.h>

#define MAX_ADDRESSES	16

typedef struct Options
{
	/* Read only at startup. */
	const char *conninfo;
	const char *login_host;
	int			n_sessions;
	int			memory_mb;		/* 0: the default */
	int			progress_interval_ms;
	bool		is_supervised;

	/* Reloadable. */
	const char *addresses[MAX_ADDRESSES];
	int			n_addresses;	/* as given; can exceed MAX_ADDRESSES */
	bool		is_insecure;
	const char *cert;
	const char *key;
	const char *passphrase;
	const char *client_ca;
	const char *crl;
	const char *crl_dir;
	const char *ciphers;
	const char *allowed_origins;
	bool		requires_certificate;
	bool		requires_tls13;
	bool		refuses_tls13;
} Options;

/* Parse arguments, or exit with a usage error.  The result points into the arguments. */
extern void options_read(int argc, char **argv, Options *options);

#endif							/* STORE_ETCD_OPTIONS_H */

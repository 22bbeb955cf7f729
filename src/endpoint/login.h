/*-------------------------------------------------------------------------
 *
 * login.h
 *	  Password logins of etcd users and PostgreSQL roles.
 *
 * A PostgreSQL role gets a token if the server lets it connect and asked for
 * its password.  So pg_hba.conf, SCRAM, VALID UNTIL and the like decide.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_LOGIN_H
#define STORE_ETCD_LOGIN_H

#include "endpoint/call.h"

typedef struct Login Login;

/* Check passwords at this server; a list of hosts, unless NULL, replaces that of conninfo. */
extern void login_init(const char *conninfo, const char *host);

/* Answer an AuthenticateRequest. */
extern void login_begin(Call *call, const uint8_t *message, size_t length);

/* Forget the call: it is freed. */
extern void login_forget(Login *login);

#endif							/* STORE_ETCD_LOGIN_H */

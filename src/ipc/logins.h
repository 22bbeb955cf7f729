/*-------------------------------------------------------------------------
 *
 * logins.h
 *	  How sessions have logged in, and the requests to the access worker.
 *
 * PostgreSQL checks a certificate or a password once.  So that a revocation also reaches open
 * sessions, each one in the store's database publishes what it presented, and the access worker
 * ends those that the cluster no longer accepts.  A session publishes before it checks itself,
 * and the worker looks after the change is visible, so one of the two notices.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_LOGINS_H
#define STORE_LOGINS_H

#include "base/bytes.h"
#include "base/shared_memory.h"
#include "protocol/certificate_key.h"
#include "protocol/role_record.h"

typedef struct Login
{
	int			pid;			/* 0: nothing about this session can be revoked */
	char		keys[CERTIFICATE_KEYS_SIZE];	/* empty without a certificate */
	char		role[NAMEDATALEN];
	char		role_id[ROLE_ID_LENGTH + 1];	/* empty unless the cluster manages the role */
	uint64		password;		/* login_password_hash() of its verifier at the time */
} Login;

extern const SharedMemory logins_memory;
extern const SharedMemory access_requests_memory;

/* Publish this session's login until it exits. */
extern void login_publish(const Login *login);

/* Return it, or NULL if there is none. */
extern const Login *login_own(void);

/* Copy that of a process number; false if there is none. */
extern bool login_read(int number, Login *login);

/* Hash a verifier, which may be NULL; or the one that a role has on this server. */
extern uint64 login_password_hash(const char *verifier);
extern uint64 login_password_of(const char *role);

/* Which roles a pass has to compare.  All zeros stands for none. */
typedef struct AccessScope
{
	bool		is_all;
	char		role[NAMEDATALEN];
} AccessScope;

#define ALL_ROLES	((AccessScope) {.is_all = true})

/* Add a role to a scope.  Two roles make it that of all. */
extern void access_scope_add(AccessScope *scope, Bytes role);

/* Have the access worker make a pass.  Returns the number of the request. */
extern uint64 access_worker_request(AccessScope scope);

/* Return the number of the last request, with the scope of those since the previous call. */
extern uint64 access_worker_take_requests(AccessScope *scope);

/* Return the number of the last request, and of the last that a pass has served. */
extern uint64 access_worker_requested(void);
extern uint64 access_worker_served(void);
extern void access_worker_set_served(uint64 request);

/* Wait until a pass has served the request.  Returns false if the deadline comes first. */
extern bool access_worker_await(uint64 request, uint64 deadline);

#endif							/* STORE_LOGINS_H */

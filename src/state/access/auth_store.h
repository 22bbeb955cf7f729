/*-------------------------------------------------------------------------
 *
 * auth_store.h
 *	  Users and roles of etcd's Auth API, as replicated state.
 *
 * They are records of store.cluster_data, and unrelated to PostgreSQL roles.  The
 * rules, and the order in which errors are detected, are those of etcd's
 * server/auth/store.go.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_AUTH_STORE_H
#define STORE_AUTH_STORE_H

#include "base/bytes.h"
#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "protocol/etcd_request.h"
#include "utils/snapshot.h"

#define AUTH_USER_SECTION	"auth.user"
#define AUTH_ROLE_SECTION	"auth.role"

/* The role with all privileges, and the user who must have it while auth is enabled. */
#define AUTH_ROOT			((Bytes) {"root", 4})

/* Operations and their arguments.  The values are stored in the Raft log. */
typedef enum AuthOp
{
	AUTH_ENABLE = 1,
	AUTH_DISABLE = 2,
	AUTH_USER_ADD = 3,			/* user, verifier (empty: no_password) */
	AUTH_USER_DELETE = 4,		/* user */
	AUTH_USER_SET_PASSWORD = 5, /* user, verifier */
	AUTH_USER_GRANT = 6,		/* user, role */
	AUTH_USER_REVOKE = 7,		/* user, role */
	AUTH_ROLE_ADD = 8,			/* role */
	AUTH_ROLE_DELETE = 9,		/* role */
	AUTH_ROLE_GRANT = 10,		/* role, authpb.Permission */
	AUTH_ROLE_REVOKE = 11,		/* role, key, range end */
	AUTH_TOKENS = 12			/* nothing, changes (token_store.h) */
} AuthOp;

/* Fields 1 to 3 of an Auth request, or the arguments of an operation. */
typedef struct AuthRequest
{
	Bytes		name;
	Bytes		argument;
	Bytes		extra;
	bool		has_argument;	/* true also if it is empty */
} AuthRequest;

typedef struct AuthState
{
	bool		enabled;
	int64		revision;		/* etcd's authRevision */
} AuthState;

typedef struct AuthUser
{
	Bytes		verifier;		/* SCRAM-SHA-256; empty: certificates only */
	List	   *roles;			/* of Bytes, sorted */
} AuthUser;

/* authpb.Permission.Type */
typedef enum AuthAccess
{
	AUTH_READ,
	AUTH_WRITE,
	AUTH_READ_WRITE
} AuthAccess;

typedef struct AuthPermission
{
	AuthAccess	access;
	KeyRange	range;
} AuthPermission;

extern const EtcdError AUTH_USER_NOT_FOUND;
extern const EtcdError AUTH_ROLE_NOT_FOUND;

/* Read records into the current memory context.  Permissions are sorted by key. */
extern AuthState auth_get_state(Snapshot snapshot);
extern bool auth_get_user(Snapshot snapshot, Bytes name, AuthUser *user);
extern bool auth_get_role(Snapshot snapshot, Bytes name, List **permissions);
extern bool auth_user_has_role(const AuthUser *user, Bytes role);

/* Return a user's record with a verifier that no password matches. */
extern Bytes auth_user_without_password(Bytes record);

/*
 * Return a number that grows with every change to users, roles or "enabled".  etcd's revision
 * does not count AuthEnable.  Commands of version 3 carry it, so it is part of their rules.
 */
extern int64 auth_generation(AuthState state);

/* The generation of a cluster that has never had an etcd user or role. */
#define AUTH_FIRST_GENERATION	2

/* Append a list of AuthPermission as a repeated field of authpb.Permission. */
extern void auth_append_permissions(StringInfo buf, int field, const List *permissions);

extern const EtcdError *auth_decode(Bytes message, AuthRequest *request);

/* Encode and apply the body of a KEY_AUTH command.  A refused command changes nothing. */
extern Bytes auth_encode(AuthOp op, const AuthRequest *request);
extern const EtcdError *auth_apply(Bytes command, TimestampTz time);

#endif							/* STORE_AUTH_STORE_H */

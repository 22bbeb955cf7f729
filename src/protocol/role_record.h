/*-------------------------------------------------------------------------
 *
 * role_record.h
 *	  A role of the cluster with its grants, as bytes.
 *
 * A record comes from the log, a Raft snapshot or a backup, so none of it is trusted.  It has no
 * way to express an attribute of a role, a membership, or anything outside the store.  Readers
 * treat a record that does not decode as absent.
 *
 * Pure: no I/O, no clock.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ROLE_RECORD_H
#define STORE_ROLE_RECORD_H

#include "base/bytes.h"
#include "nodes/pg_list.h"

#define ROLE_MAX_GRANTS		1000
#define ROLE_MAX_TEXT		2048	/* bytes of a key, and of each other field of a grant */
#define ROLE_ID_LENGTH		16

/* Each member has a role of this name for each kind of grant, which holds its privileges. */
#define GRANT_GROUP_PREFIX	"store_access_"

/* "storectl init" has pg_hba.conf admit the members of these. */
#define CERTIFICATE_GROUP	"store_certificate_users"
#define PASSWORD_GROUP		"store_password_users"

/* The values of both enumerations are stored. */
typedef enum GrantKind
{
	GRANT_READ = 1,
	GRANT_WRITE = 2,
	GRANT_READ_KEYS = 3,
	GRANT_WRITE_KEYS = 4,
	GRANT_MONITOR = 5,
	GRANT_ADMIN = 6,
	GRANT_BACKUP = 7
} GrantKind;

#define LAST_GRANT_KIND		GRANT_BACKUP

typedef enum RoleLogin
{
	ROLE_OF_HOST = 1,			/* each server has its own; the cluster only grants to it */
	ROLE_BY_CERTIFICATE = 2,
	ROLE_BY_PASSWORD = 3
} RoleLogin;

typedef struct AccessGrant
{
	GrantKind	access;

	/* read and write, as the arguments of store.grant_read(); NULL matches anything */
	const char *api_group;
	const char *kind;
	const char *namespace;
	const char *origin;

	/* read-keys and write-keys */
	Bytes		key;
	Bytes		end;			/* empty: there is none */
	int64		history_start;	/* earlier states are hidden; 0: none is */
} AccessGrant;

typedef struct RoleRecord
{
	const char *name;
	const char *id;				/* tells it from earlier roles of that name */
	RoleLogin	login;
	const char *verifier;		/* SCRAM-SHA-256, or NULL */
	const char *public_key;		/* the only one that its certificates may have, or NULL */
	Bytes		tenant_prefix;	/* empty unless it is a tenant */
	int64		create_revision;
	List	   *grants;			/* of AccessGrant */
} RoleRecord;

extern Bytes role_record_encode(const RoleRecord *role);

/* Decode into the current memory context.  Returns NULL if the name or the value is invalid. */
extern RoleRecord *role_record_decode(Bytes name, Bytes value);

/* Tell whether a name belongs to PostgreSQL, or to the store's own roles. */
extern bool role_name_is_reserved(const char *name);

/* Return the kinds of a role's grants, as bits. */
extern uint32 role_grant_kinds(const RoleRecord *role);

/* Tell whether two grants have the same kind and scope. */
extern bool grant_equals(const AccessGrant *a, const AccessGrant *b);

extern const char *grant_kind_name(GrantKind access);
extern const char *role_login_name(RoleLogin login);

#endif							/* STORE_ROLE_RECORD_H */

/*-------------------------------------------------------------------------
 *
 * role_record.c
 *	  A role of the cluster with its grants, as bytes.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "protocol/role_record.h"
#include "mb/pg_wchar.h"
#include "protocol/certificate_key.h"
#include "protocol/etcd_response.h"

#define SCRAM_PREFIX	"SCRAM-SHA-256$"

/* Protobuf field numbers. */
enum
{
	PB_ROLE_ID = 1,
	PB_ROLE_LOGIN,
	PB_ROLE_VERIFIER,
	PB_ROLE_PUBLIC_KEY,
	PB_ROLE_TENANT_PREFIX,
	PB_ROLE_CREATE_REVISION,
	PB_ROLE_GRANTS
};

enum
{
	PB_GRANT_ACCESS = 1,
	PB_GRANT_API_GROUP,
	PB_GRANT_KIND,
	PB_GRANT_NAMESPACE,
	PB_GRANT_ORIGIN,
	PB_GRANT_KEY,
	PB_GRANT_END,
	PB_GRANT_HISTORY_START
};

const char *
grant_kind_name(GrantKind access)
{
	static const char *const names[] = {
		[GRANT_READ] = "read", [GRANT_WRITE] = "write",
		[GRANT_READ_KEYS] = "read-keys", [GRANT_WRITE_KEYS] = "write-keys",
		[GRANT_MONITOR] = "monitor", [GRANT_ADMIN] = "admin", [GRANT_BACKUP] = "backup"
	};

	Assert(access >= GRANT_READ && access <= LAST_GRANT_KIND);
	return names[access];
}

const char *
role_login_name(RoleLogin login)
{
	return login == ROLE_OF_HOST ? "host" : login == ROLE_BY_PASSWORD ? "password" : "certificate";
}

static bool
starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool
role_name_is_reserved(const char *name)
{
	static const char *const names[] = {
		"public", "none", "store_admin", "store_peer", CERTIFICATE_GROUP, PASSWORD_GROUP
	};

	for (int i = 0; i < lengthof(names); i++)
	{
		if (strcmp(name, names[i]) == 0)
			return true;
	}
	return starts_with(name, "pg_") || starts_with(name, GRANT_GROUP_PREFIX) ||
		starts_with(name, "store_dropped_");
}

uint32
role_grant_kinds(const RoleRecord *role)
{
	uint32		kinds = 0;
	ListCell   *lc;

	foreach(lc, role->grants)
		kinds |= 1 << ((const AccessGrant *) lfirst(lc))->access;
	return kinds;
}

static bool
is_same_text(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

static bool
is_same_bytes(Bytes a, Bytes b)
{
	return a.length == b.length && (a.length == 0 || bytes_compare(a, b) == 0);
}

bool
grant_equals(const AccessGrant *a, const AccessGrant *b)
{
	return a->access == b->access && is_same_text(a->api_group, b->api_group) &&
		is_same_text(a->kind, b->kind) && is_same_text(a->namespace, b->namespace) &&
		is_same_text(a->origin, b->origin) && is_same_bytes(a->key, b->key) &&
		is_same_bytes(a->end, b->end);
}

/* Unlike in proto3, an empty string differs from a missing one. */
static void
append_text(StringInfo buf, int field, const char *text)
{
	int			start;

	if (text == NULL)
		return;
	start = response_begin(buf, field);
	appendStringInfoString(buf, text);
	response_end(buf, start);
}

Bytes
role_record_encode(const RoleRecord *role)
{
	StringInfoData buf;
	ListCell   *lc;

	initStringInfo(&buf);
	append_text(&buf, PB_ROLE_ID, role->id);
	response_number(&buf, PB_ROLE_LOGIN, role->login);
	append_text(&buf, PB_ROLE_VERIFIER, role->verifier);
	append_text(&buf, PB_ROLE_PUBLIC_KEY, role->public_key);
	response_bytes(&buf, PB_ROLE_TENANT_PREFIX, role->tenant_prefix);
	response_number(&buf, PB_ROLE_CREATE_REVISION, role->create_revision);
	foreach(lc, role->grants)
	{
		const AccessGrant *grant = lfirst(lc);
		int			start = response_begin(&buf, PB_ROLE_GRANTS);

		response_number(&buf, PB_GRANT_ACCESS, grant->access);
		append_text(&buf, PB_GRANT_API_GROUP, grant->api_group);
		append_text(&buf, PB_GRANT_KIND, grant->kind);
		append_text(&buf, PB_GRANT_NAMESPACE, grant->namespace);
		append_text(&buf, PB_GRANT_ORIGIN, grant->origin);
		response_bytes(&buf, PB_GRANT_KEY, grant->key);
		response_bytes(&buf, PB_GRANT_END, grant->end);
		response_number(&buf, PB_GRANT_HISTORY_START, grant->history_start);
		response_end(&buf, start);
	}
	return (Bytes) {buf.data, buf.len};
}

static bool
take_bytes(const ProtobufField *field, Bytes *bytes)
{
	*bytes = bytes_copy(field_bytes(field), CurrentMemoryContext);

	/* A number in this place would read as a missing field, which matches anything. */
	return bytes->length <= ROLE_MAX_TEXT && (field->number == 0 || field->type == PROTOBUF_BYTES);
}

static bool
is_text(Bytes bytes)
{
	return pg_encoding_verifymbstr(PG_UTF8, bytes.data, (int) bytes.length) == bytes.length;
}

static bool
take_text(const ProtobufField *field, const char **text)
{
	Bytes		bytes;
	bool		is_valid = take_bytes(field, &bytes) && is_text(bytes);

	*text = field->number != 0 ? bytes.data : NULL;
	return is_valid;
}

static AccessGrant *
decode_grant(Bytes message)
{
	ProtobufField fields[PB_GRANT_HISTORY_START + 1];
	AccessGrant *grant = palloc0(sizeof(AccessGrant));

	if (!protobuf_read(message.data, message.length, fields, lengthof(fields)) ||
		fields[PB_GRANT_ACCESS].value < GRANT_READ ||
		fields[PB_GRANT_ACCESS].value > LAST_GRANT_KIND ||
		fields[PB_GRANT_HISTORY_START].value >= PG_INT64_MAX ||
		!take_text(&fields[PB_GRANT_API_GROUP], &grant->api_group) ||
		!take_text(&fields[PB_GRANT_KIND], &grant->kind) ||
		!take_text(&fields[PB_GRANT_NAMESPACE], &grant->namespace) ||
		!take_text(&fields[PB_GRANT_ORIGIN], &grant->origin) ||
		!take_bytes(&fields[PB_GRANT_KEY], &grant->key) ||
		!take_bytes(&fields[PB_GRANT_END], &grant->end))
		return NULL;
	grant->access = (GrantKind) fields[PB_GRANT_ACCESS].value;
	grant->history_start = (int64) fields[PB_GRANT_HISTORY_START].value;
	return grant;
}

static bool
take_grants(Bytes value, RoleRecord *role)
{
	ProtobufReader reader = protobuf_reader(value.data, value.length);
	ProtobufField field;

	while (protobuf_next(&reader, &field))
	{
		AccessGrant *grant;

		if (field.number != PB_ROLE_GRANTS)
			continue;
		grant = decode_grant(field_bytes(&field));
		if (grant == NULL || list_length(role->grants) == ROLE_MAX_GRANTS)
			return false;
		role->grants = lappend(role->grants, grant);
	}
	return true;
}

static bool
has_valid_login(const RoleRecord *role)
{
	if (role->id == NULL || strlen(role->id) != ROLE_ID_LENGTH ||
		strspn(role->id, "0123456789abcdef") != ROLE_ID_LENGTH)
		return false;
	if (role->verifier != NULL &&
		(role->login != ROLE_BY_PASSWORD || !starts_with(role->verifier, SCRAM_PREFIX)))
		return false;
	return role->public_key == NULL ||
		(role->login == ROLE_BY_CERTIFICATE &&
		 certificate_key_is_valid(role->public_key, strlen(role->public_key)));
}

RoleRecord *
role_record_decode(Bytes name, Bytes value)
{
	ProtobufField fields[PB_ROLE_GRANTS];
	RoleRecord *role = palloc0(sizeof(RoleRecord));

	if (name.length == 0 || name.length >= NAMEDATALEN || !is_text(name))
		return NULL;
	role->name = bytes_copy(name, CurrentMemoryContext).data;
	if (role_name_is_reserved(role->name) ||
		!protobuf_read(value.data, value.length, fields, lengthof(fields)) ||
		fields[PB_ROLE_LOGIN].value < ROLE_OF_HOST ||
		fields[PB_ROLE_LOGIN].value > ROLE_BY_PASSWORD ||
		!take_text(&fields[PB_ROLE_ID], &role->id) ||
		!take_text(&fields[PB_ROLE_VERIFIER], &role->verifier) ||
		!take_text(&fields[PB_ROLE_PUBLIC_KEY], &role->public_key) ||
		!take_bytes(&fields[PB_ROLE_TENANT_PREFIX], &role->tenant_prefix))
		return NULL;
	role->login = (RoleLogin) fields[PB_ROLE_LOGIN].value;
	role->create_revision = (int64) fields[PB_ROLE_CREATE_REVISION].value;
	return has_valid_login(role) && take_grants(value, role) ? role : NULL;
}

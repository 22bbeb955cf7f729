/*-------------------------------------------------------------------------
 *
 * access_store.c
 *	  The roles of the cluster and the revoked certificates, as replicated state.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/access_store.h"

#include "protocol/etcd_response.h"
#include "utils/snapmgr.h"

/* It describes one cluster, so it is in no backup. */
#define GENERATION_SECTION	"generation"
#define GENERATION_NAME		bytes_from_string("access")

/* Protobuf field numbers. */
enum
{
	PB_COMMAND_CHANGES = 1,
	PB_COMMAND_NEW_GENERATION = 2,

	PB_CHANGE_IS_OF_ROLE = 1,
	PB_CHANGE_NAME = 2,
	PB_CHANGE_BEFORE = 3,
	PB_CHANGE_AFTER = 4,

	PB_GENERATION_INDEX = 1
};

typedef struct Change
{
	const char *section;
	Bytes		name;
	Bytes		after;
} Change;

const EtcdError ACCESS_CONFLICT = {ETCD_ABORTED, "store: access was changed concurrently"};

static bool has_changed = false;
static AccessScope changed_roles;

RoleRecord *
access_get_role(Snapshot snapshot, const char *name)
{
	Bytes		value;

	if (!cluster_data_get(snapshot, ACCESS_ROLE_SECTION, bytes_from_string(name), &value))
		return NULL;
	return role_record_decode(bytes_from_string(name), value);
}

static bool
collect_role(void *roles, Bytes name, Bytes value)
{
	RoleRecord *role = role_record_decode(name, value);

	if (role != NULL)
		*(List **) roles = lappend(*(List **) roles, role);
	return true;
}

List *
access_list_roles(Snapshot snapshot)
{
	List	   *roles = NIL;

	cluster_data_scan(snapshot, ACCESS_ROLE_SECTION, collect_role, &roles);
	return roles;
}

static bool
count_record(void *count, Bytes name, Bytes value)
{
	(*(int *) count)++;
	return true;
}

int
access_count(Snapshot snapshot, const char *section)
{
	int			count = 0;

	cluster_data_scan(snapshot, section, count_record, &count);
	return count;
}

int64
access_get_generation(Snapshot snapshot)
{
	ProtobufField fields[PB_GENERATION_INDEX + 1];
	Bytes		value;

	(void) cluster_data_get(snapshot, GENERATION_SECTION, GENERATION_NAME, &value);
	(void) protobuf_read(value.data, value.length, fields, lengthof(fields));
	return Max((int64) fields[PB_GENERATION_INDEX].value, 1);
}

void
access_append_change(StringInfo command, const char *section, Bytes name, Bytes before, Bytes after)
{
	int			start = response_begin(command, PB_COMMAND_CHANGES);

	response_number(command, PB_CHANGE_IS_OF_ROLE, strcmp(section, ACCESS_ROLE_SECTION) == 0);
	response_bytes(command, PB_CHANGE_NAME, name);
	response_bytes(command, PB_CHANGE_BEFORE, before);
	response_bytes(command, PB_CHANGE_AFTER, after);
	response_end(command, start);
}

void
access_append_new_generation(StringInfo command)
{
	response_number(command, PB_COMMAND_NEW_GENERATION, 1);
}

/* Decode a change, and compare its record. */
static const EtcdError *
check_change(Bytes message, Change *change)
{
	ProtobufField fields[PB_CHANGE_AFTER + 1];
	Bytes		value;

	if (!protobuf_read(message.data, message.length, fields, lengthof(fields)) ||
		fields[PB_CHANGE_NAME].length > ETCD_MAX_NAME)
		return &ETCD_MALFORMED;
	change->section = fields[PB_CHANGE_IS_OF_ROLE].value != 0 ?
		ACCESS_ROLE_SECTION : ACCESS_REVOKED_SECTION;
	change->name = field_bytes(&fields[PB_CHANGE_NAME]);
	change->after = field_bytes(&fields[PB_CHANGE_AFTER]);
	if (!cluster_data_get(SnapshotSelf, change->section, change->name, &value))
		value = bytes_from_string("");
	return bytes_compare(value, field_bytes(&fields[PB_CHANGE_BEFORE])) == 0 ?
		NULL : &ACCESS_CONFLICT;
}

static void
begin_generation(uint64 index)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_number(&buf, PB_GENERATION_INDEX, (int64) index);
	cluster_data_put(GENERATION_SECTION, GENERATION_NAME, (Bytes) {buf.data, buf.len});
}

const EtcdError *
access_apply(Bytes command, uint64 index)
{
	ProtobufReader reader = protobuf_reader(command.data, command.length);
	ProtobufField field;
	bool		is_new_generation = false;
	List	   *changes = NIL;
	ListCell   *lc;

	while (protobuf_next(&reader, &field))
	{
		const EtcdError *error;

		is_new_generation |= field.number == PB_COMMAND_NEW_GENERATION;
		if (field.number != PB_COMMAND_CHANGES)
			continue;
		changes = lappend(changes, palloc(sizeof(Change)));
		if ((error = check_change(field_bytes(&field), llast(changes))) != NULL)
			return error;
	}
	if (reader.is_malformed)
		return &ETCD_MALFORMED;

	foreach(lc, changes)
	{
		const Change *change = lfirst(lc);

		if (change->after.length > 0)
			cluster_data_put(change->section, change->name, change->after);
		else
			(void) cluster_data_delete(change->section, change->name);
		if (strcmp(change->section, ACCESS_ROLE_SECTION) == 0)
			access_scope_add(&changed_roles, change->name);
	}
	if (is_new_generation)
		begin_generation(index);
	cluster_data_invalidate();
	has_changed = true;
	return NULL;
}

bool
access_take_change(AccessScope *scope)
{
	bool		result = has_changed;

	*scope = changed_roles;
	changed_roles = (AccessScope) {0};
	has_changed = false;
	return result;
}

/*-------------------------------------------------------------------------
 *
 * fuzz_auth.c
 *	  Auth requests and token changes, decoded and applied to records in memory.
 *
 * The input is a series of commands, each preceded by a byte with its length.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "mb/pg_wchar.h"
#include "state/access/auth_store.h"
#include "state/cluster_data.h"
#include "utils/snapmgr.h"

#define MAX_COMMANDS 32

typedef struct Record
{
	const char *section;
	Bytes		name;
	Bytes		value;
} Record;

MemoryContext CurrentMemoryContext;
SnapshotData SnapshotSelfData;

static List *records;
static int	n_writes;

bool
pg_verify_mbstr(int encoding, const char *mbstr, int len, bool noError)
{
	return pg_encoding_verifymbstr(encoding, mbstr, len) == len;
}

static int
find_record(const char *section, Bytes name)
{
	for (int i = 0; i < list_length(records); i++)
	{
		Record	   *record = list_nth(records, i);

		if (strcmp(record->section, section) == 0 && bytes_compare(record->name, name) == 0)
			return i;
	}
	return -1;
}

bool
cluster_data_get(Snapshot snapshot, const char *section, Bytes name, Bytes *value)
{
	int			i = find_record(section, name);

	*value = i < 0 ? (Bytes) {"", 0} : ((Record *) list_nth(records, i))->value;
	return i >= 0;
}

void
cluster_data_scan(Snapshot snapshot, const char *section, ClusterDataVisitor visit, void *arg)
{
	for (int i = 0; i < list_length(records); i++)
	{
		Record	   *record = list_nth(records, i);

		if (strcmp(record->section, section) == 0 && !visit(arg, record->name, record->value))
			break;
	}
}

bool
cluster_data_delete(const char *section, Bytes name)
{
	int			i = find_record(section, name);

	if (i < 0)
		return false;
	records = list_delete_nth_cell(records, i);
	n_writes++;
	return true;
}

void
cluster_data_put(const char *section, Bytes name, Bytes value)
{
	Record	   *record = palloc(sizeof(Record));

	*record = (Record) {section, bytes_copy(name, NULL), bytes_copy(value, NULL)};
	(void) cluster_data_delete(section, name);
	records = lappend(records, record);
	n_writes++;
}

static void
check_command(Bytes command)
{
	AuthRequest request;
	AuthRequest copy;
	AuthUser	root;

	if (auth_decode(command, &request) == NULL)
	{
		REQUIRE(auth_decode(auth_encode(AUTH_ENABLE, &request), &copy) == NULL);
		REQUIRE(bytes_compare(request.name, copy.name) == 0 &&
				bytes_compare(request.argument, copy.argument) == 0 &&
				bytes_compare(request.extra, copy.extra) == 0);
	}

	/* A refused command changes nothing, and no command locks the administrator out. */
	n_writes = 0;
	REQUIRE(auth_apply(command, 1) == NULL || n_writes == 0);
	if (auth_get_state(NULL).enabled)
		REQUIRE(auth_get_user(NULL, AUTH_ROOT, &root) && auth_user_has_role(&root, AUTH_ROOT));
}

void
fuzz_one(const char *data, Size length)
{
	records = NIL;
	for (int i = 0; i < MAX_COMMANDS && length > 0; i++)
	{
		Size		size = Min((uint8) data[0], length - 1);

		check_command((Bytes) {memcpy(palloc(size), data + 1, size), size});
		data += size + 1;
		length -= size + 1;
	}
}

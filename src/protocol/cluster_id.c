/*-------------------------------------------------------------------------
 *
 * cluster_id.c
 *	  Cluster IDs, and the lineage that they record.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "protocol/cluster_id.h"

#include "utils/fmgrprotos.h"

#define KIND_BYTE		6
#define KIND_FOUNDED	0x80
#define KIND_RECOVERED	0x81
#define FAMILY_OFFSET	12
#define FAMILY_SIZE		4

static const int time_bytes[] = {7, 9, 10, 11};

static int64
founding_time(const pg_uuid_t *id)
{
	int64		seconds = 0;

	if (id->data[KIND_BYTE] != KIND_FOUNDED && id->data[KIND_BYTE] != KIND_RECOVERED)
		return 0;
	for (int i = 0; i < lengthof(time_bytes); i++)
		seconds = seconds << 8 | id->data[time_bytes[i]];
	return seconds;
}

pg_uuid_t
cluster_id_draw(const pg_uuid_t *predecessor, TimestampTz now)
{
	pg_uuid_t	id = *DatumGetUUIDP(DirectFunctionCall1(gen_random_uuid, (Datum) 0));
	int64		seconds = timestamptz_to_time_t(now);

	id.data[KIND_BYTE] = predecessor != NULL ? KIND_RECOVERED : KIND_FOUNDED;
	if (predecessor != NULL)
	{
		/* The clock may be behind that of the predecessor's founder. */
		seconds = Max(seconds, founding_time(predecessor) + 1);
		memcpy(id.data + FAMILY_OFFSET, predecessor->data + FAMILY_OFFSET, FAMILY_SIZE);
	}
	seconds = Min(seconds, PG_UINT32_MAX);
	for (int i = lengthof(time_bytes) - 1; i >= 0; i--, seconds >>= 8)
		id.data[time_bytes[i]] = seconds & 0xff;
	return id;
}

void
cluster_id_mark_small(pg_uuid_t *id)
{
	if (!cluster_id_is_recovered(id))
		return;
	id->data[4] = 0x00;
	id->data[5] = 0x04;
	id->data[8] = 0x80;
}

bool
cluster_id_equals(const pg_uuid_t *a, const pg_uuid_t *b)
{
	return memcmp(a, b, sizeof(pg_uuid_t)) == 0;
}

bool
cluster_id_is_recovered(const pg_uuid_t *id)
{
	return id->data[KIND_BYTE] == KIND_RECOVERED;
}

bool
cluster_id_is_related(const pg_uuid_t *a, const pg_uuid_t *b)
{
	return memcmp(a->data + FAMILY_OFFSET, b->data + FAMILY_OFFSET, FAMILY_SIZE) == 0;
}

int64
cluster_id_age_seconds(const pg_uuid_t *id, TimestampTz now)
{
	return timestamptz_to_time_t(now) - founding_time(id);
}

bool
cluster_id_succeeds(const pg_uuid_t *later, const pg_uuid_t *earlier)
{
	if (!cluster_id_is_recovered(later) || !cluster_id_is_related(later, earlier))
		return false;
	if (founding_time(later) != founding_time(earlier))
		return founding_time(later) > founding_time(earlier);
	return memcmp(later, earlier, sizeof(pg_uuid_t)) > 0;
}

char *
cluster_id_text(const pg_uuid_t *id)
{
	return DatumGetCString(DirectFunctionCall1(uuid_out, UUIDPGetDatum(id)));
}

pg_uuid_t
cluster_id_parse(const char *text)
{
	return *DatumGetUUIDP(DirectFunctionCall1(uuid_in, CStringGetDatum(text)));
}

bool
cluster_id_find(const char *text, const char *mark, pg_uuid_t *id)
{
	static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
	const char *found = strstr(text, mark);

	if (found == NULL)
		return false;
	found += strlen(mark);
	for (int i = 0; form[i] != '\0'; i++)
	{
		if (form[i] == '-' ? found[i] != '-' : !isxdigit((unsigned char) found[i]))
			return false;
	}
	*id = cluster_id_parse(pnstrdup(found, strlen(form)));
	return true;
}

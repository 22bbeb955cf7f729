/*-------------------------------------------------------------------------
 *
 * key_identity.c
 *	  The columns that say which Kubernetes object a key holds.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_identity.h"

#include "ipc/node_status.h"
#include "kube/kubernetes_object.h"
#include "state/cluster_data.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/snapmgr.h"

#define MARK_SECTION	"keys"
#define MARK_NAME		"reclassified"

/* The last command version that changed the rules. */
static const char rules = 3;

bool
key_identity_is_marked(void)
{
	Bytes		value;

	return cluster_data_get(SnapshotSelf, MARK_SECTION, bytes_from_string(MARK_NAME), &value) &&
		value.length > 0 && value.data[0] >= rules;
}

void
key_identity_mark(void)
{
	if (!key_identity_is_marked())
		cluster_data_put(MARK_SECTION, bytes_from_string(MARK_NAME), (Bytes) {&rules, 1});
}

static Datum
text_or_null(const char *text, bool *isnull)
{
	*isnull = (text == NULL);
	return text ? CStringGetTextDatum(text) : (Datum) 0;
}

void
key_identity_describe(Datum *values, bool *isnull)
{
	KubernetesIdentity object;

	memset(&isnull[KEYS_ORIGIN], true, KEYS_COLUMNS - KEYS_ORIGIN);
	if (!kubernetes_identify(bytes_from_datum(values[KEYS_KEY]),
							 bytes_from_datum(values[KEYS_VALUE]), &object))
		return;
	if (pg_atomic_read_u32(&progress->no_key_objects))
		pg_atomic_write_u32(&progress->no_key_objects, 0);
	values[KEYS_ORIGIN] = text_or_null(object.origin, &isnull[KEYS_ORIGIN]);
	values[KEYS_API_GROUP] = text_or_null(object.key.api_group, &isnull[KEYS_API_GROUP]);
	values[KEYS_KIND_VERSION] = text_or_null(object.key.version, &isnull[KEYS_KIND_VERSION]);
	values[KEYS_KIND] = text_or_null(object.key.kind, &isnull[KEYS_KIND]);
	values[KEYS_NAMESPACE] = text_or_null(object.key.namespace, &isnull[KEYS_NAMESPACE]);
	values[KEYS_NAME] = text_or_null(object.key.name, &isnull[KEYS_NAME]);
	values[KEYS_UID] = UUIDPGetDatum(memcpy(palloc(UUID_LEN), &object.uid, UUID_LEN));
	isnull[KEYS_UID] = !object.has_uid;
	values[KEYS_GENERATION] = Int64GetDatum(object.generation);
	isnull[KEYS_GENERATION] = false;
	values[KEYS_LABELS] = PointerGetDatum(object.labels);
	isnull[KEYS_LABELS] = (object.labels == NULL);
}

bool
key_identity_equals(const Datum *a, const bool *a_isnull, const Datum *b, const bool *b_isnull,
					bool with_version)
{
	for (int i = 0; i < IDENTITY_COLUMNS; i++)
	{
		if (!with_version && KEYS_ORIGIN + i == KEYS_KIND_VERSION)
			continue;
		if (a_isnull[i] != b_isnull[i] || (!a_isnull[i] && !datum_image_eq(a[i], b[i], false, -1)))
			return false;
	}
	return true;
}

bool
key_identity_covers(const Datum *after, const bool *after_isnull,
					const Datum *before, const bool *before_isnull)
{
	return key_identity_equals(after, after_isnull, before, before_isnull, false);
}

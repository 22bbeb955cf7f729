/*-------------------------------------------------------------------------
 *
 * fuzz_object.c
 *	  A key and its value, as clients of etcd may store them, which are shown as an
 *	  object.
 *
 * The first byte says how long the key is.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "protocol/jsonb_validate.h"
#include "kube/kubernetes_object.h"

static void
require_jsonb(Jsonb *object)
{
	REQUIRE(jsonb_bytes_check((char *) object, VARSIZE(object)) == NULL);
	walk_jsonb((char *) object, VARSIZE(object));
}

void
fuzz_one(const char *data, Size length)
{
	KubernetesIdentity identity;
	Bytes		key;
	Bytes		value;

	if (length == 0)
		return;
	key = (Bytes) {data + 1, Min((uint8) data[0], length - 1)};
	value = (Bytes) {key.data + key.length, length - 1 - key.length};
	require_jsonb(kubernetes_decode(value, NULL, 0));
	if (!kubernetes_identify(key, value, &identity))
		return;
	require_jsonb(kubernetes_decode(value, &identity.key, 1));
	if (identity.labels != NULL)
		require_jsonb(identity.labels);
}

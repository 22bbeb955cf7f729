/*-------------------------------------------------------------------------
 *
 * fuzz_migration.c
 *	  The requests with which a migration sets versions and password hashes.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "fuzz.h"

#include "api/etcd/password.h"
#include "state/keys/key_stamps.h"

MemoryContext CurrentMemoryContext;

void
fuzz_one(const char *data, size_t length)
{
	const char *hash = password_take_hash((Bytes) {data, length});
	List	   *stamps;
	ListCell   *lc;

	REQUIRE(hash == NULL || (strlen(hash) == 60 && hash[0] == '$' && strncmp(hash + 4, "15", 2) < 0));
	if (key_stamps_decode((Bytes) {data, length}, &stamps) != NULL)
		return;
	foreach(lc, stamps)
	{
		const KeyStamps *key = lfirst(lc);

		REQUIRE(key->key.data >= data && key->key.data + key->key.length <= data + length);
		REQUIRE(key->version > 0 && key->create_revision > 0 && key->expected > 0);
		REQUIRE(key->create_revision <= key->mod_revision);
	}
}

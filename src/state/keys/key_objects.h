/*-------------------------------------------------------------------------
 *
 * key_objects.h
 *	  Finding the objects of API servers among the keys.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_OBJECTS_H
#define STORE_KEY_OBJECTS_H

#include "base/store.h"
#include "protocol/command.h"

/*
 * Let all processes know if no key is an object of an API server; the apply worker, at
 * its start.  key_identity_describe() takes it back.
 */
extern void key_store_look_for_objects(void);

/* Tell whether the keys have, or had lately, an object of an API server.  Costs little. */
extern bool key_store_has_objects(void);

/*
 * Find the origin of the API server's object with this key, whatever its version, past all
 * policies; palloc'd, NULL if there is none.
 */
extern char *key_store_find_object(const ResourceKey *key);

#endif							/* STORE_KEY_OBJECTS_H */

/*-------------------------------------------------------------------------
 *
 * conninfo.h
 *	  Connection strings: what they may contain, and how to write one.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CONNINFO_H
#define STORE_CONNINFO_H

#include "base/store.h"

/*
 * Look for what a connection string must not have if others than superusers
 * read it: a password, in any form that libpq takes; and in an address anything
 * but host, hostaddr, port and dbname.  Returns NULL or a sentence, which quotes
 * nothing of the string.  The hint goes with all of them.
 */
#define CONNINFO_HINT \
	"Set other options in store.peer_options, and name a password file there as passfile."
extern const char *conninfo_problem(const char *string, bool is_address);

/*
 * Tell whether it is one of the options that say where a server is: host, hostaddr,
 * port, dbname.
 */
extern bool conninfo_is_address_keyword(const char *keyword);

/* Return the value of an option in a connection string, palloc'd; NULL if it has none. */
extern char *conninfo_option(const char *string, const char *keyword);

/* Return a value as a connection string has it: plain if that will do, or palloc'd. */
extern const char *conninfo_value(const char *value);

#endif							/* STORE_CONNINFO_H */

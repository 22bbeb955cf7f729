/*-------------------------------------------------------------------------
 *
 * crl_directory.h
 *	  The files of a directory of certificate revocation lists, such as ssl_crl_dir.
 *
 * store-etcd is built without PostgreSQL's headers, so this file is plain C.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CRL_DIRECTORY_H
#define STORE_CRL_DIRECTORY_H

#include <dirent.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

/*
 * Find the next file that PostgreSQL would read: one with a name from "openssl rehash", unless
 * it is a dangling link.  Returns false at the end of the directory.
 */
static inline bool
crl_directory_next(DIR *entries, const char *directory, char path[PATH_MAX])
{
	const struct dirent *entry;

	while ((entry = readdir(entries)) != NULL)
	{
		if (fnmatch("????????.r[0-9]*", entry->d_name, 0) == 0 &&
			snprintf(path, PATH_MAX, "%s/%s", directory, entry->d_name) < PATH_MAX &&
			access(path, F_OK) == 0)
			return true;
	}
	return false;
}

#endif							/* STORE_CRL_DIRECTORY_H */

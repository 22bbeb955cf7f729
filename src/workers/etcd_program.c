/*-------------------------------------------------------------------------
 *
 * etcd_program.c
 *	  Finds the program store-etcd.
 *
 * "make install" puts it next to postgres.  An extension image leaves the server's
 * directories alone, and has lib/store.so and bin/store-etcd under a root of its own.
 * The program of the image is preferred, because it belongs to the loaded release.
 *
 * The program runs as the server's user.  The administrator has vouched for the library
 * only, so a user who cannot replace the library must not be able to supply the program.
 * For the same reason, PATH is not searched.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "workers/etcd_program.h"

#include <dlfcn.h>
#include <sys/stat.h>
#include <unistd.h>

#include "miscadmin.h"
#include "protocol/etcd_wire.h"

static char *
parent_of(const char *path)
{
	char	   *parent = pstrdup(path);

	get_parent_directory(parent);
	return parent;
}

/*
 * Tell whether only those can change a file who control the server or its library.  A symbolic
 * link fails this test, because it has all permissions.
 */
static bool
is_trusted(const char *path, const struct stat *library)
{
	struct stat file;
	bool		is_group_trusted;

	if (lstat(path, &file) != 0)
		return false;
	is_group_trusted = (library->st_mode & S_IWGRP) != 0 && file.st_gid == library->st_gid;
	return (file.st_uid == 0 || file.st_uid == geteuid() || file.st_uid == library->st_uid) &&
		(file.st_mode & (is_group_trusted ? S_IWOTH : S_IWOTH | S_IWGRP)) == 0;
}

/*
 * Return the program of the image that the library was loaded from, or NULL.  The directories
 * above bin need no check: a user who can replace bin there can also replace lib.
 */
static char *
image_program(void)
{
	Dl_info		loaded;
	struct stat library;
	char	   *directory;
	char	   *path;

	if (dladdr((void *) image_program, &loaded) == 0 || stat(loaded.dli_fname, &library) != 0 ||
		strcmp(parent_of(loaded.dli_fname), pkglib_path) == 0)
		return NULL;
	directory = psprintf("%s/bin", parent_of(parent_of(loaded.dli_fname)));
	path = psprintf("%s/" ETCD_PROGRAM, directory);
	if (access(path, F_OK) != 0)
		return NULL;
	if (is_trusted(directory, &library) && is_trusted(path, &library))
		return path;

	ereport(LOG,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("ignoring untrusted program \"%s\"", path),
			 errdetail("It or its directory is a symbolic link, or can be changed by users who cannot change \"%s\".",
					   loaded.dli_fname),
			 errhint("Give both the owner of the library, and mode 0755.")));
	return NULL;
}

char *
etcd_program_path(void)
{
	char	   *path = image_program();

	return path != NULL ? path : psprintf("%s/" ETCD_PROGRAM, parent_of(my_exec_path));
}

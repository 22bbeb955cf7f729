/*-------------------------------------------------------------------------
 *
 * marker.c
 *	  Flags that outlive the extension, as empty files in the data directory.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/marker.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"

bool
marker_is_set(const char *marker)
{
	return access(marker, F_OK) == 0;
}

void
marker_set(const char *marker, bool value)
{
	int			file;

	if (marker_is_set(marker) == value)
		return;
	if (!value)
	{
		(void) durable_unlink(marker, WARNING);
		return;
	}
	file = BasicOpenFile(marker, O_WRONLY | O_CREAT);
	if (file < 0)
	{
		ereport(WARNING,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", marker)));
		return;
	}
	(void) close(file);
	if (fsync_fname_ext(marker, false, false, WARNING) == 0)
		(void) fsync_fname_ext(".", true, false, WARNING);
}

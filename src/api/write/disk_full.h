/*-------------------------------------------------------------------------
 *
 * disk_full.h
 *	  Refusing writes while disk space is low.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DISK_FULL_H
#define STORE_DISK_FULL_H

#include "protocol/command.h"

/* Raise an ERROR if the store must not grow; op is the request that is counted as refused. */
extern void api_require_space(CommandOp op);

#endif							/* STORE_DISK_FULL_H */

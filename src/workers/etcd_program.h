/*-------------------------------------------------------------------------
 *
 * etcd_program.h
 *	  Finds the program store-etcd.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_PROGRAM_H
#define STORE_ETCD_PROGRAM_H

#include "base/store.h"

/* Return the path to execute (palloc'd).  The file might not exist. */
extern char *etcd_program_path(void);

#endif							/* STORE_ETCD_PROGRAM_H */

/*-------------------------------------------------------------------------
 *
 * old_log.h
 *	  Finding and discarding the log entries of older protocol versions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OLD_LOG_H
#define STORE_OLD_LOG_H

#include "base/store.h"

/* Return the protocol version that the cluster has reached. */
extern uint8 old_log_protocol(void);

/* Return the index of the last entry that is not empty, or 0. */
extern uint64 old_log_last_change(void);

/* Return the index of the last command that this library cannot apply for its age, or 0. */
extern uint64 old_log_last_old_command(void);

/* Discard the entries up to an applied index, and leave no older protocol version at the base. */
extern void old_log_discard(uint64 index);

#endif							/* STORE_OLD_LOG_H */

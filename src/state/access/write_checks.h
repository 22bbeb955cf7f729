/*-------------------------------------------------------------------------
 *
 * write_checks.h
 *	  The authorization of the writes that a session is about to propose.
 *
 * A revocation can come between the check of a write and its place in the log; on a member that
 * lags, it usually does.  So the checks that a role has passed are kept until the proposal, and
 * repeated if the access generation has changed (access_store.h).  They are repeated as the role
 * that made them, because the writable view proposes only at COMMIT.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WRITE_CHECKS_H
#define STORE_WRITE_CHECKS_H

#include "base/store.h"
#include "protocol/command.h"

/* Note that the current role may give a command, by an access generation. */
extern void write_checks_note(const Command *command, int64 generation);

/*
 * Check this session's login, and repeat the checks of earlier generations.  Returns the
 * generation that the proposal depends on, or 0 if it depends on none.
 */
extern int64 write_checks_confirm(void (*check) (const Command *command));

/* The state machine has accepted them. */
extern void write_checks_forget(void);

#endif							/* STORE_WRITE_CHECKS_H */

/*-------------------------------------------------------------------------
 *
 * verify.h
 *	  Comparing the tables of the members.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_VERIFY_H
#define STORE_VERIFY_H

#include "base/store.h"
#include "lib/stringinfo.h"

/*
 * Count the voters, except one, whose rows and history are complete and agree, up to an index
 * that includes every acknowledged write.  Each of the others appends "; " and its problem.
 */
extern uint32 verify_count_sound_voters(const char *excluded, StringInfo problems);

/*
 * Compare this member's history with those of the members that answer, and return the problem
 * unless most of them agree with it.  If a majority of all members disagrees, this reports damage.
 */
extern const char *verify_own_history(void);

#endif							/* STORE_VERIFY_H */

/*-------------------------------------------------------------------------
 *
 * damage_log.h
 *	  The cases of damage on this server, and their repairs.
 *
 * The log is a file, because a repair discards the tables.  It is the evidence for the operator,
 * limits the number of repairs, and lets an interrupted repair continue.  Only the cluster
 * worker writes it.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DAMAGE_LOG_H
#define STORE_DAMAGE_LOG_H

#include "base/problem.h"
#include "base/shared_memory.h"
#include "datatype/timestamp.h"

/* These structs are the format of the file: do not change them. */
typedef struct DamageCase
{
	TimestampTz found_at;
	TimestampTz repair_at;		/* when the leader approved a repair; 0: it did not */
	TimestampTz resolved_at;	/* when the member served again; 0: not yet */
	uint64		node_id;		/* 0: unknown */
	uint64		applied_index;
	uint64		state_file;		/* of store.raft_state, which a rebuild replaces */
	char		evidence[PROBLEM_MESSAGE_SIZE];
} DamageCase;

typedef struct DamageLog
{
	uint64		n_cases;		/* ever; the older ones are overwritten */
	uint64		n_repairs;		/* ever begun */
	char		contact[STORE_CONNINFO_SIZE];	/* the leader at the last repair */
	DamageCase	cases[STORE_DAMAGE_LOG_SIZE];
} DamageLog;

extern const SharedMemory damage_log_memory;

/* Return a copy of the log, and replace it durably. */
extern DamageLog *damage_log_read(void);
extern void damage_log_write(const DamageLog *log);

/* Return a case, counting back from the latest, which is 0; NULL beyond the oldest. */
extern DamageCase *damage_log_case(DamageLog *log, int age);

/* Tell whether a case is unresolved, and whether a repair has begun for such a case. */
extern bool damage_log_is_open(void);
extern bool damage_log_is_repairing(void);

/*
 * On the leader: the member whose repair was approved within the last minute, or NULL.  This covers
 * the time between its removal and its return as a learner.
 */
extern void damage_log_note_approval(const char *member);
extern char *damage_log_approved_member(void);

#endif							/* STORE_DAMAGE_LOG_H */

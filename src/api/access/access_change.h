/*-------------------------------------------------------------------------
 *
 * access_change.h
 *	  One atomic change of the access records.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ACCESS_CHANGE_H
#define STORE_ACCESS_CHANGE_H

#include "state/access/access_store.h"

typedef struct AccessChange
{
	Snapshot	snapshot;		/* of the state that is edited */
	StringInfoData command;
	bool		takes_away;		/* some client may lose access */
	bool		needs_worker;	/* a role or a login changes on this server */
	AccessScope roles;			/* whose records were edited */
	const char *refusal;		/* if set, the edit is refused with this SQLSTATE and hint */
	int			sqlstate;
	const char *hint;
} AccessChange;

/* Raise an ERROR unless this session can call a function that changes access. */
extern void access_change_check(const char *function);

/*
 * Let a function edit the records, and repeat that until they were the current ones.  Returns
 * whether anything changed.
 */
extern bool access_change_make(void (*edit) (AccessChange *change, void *arg), void *arg);

/* Refuse the edit.  The error is raised only if the records were the current ones. */
extern void access_change_refuse(AccessChange *change, int sqlstate, const char *message,
								 const char *hint);

/* Replace a record, or delete it if the value is empty. */
extern void access_change_set(AccessChange *change, const char *section, const char *name,
							  Bytes value);

/* Revoke a key (certificate_key.h), unless it is revoked already. */
extern void access_change_revoke(AccessChange *change, const char *key, const char *reason);

#endif							/* STORE_ACCESS_CHANGE_H */

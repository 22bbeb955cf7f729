/*-------------------------------------------------------------------------
 *
 * damage_log.c
 *	  The cases of damage on this server, and their repairs.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/damage_log.h"

#include "base/clock.h"
#include "base/record_file.h"

#define LOG_FILE		"store_damage_log"
#define APPROVAL_MS		60000

typedef struct DamageLogShared
{
	DamageLog	log;			/* as in the file */
	char		approved_member[STORE_NAME_SIZE];
	uint64		approved_until_ms;
} DamageLogShared;

static DamageLogShared *shared = NULL;
static LWLock *lock = NULL;

static void
init_memory(void)
{
	record_file_read(LOG_FILE, &shared->log, sizeof(DamageLog));
}

const SharedMemory damage_log_memory = {
	.name = "store damage log",
	.address = (void **) &shared,
	.size = sizeof(DamageLogShared),
	.lock = &lock,
	.init = init_memory
};

DamageLog *
damage_log_read(void)
{
	DamageLog  *log = palloc(sizeof(DamageLog));

	LWLockAcquire(lock, LW_SHARED);
	*log = shared->log;
	LWLockRelease(lock);
	return log;
}

void
damage_log_write(const DamageLog *log)
{
	record_file_write(LOG_FILE, log, sizeof(DamageLog));
	LWLockAcquire(lock, LW_EXCLUSIVE);
	shared->log = *log;
	LWLockRelease(lock);
}

DamageCase *
damage_log_case(DamageLog *log, int age)
{
	if (age >= Min(log->n_cases, STORE_DAMAGE_LOG_SIZE))
		return NULL;
	return &log->cases[(log->n_cases - 1 - age) % STORE_DAMAGE_LOG_SIZE];
}

/* The unresolved cases are the latest ones: a repair can be interrupted by more damage. */
static bool
has_open_case(bool with_repair)
{
	const DamageCase *open;
	bool		found = false;

	LWLockAcquire(lock, LW_SHARED);
	for (int age = 0; (open = damage_log_case(&shared->log, age)) && open->resolved_at == 0; age++)
		found |= !with_repair || open->repair_at != 0;
	LWLockRelease(lock);
	return found;
}

bool
damage_log_is_open(void)
{
	return has_open_case(false);
}

bool
damage_log_is_repairing(void)
{
	return has_open_case(true);
}

void
damage_log_note_approval(const char *member)
{
	uint64		until_ms = monotonic_ms() + APPROVAL_MS;

	LWLockAcquire(lock, LW_EXCLUSIVE);
	strlcpy(shared->approved_member, member, STORE_NAME_SIZE);
	shared->approved_until_ms = until_ms;
	LWLockRelease(lock);
}

char *
damage_log_approved_member(void)
{
	char	   *member = NULL;

	LWLockAcquire(lock, LW_SHARED);
	if (monotonic_ms() < shared->approved_until_ms)
		member = pstrdup(shared->approved_member);
	LWLockRelease(lock);
	return member;
}

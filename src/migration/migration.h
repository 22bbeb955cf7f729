/*-------------------------------------------------------------------------
 *
 * migration.h
 *	  Opening the data of releases before the previous one.
 *
 * The rest of the library knows two formats: its own and the previous release's.  Anything older
 * is converted here, by ALTER EXTENSION UPDATE on each member of a stopped cluster.  Until then
 * the member's workers wait.  The scripts for the older SQL objects are in sql/migration.
 *
 * No member asks another.  That is safe because, to Raft, the migration is a log compaction: the
 * member keeps its identity, term and vote, and discards the commands that it has applied.  The
 * conversions depend only on the replicated state.  So members that had applied the same commands
 * stay equal, and one that had fewer needs a Raft snapshot, which is already converted.
 *
 * All functions need a transaction with an active snapshot.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_MIGRATION_H
#define STORE_MIGRATION_H

#include "base/store.h"

/* Before ALTER EXTENSION UPDATE of older SQL objects: bring them to where the scripts begin. */
extern void migration_prepare_scripts(void);

/* Tell whether the caller is one of those scripts, which may use the older SQL objects. */
extern bool migration_is_running(void);

/* Before the raft worker opens the log: return why it must not, and set *hint; or NULL. */
extern const char *migration_check_member(const char **hint);

/* Convert the history that a restore has loaded.  The caller computes the digest. */
extern void migration_convert_history(uint64 floor);

#endif							/* STORE_MIGRATION_H */

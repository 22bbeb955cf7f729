/*-------------------------------------------------------------------------
 *
 * old_state.h
 *	  The parts of the replicated state that had another form before release 0.3.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_OLD_STATE_H
#define STORE_OLD_STATE_H

#include "base/store.h"

/* Classify all keys and their events by the rules of key_identity.h, and mark them so. */
extern void keys_reclassify(void);

/* Tell whether retained history is accounted for by kind, and turn those records into ledgers. */
extern bool old_ranges_exist(void);
extern void old_ranges_convert(uint64 floor);

#endif							/* STORE_OLD_STATE_H */

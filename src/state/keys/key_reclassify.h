/*-------------------------------------------------------------------------
 *
 * key_reclassify.h
 *	  Correction of the stored keys and events when the rules of key_identity.h change.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_RECLASSIFY_H
#define STORE_KEY_RECLASSIFY_H

#include "base/store.h"

/* Switch to the rules of a command version.  The state machine must have flushed its writes. */
extern void keys_reclassify(int version);

#endif							/* STORE_KEY_RECLASSIFY_H */

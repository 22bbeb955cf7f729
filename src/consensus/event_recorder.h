/*-------------------------------------------------------------------------
 *
 * event_recorder.h
 *	  Recording the events of the raft worker's core (store.record_directory).
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_EVENT_RECORDER_H
#define STORE_EVENT_RECORDER_H

#include "base/store.h"
#include "raft/raft.h"

/*
 * Begin a recording if the setting asks for one, end it if not, push out what the last
 * one recorded.
 */
extern void event_recorder_tend(const struct raft *node);

/*
 * End this recording.  The core was changed other than by a step: what follows is a new
 * recording.
 */
extern void event_recorder_cut(void);

/* Record a step.  Does nothing while nothing is recorded. */
extern void event_recorder_step(const struct raft_event *event,
						  const struct raft_update *update);

#endif							/* STORE_EVENT_RECORDER_H */

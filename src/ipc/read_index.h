/*-------------------------------------------------------------------------
 *
 * read_index.h
 *	  Sessions that want to read what is newest, and how they share a question.
 *
 * Before a linearizable read the leader must say how far its log is committed,
 * and a majority that it still leads (raft/read.c).  Any such answer will do
 * whose question was asked after the read began.  So questions are numbered, a
 * reader waits for the answer to the next one, and one is under way at a time:
 * the more readers there are, the less each costs.
 *
 * A reader leaves nothing behind.  So it need not be known who has given up or
 * was terminated, and a raft worker that starts sees by the numbers whether
 * there is something to ask.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_READ_INDEX_H
#define STORE_READ_INDEX_H

#include "base/shared_memory.h"

extern const SharedMemory read_index_memory;

/*
 * Sleep, in a backend, until there is an index that covers every write
 * acknowledged before this call.  False if the deadline has passed, or if this
 * node is detached, so that there will be none.
 */
extern bool read_index_sleep(uint64 deadline, uint64 *index);

/*
 * Do the same without sleeping: take part in the next question, and poll with its
 * number for the index, which is 0 until there is an answer.
 */
extern uint64 read_index_request(void);
extern uint64 read_index_poll(uint64 question);

/*
 * For the raft worker.
 *
 * read_index_ask(): the number of the question to ask now, 0 if there is none.
 * One that has been under way for longer than patience_ms is given up.
 *
 * read_index_answer(): index 0: there is no answer, it must be asked again.
 *
 * read_index_wake(): wake those who were answered.  That takes longer than all
 * the rest, so the next question should be on its way by then.
 *
 * read_index_deadline(): when to call read_index_ask() again without being
 * woken; 0: not before.
 */
extern uint64 read_index_ask(uint64 now_ms, uint64 patience_ms);
extern void read_index_answer(uint64 question, uint64 index);
extern void read_index_wake(void);
extern uint64 read_index_deadline(uint64 now_ms, uint64 patience_ms);

/* Tell the raft worker whether any session wants to read. */
extern bool read_index_any(void);

/* Let all who sleep see that this node is detached. */
extern void read_index_wake_all(void);

/* Return how many sleep. */
extern uint32 read_index_count(void);

#endif							/* STORE_READ_INDEX_H */

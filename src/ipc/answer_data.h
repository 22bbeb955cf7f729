/*-------------------------------------------------------------------------
 *
 * answer_data.h
 *	  Where the data of a large answer lies until its client takes it.
 *
 * In a DSA area of a fixed size, or, if there is no space, in a dynamic segment
 * of its own.  The worker that puts it there must not fail: others wait for
 * their answers.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ANSWER_DATA_H
#define STORE_ANSWER_DATA_H

#include "base/shared_memory.h"
#include "storage/dsm.h"
#include "utils/dsa.h"

/* At most one of the two is valid. */
typedef struct AnswerData
{
	dsa_pointer pointer;
	dsm_handle	segment;
} AnswerData;

#define NO_ANSWER_DATA	((AnswerData) {InvalidDsaPointer, DSM_HANDLE_INVALID})

extern const SharedMemory answer_data_memory;

/* Attach the area; before any of the others, in every process. */
extern void answer_data_attach(void);

/*
 * Store the data of an answer.  Returns NULL, or why there is no space (palloc'd).
 * Raises no ERROR, and may be called outside of a transaction.
 */
extern char *answer_data_put(const char *bytes, Size length, AnswerData *data);

/* Copy it to a place that has space for all of it.  ERROR if that fails. */
extern void answer_data_read(const AnswerData *data, char *bytes, Size length);

/* Give back the memory; does nothing for NO_ANSWER_DATA. */
extern void answer_data_free(const AnswerData *data);

#endif							/* STORE_ANSWER_DATA_H */

/*-------------------------------------------------------------------------
 *
 * stage_sentence.h
 *	  A member's stage in the SQL objects of release 0.4 and before.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STAGE_SENTENCE_H
#define STORE_STAGE_SENTENCE_H

#include "state/log/member_stage.h"

extern MemberStage stage_sentence_parse(const char *sentence, DetachReason *reason);
extern const char *stage_sentence_make(MemberStage stage, const DetachReason *reason);

#endif							/* STORE_STAGE_SENTENCE_H */

/*-------------------------------------------------------------------------
 *
 * detach_reason.h
 *	  Why a member is detached, as stored in store.raft_state.shut_out.
 *
 * The column holds a sentence that follows "this node is detached: ".  It begins with one of
 * the marks below.  All releases store and read the same marks, and REPLACED_MARK also travels
 * between members, so they are a format: never reword or translate them.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_DETACH_REASON_H
#define STORE_DETACH_REASON_H

#include "base/store.h"
#include "base/problem.h"

/* Whole reasons that store.keep_identity() overrules. */
#define DETACHED_BY_OPERATOR	"an administrator has detached it"
#define DETACHED_AS_CLONE		"it is a clone: its original runs at the address of the member"

#define REMOVED_MARK			"it was removed from its cluster"
#define DIVERGED_MARK			"its state differs"
#define DAMAGED_MARK			"its Raft log is damaged"
#define DATA_DAMAGED_MARK		"its data is damaged"
#define FORKED_MARK				"its Raft log has forked"
#define SECOND_CLUSTER_MARK		"it founded a second cluster"

/* The successor's cluster ID follows.  In a refusal by a member, this is quoted further back. */
#define REPLACED_MARK			"its cluster was replaced by the recovered cluster "

/*
 * A recovered cluster ends the refusal of a revoked key with this and its ID.  A member of its
 * predecessor cannot log in to learn it in the usual ways.
 */
#define RECOVERED_MARK			"This server is a member of the recovered cluster "

/* This joins a new reason to the one that was stored before. */
#define EARLIER_REASON_MARK		", and "

/* Decode a stored reason.  One without a mark is another member's refusal. */
extern Problem *detach_reason_decode(const char *reason);

/* Return the cluster ID that follows a mark in a text, or NULL. */
extern char *detach_reason_cluster(const char *text, const char *mark);

#endif							/* STORE_DETACH_REASON_H */

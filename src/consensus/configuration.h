/*-------------------------------------------------------------------------
 *
 * configuration.h
 *	  The membership in force, with names and addresses.
 *
 * The core keeps ids and roles; this keeps the rest of what the same log
 * entries say, in step with the core: a membership takes effect when its entry
 * is appended and goes away when the entry is truncated.
 *
 * Belongs to the raft worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CONFIGURATION_H
#define STORE_CONFIGURATION_H

#include "base/store.h"
#include "protocol/member_list.h"
#include "ipc/node_status.h"
#include "state/log/log_store.h"
#include "transport/transport.h"

/* This node as a member, and how it speaks to the others. */
typedef struct ThisNode
{
	uint64		id;
	MessageOrigin origin;		/* of its messages, with flags as of now */
	Transport  *transport;
} ThisNode;

extern ThisNode this_node;

/*
 * Return the highest protocol version that both the library and the installed SQL objects
 * support.  Until ALTER EXTENSION UPDATE, the cluster therefore stays at a version that lets
 * this member return to its previous library.  For any process; requires a transaction.
 */
extern uint8 configuration_supported_version(void);

/* Announce a higher version once the SQL objects were updated.  Call outside a transaction. */
extern void configuration_notice_update(uint64 now_ms);

/* Begin with what the log has, and with connections to the other members. */
extern void configuration_init(const RaftLogContents *contents);
/* Take on a membership: an entry of kind ENTRY_MEMBERSHIP was appended. */
extern void configuration_append(uint64 index, const char *data, uint32 length);

/* Go back: every entry from index on was removed. */
extern void configuration_truncate(uint64 from);

extern Membership *configuration_current(void);
extern uint64 configuration_index(void);

/* Return the one that came with this index, if it is the current one or the one before. */
extern const Membership *configuration_at(uint64 index);
extern const char *configuration_name(uint64 id);	/* "" if unknown */

/*
 * What this node knows of a member, for as long as that is one; NULL if it is none.  It
 * begins as zeros, and each field belongs to the part that writes it.
 */
typedef struct MemberNotes
{
	uint64		id;
	uint8		understands;	/* version of commands; 0: not heard yet */
	uint8		flags;			/* MESSAGE_*, of its last message that had any */
	uint64		awaited_ms;		/* when sessions were last waiting there */
	uint64		received_bytes; /* of its messages */
	LagMark		lag;			/* see status_report.c */
	uint64		differs_at;		/* divergence.c: since this index or before; 0: it does not */
	bool		outvoted;		/* and a majority has another value */
} MemberNotes;

extern MemberNotes *configuration_notes(uint64 id);

/* Note what a message says of the member that sent it. */
extern void configuration_heard(const MessageHeader *header, Size length, uint64 now_ms);

#endif							/* STORE_CONFIGURATION_H */

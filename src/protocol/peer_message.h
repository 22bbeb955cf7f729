/*-------------------------------------------------------------------------
 *
 * peer_message.h
 *	  What members say to each other, as bytes.
 *
 * One header, and five kinds of content: a message of the consensus core
 * (with the entries of an APPEND), commands that a member forwards to the
 * leader, the address at which a member wants to be reached now, or the answer
 * to that, which was sent there, and what a member has come to by applying the
 * log (divergence.h).  The header begins with a magic number in native byte
 * order, so that bytes of another machine type, version or cluster are refused
 * before anything else is looked at.
 *
 * Every entry's payload begins at a MAXALIGNed offset from the start of the
 * message, so that commands can be used where they lie.
 *
 * Pure: no I/O, no clock.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_PEER_MESSAGE_H
#define STORE_PEER_MESSAGE_H

#include "base/store.h"
#include "protocol/command.h"
#include "protocol/member_list.h"
#include "lib/stringinfo.h"
#include "raft/raft.h"
#include "utils/uuid.h"

#define MESSAGE_MAGIC	0x53544f04	/* "STO", version of the format */

/* An entry in a message or on its way to or from the log. */
typedef struct LogEntry
{
	uint64		index;
	uint64		term;
	EntryKind	kind;
	uint32		length;
	const char *data;			/* borrowed; MAXALIGNed */
} LogEntry;

typedef enum MessageKind
{
	MESSAGE_RAFT = 1,			/* raft, and for APPEND entries */
	MESSAGE_FORWARD = 2,		/* term, and entries: proposals for the leader
								 * of that term; their index and term are 0 */
	MESSAGE_HELLO = 3,			/* the sender's conninfo, as it has it */
	MESSAGE_REACHED = 4,		/* the addressee's: sent to that address */
	MESSAGE_DIGEST = 5			/* an index that the sender has applied, and its
								 * digest there */
} MessageKind;

/* In MessageOrigin.flags; bits that are not known mean nothing. */
#define MESSAGE_DISK_LOW	1	/* the sender is short of space */
#define MESSAGE_DISK_CLOSED 2	/* as the leader: no member may write */
#define MESSAGE_AWAITED		4	/* sessions of the sender wait for what is new */
#define MESSAGE_PREPARING	8	/* it is preparing a large deletion; see log_padding.h */
#define MESSAGE_DISK_SLOW	16	/* a recent write to its log was slow */

/*
 * Whose words these are: of which cluster, of which incarnation of the sender,
 * and of what server.
 */
typedef struct MessageOrigin
{
	pg_uuid_t	cluster_id;
	uint64		incarnation;	/* see incarnation.h */
	uint64		log_end;		/* the last entry in its log when that began */
	uint8		understands;	/* COMMAND_VERSION of the sender; see membership_change.h */
	uint8		flags;			/* MESSAGE_DISK_*, see disk_health.h; MESSAGE_AWAITED,
								 * see group_commit.h */
	uint8		zero[6];
} MessageOrigin;

/* As it is in the bytes. */
typedef struct MessageHeader
{
	uint32		magic;
	uint32		kind;			/* MessageKind */
	MessageOrigin origin;
	uint64		from;
	uint64		to;
	uint32		n_entries;
	uint32		zero;
} MessageHeader;

typedef struct Message
{
	MessageHeader header;
	struct raft_message raft;	/* MESSAGE_RAFT */
	uint64		term;			/* MESSAGE_FORWARD */
	char		conninfo[STORE_CONNINFO_SIZE];	/* MESSAGE_HELLO, _REACHED */
	uint64		index;			/* MESSAGE_DIGEST */
	uint64		digest;
	uint32		n_entries;
	LogEntry   *entries;		/* palloc'd array, data points into the bytes */

	/* MESSAGE_RAFT, APPEND: the newest memberships among the entries */
	uint32		n_configs;
	struct raft_config_entry configs[2];
} Message;

/*
 * Append an encoded message to buf, which must be empty (alignment counts
 * from its start).  raft->n_entries says how many entries there are.
 */
extern void message_encode_raft(StringInfo buf, const MessageOrigin *origin,
								const struct raft_message *raft,
								const LogEntry *entries);

extern void message_encode_forward(StringInfo buf, const MessageOrigin *origin,
								   uint64 from, uint64 to, uint64 term,
								   const LogEntry *entries, uint32 n_entries);

/* Encode a MESSAGE_HELLO or MESSAGE_REACHED. */
extern void message_encode_address(StringInfo buf, MessageKind kind,
								   const MessageOrigin *origin, uint64 from, uint64 to,
								   const char *conninfo);

extern void message_encode_digest(StringInfo buf, const MessageOrigin *origin,
								  uint64 from, uint64 to, uint64 index, uint64 digest);

/* Decode the header alone.  Returns NULL, or what is wrong (static text). */
extern const char *message_decode_header(const char *data, Size length,
										 MessageHeader *header);

/*
 * Decode the whole message; data must be MAXALIGNed and outlive the result.
 * Returns NULL, or what is wrong (static text).  Allocates the entries array in
 * the current memory context, never more than the length of the data warrants.
 */
extern const char *message_decode(const char *data, Size length, Message *message);

/*
 * What goes with a message over the network: a number and a checksum.
 *
 * The number grows with each message that an incarnation of a member
 * (incarnation.h) sends, to any member, so that a message that was there before
 * is known.  The checksum covers message and number: what was damaged on the
 * way or in memory is refused, whatever it would have meant.  Neither keeps out
 * a sender that lies.
 *
 * message_write_trailer() writes it, behind the message;
 * message_check_trailer() is given the length of both, and sets that of the
 * message.  False if this is not how they were sent.
 */
#define MESSAGE_TRAILER_SIZE	16

extern void message_write_trailer(char *to, const char *message, Size length, uint64 number);
extern bool message_check_trailer(const char *bytes, Size *length, uint64 *number);

#endif							/* STORE_PEER_MESSAGE_H */

/*-------------------------------------------------------------------------
 *
 * message_check.c
 *	  Is a message of another member to be taken?
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "consensus/message_check.h"

#include "base/release.h"
#include "ipc/raft_queue.h"
#include "protocol/cluster_id.h"
#include "protocol/jsonb_validate.h"
#include "protocol/peer_message.h"
#include "protocol/peer_message.h"
#include "consensus/detach_reason.h"
#include "consensus/incarnation.h"
#include "ipc/node_status.h"

static bool
refuse(Refusal *refusal, StatRefusal reason, const char *message, const char *hint)
{
	static const int sqlstates[N_STAT_REFUSALS] = {
		[STAT_REFUSED_TOO_LARGE] = ERRCODE_PROGRAM_LIMIT_EXCEEDED,
		[STAT_REFUSED_FOREIGN] = ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
		[STAT_REFUSED_FORGED] = ERRCODE_INSUFFICIENT_PRIVILEGE,
		[STAT_REFUSED_REMOVED] = ERRCODE_STORE_REMOVED,
		[STAT_REFUSED_SHUT_OUT] = ERRCODE_STORE_SHUT_OUT
	};

	refusal->reason = reason;
	refusal->sqlstate = sqlstates[reason] ? sqlstates[reason] : ERRCODE_PROTOCOL_VIOLATION;
	refusal->message = message;
	refusal->hint = hint;
	return false;
}

/* Check the jsonb in a command, or in those of a transaction. */
static const char *
check_bodies(const Command *command)
{
	const char *problem = NULL;
	Size		position = 0;
	Command		part;

	if (command->op != COMMAND_TXN)
		return command->body == NULL ? NULL :
			jsonb_bytes_check((char *) command->body, VARSIZE(command->body));
	while (problem == NULL && txn_next(command, &position, &part))
		problem = check_bodies(&part);
	return problem;
}

/*
 * Check what is in the message.  Entries of an unknown version are taken unread,
 * and the apply worker stops at them; but as a leader we propose none that we
 * could not apply.
 */
static const char *
check_content(const char *data, Size length)
{
	Message		message;
	const char *problem = message_decode(data, length, &message);

	for (uint32 i = 0; problem == NULL && i < message.n_entries; i++)
	{
		const LogEntry *entry = &message.entries[i];
		Command		command;
		Membership	membership;

		if (entry->kind == ENTRY_COMMAND)
		{
			if (message.header.kind == MESSAGE_RAFT &&
				command_is_foreign(entry->data, entry->length))
				continue;
			problem = command_decode(entry->data, entry->length, &command);
			if (problem == NULL)
				problem = check_bodies(&command);
		}
		else if (entry->kind == ENTRY_MEMBERSHIP)
			problem = membership_decode(entry->data, entry->length, &membership);
	}
	return problem;
}

/* A member of a predecessor is retired as if fenced. */
static bool
refuse_stranger(const MessageHeader *header, Refusal *refusal)
{
	pg_uuid_t	successor;

	if (status_has_replaced(&header->origin.cluster_id, &successor))
		return refuse(refusal, STAT_REFUSED_SHUT_OUT,
					  psprintf(REPLACED_MARK "%s", cluster_id_text(&successor)), NULL);
	return refuse(refusal, STAT_REFUSED_FOREIGN,
				  psprintf("this node is not member " UINT64_FORMAT " of that cluster, or is detached",
						   header->to), NULL);
}

/* Check whose words these may be, and to whom they may be said. */
static bool
check_parties(const MessageHeader *header, uint64 speaker, Refusal *refusal)
{
	if (!status_is_addressee(&header->origin.cluster_id, header->to))
		return refuse_stranger(header, refusal);
	if (header->from == header->to)
		return refuse(refusal, STAT_REFUSED_FORGED, "this node sends no messages to itself", NULL);
	if (header->origin.understands < OLDEST_COMMAND_VERSION)
		return refuse(refusal, STAT_REFUSED_MALFORMED,
					  psprintf("member " UINT64_FORMAT " predates release 0.4, and must be migrated",
							   header->from), MIGRATION_HINT);
	if (speaker != 0 && header->from != speaker)
		return refuse(refusal, STAT_REFUSED_FORGED,
					  psprintf("this session may not send messages as member " UINT64_FORMAT,
							   header->from),
					  "Its role is bound to another one: see store.peer_member and store.grant_peer().");
	if (header->kind == MESSAGE_HELLO && status_is_former(header->from))
		return refuse(refusal, STAT_REFUSED_REMOVED,
					  psprintf("member " UINT64_FORMAT " was removed from this cluster", header->from),
					  NULL);
	return true;
}

/* Check the incarnation of the sender, which learns here that a newer one runs, and stops. */
static bool
check_start(const MessageHeader *header, Refusal *refusal)
{
	const char *reason = NULL;

	switch (incarnation_check(header->from, header->origin.incarnation, header->origin.log_end))
	{
		case INCARNATION_KNOWN:
		case INCARNATION_NEWER:
			return true;
		case INCARNATION_OLDER:
			reason = "a later start of it is known";
			break;
		case INCARNATION_TWIN:
			reason = "another node was started with its identity";
			break;
		case INCARNATION_LOST_DATA:
			reason = "it has lost data that it had acknowledged";
			break;
	}
	return refuse(refusal, STAT_REFUSED_SHUT_OUT,
				  psprintf("member " UINT64_FORMAT " is shut out: %s", header->from, reason), NULL);
}

/* Check the number.  Addresses are announced on other connections, and may come late. */
static bool
check_number(const MessageHeader *header, uint64 number, Refusal *refusal)
{
	if ((header->kind != MESSAGE_RAFT && header->kind != MESSAGE_FORWARD) ||
		incarnation_is_unheard(header->from, header->origin.incarnation, number))
		return true;
	return refuse(refusal, STAT_REFUSED_REPLAYED,
				  psprintf("message " UINT64_FORMAT " of member " UINT64_FORMAT
						   " has been here before, or is too late", number, header->from), NULL);
}

bool
message_check_length(Size length, Refusal *refusal)
{
	if (length <= raft_queue_max_length())
		return true;
	return refuse(refusal, STAT_REFUSED_TOO_LARGE,
				  psprintf("message of %zu bytes is too large", length),
				  "Increase store.inbox_size on this node.");
}

bool
message_check(const char *data, Size *length, uint64 speaker, Refusal *refusal)
{
	MessageHeader header;
	const char *problem;
	uint64		number;

	if (!message_check_length(*length, refusal))
		return false;
	if (!message_check_trailer(data, length, &number))
		return refuse(refusal, STAT_REFUSED_DAMAGED, "malformed message: incomplete or corrupt",
													 NULL);
	problem = message_decode_header(data, *length, &header);
	if (problem == NULL)
	{
		if (!check_parties(&header, speaker, refusal) || !check_start(&header, refusal))
			return false;
		problem = check_content(data, *length);
	}
	if (problem != NULL)
		return refuse(refusal, STAT_REFUSED_MALFORMED,
					  psprintf("malformed message: %s", problem), NULL);
	return check_number(&header, number, refusal);
}

/*-------------------------------------------------------------------------
 *
 * address_discovery.c
 *	  How members find each other when addresses change or members are gone.
 *
 * Members call each other under the addresses in the membership.  One that
 * moved cannot be called; but it can call the others, and tells them where it
 * is (MESSAGE_HELLO).
 *
 * What an operator has set may be wrong, and a membership in which the leader
 * has an address that leads nowhere stops the cluster.  So no member gives up
 * an address that works for one that was only announced.  A member that is told
 * calls the new address first, beside the connection it has, and says there
 * that this is where it has reached the member (MESSAGE_REACHED).  Only then
 * does the connection move.  The membership is changed by the leader:
 *
 *	- the address of another member, when the leader itself has reached it
 *	  there;
 *
 *	- its own, when a majority of the voters, itself counted, has reached it
 *	  there, and at least one other member; a node that is alone has no other to
 *	  ask and none to lose.
 *
 * A member announces its address to
 *
 *	- all others, as long as the membership has another address for it than
 *	  store.advertise;
 *
 *	- all others, once after its start.  Followers send to their leader only, and
 *	  the others are to know of this start, too (incarnation.h);
 *
 *	- all others, while it knows no leader.  It may have been removed while it
 *	  was down: then a member that gets the message says so (store_internal.raft_receive()),
 *	  and it stops asking for elections;
 *
 *	- as the leader, those that it has not heard from for an election timeout:
 *	  a member that catches up from an old log may call the leader where it was
 *	  long ago.
 *
 * An announcement is a hint.  It is repeated until it is of no use any more,
 * and changes nothing but where a connection goes.  So is the answer to one:
 * that it was sent to an address is the sender's word, and members believe each
 * other.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "membership/address_discovery.h"

#include "protocol/peer_message.h"
#include "consensus/configuration.h"

/* A member that left still has to hear of it; then its connection is closed. */
#define LINGER_MS	5000

/* An address that was not reached after so many rounds is a problem. */
#define PATIENT_ROUNDS	3

static struct
{
	uint64		tended_ms;

	char		address[STORE_CONNINFO_SIZE];	/* the latest that was announced */
	int			n_rounds;		/* in which it was, and is not in the membership */
	uint32		n_reached_by;
	uint64		reached_by[RAFT_MAX_MEMBERS];	/* there, by these members */

	uint64		configuration_index;	/* when the connections were last looked at */
	uint64		configuration_since_ms;
	bool		connections_closed;	/* for that membership */
}			discovery;

static void
announce(uint64 peer, const char *address)
{
	StringInfoData buffer;

	initStringInfo(&buffer);
	message_encode_address(&buffer, MESSAGE_HELLO, &this_node.origin, this_node.id,
						   peer, address);
	(void) transport_send(this_node.transport, peer, buffer.data, buffer.len);
	pfree(buffer.data);
}

/* Tell whether this leader has not heard from the member for so long. */
static bool
is_silent(const struct raft *node, uint64 id, uint64 now_ms, uint32 timeout_ms)
{
	struct raft_peer_progress peer;

	return raft_progress(node, id, &peer) &&
		(peer.last_contact_ms == 0 || now_ms - peer.last_contact_ms > timeout_ms);
}

/* Tell whether nothing was said to this member yet. */
static bool
is_unknown_to(uint64 id)
{
	return transport_status(this_node.transport, id)->sent_messages == 0;
}

/*
 * The first announcement only opens the connection.  Repeat it as soon as that takes messages: it
 * ends the pause between the leader's attempts to reach this node.
 */
static void
greet(const Membership *membership)
{
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		uint64		peer = membership->members[i].id;

		if (peer != this_node.id && is_unknown_to(peer) &&
			transport_status(this_node.transport, peer)->connected &&
			transport_space(this_node.transport, peer) > 0)
			announce(peer, discovery.address);
	}
}

/* Tell whether the membership has another address for this node than it wants. */
static bool
has_moved(const char *address)
{
	const Member *self = membership_find(configuration_current(), this_node.id);

	if (strcmp(discovery.address, address) != 0)
	{
		strlcpy(discovery.address, address, sizeof(discovery.address));
		discovery.n_rounds = 0;
		discovery.n_reached_by = 0;
	}
	if (self == NULL || strcmp(self->conninfo, address) == 0)
	{
		discovery.n_rounds = 0;
		return false;
	}
	discovery.n_rounds = Min(discovery.n_rounds + 1, PATIENT_ROUNDS + 1);
	return true;
}

static bool
is_reached_by(uint64 id)
{
	for (uint32 i = 0; i < discovery.n_reached_by; i++)
	{
		if (discovery.reached_by[i] == id)
			return true;
	}
	return false;
}

static bool
is_reached_by_enough(void)
{
	const Membership *membership = configuration_current();
	uint32		n_others = 0;
	uint32		n_voters = 0;	/* who have, this node among them */

	for (uint32 i = 0; i < membership->n_members; i++)
	{
		const Member *member = &membership->members[i];
		bool		self = (member->id == this_node.id);

		if (!self && !is_reached_by(member->id))
			continue;
		if (!self)
			n_others++;
		if (member->role == RAFT_VOTER)
			n_voters++;
	}
	return membership->n_members == 1 ||
		(n_others > 0 && n_voters > membership_n_voters(membership) / 2);
}

bool
discovery_tend(const struct raft *node, const struct raft_update *update,
			   uint64 now_ms, uint32 timeout_ms, char **address)
{
	const Membership *membership = configuration_current();
	uint64		passed;
	bool		leader = (update->state == RAFT_LEADER);
	bool		moved;

	while ((passed = transport_next_passed(this_node.transport)) != 0)
		ereport(LOG,
				(errmsg("member \"%s\" is reached at \"%s\" now", configuration_name(passed),
						transport_status(this_node.transport, passed)->conninfo)));
	if (discovery.tended_ms != 0 && now_ms - discovery.tended_ms < timeout_ms)
	{
		if (!leader)
			greet(membership);
		return false;
	}
	discovery.tended_ms = now_ms;

	*address = settings_advertise();
	moved = has_moved(*address);
	for (uint32 i = 0; i < membership->n_members; i++)
	{
		uint64		peer = membership->members[i].id;

		if (peer == this_node.id)
			continue;
		if (moved || (leader ? is_silent(node, peer, now_ms, timeout_ms) :
					  update->leader == 0 || is_unknown_to(peer)))
			announce(peer, *address);
	}
	return leader && moved && is_reached_by_enough();
}

Problem *
discovery_problem(void)
{
	if (discovery.n_rounds <= PATIENT_ROUNDS)
		return NULL;
	return problem_make(HEALTH_ADDRESS_UNREACHABLE,
						psprintf("the members cannot reach this node at \"%s\" (store.advertise) and still use its former address",
								 discovery.address));
}

/* Return when to come again.  Under a leader there are heartbeats to wake us. */
uint64
discovery_deadline(const struct raft_update *update, uint32 timeout_ms)
{
	return update->leader != 0 ? 0 : discovery.tended_ms + timeout_ms;
}

/* Answer an announcement, also of a member that was there before. */
bool
discovery_received(uint64 from, const char *conninfo)
{
	StringInfoData buffer;
	const char *known = transport_status(this_node.transport, from)->conninfo;
	bool		there = (strcmp(known, conninfo) == 0);

	if (from == this_node.id || membership_find(configuration_current(), from) == NULL)
		return false;
	initStringInfo(&buffer);
	message_encode_address(&buffer, MESSAGE_REACHED, &this_node.origin, this_node.id,
						   from, conninfo);
	if (there)
		(void) transport_send(this_node.transport, from, buffer.data, buffer.len);
	else
		transport_try_peer(this_node.transport, from, conninfo, buffer.data, buffer.len);
	pfree(buffer.data);
	return there;
}

void
discovery_answered(uint64 from, const char *conninfo)
{
	if (strcmp(conninfo, discovery.address) != 0 || is_reached_by(from) ||
		from == this_node.id || membership_find(configuration_current(), from) == NULL)
		return;
	if (discovery.n_reached_by == lengthof(discovery.reached_by))
		discovery.n_reached_by = 0;	/* many came and went; the next round counts anew */
	discovery.reached_by[discovery.n_reached_by++] = from;
}

/*
 * Close connections by a membership of today only: a node that catches up walks
 * through those of the past.
 */
void
discovery_close_connections(bool removed, uint64 commit_index, uint64 now_ms)
{
	Membership *membership = configuration_current();
	uint64		peer;

	if (configuration_index() != discovery.configuration_index)
	{
		discovery.configuration_index = configuration_index();
		discovery.configuration_since_ms = now_ms;
		discovery.connections_closed = false;
	}
	if (discovery.connections_closed || configuration_index() > commit_index ||
		now_ms - discovery.configuration_since_ms < LINGER_MS ||
		(!removed && membership_find(membership, this_node.id) == NULL))
		return;

	for (peer = transport_next_peer(this_node.transport, 0); peer != 0;
		 peer = transport_next_peer(this_node.transport, peer))
	{
		if (removed || membership_find(membership, peer) == NULL)
			transport_remove_peer(this_node.transport, peer);
	}
	discovery.connections_closed = true;
}

/*-------------------------------------------------------------------------
 *
 * member.h
 *	  The state of the member that store-etcd serves from.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_MEMBER_H
#define STORE_ETCD_MEMBER_H

#include <stdbool.h>
#include <stdint.h>

typedef struct MemberStatus
{
	bool		is_known;		/* it has responded since the program started */
	bool		is_serving;		/* clients should use it */
	bool		has_leader;		/* stays true during a normal election */
	bool		is_learner;
	bool		takes_keys;		/* see ETCD_KEYS_SEPARATOR */
	bool		has_space_alarm;
	bool		has_corruption_alarm;
	uint64_t	cluster_id;
	uint64_t	member_id;
	uint64_t	raft_term;
	int64_t		revision;		/* the highest in any response */
	char		version[32];
} MemberStatus;

extern MemberStatus member;

/* Start polling the member. */
extern void member_init(void);

/* Tell whether the last report was recent, and showed a leader and no stalled worker. */
extern bool member_is_well(void);

/* Poll now, because a request has failed in a way that suggests a change. */
extern void member_poll(void);

#endif							/* STORE_ETCD_MEMBER_H */

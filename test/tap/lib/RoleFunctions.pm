# The functions that 095_roles.pl calls with fixed arguments: name => [ the grant that allows
# the call, the arguments, and 'partly' if it needs further privileges that are not modeled ].

package RoleFunctions;

use strict;
use warnings;

my %FUNCTIONS = (
	lead => [ 'lease', q{'a', 'b'} ], resign => [ 'lease', q{'a', 'b'} ],
	take_lease => [ 'lease', q{'a', 'b', 1, 'c', 0} ],
	deletion_of => [ 'garbage', q{'a'} ],
	register => [ 'write', q{'{}'} ], admit => [ 'admin', q{'ConfigMap', 'no.such_function'} ],
	(map { $_ => [ 'monitor', '' ] } qw(node_status member_status copy_status health stat_get_raft
		stat_get_peers stat_get_apply stat_get_requests stat_get_latency stat_get_watch
		stat_get_disk stat_get_refused stat_get_etcd certificates quotas member_state
		integrity_status damage_cases await_access cluster_roles cluster_grants
		revoked_certificates)),
	public_key => [ 'monitor', q{repeat('a', 64)} ],
	(map { $_ => [ 'superuser', q{'other'} ] } qw(put_role drop_role adopt_role revoke_certificate
		unrevoke_certificate)),
	(map { $_ => [ 'superuser', q{'role0', 'read'} ] } qw(grant_access revoke_access mark_role)),
	reserve_role => [ 'superuser', q{'other', 'a'} ], sync_groups => [ 'warned', '' ],
	set_groups => [ 'superuser', q{'role0', '{read}'} ],
	retire_role => [ 'superuser', q{'role0', 'a', false} ],
	sync_role => [ 'superuser', q{'other', 'a', 'password', '{}'} ],
	sync_login => [ 'superuser', q{'role0', 'a', 'password', true} ],
	ask_members => [ 'none', '' ], compare_members => [ 'none', q{'[]'}, 'partly' ],
	compact => [ 'admin', '1' ], leave => [ 'admin', '' ],
	(map { $_ => [ 'admin', q{'nobody'} ] } qw(remove_member promote transfer_leadership)),
	(map { $_ => [ 'admin', q{'/none/'} ] } qw(set_quota remove_quota)),
	undelete => [ 'admin', q{'{}'} ],
	stat_reset => [ 'admin', '' ], verify => [ 'admin', '' ],
	join => [ 'superuser', q{'host=nowhere'} ],
	rejoin => [ 'superuser', '' ],
	keep_identity => [ 'superuser', '' ],
	is_purged => [ 'grants', '1', 'partly' ], has_purged => [ 'grants', '1' ],
	purge => [ 'admin', q{''} ],
	etcd_call => [ 'keys', q{'KV/Range', '\x0a0161'} ],
	etcd_calls => [ 'keys', q{'{KV/Range}', '{"\\\\x0a0161"}', '{NULL}'} ],
	etcd_changes => [ 'keys', '0' ],
	decode => [ 'read', q{'{}'} ],
	field => [ 'read', q{'{}', '{a}'} ],
	field_index_ddl => [ 'grants', q{'Pod', '{a}'}, 'partly' ],
	(map { $_ => [ 'superuser', '' ] } qw(restore_as_new_cluster force_new_cluster)),
	check_integrity => [ 'check', q{'{log}'} ],
	raft_approve_repair => [ 'peer', q{gen_random_uuid(), 'a', false} ],
	detach => [ 'superuser', 'gen_random_uuid()' ],
	recover_without_quorum => [ 'superuser', 'gen_random_uuid()' ],
	(map { $_ => [ 'superuser', q{'role0'} ] } qw(grant_read grant_write grant_admin
		grant_peer revoke_read revoke_write)),
	(map { $_ => [ 'superuser', q{'role0', 'read'} ] } qw(grant_keys revoke_keys)),
	key_condition => [ 'grants', q{'a', NULL} ],
	object_condition => [ 'grants', q{'', 'Pod', '', '/registry'} ],
	(map { $_ => [ 'warned', q{'role0'} ] } qw(grant_monitor revoke_monitor revoke_admin)),
	revoke_unbounded => [ 'warned', q{'role0'} ], lock_policy_tables => [ 'warned', '' ],
	lock_for_grant => [ 'warned', q{'{keys}'} ], end_blocker => [ 'superuser', '0' ],
	set_policy => [ 'superuser', q{true, 'admin', 'role0'} ],
	raft_receive => [ 'peer', q{'noise'} ],
	raft_admit => [ 'peer', q{'a', 'host=127.0.0.1 port=1', 'b', 0} ],
	raft_probe => [ 'peer', '' ],
	raft_meet => [ 'peer', q{gen_random_uuid(), 'a', '', '', 0} ],
	raft_pledge => [ 'peer', q{'a', gen_random_uuid(), gen_random_uuid(), ''} ],
	raft_evict => [ 'peer', q{gen_random_uuid(), 'a', 'b', 'c'} ],
	raft_steer => [ 'peer', q{'look', 'nobody'} ],
	raft_copy => [ 'peer', 'gen_random_uuid(), 1, 1' ],
	raft_digest => [ 'peer', '1, 1' ],
	raft_lease => [ 'peer', '1, 1, false' ],
	raft_client_urls => [ 'peer', '' ],
	raft_identity => [ 'identity', '' ],
	raft_bytes => [ 'identity', q{'{"a": 1}'} ],
	raft_stored => [ 'identity', q{'a'} ],
	raft_stream => [ 'peer', undef ],    # gives the connection away
	sees_prefix => [ 'read', q{'/'}, 'partly' ],
	check_mirror_gaps => [ 'read', '0, 0, NULL', 'partly' ],
	(map { $_ => [ 'warned', q{'role0', 'none'} ] }
		qw(grant_privileges revoke_privileges check_holder)),
	find_garbage => [ 'garbage', q{'{}', 1, 0} ],
	snapshot => [ 'read', '', 'partly' ], etcd_snapshot => [ 'keys', 'current_user', 'partly' ],
	snapshot_with_history => [ 'read', '', 'partly' ],
	advance_revisions => [ 'superuser', '-1' ],
	restore_snapshot => [ 'superuser', q{'missing', true} ],
	export_access => [ 'peer', '', 'partly' ],
	history_start => [ 'read', '' ], revision_at => [ 'read', 'now()' ],
	revision_since => [ 'read', 'now(), NULL, NULL' ],
	check_revision => [ 'read', '1, NULL, NULL, true' ],
	objects_at => [ 'read', 'now()', 'partly' ], changes => [ 'read', 'now()', 'partly' ],
	transitions => [ 'read', '0, 0, NULL, NULL, NULL, NULL', 'partly' ],
	changed_fields => [ 'read', q{'{}', '{}', false} ], history_floor => [ 'read', '' ],
	retention => [ 'read', '' ], retain => [ 'admin', q{'Pod', NULL}, 'partly' ],
	quantity => [ 'read', q{'1'} ],
	read_access => [ 'read', '' ], channel => [ 'read', '' ],
	listen => [ 'read', undef ],    # it sends notifications, and returns nothing
	pending_resources => [ 'write', '' ], lock_row => [ 'write', join ', ', ('NULL') x 6 ],
	restore_index => [ 'trigger', '' ], write_row => [ 'trigger', '' ],
	guard => [ 'trigger', '' ], restore_policy => [ 'trigger', '' ]);

sub all
{
	return %FUNCTIONS;
}

1;

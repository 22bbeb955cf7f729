# An acknowledged keep-alive keeps its lease, and leases that are not renewed expire.

use strict;
use warnings;

use EtcdCluster qw(b64);
use EtcdSql;
use IPC::Run;
use Test::More;

# With its leader lease, the leader passes read barriers while it cannot commit.
my $cluster = EtcdCluster->new(
	steady => 1,
	conf => "store.leader_lease = on\nlog_connections = on\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $third) = $cluster->others($leader);
EtcdSql::install($leader);

sub grant
{
	my ($id, $ttl) = @_;

	return $cluster->request($follower, 'lease/grant', { ID => $id, TTL => $ttl });
}

sub keep_alive
{
	my ($node, $id) = @_;
	my $result = $cluster->request($node, 'lease/keepalive', { ID => $id })->{result};

	return $result ? $result->{TTL} // 0 : 'error';
}

sub time_to_live
{
	my ($node, $id) = @_;

	return $cluster->request($node, 'lease/timetolive', { ID => $id })->{TTL} // 0;
}

sub signal_raft
{
	my ($signal, @nodes) = @_;

	kill $signal, $_->safe_psql('postgres',
		"SELECT pid FROM pg_stat_activity WHERE backend_type ~ '^store raft'")
	  for @nodes;
	return;
}

sub wait_for_entries
{
	my ($n) = @_;

	return $leader->poll_query_until('postgres',
		"SELECT s.last_index - s.commit_index + pending_writes >= $n"
		  . ' FROM store.status AS s, store.stat_raft');
}

# Grant a short lease and keep the leader from committing its expiry.
sub grant_and_stop_commits
{
	my ($id) = @_;

	for (my $ttl = 2;; $ttl *= 2)
	{
		grant($id, $ttl);
		signal_raft('STOP', $follower, $third);
		last if keep_alive($leader, $id) eq $ttl;
		signal_raft('CONT', $follower, $third);
		StoreCluster::poll('expiry', sub { time_to_live($leader, $id) == -1 });
	}
	return;
}

# From here on, nothing else is proposed.
$leader->poll_query_until('postgres',
	"SELECT count(*) = 3 FROM store.cluster_data WHERE section = 'client_urls'");
grant(1, 1000);

# The apply worker gives up the speculative revocation, restarts, and proposes it again.
grant_and_stop_commits(2);
wait_for_entries(2);
is(keep_alive($leader, 2), 0, 'a lease is not renewed once its expiry is in the log');
signal_raft('CONT', $follower, $third);
ok(StoreCluster::poll('expiry', sub { time_to_live($follower, 2) == -1 }), 'it is revoked');

grant_and_stop_commits(3);
my $regrant = IPC::Run::start([ 'psql', '-Xq', '-d', $leader->connstr('postgres'), '-c', <<'SQL' ],
SELECT store_internal.etcd_calls('{Lease/LeaseRevoke, Lease/LeaseGrant}',
	ARRAY[pb(1, 3), pb(1, 1000) || pb(2, 3)], '{NULL, NULL}')
SQL
	'>', \my $ignored);
wait_for_entries(3);
signal_raft('CONT', $follower, $third);
$regrant->finish;
grant(4, 1000);
is(keep_alive($follower, 3), 1000, 'the expiry of a lease spares a new lease with the same ID');

# One stream renews many leases, some of which do not exist.
$leader->safe_psql('postgres', <<'SQL');
SELECT etcd('Lease/LeaseGrant', array_agg(pb(1, i) || pb(2, i)))
FROM generate_series(1000, 1599, 2) AS i
SQL
my $offset = -s $leader->logfile;
my $barriers = "SELECT sum(requests) FROM store.stat_requests WHERE kind = 'read'";
my $n_barriers = $leader->safe_psql('postgres', $barriers);
my (undef, $body) = $cluster->http($follower, '/v3/lease/keepalive',
	body => join('', map { qq({"ID":$_}) } 1000 .. 1599));
is_deeply(
	[ $body =~ /"ID":"(\d+)"(?:,"TTL":"(\d+)")?/g ],
	[ map { ($_, $_ % 2 ? undef : $_) } 1000 .. 1599 ],
	'each keep-alive of a stream gets its own response, in order');
cmp_ok($leader->safe_psql('postgres', $barriers) - $n_barriers, '<', 50, 'they travel in batches');
ok(!$leader->log_contains(qr/authorized: user=peer.*store requests from/, $offset),
	'over a kept connection');
is( $leader->safe_psql('postgres', <<'SQL'), 't', 'that connection is terminated');
SELECT bool_and(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity
WHERE application_name LIKE 'store requests from %'
SQL
is(keep_alive($follower, 4), 1000, 'the next keep-alive succeeds');

is($leader->safe_psql('postgres', <<'SQL'), 2500, 'more leases than are revoked at a time');
SELECT etcd('Lease/LeaseGrant', array_agg(pb(1, 2))) FROM generate_series(1, 2500)
SQL
ok($leader->poll_query_until('postgres', 'SELECT count(*) = 303 FROM store.leases'),
	'expire, and leave the others');

# The grant follows the statement's snapshot, as if this member had lagged.
like($leader->safe_psql('postgres', <<'SQL'), qr/^1 [|] t$/x,
SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 60) || pb(2, 987654321)]),
	position(pb(1, 987654321) IN store_internal.etcd_call('Lease/LeaseLeases', '')) > 0
SQL
	'the list of leases has every acknowledged grant');

# The leader is elected again, and its apply worker never sees it as a follower.
sub transfer
{
	my ($to) = @_;

	$third->safe_psql('postgres', "SELECT store.transfer_leadership('" . $to->name . "')");
	return;
}

StoreCluster::poll('the lease to age', sub { time_to_live($leader, 1) < 992 });
my $apply = $leader->safe_psql('postgres',
	"SELECT pid FROM pg_stat_activity WHERE backend_type ~ '^store apply'");
kill 'STOP', $apply;
grant(6, 1000);
is(keep_alive($follower, 4), 1000, 'a keep-alive does not wait for a stalled apply worker');
transfer($third);
my $before_election = time;
my $transfer = IPC::Run::start(
	[
		'psql', '-Xq', '-d', $third->connstr('postgres'),
		'-c', "SELECT store.transfer_leadership('" . $leader->name . "')"
	],
	'>', \$ignored);
StoreCluster::poll('the election', sub { $cluster->status($leader, 'state') eq 'leader' });
kill 'CONT', $apply;
$transfer->finish;
my $left = time_to_live($follower, 1);
cmp_ok($left + time - $before_election, '>=', 999, 'a new term restores the full TTL');

grant(5, 2);
transfer($third);
is(keep_alive($follower, 1), 1000, 'keep-alives follow the leader');
ok(StoreCluster::poll('expiry', sub { time_to_live($follower, 5) == -1 }),
	'the new leader expires inherited leases');

# A leader that cannot confirm its office may have been deposed.
my $renew = "SET store.request_timeout = '200ms'; SELECT store_internal.raft_lease(1, 1000, true)";
$cluster->configure($third, 'store.leader_lease = off');
$_->stop for $leader, $follower;
ok(StoreCluster::poll('refusal', sub { (StoreCluster::sqlstate($third, $renew))[0] eq 'RS503' }),
	'a leader without a quorum renews nothing for other members');

done_testing();

# A wiped node whose list names only itself does not leave two clusters serving, and members of
# another cluster cannot stop one that is established.

use strict;
use warnings;

use DeclaredCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = DeclaredCluster->new;
my ($first, @others) = $cluster->nodes;

sub put
{
	my ($node, $name) = @_;
	my $query = 'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')';

	return StoreCluster::poll('a write', sub { !$node->psql('postgres', $query) });
}

sub names
{
	my ($node) = @_;

	return $node->safe_psql('postgres',
		q{SELECT string_agg(name, ' ' ORDER BY name) FROM store.resources});
}

# Returns the position in the log of the server.
sub start_wiped
{
	$cluster->wipe($first);
	my $offset = -s $first->logfile;

	$first->append_conf('postgresql.conf',
		"store.initial_cluster = 'a=127.0.0.1:@{[ $first->port ]}'");
	$first->start;
	return $offset;
}

# What a member of a cluster with a leader says when it finds another one at a member's address.
# A node ignores it while its member check holds bootstrap_lock(), so it is then repeated.
sub claim
{
	my ($node) = @_;
	my $holders = q{SELECT count(*) FROM pg_locks
		WHERE (classid, objid) = ('pg_extension'::regclass, 0)};
	my $query = <<"SQL";
SET ROLE peer;
$holders;
SELECT FROM store_internal.raft_meet(gen_random_uuid(), 'x', 'host=127.0.0.1 port=1', 'y', 0);
$holders;
SQL

	return StoreCluster::poll('a claim', sub { $node->safe_psql('postgres', $query) !~ /[1-9]/ });
}

# The ID of the same cluster, had it been founded an hour earlier.  See protocol/cluster_id.h.
sub aged
{
	my ($id) = @_;
	my ($start, $high, $variant, $low, $family) = unpack 'a7 a a a3 a4', pack 'H*', $id =~ s/-//gr;
	my $time = pack 'N', unpack('N', $high . $low) - 3600;

	return unpack 'H*', $start . substr($time, 0, 1) . $variant . substr($time, 1) . $family;
}

$_->start for $cluster->nodes;
put($_, 'before') for $cluster->nodes;
my $cluster_id = $cluster->status($first, 'cluster_id');

claim($first);
is($cluster->status($first, q{state <> 'detached'}), 't', 'a cluster of three does not yield');

$others[1]->stop;
my $offset = start_wiped();
StoreCluster::has_problem($first, 'join_waiting', 'a node that is called waits',
	message => qr/call node "a"/);
is($cluster->status($first, 'state'), 'unjoined', 'a node that one member calls founds nothing');
$others[1]->start;
put($first, 'rejoined');
is($cluster->status($first, 'cluster_id'), $cluster_id, 'it joins when the callers have a leader');
is(names($first), 'before rejoined', 'and has their data');
unlike(slurp_file($first->logfile, $offset), qr/founded cluster/, 'it never founded a cluster');

$_->stop for @others;
start_wiped();
put($first, 'alone');
$others[0]->start;
ok( $others[0]->poll_query_until('postgres',
		q{SELECT connected FROM store.members WHERE name = 'a'}),
	'a stray member reaches a cluster that was founded meanwhile');
put($first, 'beside');
$others[1]->start;
StoreCluster::has_problem($first, 'founded_second_cluster', 'the second cluster is detached');
is(names($first), 'alone beside', 'that stops for a majority, and keeps its data');
put($others[0], 'after');

$_->stop for @others;
StoreCluster::poll('a recovery',
	sub { !$first->psql('postgres', 'SELECT store.restore_as_new_cluster()') });
put($first, 'restored');
claim($first);
is($cluster->status($first, 'state'), 'leader', 'a restored cluster does not yield');

sub start_established
{
	start_wiped();
	put($first, 'established');
	my $aged = aged($cluster->status($first, 'cluster_id'));

	$first->safe_psql('postgres', <<"SQL");
SET allow_system_table_mods = on;
SET session_replication_role = replica;
UPDATE store.raft_state SET cluster_id = '$aged';
SQL
	$first->restart;
	return put($first, 'an-hour-later');
}

start_established();
claim($first);
is($cluster->status($first, 'state'), 'leader', 'nor does a cluster that is an hour old');
$_->start for @others;
my ($gauges) = slurp_file("$ENV{TESTDIR}/contrib/monitoring/queries.yaml")
  =~ /^store_members:\n  query: >-\n(.*?)\n  metrics:/ms;
ok($others[0]->poll_query_until('postgres', "SELECT second_cluster = 1 FROM ($gauges) AS g"),
	'the gauge of the alert shows the second cluster');
put($_, 'both') for $first, $others[0];
$_->stop for @others;

$offset = start_wiped();
$first->poll_query_until('postgres', 'SELECT store.barrier() > 0');
$_->start for @others;
ok( $first->poll_query_until('postgres',
		"SELECT cluster_id = '$cluster_id' AND state = 'follower' FROM store.status"),
	'a second cluster without data gives way, and its node joins');

# After a recovery, the wiped node is only declared.
put($_, 'last') for $cluster->nodes;
$_->stop for $first, $others[1];
my $recover = 'SELECT store.recover_without_quorum(cluster_id) FROM store.status';
StoreCluster::poll('a recovery', sub { !$others[0]->psql('postgres', $recover) });
$cluster_id = $cluster->status($others[0], 'cluster_id');
start_wiped();
ok( $first->poll_query_until('postgres',
		"SELECT cluster_id = '$cluster_id' AND state = 'follower' FROM store.status"),
	'a recovered cluster claims a member that it has not rebuilt');

$others[0]->stop;
start_established();
$others[0]->start;
StoreCluster::has_problem($others[0], 'second_cluster', "a stranger is at the other's address");
like((StoreCluster::sqlstate($others[0], $recover))[1],
	qr/use storectl recover/, 'a restarted survivor, which must not send, names the way out');

done_testing();

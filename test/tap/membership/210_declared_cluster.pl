# store.initial_cluster with verified TLS and a least-privilege peer role: founding,
# replacing a wiped member, and the cases in which an empty node has to wait.

use strict;
use warnings;

use DeclaredCluster;
use Test::More;

my $cluster = DeclaredCluster->new;
my ($one, $two, $three) = $cluster->nodes;
my $put = 'SELECT store.put(' . StoreCluster::configmap('old', 1) . ')';
my $local_read = q{SET store.read_consistency = local;
	SELECT store.get('ConfigMap', 'old', 'default') IS NOT NULL};

sub members
{
	my ($node) = @_;

	return $node->safe_psql('postgres',
		q{SELECT string_agg(concat_ws(' ', node_id, name, role), ', ' ORDER BY name)
		FROM store.members});
}

$one->start;
for my $case (
	[ 'h:1', qr/Entry 1 .* name/ ], [ 'a=h,', qr/Entry 2 .* name/ ],
	[ 'a=::1', qr/in brackets/ ], [ 'a=h:65536', qr/port must be/ ],
	[ 'a=h user=x', qr/Unexpected text/ ], [ 'a=h,a=i', qr/name is listed twice/ ],
	[ 'a=[::1], b=[::1]:5432', qr/address is listed twice/ ],
	[ join(',', map { "n$_=h:$_" } 1 .. 33), qr/Entry 33 .* at most 32/ ])
{
	my (undef, $error) =
	  StoreCluster::sqlstate($one, "ALTER SYSTEM SET store.initial_cluster = '$case->[0]'");

	like($error, $case->[1], 'invalid list ' . substr $case->[0], 0, 25);
}

$three->start;
StoreCluster::has_problem($one, 'join_waiting', 'a majority of empty nodes waits for the last one',
	message => qr/is empty.*did not respond.*is empty/);
is($cluster->status($one, 'state, cluster_id, (store.health()).status'),
	'unjoined||CRITICAL', 'a waiting node belongs to no cluster');
my %requests = (
	'write' => $put,
	'local read' => $local_read,
	'watch' => 'SELECT store.watch(0)',
	'etcd put' => q{SELECT store_internal.etcd_call('KV/Put', '\x0a0161')},
	'serializable etcd read' => q{SELECT store_internal.etcd_call('KV/Range', '\x0a01613801')});
is((StoreCluster::sqlstate($one, $requests{$_}))[0], 'RS503', "it refuses: $_")
  for sort keys %requests;

my ($first, @rest) = split /, /, $cluster->{list};
$two->append_conf('postgresql.conf', "store.initial_cluster = '$first, $rest[1], $rest[0]'");
$two->start;
StoreCluster::has_problem($one, 'join_waiting', 'different lists prevent the founding',
	message => qr/initial_cluster differs on node "b"/);
$cluster->configure($two, "store.initial_cluster = '$cluster->{list}'", "store.node_name = 'x'");
StoreCluster::has_problem($one, 'join_waiting', 'so does a wrong name',
	message => qr/listed as "b" .* is named "x"/);

my $pledge = q{SELECT store_internal.raft_pledge('a', gen_random_uuid(), gen_random_uuid(), '%s')};
my $membership = $one->safe_psql('postgres', 'SELECT base_membership FROM store.raft_state');
like((StoreCluster::sqlstate($one, sprintf $pledge, $membership))[1],
	qr/changed concurrently/, 'a pledge with an outdated token has no effect');

$cluster->configure($two, "store.node_name = 'b'");
$cluster->wait_all_writable;
is(members($_), '1 a voter, 2 b voter, 3 c voter', 'founded: ' . $_->name) for $cluster->nodes;
like((StoreCluster::sqlstate($one, sprintf $pledge, $membership))[1],
	qr/already a member/, 'a member does not pledge');
my $id = $cluster->status($one, 'cluster_id');
$two->safe_psql('postgres', $put);

$cluster->wipe($one);
$one->start;
is(StoreCluster::poll('a read', sub { ($one->psql('postgres', $local_read))[1] }),
	't', 'the first answer of the wiped founder has the old object');
is($cluster->status($one, 'cluster_id'), $id, 'it has joined the existing cluster');
like(members($one), qr/^[4-9] a voter, 2 b voter, 3 c voter$/, 'under a new id');

my $twin = $cluster->add_server('twin', conf => "store.initial_cluster = '$rest[1]'\n"
	  . "store.node_name = 'b'\n");
StoreCluster::has_problem($twin, 'join_waiting',
	'a node with a duplicate name does not evict the member',
	message => qr/already has a member named "b" at another address/);
$cluster->configure($twin, "store.node_name = 'd'");
$cluster->wait_all_writable;
like(members($twin), qr/2 b voter, 3 c voter, \d d voter$/, 'an unlisted node joins');
$twin->safe_psql('postgres', 'SELECT store.leave()');
$twin->stop;

$three->stop;
$cluster->wipe($_) for $one, $two;

# Nobody calls the survivor, so it sends no message that could be refused.
my $connected = q{SELECT connected FROM store.members WHERE name = 'b'};
$two->append_conf('postgresql.conf', "store.initial_cluster = ''");
$two->start;
$two->safe_psql('postgres',
	q{DROP EXTENSION store; CREATE EXTENSION store; SELECT store.grant_peer('peer')});
$three->start;
$three->poll_query_until('postgres', $connected) or die 'no connection';
$two->safe_psql('postgres', 'DROP EXTENSION store');
ok($three->poll_query_until('postgres', $connected, 'f'),
	'a silent connection ends when the other node is no member any more');
$cluster->wipe($two);
$_->start for $one, $two;
StoreCluster::has_problem($one, 'join_waiting',
	'a wiped majority neither founds a cluster nor votes in the old one',
	message => qr/is empty.*is empty.*knows no leader/);
StoreCluster::poll('the recovery',
	sub { $three->psql('postgres', "SELECT store.recover_without_quorum('$id')") == 0 });
$cluster->wait_all_writable;
$cluster->is_same_everywhere('it joins the survivor after store.recover_without_quorum()');

$cluster->wipe($_) for $one, $two, $three;
$one->append_conf('postgresql.conf', "store.initial_cluster = '$first'");
$one->start;
$cluster->wait_all_writable;
is(members($one), '1 a voter', 'a list of one founds a cluster of one');

$cluster->has_no_crashes('no crashes');
done_testing();

# A cluster whose members are upgraded one after the other, while it is written
# to: it uses what the newer release brings when all have it, and not before.
#
# The older members have the SQL objects of the previous release, and so its protocol version.
# 160_rolling_upgrade.pl also replaces the library.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Test::More;

my $control = slurp_file(Releases::sources(Releases::previous()) . '/store.control');
my $older = Installation::make(files => { 'store.control' => $control });
my $UPDATE = "ALTER EXTENSION store UPDATE TO '${\Releases::current()}'";
my ($oldest, $newest) = map { s/^0\.//r } Releases::previous(), Releases::current();
my $cluster = StoreCluster->new(steady => 1, install_path => $older);
my @acknowledged;
my $round = 0;

sub protocols
{
	return join ' ', map { $cluster->status($_, 'protocol') // '?' } $cluster->nodes;
}

# Everything else works on every node, and what one writes all apply.
sub works
{
	my ($name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	for my $node ($cluster->nodes)
	{
		$round++;
		is( $node->safe_psql('postgres', qq{
				SELECT op FROM store.put('{"apiVersion": "v1", "kind": "Secret",
					"metadata": {"name": "plain"}, "data": {"round": "$round"}}');
				SELECT op FROM store.patch('Secret', 'plain', '{"data": {"patched": "$round"}}');
				SELECT op FROM store.create('{"apiVersion": "coordination.k8s.io/v1",
					"kind": "Lease", "metadata": {"name": "l-$round"}}');
				SELECT op FROM store.delete('Lease', 'l-$round')}),
			($round == 1 ? 'Created' : 'Replaced') . "\nPatched\nCreated\nDeleted",
			"$name: " . $node->name . ' writes');
	}
	$cluster->is_same_everywhere("$name: all apply the same");
	unlike($cluster->status($_, "coalesce(problem, '')"), qr/version/, "$name: no problem")
	  for $cluster->nodes;
	return;
}

# A member with the older library could apply no other.
sub proposes
{
	my ($node, $version, $name) = @_;
	my $log = join ' UNION ALL ', map { "TABLE store.raft_log_$_" } 0 .. 3;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $index = $node->safe_psql('postgres',
		'SELECT resource_version FROM store.put(' . StoreCluster::configmap('v', ++$round) . ')');
	return is($node->safe_psql('postgres',
			"SELECT get_byte(data, 0) FROM ($log) AS log WHERE index = $index"),
		$version, "$name: commands have version $version");
}

# Upgrade a node while another one is written to.
sub upgrade
{
	my ($node) = @_;
	my ($other) = grep { $_ != $node } $cluster->nodes;
	my $writer = $cluster->start_writer($other, 'upgrade-' . $node->name);

	StoreCluster::wait_for_writes($writer, 5);
	$node->safe_psql('postgres', $UPDATE);
	$cluster->wait_all_writable;
	StoreCluster::wait_for_writes($writer, 20);
	push @acknowledged, StoreCluster::stop_writer($writer);
	return;
}

my ($one, $two, $three) = $cluster->nodes;

is(protocols(), "@{[ ($oldest) x 3 ]}",
	'a cluster of the older release');
works('older release');

upgrade($three);
is(protocols(), "@{[ ($oldest) x 3 ]}",
	'one member is upgraded: the cluster stays with the older version');
works('one of three upgraded');
$cluster->wait_for_leader;
proposes($three, $oldest, 'one of three upgraded');
$one->safe_psql('postgres', q{SELECT store.transfer_leadership('node3')});
$three->poll_query_until('postgres',
	qq{SELECT string_agg(protocol::text, ' ' ORDER BY name) = '$oldest $oldest $newest'
		FROM store.members})
  or die 'the leader does not know who understands what';
pass('the leader shows who is not upgraded yet');
is(protocols(), "@{[ ($oldest) x 3 ]}",
	'an upgraded leader stays with the older version');
works('an upgraded leader');

# Another member of the older release may still join, and counts.
my $four = StoreCluster->server('node4', steady => 1, install_path => $older);
$four->safe_psql('postgres', 'CREATE EXTENSION store');
$cluster->join_node($four, $three);
push @{ $cluster->{nodes} }, $four;
upgrade($one);
upgrade($two);
is(protocols(), "@{[ ($oldest) x 4 ]}",
	'three of four upgraded: one holds the cluster back');
works('three of four upgraded');
proposes($two, $oldest, 'three of four upgraded');

# So does a learner, even one that never came.
my $late = StoreCluster->server('late', install_path => $older);
$late->safe_psql('postgres', 'CREATE EXTENSION store');
$one->safe_psql('postgres', q{SELECT store.transfer_leadership('node1')});
$one->safe_psql('postgres', q{SELECT store_internal.raft_admit('late', '}
	  . $cluster->address($late) . q{', '} . $cluster->status($late, 'cluster_id')
	  . qq{', $oldest)});
upgrade($four);
$one->poll_query_until('postgres',
	qq{SELECT string_agg(coalesce(protocol::text, '?'), ' ' ORDER BY name)
		= '? $newest $newest $newest $newest'
	FROM store.members}) or die 'the leader has not heard from all members';
works('all upgraded but a learner');
is(protocols(), "@{[ ($oldest) x 4 ]}",
	'a learner that was not heard of holds the cluster back, too');

$cluster->set_election_timeout('1s');
$one->safe_psql('postgres', q{SELECT store.remove_member('late')});
$_->poll_query_until('postgres', "SELECT protocol = $newest FROM store.status") or die 'not raised'
  for $cluster->nodes;
pass('all are upgraded: the cluster goes on to the newer version');
works('all upgraded');
proposes($two, $newest, 'all upgraded');
$cluster->is_same_everywhere('all upgraded: all apply the same again');
is($cluster->missing_writes($_, @acknowledged), '', 'nothing is lost on ' . $_->name)
  for $cluster->nodes;

# It survives restarts, and an election.
$_->restart for $cluster->nodes;
$cluster->wait_all_writable;
is(protocols(), join(' ', ($newest) x 4), 'it stays so');

# There is no way back.
my ($state, $text) = StoreCluster::sqlstate($late,
	q{SELECT store.join('} . $cluster->address($one) . q{')});
is($state, '0A000', 'a node of the older release is not admitted any more');
like($text, qr/understands versions up to $oldest.*Upgrade/s, 'it is told why');
is( $one->safe_psql('postgres', q{SELECT count(*) FROM store.members WHERE name = 'late'}),
	'0', 'and leaves nothing behind');
$late->safe_psql('postgres', $UPDATE);

# Options in the argument of join() are used for that connection, and not stored.
$one->append_conf('postgresql.conf', 'log_connections = on');
$one->reload;
$one->poll_query_until('postgres', 'SHOW log_connections', 'on') or die 'not reloaded';
$late->safe_psql('postgres',
	q{SELECT store.join('} . $cluster->address($one) . q{ user=peer application_name=joiner')});
like(slurp_file($one->logfile), qr/application_name=joiner/, 'join() uses connection options');
unlike($late->safe_psql('postgres', 'SELECT conninfo FROM store.members'),
	qr/joiner|user/, 'and does not announce them');
is($late->safe_psql('postgres', 'SELECT protocol FROM store.status'),
	$newest, 'upgraded, it is admitted');
push @{ $cluster->{nodes} }, $late;

my $index = $four->safe_psql('postgres', 'SELECT store.barrier()');
Installation::change($four, Releases::installation(Releases::previous()));
is($one->psql('postgres', 'SELECT store.put(' . StoreCluster::configmap('late', 1) . ')'),
	0, 'the others go on without a downgraded one');
like(($four->psql('postgres', 'TABLE store.status'))[2],
	qr/not supported by library.*HINT:  Install the library/s, 'which says what is wrong');
Installation::change($four, undef);
$cluster->wait_all_writable;
$cluster->is_same_everywhere('and catches up when it has the newer library again');

done_testing();

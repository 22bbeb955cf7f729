# Random start orders, crashes, wipes and partitions never yield two clusters, lose an
# acknowledged write, or let a wiped node deny an object that is older than the wipe.
# SEED and STORE_ROUNDS select other and more schedules.

use strict;
use warnings;

use DeclaredCluster;
use Network;
use Seed qw(seed);
use Test::More;

my $seed = seed();

my $network = Network->new($seed);
my $cluster = DeclaredCluster->new(network => $network, conf => "store.request_timeout = '2s'\n");
my @nodes = $cluster->nodes;
my (%cluster_ids, @acknowledged, %must_have, @denials, $rebuilding);
my $n_writes = 0;

# The test modules draw from rand(), too.
my $random = $seed;

sub draw
{
	my ($limit) = @_;

	$random = ($random * 1_103_515_245 + 12_345) % 2**31;
	return ($random >> 16) % $limit;
}

# Act as a client of a node.  Returns whether it acknowledged a write.
sub visit
{
	my ($node, $timeout) = @_;
	my $name = 'w' . ++$n_writes;
	my (undef, $output) = $node->psql('postgres', <<"SQL");
SET store.request_timeout = '$timeout';
SET store.read_consistency = local;
SELECT count(*) FROM store.list('ConfigMap');
SELECT cluster_id FROM store.status;
SELECT resource_version FROM store.put(@{[ StoreCluster::configmap($name, 1, 'writers') ]});
SQL
	my ($count, $id, $version) = split /\n/, $output;

	push @denials, $node->name if defined $count && $count < ($must_have{ $node->name } // 0);
	$cluster_ids{$id} = 1 if $id;
	return 0 if !$version;
	push @acknowledged, [ $name, $version ];
	undef $rebuilding if $rebuilding && $rebuilding == $node;
	return 1;
}

sub start
{
	my ($node) = @_;

	$node->start if !grep { $_ == $node } $cluster->running;
	return;
}

sub converge
{
	$network->heal;
	start($_) for @nodes;
	for my $node (@nodes)
	{
		StoreCluster::poll('a write on ' . $node->name, sub { visit($node, '10s') })
		  or BAIL_OUT($cluster->status($node, 'problem'));
	}
	return;
}

# Three members tolerate one lost disk at a time.
sub wipe
{
	my ($node) = @_;

	$rebuilding //= $node;
	$cluster->wipe($rebuilding);
	$must_have{ $rebuilding->name } = @acknowledged;
	start($rebuilding);
	return;
}

my @actions = (
	([ start => \&start ]) x 3,
	([ wipe => \&wipe ]) x 2,
	[ crash => sub { $_[0]->stop('immediate') } ],
	[ isolate => sub { $network->cut_off($_[0]) } ],
	[ heal => sub { $network->heal } ]);

sub disturb
{
	for (1 .. 7)
	{
		my ($what, $action) = @{ $actions[ draw(scalar @actions) ] };
		my $node = $nodes[ draw(3) ];

		note("$what " . $node->name);
		$action->($node);
		visit($_, '100ms') for ($cluster->running) x draw(5);
	}
	return;
}

for my $round (1 .. $ENV{STORE_ROUNDS} // 2)
{
	(%cluster_ids, @acknowledged, %must_have, @denials) = ();
	disturb();
	converge();

	# Each node in turn, the founder first, comes back empty and cannot reach the others.
	my $lonely = $nodes[ ($round - 1) % 3 ];
	$network->cut_off($lonely);
	wipe($lonely);
	StoreCluster::has_problem($lonely, 'join_waiting', "round $round: isolated node waits",
		message => qr/did not respond/);
	disturb();
	converge();

	is(scalar keys %cluster_ids, 1, "round $round: one cluster");
	is("@denials", '', "round $round: no node served before it had caught up");
	is($cluster->missing_writes($_, @acknowledged), '', "round $round: all writes on " . $_->name)
	  for @nodes;
	$cluster->wipe($_) for @nodes;
}

$cluster->has_no_crashes('no crashes');
done_testing();

# SIGKILL of any one server's postmaster during a stream of writes from two
# clients: what was acknowledged is there, writes go on, and the server catches
# up by itself when it is started again.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new;
my @everything;

sub kill_during_writes
{
	my ($victim, $what) = @_;
	my @clients = $cluster->others($victim);
	my @writers = map { $cluster->start_writer($clients[$_], "$what-$_") } 0 .. 1;
	my $doomed = $cluster->start_writer($victim, "$what-doomed");
	my @acknowledged;

	StoreCluster::wait_for_writes($_, 50) for @writers, $doomed;

	$cluster->kill9($victim);

	StoreCluster::wait_for_writes($_, 50) for @writers;
	is(StoreCluster::timed_out_writes($_), '', "$what: a client goes on without a timeout")
	  for @writers;

	push @acknowledged, StoreCluster::stop_writer($_) for @writers, $doomed;
	for my $node (@clients)
	{
		is($cluster->missing_writes($node, @acknowledged),
			'', "$what: " . $node->name . ' has all ' . @acknowledged . ' acknowledged writes');
	}

	$cluster->restart_killed($victim);
	$cluster->wait_all_writable;
	is($cluster->missing_writes($victim, @acknowledged),
		'', "$what: the server that was killed has them too");
	$cluster->is_same_everywhere("$what: all have the same objects");
	push @everything, @acknowledged;
	return;
}

my $leader = $cluster->wait_for_leader;
kill_during_writes($leader, 'leader');

# From here on, nobody stands for election because the machine is busy, and a write that
# waited for an election timeout would fail.
$cluster->set_election_timeout('1min');
$leader = $cluster->wait_for_leader;
my ($first, $second) = $cluster->others($leader);
my $term = $cluster->term;
kill_during_writes($first, 'follower');
is($cluster->term, $term, 'a follower that was killed and came back deposes nobody');
kill_during_writes($second, 'second-follower');

is($cluster->missing_writes($_, @everything), '', $_->name . ' has everything at the end')
  for $cluster->nodes;

done_testing();

# A leader with a slow disk hands over only to a member whose disk is faster.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# A flush of 100 ms is longer than half of the election timeout that is set below.
my $cluster = StoreCluster->new(steady => 1, conf => "fsync = on\ncommit_siblings = 0\n");
my $writer = $cluster->start_writer($cluster->wait_for_leader, 'slow');

sub configure
{
	my ($settings, @nodes) = @_;

	$_->append_conf('postgresql.conf', $settings) for @nodes;
	$_->reload for @nodes;
	return;
}

sub handovers
{
	my $logs = join '', map { slurp_file($_->logfile) } $cluster->nodes;

	return scalar(() = $logs =~ /because \s this \s node's \s disk \s is \s slow/gx);
}

configure("commit_delay = 100000\nstore.heartbeat_interval = 40ms\n", $cluster->nodes);
StoreCluster::wait_for_writes($writer, 3);
configure('store.election_timeout = 180ms', $cluster->nodes);
StoreCluster::wait_for_writes($writer, 10);
my $before = handovers();
StoreCluster::wait_for_writes($writer, 30);
is(handovers(), $before, 'no leader hands over while all disks are slow');

my ($fast) = $cluster->others($cluster->wait_for_leader);
configure('commit_delay = 0', $fast);
ok(StoreCluster::poll('the handover', sub { $cluster->status($fast, 'state') eq 'leader' }),
	'the member whose disk recovers becomes the leader');
StoreCluster::stop_writer($writer);

done_testing();

# The server log says who leads, and why a leader was lost.

use strict;
use warnings;

use Network;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $network = Network->new(1);
my $cluster = StoreCluster->new(conf => sub { $network->settings(@_) });
my %offset;

# Return the leader, and look only at what is logged from now on.
sub begin
{
	$cluster->wait_all_writable;
	$offset{ $_->name } = -s $_->logfile for $cluster->nodes;
	return $cluster->wait_for_leader;
}

sub logged
{
	my ($node) = @_;

	return slurp_file($node->logfile, $offset{ $node->name });
}

sub logs_loss
{
	my ($nodes, $leader, $cause) = @_;
	my $message = sprintf 'lost member "%s" as its leader', $leader->name;
	my $is_logged = sub { grep { logged($_) =~ /\Q$message\E .* \n .* \Q$cause\E/x } @$nodes };

	return ok(StoreCluster::poll($cause, $is_logged), "logged: $cause");
}

my $leader = begin();
my ($next) = $cluster->others($leader);
$leader->safe_psql('postgres', "SELECT store.transfer_leadership('@{[ $next->name ]}')");
logs_loss([$_], $leader, 'It is transferring the leadership') for $leader, $next;
for my $node ($cluster->nodes)
{
	my $message = sprintf 'has member "%s" as its leader', $next->name;

	ok(StoreCluster::poll($message, sub { index(logged($node), $message) >= 0 }),
		$node->name . ' logs the new leader');
}

$leader = begin();
$network->tell(join ' ', 'rule', $_->name, $leader->name, 'cut=1') for $cluster->others($leader);
$network->tell(join ' ', 'rule', $leader->name, $_->name, 'cut=1') for $cluster->others($leader);
logs_loss([$leader], $leader, 'No majority answered');
logs_loss([ $cluster->others($leader) ], $leader, 'No message came from it');
$network->tell('heal');

$leader = begin();
my $worker = $leader->safe_psql('postgres',
	q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'});
kill 'STOP', $worker;
logs_loss([ $cluster->others($leader) ], $leader, 'No message came from it');
kill 'CONT', $worker;
logs_loss([$leader], $leader, 'The raft worker was held up for');

done_testing();

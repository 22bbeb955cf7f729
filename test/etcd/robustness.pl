# etcd's own traffic and validators on three members, while the leader is killed, stopped or
# cut off, and the program store-etcd is killed: "make etcd-robustness".  The work is done by
# test/etcd/robustness; this starts the servers, and makes the trouble.
#
# ROBUSTNESS_SECONDS (60), SEED (any).

use strict;
use warnings;

use IPC::Run;
use Network;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;
use Time::HiRes qw(time);

my $seconds = $ENV{ROBUSTNESS_SECONDS} || 60;
my $seed = seed();
my $network = Network->new($seed);
my %port;
my $run;

# It ends with this process, however that ends.
END
{
	local $?;
	$run->kill_kill if $run && $run->pumpable;
}

my $cluster = StoreCluster->new(conf => sub {
	my ($node) = @_;

	$port{ $node->name } = PostgreSQL::Test::Cluster::get_free_port();
	return $network->settings($node) . <<"EOC";
store.etcd_listen = '127.0.0.1:$port{$node->name}'
store.etcd_anonymous_role = 'postgres'
store.history_retention = -1
max_connections = 60
EOC
});

sub health
{
	my ($node) = @_;

	IPC::Run::run([ 'curl', '-s', '-m', 5, "http://127.0.0.1:$port{$node->name}/health" ],
		'>', \my $health);
	return $health =~ /"health":"true"/;
}

# The processes of a server, the postmaster first, so that it sees none of them change.
sub processes
{
	my ($node) = @_;
	my $postmaster = $node->{_pid};

	return ($postmaster, split ' ', `ps -o pid= --ppid $postmaster`);
}

# Let so many seconds pass, and show what the program says.
sub wait_for
{
	my $until = time() + $_[0];

	StoreCluster::poll('time to pass', sub {
		$run->pump_nb;
		return time() >= $until;
	});
	return;
}

# Each takes the leader, and how long it shall be without itself.
my %faults = (
	killed => sub {
		my ($leader, $pause) = @_;

		$cluster->kill9($leader);
		wait_for($pause);
		$cluster->restart_killed($leader);
	},
	stopped => sub {
		my ($leader, $pause) = @_;
		my @processes = processes($leader);

		kill 'STOP', @processes;
		wait_for($pause);
		kill 'CONT', @processes;
	},
	'cut off' => sub {
		my ($leader, $pause) = @_;

		$network->cut_off($leader);
		wait_for($pause);
		$network->heal;
	},
	'without its program' => sub {
		my ($leader, $pause) = @_;

		kill 'KILL', split ' ', `pgrep -f 'store-etcd.*port=@{[$leader->port]} '`;
		wait_for($pause);
	});

for my $node ($cluster->nodes)
{
	StoreCluster::poll('the endpoint of ' . $node->name, sub { health($node) });
}
my ($reader) = $cluster->nodes;
$run = IPC::Run::start(
	[
		'build/etcd_robustness', '--seconds', $seconds, '--seed', $seed,
		'--psql', $reader->connstr('postgres') . ' user=postgres',
		map { "127.0.0.1:$port{$_->name}" } $cluster->nodes
	],
	'<', \undef, '>&', sub { note($_[0]); });

my $end = time() + $seconds;
my %count;
while ($end - time() > 15)
{
	my $fault = (sort keys %faults)[ int(rand(keys %faults)) ];
	my $leader = $cluster->wait_for_leader;

	note(sprintf('%3d s left: %s is %s', $end - time(), $leader->name, $fault));
	$faults{$fault}->($leader, 1 + rand(4));
	$count{$fault}++;
	$cluster->wait_all_writable;
	wait_for(1 + rand(4));
}
note(join ', ', map { "$_: $count{$_}" } sort keys %count);
ok($run->finish, "etcd's validators find nothing but what was put in (seed $seed)");
ok(keys %count > 0, 'there was trouble');

done_testing();

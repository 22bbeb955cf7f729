# The case "damage" of bench/production: what the integrity check and a repair cost.

package Repair;

use strict;
use warnings;

use Damage qw(sql await set file_of flip_bit);
use Exporter qw(import);
use IPC::Run;
use List::Util qw(max);
use Measure qw(report read_proc median);
use Systems qw(postmaster add_store_server);
use Test::More;
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(check_cost repair_cost);

# The check works in bursts, so a round must last for several of them.
my $CHECK_SECONDS = 90;

# Meanwhile it uses up the time that it has saved while it was off.
my $WARM_UP_SECONDS = 10;

# Call $load->(seconds), which returns a rate, with the check always due and with it off.
sub check_cost
{
	my ($store, $rounds, $load) = @_;
	my @nodes = @{ $store->{nodes} };
	my @ratios;

	for (1 .. $rounds)
	{
		my $start = time;

		is(sql($nodes[0], 'SELECT count(*) FROM store.check_integrity()'), 0, 'a check passes');
		report('a check without pauses: %.1f s', time - $start);
	}
	for my $round (1 .. $rounds)
	{
		my %rate;

		for my $interval ($round % 2 ? qw(0 1s) : qw(1s 0))
		{
			set($_, 'store.check_interval', $interval) for @nodes;
			$load->($WARM_UP_SECONDS);
			$rate{$interval} = $load->($ENV{SLICE} // $CHECK_SECONDS);
		}
		push @ratios, $rate{'1s'} / $rate{0};
		report('updates/s: %.0f with the check, %.0f without', @rate{qw(1s 0)});
	}
	report('with / without the check: median %.3f', median(@ratios));
	return median(@ratios);
}

# Wait until a member votes and serves under a new ID.  Return the seconds, and the largest private
# memory of one of its processes in MB.
sub await_new_id
{
	my ($node, $old_id, $start) = @_;
	my $session = $node->background_psql('postgres');
	my $query = "SELECT state = 'active' AND node_id > $old_id FROM store.member_state()";
	my $memory = 0;

	while ($session->query($query) ne 't')
	{
		$memory = max($memory,
			map { /^RssAnon: \s+ (\d+)/mx } read_proc('status', postmaster($node)));
		sleep 0.1;
	}
	my $seconds = time - $start;
	$session->quit;
	return ($seconds, $memory / 1024);
}

sub time_adding
{
	my ($cluster, $name, $leader) = @_;
	my $node = add_store_server($name);
	my $id = sql($node, 'SELECT node_id FROM store.status');

	sql($node, q{CREATE ROLE app LOGIN ROLE endpoint; SELECT store.grant_keys('app', 'write', '')});
	my $start = time;
	my $join = IPC::Run::start(
		[ qw(psql -Xq -d), $node->connstr('postgres'), '-c',
			"SELECT store.join('@{[ $cluster->address($leader) ]}')" ],
		'>', \my $output, '2>&1');
	my @result = await_new_id($node, $id, $start);

	ok($join->finish, 'the member is added') or diag($output);
	sql($node, 'SELECT store.leave()');
	$node->stop('immediate');
	$node->clean_node;
	return @result;
}

# The time counts from the detection.
sub time_repair
{
	my ($node) = @_;
	my $id = sql($node, 'SELECT node_id FROM store.status');

	flip_bit(file_of($node, 'store.raft_starts_pkey'), 0);
	sql($node, q{SELECT store.check_integrity('{log}')});
	await($node, 'SELECT damaged FROM store.integrity');
	return await_new_id($node, $id, time);
}

# Return the median ratios of time and memory.
sub repair_cost
{
	my ($cluster, $store, $rounds) = @_;
	my @nodes = @{ $store->{nodes} };
	my ($node, $leader) = @nodes[ 0, -1 ];
	my (@times, @sizes);

	set($node, 'store.auto_repair_limit', -1);
	for my $round (1 .. $rounds)
	{
		sql($_, 'CHECKPOINT') for @nodes;
		my @added = time_adding($cluster, "added$round", $leader);
		sql($_, 'CHECKPOINT') for @nodes;
		my @repaired = time_repair($node);

		report('adding a member: %.1f s, %.0f MB; a repair: %.1f s, %.0f MB', @added, @repaired);
		push @times, $repaired[0] / $added[0];
		push @sizes, $repaired[1] / $added[1];
	}
	report('repair / adding: time %.2f, memory %.2f', median(@times), median(@sizes));
	return (median(@times), median(@sizes));
}

1;

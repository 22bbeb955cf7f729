# The case "damage" of bench/production: what the integrity check and a repair cost.

package Repair;

use strict;
use warnings;

use Damage qw(sql await set file_of flip_bit);
use Exporter qw(import);
use IPC::Run;
use List::Util qw(max min);
use Measure qw(report read_proc median);
use Systems qw(postmaster add_store_server);
use Test::More;
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(check_cost repair_cost);

# As in src/workers/check_worker.c: the share of the time that the background check may use, and
# the part of a step's duration that it is charged at least.
my $TIME_SHARE = 1 / 100;
my $WAIT_SHARE = 1 / 3;

my $CHECK_FOREVER = 'DO $$ BEGIN LOOP PERFORM store.check_integrity(); COMMIT; END LOOP; END $$';

sub cpu_seconds
{
	my ($pid) = @_;
	my ($nanoseconds) = split q{ }, (read_proc('schedstat', $pid))[0];

	return $nanoseconds / 1e9;
}

# Return the rate of a load while all members check without pauses, and the least share of that
# time that a background check would have been charged.
sub while_checking
{
	my ($nodes, $load) = @_;
	my @sessions = map { $_->background_psql('postgres', on_error_stop => 0) } @$nodes;
	my @pids = map { scalar $_->query('SELECT pg_backend_pid()') } @sessions;
	my $start = time;

	$_->query_until(qr/begun/x, "\\echo begun\n$CHECK_FOREVER;\n") for @sessions;
	my $rate = $load->();
	my $share = max($WAIT_SHARE, min(map { cpu_seconds($_) } @pids) / (time - $start));

	for my $i (0 .. $#pids)
	{
		is( sql($nodes->[$i], "SELECT pg_cancel_backend(pid) FROM pg_stat_activity"
				  . " WHERE pid = $pids[$i] AND state = 'active'"),
			't', 'the check ran to the end of the round');
	}
	$_->quit for @sessions;
	return ($rate, $share);
}

# Return the share of a load's rate that the background check costs.  That is less than the noise
# between rounds, so this measures a check without pauses, and scales its cost by the pacing.
sub check_cost
{
	my ($store, $rounds, $load) = @_;
	my $nodes = $store->{nodes};
	my @costs;

	set($_, 'store.check_interval', 0) for @$nodes;
	for (1 .. $rounds)
	{
		my $start = time;

		is(sql($nodes->[0], 'SELECT count(*) FROM store.check_integrity()'), 0, 'a check passes');
		report('a check without pauses: %.1f s', time - $start);
	}
	$load->();    # to warm up
	for my $round (1 .. $rounds)
	{
		my $without = $round % 2 ? $load->() : undef;
		my ($with, $share) = while_checking($nodes, $load);

		$without //= $load->();
		push @costs, (1 - $with / $without) * $TIME_SHARE / $share;
		report('updates/s: %.0f without the check, %.0f without its pauses (charged %.0f%%);'
			  . ' paced, it costs %.1f%%', $without, $with, 100 * $share, 100 * $costs[-1]);
	}
	report('the paced check costs: median %.1f%%', 100 * median(@costs));
	return median(@costs);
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

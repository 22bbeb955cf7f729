# The raft worker does not wait for its disk, and promises nothing that the disk lacks.

use strict;
use warnings;

use HeldDisk qw(hold_disk release_disk lose_power);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1, shim => 1, conf => "autovacuum = off\n");
my $leader = $cluster->wait_for_leader;
my ($slow, $other) = $cluster->others($leader);
my $n_writes = 0;

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub put
{
	my $object = StoreCluster::configmap('w' . ++$n_writes, 1);

	return "SELECT resource_version FROM store.put($object)";
}

sub flush_worker
{
	my ($node) = @_;

	return sql($node,
		q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store flush worker'});
}

# What the leader's fencing takes to be in a member's log for good.
sub vouched_for
{
	my ($node) = @_;
	my $id = $cluster->status($node, 'node_id');

	return sql($leader, "SELECT applied FROM store.raft_starts WHERE node_id = $id");
}

# Return the SQLSTATE of a write during which these members flushed nothing.  Other processes than
# the held ones flush WAL too, such as the background writer.
sub write_without_flush
{
	my ($node, @held) = @_;
	my $flushed = sub { join ' ', map { sql($_, 'SELECT pg_current_wal_flush_lsn()') } @held };

	return StoreCluster::poll('a write without a flush', sub {
		my $before = $flushed->();
		my $state = StoreCluster::sqlstate_at_timeout($node, put());

		return $state if $flushed->() eq $before;
		note("a held member flushed, and the write returned '$state'");
		return;
	});
}

hold_disk($leader);
ok(sql($_, put()), 'a write on ' . $_->name . " does without the leader's disk") for $leader, $slow;
release_disk($leader);

my ($index, $n_read, $vouched);

hold_disk($slow);
StoreCluster::poll('comparisons without a flush', sub {
	my $flushed = sql($slow, 'SELECT pg_current_wal_flush_lsn()');

	$index = sql($slow, put());
	$n_read = sql($slow, "SELECT count(*) FROM store.resources WHERE resource_version = $index");

	# Members compare their states once a second; the second round follows all answers to the first.
	for (1, 2)
	{
		my $written = sql($leader, put());

		StoreCluster::poll('a comparison',
			sub { sql($leader, put()) && vouched_for($other) >= $written });
	}
	$vouched = vouched_for($slow);
	return sql($slow, 'SELECT pg_current_wal_flush_lsn()') eq $flushed;
});
lose_power($cluster, $slow);
is($n_read, 1, 'a follower answers and reads without its own disk');
cmp_ok($vouched, '<', $index, 'it does not vouch for entries that a crash would lose');
$cluster->is_same_everywhere('after a crash it catches up, and is not fenced');
my ($log_end) = slurp_file($slow->logfile) =~ /.* is \s running: .*? log \s up \s to \s (\d+)/sx;
cmp_ok($log_end, '<', $index, 'although it had lost entries that it had applied');

for my $pair ([ $slow, $other ], [ $leader, $slow ])
{
	hold_disk($_) for @$pair;
	for my $node ($leader, $other)
	{
		is(write_without_flush($node, @$pair), 'RS500',
			'one disk does not suffice for a write on ' . $node->name);
	}
	release_disk($_) for @$pair;
	$cluster->wait_all_writable;
}

# A follower applies its own write ahead, unless the previous one was slow.
my $seen = StoreCluster::poll('a follower that applies ahead and gives up', sub {
	sql($other, put());
	my $offset = -s $other->logfile;

	hold_disk($_) for $leader, $slow;
	my ($state) = StoreCluster::sqlstate($other, q{SET store.request_timeout = '1s';} . put());
	my $count = sql($other, "SELECT count(*) FROM store.resources WHERE name = 'w$n_writes'");
	my $is_committed = $cluster->status($other, 'commit_index = last_index') eq 't';
	my $has_given_up = slurp_file($other->logfile, $offset) =~ /was \s not \s committed/x;

	release_disk($_) for $leader, $slow;
	return $has_given_up && !$is_committed && "$state, $count rows";
});
is($seen, 'RS500, 0 rows', 'what a follower has applied ahead is not visible');
$cluster->wait_all_writable;
is(sql($other, "SELECT store.get('ConfigMap', 'w$n_writes', 'default') IS NOT NULL"),
	't', 'and is applied again once it is committed');

# The flush worker ends while it owes a flush.
hold_disk($_) for $slow, $other;
my $pid = flush_worker($slow);
my $last = $cluster->status($slow, 'last_index');
my $write = IPC::Run::start([ 'psql', '-d', $leader->connstr('postgres'), '-c', put() ],
	'>', \my $out);
$slow->poll_query_until('postgres', "SELECT last_index > $last FROM store.status")
  or die 'no entry';
kill 'TERM', $pid;
release_disk($slow);
ok($write->finish, 'a write survives the end of the flush worker');
release_disk($other);
ok(StoreCluster::poll('a new flush worker', sub { (flush_worker($slow) || $pid) != $pid }),
	'which is started again');

# A disk that hangs.  The leader could go on without it, but its sessions could not for long.
$cluster->set_election_timeout('1s');
$_->restart for $cluster->nodes;    # or they keep their promises of a minute
$leader = $cluster->wait_for_leader;
($other) = $cluster->others($leader);
StoreCluster::order($leader, sync_delay_ms => 3_600_000);
sql($other, put());
ok( $other->poll_query_until('postgres',
		"SELECT leader <> '@{[ $leader->name ]}' FROM store.status"),
	'a leader whose disk hangs is replaced');
ok(sql($other, put()), 'and writes go on');
StoreCluster::order($leader, sync_delay_ms => 0);
$_->stop('immediate') for $cluster->nodes;

done_testing();

# A write that is committed while the apply worker's housekeeping waits for a lock is applied
# afterwards, although nothing else wakes the worker.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => "store.max_apply_delay = '10min'\n");
my ($node) = $cluster->nodes;
my $locker = $node->background_psql('postgres');
my $n_writes = 0;

sub put { return 'SELECT op FROM store.put(' . StoreCluster::configmap('w', ++$n_writes) . ');' }

sub worker_waits
{
	return $node->safe_psql('postgres', q{
		SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'store apply worker' AND wait_event_type = 'Lock'});
}

# The worker looks at the history a second after a write, and after that only once a minute.
StoreCluster::poll('housekeeping that waits for the lock', sub {
	$locker->query_safe(put() . put());
	$locker->query_safe('BEGIN; LOCK TABLE store.resources');

	my $missed_at = time() + 3;

	StoreCluster::poll('a look at the history', sub { worker_waits() || time() > $missed_at });
	return 1 if worker_waits();
	$locker->query_safe('ROLLBACK');
	return;
});

my ($sql, $output) = (q{SET store.request_timeout = '30s';} . put(), '');
my $writer = IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr('postgres'), '-c', $sql ],
	'<', \undef, '>&', \$output);

StoreCluster::poll('the commit',
	sub { $cluster->status($node, 'commit_index > applied_index') eq 't' });

# Until all other housekeeping is due, which would otherwise end the worker's sleep.
$node->poll_query_until('postgres', q{
	SELECT count(*) = 1 FROM pg_locks JOIN pg_stat_activity USING (pid)
	WHERE backend_type = 'store apply worker' AND waitstart < now() - interval '2s'})
  or die 'the worker does not wait';
$locker->query_safe('ROLLBACK');
$locker->quit;
$writer->finish;
is($output, "Replaced\n", 'the write is answered when the lock is released');

done_testing();

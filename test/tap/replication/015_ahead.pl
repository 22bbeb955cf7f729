# A leader applies what it writes while the others are still busy with it.  Nobody sees
# that before it is committed, if it never is, nothing is left of it, and nobody waits for
# that.

use strict;
use warnings;

use Cwd ();
use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $GIVEN_UP = qr/entry \d+ was not committed/;
my $RAFT_WORKER = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'};

my $cluster = StoreCluster->new(steady => 1, conf => "store.max_apply_delay = '10min'\n");
my $leader = $cluster->wait_for_leader;
my @others = $cluster->others($leader);

# Run SQL in the background; returns how to wait for its end, and then what it printed.
sub start_psql
{
	my ($sql) = @_;
	my $output = '';
	my $run = IPC::Run::start([ 'psql', '-XAtq', '-d', $leader->connstr('postgres'), '-c', $sql ],
		'<', \undef, '>', \$output);

	return sub { $run->finish; return $output };
}

sub start_put
{
	my ($name) = @_;

	return start_psql("SET store.request_timeout = '180s'; SELECT op FROM store.put("
		  . StoreCluster::configmap($name, 1) . ')');
}

sub wait_for_lock
{
	my ($who) = @_;

	$leader->poll_query_until('postgres', "SELECT EXISTS (SELECT FROM pg_stat_activity
		WHERE wait_event_type = 'Lock' AND $who)") or die "$who: does not wait for a lock";
	return;
}

# Lock a table that the apply worker wants; returns how to end that.
sub lock_resources
{
	my $session = $leader->background_psql('postgres');

	$session->query_safe('BEGIN; LOCK TABLE store.resources');
	return sub { $session->query_safe('ROLLBACK'); $session->quit };
}

# Nothing is applied ahead if the previous commit took AHEAD_MAX_MS (500) or more.
sub kill_others
{
	my ($name) = @_;

	$cluster->wait_all_writable;
	$leader->poll_query_until('postgres', q{SELECT clock_timestamp() < now() + '400 ms'
		FROM store.put(} . StoreCluster::configmap($name, 1) . ')') or die 'no write is fast';

	# A raft worker outlives its postmaster for a moment, and could still acknowledge.  If it
	# alone were killed, another process could wait forever for a lock that it held.
	my %directories = map { Cwd::realpath($_->data_dir) => 1 } @others;

	$cluster->kill9(@others);
	kill 'KILL', map { m{(\d+)} } grep { $directories{ readlink($_) // '' } } glob '/proc/*/cwd';
	return;
}

$cluster->set_election_timeout('1s', @others);
kill_others('a');

# Nobody else has it, and the leader applies it.
my $offset = -s $leader->logfile;
my $first = start_put('first');
my $seen = 0;
StoreCluster::poll('the apply worker to go ahead', sub {
	$seen += $leader->safe_psql('postgres',
		q{SELECT count(*) FROM store.resources WHERE name = 'first'});
	return $seen > 0 || slurp_file($leader->logfile, $offset) =~ $GIVEN_UP });
is($seen, 0, 'what is not committed is not seen');

$cluster->restart_killed($_) for @others;
is($first->(), "Created\n", 'it is applied once it is committed');
kill_others('b');

# DROP EXTENSION waits for the apply worker, which waits for the raft worker, which wants to
# write, and cannot before DROP EXTENSION.
my $unlock = lock_resources();
my $second = start_put('second');
wait_for_lock("backend_type = 'store apply worker'");
my $drop = start_psql("BEGIN; DROP EXTENSION store; ROLLBACK; SELECT 'dropped'");
wait_for_lock("query LIKE '%DROP%'");
$unlock->();
is($drop->(), "dropped\n", 'DROP EXTENSION does not wait for a majority');

$cluster->restart_killed($_) for @others;
is($second->(), "Created\n", 'if it is rolled back, the write is there');
kill_others('c');

# The others have never got the next one, and go on without this leader.  Its apply worker
# learns that late.
$unlock = lock_resources();
my $third = start_put('third');
wait_for_lock("backend_type = 'store apply worker'");
my $worker = $leader->safe_psql('postgres', $RAFT_WORKER);
kill('STOP', $worker) == 1 or die "kill: $!";
$cluster->restart_killed($_) for @others;
StoreCluster::poll('another leader',
	sub { return grep { $cluster->status($_, 'state') eq 'leader' } @others });
my $index = $others[0]->safe_psql('postgres', "SET store.request_timeout = '60s'; SELECT"
	  . ' resource_version FROM store.put(' . StoreCluster::configmap('other', 1) . ')');
kill('CONT', $worker) == 1 or die "kill: $!";
$leader->poll_query_until('postgres', "SELECT commit_index >= $index FROM store.status")
  or die 'no entries arrive';
$offset = -s $leader->logfile;
$unlock->();
StoreCluster::poll('the apply worker to start anew',
	sub { return slurp_file($leader->logfile, $offset) =~ $GIVEN_UP });
is($third->(), "Created\n", 'a write that waits for its answer is proposed again');

$cluster->wait_all_writable;
$cluster->is_same_everywhere('all members have the same');
is($leader->safe_psql('postgres', q{SELECT string_agg(name, ' ' ORDER BY resource_version)
		FROM store.events}), 'a first b second c other third', 'each write is there once');
is($leader->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'), 't',
	'and so is what is made of them');

done_testing();

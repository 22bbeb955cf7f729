# A write that gets lost on its way to the leader is sent again, and done once; also
# if it is the raft worker that is lost, just when it has learnt who leads.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1, conf => "store.max_apply_delay = '1h'\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);
my @writes;

# Bytes that some connection to this server has received and it has not read.
sub unread
{
	my ($node) = @_;
	my $port = sprintf('%04X', $node->port);
	my $most = 0;

	for (split /\n/, slurp_file('/proc/net/tcp'))
	{
		my (undef, $local, undef, undef, $queues) = split ' ';

		next if $local !~ /:$port$/;
		my $n = hex((split /:/, $queues)[1]);
		$most = $n if $n > $most;
	}
	return $most;
}

# Begin a write that may take long.
sub begin_write
{
	my ($node, $write) = @_;
	my $output = '';
	my $sql = "SET store.request_timeout = '120s'; SELECT op FROM store.$write";

	push @writes, {
		output => \$output,
		run => IPC::Run::start([ 'psql', '-XAtq', '-d', $node->connstr('postgres'), '-c', $sql ],
			'<', \undef, '>&', \$output)
	};
	return;
}

# The session that receives what the follower sends is stopped, and is gone when the write
# has arrived and is not read yet.  The follower sends it again after its election timeout.
StoreCluster::through_sessions($leader, 1);
my $receiver = StoreCluster::link_from($leader, $follower);
my $term = $cluster->term;

$cluster->set_election_timeout('3s', $follower);
kill('STOP', $receiver) == 1 or die "kill: $!";
begin_write($follower, q{put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
	'metadata', '{"name": "lost", "namespace": "default"}'::jsonb,
	'data', jsonb_build_object('value', repeat('x', 200000))))});
$follower->poll_query_until('postgres', 'SELECT max(queued_bytes) > 200000 FROM store.stat_peers');
StoreCluster::poll('the write to arrive', sub { return unread($leader) > 30_000 });
kill('TERM', $receiver);
kill('CONT', $receiver);
$writes[0]{run}->finish;
is(${ (shift @writes)->{output} }, "Created\n", 'the write is done');
is($cluster->term, $term, 'by the same leader');
is($leader->safe_psql('postgres',
		q{SELECT string_agg(type, ' ') FROM store.events WHERE name = 'lost'}),
	'ADDED', 'once');
$cluster->set_election_timeout('1min', $follower);

# A follower learns of a new term when it has a write to forward, and ends before the
# term is on its disk, because somebody has locked the table.
my ($successor) = grep { $_ != $follower } $cluster->others($leader);
my $WORKER = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'};
my $LEDGER = '{"apiVersion": "v1", "kind": "Ledger", "metadata": {"name": "one"}, "entries": []}';
my $LENGTH = q{SELECT jsonb_array_length(object->'entries') FROM store.resources
	WHERE kind = 'Ledger'};
my $APPEND = q{patch('Ledger', 'one', '[{"op": "add", "path": "/entries/-", "value": 1}]',
	type => 'json', api_version => 'v1')};

# Write through the follower, and wait until the leader has applied that.
sub write_behind
{
	my ($name) = @_;

	begin_write($follower, 'put(' . StoreCluster::configmap($name, 1) . ')');
	return $successor->poll_query_until('postgres',
		"SELECT count(*) = 1 FROM store.resources WHERE name = '$name'");
}

$leader->safe_psql('postgres', "SELECT op FROM store.put('$LEDGER')");
$follower->poll_query_until('postgres', $LENGTH, '0');
StoreCluster::through_sessions($follower, 1);
StoreCluster::link_from($follower, $leader);
my $worker = $follower->safe_psql('postgres', $WORKER);
my $locker = $follower->background_psql('postgres');
my $holder = $follower->background_psql('postgres');

# What the new leader says waits before the write, in the same queue.
kill('STOP', $worker) == 1 or die "kill: $!";
$leader->safe_psql('postgres', "SELECT store.transfer_leadership('" . $successor->name . "')");
my $since = $successor->safe_psql('postgres', 'SELECT clock_timestamp()');
$follower->poll_query_until('postgres', "SELECT query_start > '$since' FROM pg_stat_activity
	WHERE application_name = 'store connection from " . $successor->name . "'");
# The apply worker will see the new term, but not yet the patch: it does not take all
# this at once, and then finds the row locked.
$successor->safe_psql('postgres',
	'SELECT op FROM store.put(' . StoreCluster::configmap("large-$_", 'x' x 1_300_000) . ')')
  for 1 .. 3;
$holder->query_safe(q{BEGIN; SET LOCAL allow_system_table_mods = on;
	SELECT FROM store.resources WHERE kind = 'Ledger' FOR UPDATE});
$locker->query_safe('BEGIN; LOCK TABLE store.raft_state IN EXCLUSIVE MODE');
begin_write($follower, $APPEND);
$follower->poll_query_until('postgres', 'SELECT waiting_requests = 1 FROM store.stat_raft');
kill('CONT', $worker);
$follower->poll_query_until('postgres', "SELECT count(*) = 1 FROM pg_locks
	WHERE NOT granted AND pid = $worker AND relation = 'store.raft_state'::regclass");
$follower->safe_psql('postgres', "SELECT pg_terminate_backend($worker, 60000)");
is($successor->safe_psql('postgres', $LENGTH), '0',
	'nothing is forwarded in a term that is not on disk');
$locker->query_safe('COMMIT');

# What the next worker asks for again is there before what comes after that.
$follower->poll_query_until('postgres',
	q{SELECT count(*) = 1 FROM store.resources WHERE name = 'large-1'});
write_behind($_) for qw(later latest);
$holder->query_safe('COMMIT');
$_->{run}->finish for @writes;
is(join('', map { ${ $_->{output} } } @writes), "Patched\nCreated\nCreated\n",
	'the writes are done');
$cluster->wait_all_writable;
is($_->safe_psql('postgres', $LENGTH), '1', 'the patch once, on ' . $_->name) for $cluster->nodes;

# The raft worker ends when the patch is in the log, but not applied on its node.  Only the
# leader that appended it would recognize a repetition, so another one takes over.
@writes = ();
$holder->query_safe(q{BEGIN; SET LOCAL allow_system_table_mods = on;
	SELECT FROM store.resources WHERE kind = 'Ledger' FOR UPDATE});
begin_write($follower, $APPEND);
$successor->poll_query_until('postgres', $LENGTH, '2');
$successor->safe_psql('postgres', "SELECT store.transfer_leadership('" . $leader->name . "')");
$worker = $follower->safe_psql('postgres', $WORKER);
$follower->safe_psql('postgres', "SELECT pg_terminate_backend($worker, 60000)");
write_behind($_) for qw(after last);
$holder->query_safe('COMMIT');
$_->{run}->finish for @writes;
is(${ $writes[0]{output} }, "Patched\n", 'a write in the log outlasts its raft worker');
is($successor->safe_psql('postgres', $LENGTH), '2', 'and is not proposed again');

# The leader has taken the patch, but the follower cannot apply it, and so sends it again.
# The padding tells it from other messages.  A later write follows it on the connection.
my $SENT = q{(SELECT sent_bytes FROM store.stat_peers WHERE name = '} . $leader->name . q{')};

@writes = ();
$cluster->set_election_timeout('3s', $follower);
$term = $cluster->term;
$holder->query_safe(q{BEGIN; SET LOCAL allow_system_table_mods = on;
	SELECT FROM store.resources WHERE kind = 'Ledger' FOR UPDATE});
my $sent = $follower->safe_psql('postgres', "SELECT $SENT");
begin_write($follower, q{patch('Ledger', 'one', '[{"op": "add", "path": "/entries/-", "value": 1}]'
	|| jsonb_build_object('op', 'add', 'path', '/padding', 'value', repeat('x', 200000)),
	type => 'json', api_version => 'v1')});
ok($follower->poll_query_until('postgres', "SELECT $SENT > $sent + 2 * 200000"),
	'a write without an answer is sent again');
ok(write_behind('repeated'), 'a later write is applied');
is($successor->safe_psql('postgres', $LENGTH), '3', 'the leader ignores the repetition');
$holder->query_safe('COMMIT');
$_->{run}->finish for @writes;
is(${ $writes[0]{output} }, "Patched\n", 'and the write is answered');
is($cluster->term, $term, 'in the same term');

$_->quit for $locker, $holder;
done_testing();

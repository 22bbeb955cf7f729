# A worker that does not get on is noticed, however few entries it is behind, and what
# is in its way is named and, after a while, sent away.  Members' sessions do not hold
# up a smart shutdown.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(
	conf => "store.max_apply_delay = '1h'\nmax_prepared_transactions = 2\n");
my ($leader, $follower, $other);

# The leader may have changed since; returns the node that has this role now.
sub cast
{
	my ($role) = @_;

	$cluster->wait_all_writable;
	$leader = $cluster->wait_for_leader;
	($follower, $other) = $cluster->others($leader);
	return $role eq 'leader' ? $leader : $follower;
}

sub put
{
	my ($node, $name) = @_;

	return $node->safe_psql('postgres',
		'SELECT op FROM store.put(' . StoreCluster::configmap($name, 1) . ')');
}

sub worker_pid
{
	my ($node, $kind) = @_;

	return $node->safe_psql('postgres',
		"SELECT pid FROM pg_stat_activity WHERE backend_type = 'store $kind worker'");
}

# ---------------------------------------------------------------------------
# Locks
# ---------------------------------------------------------------------------

for my $case (
	[ 'follower', 'raft_log_0', 'ACCESS EXCLUSIVE', 'raft' ],
	[ 'follower', 'raft_log_0', 'SHARE', 'raft' ],
	[ 'leader', 'raft_log_0', 'EXCLUSIVE', 'raft' ],
	[ 'follower', 'raft_applied_0', 'SHARE', 'apply' ],
	[ 'follower', 'resources', 'SHARE', 'apply' ])
{
	my ($role, $table, $mode, $worker) = @$case;
	my $node = cast($role);
	my $what = "$role: $mode on $table";
	my $session = $node->background_psql('postgres', on_error_stop => 0);
	my $pid = $session->query_safe("BEGIN; LOCK TABLE store.$table IN $mode MODE;
		SELECT pg_backend_pid()");

	put($other, 'meanwhile');
	StoreCluster::has_problem($node, 'worker_blocked', "$what: is named, with who holds it",
		message => qr/\b$worker\b.*"$table".* $pid\b/);
	like($cluster->status($node, 'problem'), qr/process $pid\b/, "$what: in store.status, too");
	$node->append_conf('postgresql.conf', "store.max_apply_delay = '200ms'\n");
	$node->reload;
	StoreCluster::becomes_healthy($node, "$what: is not for ever");
	is( $node->safe_psql('postgres', "SELECT last_blocker_pid = $pid FROM store.stat_apply"),
		't', "$what: who held it can be seen afterwards");
	$session->{run}->kill_kill;
	$node->append_conf('postgresql.conf', "store.max_apply_delay = '1h'\n");
	$node->reload;
}

cast('follower');
$follower->safe_psql('postgres',
	q{BEGIN; LOCK TABLE store.resources IN SHARE MODE; PREPARE TRANSACTION 'forgotten'});
put($other, 'meanwhile');
StoreCluster::has_problem($follower, 'worker_blocked', 'a prepared transaction is named',
	message => qr/prepared/);
$follower->safe_psql('postgres', q{ROLLBACK PREPARED 'forgotten'});
StoreCluster::becomes_healthy($follower, 'and has to be ended by hand');

# ---------------------------------------------------------------------------
# Processes that do not run
# ---------------------------------------------------------------------------

for my $case (
	[ 'follower', 'raft', 'raft_stalled' ],
	[ 'leader', 'raft', 'raft_stalled' ],
	[ 'follower', 'apply', 'apply_stalled' ])
{
	my ($role, $worker, $code) = @$case;
	my $node = cast($role);
	my $pid = worker_pid($node, $worker);

	kill 'STOP', $pid;
	put($other, 'meanwhile');
	StoreCluster::has_problem($node, $code, "$role without its $worker worker",
		health => 'CRITICAL');
	kill 'CONT', $pid;
	StoreCluster::becomes_healthy($node, 'and with it again');
}

# One that sleeps until it is asked, because there are no others, is asked by those who look.
my $alone = StoreCluster->server('alone');

$alone->safe_psql('postgres', 'CREATE EXTENSION store; SELECT store.barrier()');
StoreCluster::becomes_healthy($alone, 'a cluster of one is well');
kill 'STOP', worker_pid($alone, 'raft');
StoreCluster::has_problem($alone, 'raft_stalled',
	'and says so without its raft worker, though nothing is written', health => 'CRITICAL');

# Drivers pass by such a node, if the role wants that.
$alone->safe_psql('postgres', 'CREATE ROLE app LOGIN; CREATE ROLE other LOGIN;
	ALTER ROLE app SET store.read_only_if_down = on');
$other->safe_psql('postgres', 'CREATE ROLE app LOGIN');
my $hosts = join(' ', 'host=' . join(',', map { $_->host } $alone, $other),
	'port=' . join(',', map { $_->port } $alone, $other), 'dbname=postgres');
my $shown = 'SHOW default_transaction_read_only';
my $writable = "$hosts user=app target_session_attrs=read-write";
my ($writing) = run_command([ 'psql', '-XAtq', '-d', $writable, '-c', 'SHOW port' ]);

is($writing, $other->port, 'who wants to write gets another node');
is($alone->safe_psql('postgres', $shown, connstr => "$hosts user=other"),
	'off', 'a role that did not opt in gets this one as ever');
is($alone->safe_psql('postgres', $shown), 'off', 'and so does a superuser');
my $passed_by = $alone->background_psql('postgres',
	on_error_stop => 0, extra_params => [ '-U', 'app' ]);
is($passed_by->query_safe($shown), 'on', 'who comes all the same can read');
kill 'CONT', worker_pid($alone, 'raft');
StoreCluster::becomes_healthy($alone, 'and with it again');
$passed_by->{stdin} .= "SELECT 1;\n\\q\n";
eval { $passed_by->{run}->finish };
like($passed_by->{stderr}, qr/the store is available again on this node/,
	'then the session ends, so that no pool keeps it');
$alone->stop;

# ---------------------------------------------------------------------------
# A smart shutdown
# ---------------------------------------------------------------------------

cast('follower');
my $session = $follower->background_psql('postgres');
$session->query_safe('SELECT 1');
my $stop = IPC::Run::start([ 'pg_ctl', '-D', $follower->data_dir, '-m', 'smart', 'stop' ],
	'>', \my $out, '2>', \my $err);
StoreCluster::poll('the shutdown to begin', sub { $follower->psql('postgres', '') != 0 });
is( $session->query_safe(
		'SELECT op FROM store.put(' . StoreCluster::configmap('last', 1) . ')'),
	'Created', 'who is there is served until he goes');
$session->quit;
ok($stop->finish, 'a smart shutdown ends when the last client has gone') or diag($err);
$follower->{_pid} = undef;
$follower->start;
$cluster->wait_all_writable;

$_->stop('smart') for $cluster->nodes;
is(scalar($cluster->running), 0, 'and so do those of all members');
$_->start for $cluster->nodes;
$cluster->is_same_everywhere('all have the same afterwards');

done_testing();

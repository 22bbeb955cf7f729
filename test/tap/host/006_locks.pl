# A user's LOCK TABLE delays apply on that node, for a bounded time, and
# nothing else: no write hangs.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1,
	conf => "fsync = off\nstore.max_apply_delay = '10min'\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);

sub put
{
	my ($name, $value) = @_;

	return 'SELECT op FROM store.put(' . StoreCluster::configmap($name, $value) . ');';
}

# The delay is short only while the test waits for the holder of a lock to be canceled.
sub set_apply_delay
{
	my ($node, $delay) = @_;

	$node->append_conf('postgresql.conf', "store.max_apply_delay = '$delay'\n");
	$node->reload;
	$node->poll_query_until('postgres', 'SHOW store.max_apply_delay', $delay) or die 'no reload';
	return;
}

for my $where ([ $leader, 'leader' ], [ $follower, 'follower' ])
{
	my ($node, $what) = @$where;

	# Whoever holds the lock cannot wait for what waits for it.
	for my $table (qw(store.resources store.events))
	{
		my ($state, $error) = StoreCluster::sqlstate($node,
			"BEGIN; LOCK TABLE $table;\n"
			  . put("own-$what", 1));
		is($state, '55006', "$what: a session that locks $table cannot write");
		like($error, qr/HINT|lock/, "$what: the error says why");
	}
	is( $node->safe_psql('postgres',
			"SELECT count(*) FROM store.resources WHERE name = 'own-$what'"),
		'0', "$what: and nothing was written");

	# Others write meanwhile, on this node and on another one.
	my $locker = $node->background_psql('postgres', on_error_stop => 0);
	$locker->query_safe('BEGIN');
	$locker->query_safe('LOCK TABLE store.resources');

	my ($state, $error) = StoreCluster::sqlstate($other, put("there-$what", 1));
	is($state, '', "$what locked: a write on another node succeeds");
	is($locker->query_safe('SELECT 1'), '1', "$what locked: while the lock is held");

	set_apply_delay($node, '2s');
	($state, $error) = StoreCluster::sqlstate($node, put("here-$what", 1));
	is($state, '', "$what locked: a write on this node succeeds");

	# Whether the holder was waiting in SQL or idle, it is not left hanging.
	$locker->{stdin} .= "ROLLBACK;\n\\q\n";
	eval { $locker->{run}->finish };
	like($locker->{stderr}, qr/DETAIL:  The session held a lock/, "$what: the holder is told why");

	# A short timeout ends in a clear error: the write is in the log by then.
	set_apply_delay($node, '10min');
	$locker = $node->background_psql('postgres', on_error_stop => 0);
	$locker->query_safe('BEGIN');
	$locker->query_safe('LOCK TABLE store.resources');
	($state, $error) =
	  StoreCluster::sqlstate($node,
		"SET store.request_timeout = '200ms';\n" . put("short-$what", 1));
	like($state, qr/^(?:RS500|RS503)$/, "$what locked: a short timeout ends in a clear error");
	$locker->{stdin} .= "ROLLBACK;\n\\q\n";
	eval { $locker->{run}->finish };

	$cluster->wait_all_writable;

	# A lock on one row is in the way of a change of that row.  Only superusers who insist can
	# take it.
	$node->safe_psql('postgres', put("row-$what", 1));
	$locker = $node->background_psql('postgres', on_error_stop => 0);
	$locker->query_safe('BEGIN');
	$locker->query_safe("SET LOCAL allow_system_table_mods = on;
		SELECT FROM store.resources WHERE name = 'row-$what' FOR UPDATE");
	set_apply_delay($node, '2s');
	($state, $error) = StoreCluster::sqlstate($node, put("row-$what", 2));
	is($state, '', "$what: a write of a row that somebody has locked succeeds");
	$locker->{stdin} .= "ROLLBACK;\n\\q\n";
	eval { $locker->{run}->finish };

	($state, $error) = StoreCluster::sqlstate($node,
		"BEGIN; SET LOCAL allow_system_table_mods = on;\n"
		  . "SELECT FROM store.resources WHERE name = 'row-$what' FOR UPDATE;\n"
		  . put("row-$what", 3));
	isnt($state, '', "$what: a session that locks a row cannot write it");
	unlike($error, qr/store\.request_timeout/, "$what: and does not wait for a timeout");
	set_apply_delay($node, '10min');
	$cluster->wait_all_writable;
}

# An idle reader is in nobody's way until a stronger lock is wanted behind him, which
# then stands before every write.  He is ended, and not the one who only waits.
for my $statement ('LOCK TABLE store.resources', 'DROP INDEX store.by_reason')
{
	my $waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
	  . " AND query LIKE '%$statement%' AND pid <> pg_backend_pid()";
	my $reader = $follower->background_psql('postgres', on_error_stop => 0);
	my ($out, $err) = ('', '');

	$follower->safe_psql('postgres',
		"CREATE INDEX IF NOT EXISTS by_reason ON store.resources ((object->>'reason'))");
	$reader->query_safe('BEGIN');
	$reader->query_safe('SELECT count(*) FROM store.resources');
	my $waiter = IPC::Run::start(
		[ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $follower->connstr('postgres') ],
		'<', \"BEGIN; $statement; COMMIT; SELECT 'through';\n", '>', \$out, '2>', \$err);
	StoreCluster::poll('a statement behind the reader',
		sub { $waiter->pump_nb; $follower->safe_psql('postgres', $waiting) });
	set_apply_delay($follower, '2s');
	$follower->safe_psql('postgres', put('behind', $statement));
	$waiter->finish;
	is("$out$err", "through\n", "who waits behind a reader is let through: $statement");
	$reader->{stdin} .= "SELECT 1;\n\\q\n";
	eval { $reader->{run}->finish };
	like($reader->{stderr}, qr/DETAIL:  The session held a lock.*HINT/s, 'the reader is told why');
	set_apply_delay($follower, '10min');
}

# A worker waits for one table, and DROP EXTENSION for that worker: it must have locked none
# that the worker wants next.
for my $table (qw(resources states))
{
	my $waits = 'SELECT EXISTS (SELECT FROM pg_stat_activity'
	  . " WHERE wait_event_type = 'Lock' AND %s)";
	my $holder = $follower->background_psql('postgres', on_error_stop => 0);
	my $drop = "BEGIN; DROP EXTENSION store; ROLLBACK; SELECT 'dropped';\n";
	my ($out, $err) = ('', '');

	$holder->query_safe("BEGIN; LOCK TABLE store.$table");
	$other->safe_psql('postgres', put('dropped', $table));
	$follower->poll_query_until('postgres',
		sprintf($waits, "backend_type = 'store apply worker'")) or die "no worker waits for $table";
	my $dropper = IPC::Run::start(
		[ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-d', $follower->connstr('postgres') ],
		'<', \$drop, '>', \$out, '2>', \$err);
	StoreCluster::poll('DROP EXTENSION to wait', sub {
		$dropper->pump_nb;
		$follower->safe_psql('postgres', sprintf($waits, "query LIKE '%DROP EXT%'")) eq 't' });
	is($follower->safe_psql('postgres',
		sprintf($waits, "query LIKE '%DROP EXT%' AND wait_event = 'object'")),
		't', "DROP EXTENSION waits for the worker before it locks a table: $table");
	$holder->query_safe('ROLLBACK');
	$holder->quit;
	$dropper->finish;
	is($out, "dropped\n", "DROP EXTENSION is through when a worker has got $table") or diag($err);
	$cluster->wait_all_writable;
}

# DROP EXTENSION has locked the Raft tables and waits for a view, while other members call.
{
	my $holder = $follower->background_psql('postgres', on_error_stop => 0);
	my $dropper = $follower->background_psql('postgres', on_error_stop => 0);
	my $caller = $follower->background_psql('postgres', on_error_stop => 0);
	my $cluster_id = $cluster->status($follower, 'cluster_id');
	my $start_waiting = sub {
		my ($session, $statement) = @_;
		my $pid = $session->query('SELECT pg_backend_pid()');
		my $awaited;

		$session->query_until(qr/started/, "\\echo started\n$statement;\n");
		StoreCluster::poll('a lock to be awaited', sub {
			$awaited = $follower->safe_psql('postgres',
				"SELECT locktype FROM pg_locks WHERE pid = $pid AND NOT granted") });
		return $awaited;
	};

	$holder->query_safe("BEGIN; SET deadlock_timeout = '3s'; TABLE store.member_config");
	$dropper->query_safe("BEGIN; SET deadlock_timeout = '3s'");
	$start_waiting->($dropper, 'DROP EXTENSION store');
	is( $start_waiting->($caller, "SELECT store_internal.raft_meet('$cluster_id', '', '', '', 0)"),
		'object', 'a comparison of logs locks the extension before any table');
	is($holder->query("TABLE store.raft_state;\n\\echo :SQLSTATE"),
		'40P01', 'the reader loses a deadlock with DROP EXTENSION');
	is($dropper->query('SELECT 1; ROLLBACK'), '1', 'which then succeeds');
	$_->quit for $holder, $dropper, $caller;
	$cluster->wait_all_writable;
}

$cluster->is_same_everywhere('all have the same objects');
is( $other->safe_psql('postgres', q{
		SELECT count(*) FROM store.resources
		WHERE name IN ('here-leader', 'there-leader', 'here-follower', 'there-follower')}),
	'4', 'every write that succeeded is there');

# A session whose first read gave up waiting for a lock reads well afterwards.
my $locker = $follower->background_psql('postgres', on_error_stop => 0);
my $reader = $follower->background_psql('postgres', on_error_stop => 0);
my $get = "SELECT store.get('ConfigMap', 'there-leader', 'default')->>'kind';";

$reader->query("SET store.read_consistency = 'local'; SET lock_timeout = '100ms';");
$locker->query_safe('BEGIN; LOCK TABLE store.resources;');
is($reader->query($get), '', 'a read that has no patience fails at a lock');
$locker->quit;
$reader->query('RESET lock_timeout;');
is($reader->query($get), 'ConfigMap', 'and the next one of its session does not');
$reader->quit;

done_testing();

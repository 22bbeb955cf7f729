# store.max_bloat stops the session that retains too much, and no other.

use strict;
use warnings;

use EtcdSql;
use Guards qw(server sql await disconnect configure);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $HEALTH = 'SELECT message FROM store.health()';
my $REPORT = 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1';

my $node = server('node', "store.max_bloat = 1MB\nstore.max_apply_delay = 1h",
	allows_streaming => 1);

# Replace a key, which leaves a dead row of the previous size.
sub write_key
{
	my ($kilobytes) = @_;

	return sql($node, qq{SELECT etcd('KV/Put', ARRAY[pb(1, 'k') || pb(2, (SELECT
		string_agg(md5(random()::text), '') FROM generate_series(0, $kilobytes * 32)))])});
}

# The apply worker checks the sessions while there are writes.
sub write_until
{
	my ($what, $condition) = @_;

	return StoreCluster::poll($what, sub { write_key(0); $condition->() });
}

# Start a statement, and return its session and process ID once it waits for the event.
sub start
{
	my ($database, $sql, $event) = @_;
	my $session = $node->background_psql($database, on_error_stop => 0);
	my $pid = $session->query_safe('SELECT pg_backend_pid()');

	$session->set_query_timer_restart;
	$session->query_until(qr/started/x, "\\echo started\n$sql;\n");
	await($node, $sql, qq{SELECT wait_event = '$event' AND backend_xmin IS NOT NULL
		FROM pg_stat_activity WHERE pid = $pid});
	return { session => $session, pid => $pid };
}

sub was_stopped
{
	my ($holder) = @_;

	return scalar slurp_file($node->logfile) =~ /of\ process\ $holder->{pid}\n/x;
}

$node->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($node, 'base', has_streaming => 1);
$standby->append_conf('postgresql.conf', 'hot_standby_feedback = on');
$standby->start;
sql($standby, $REPORT);
await($node, 'the feedback', 'SELECT backend_xmin IS NOT NULL FROM pg_stat_replication');
my $sender = { pid => sql($node, 'SELECT pid FROM pg_stat_replication') };

sql($node, q{CREATE EXTENSION store;
	CREATE TABLE slow AS SELECT generate_series(1, 100) AS i, repeat('x', 1000) AS filler;
	INSERT INTO slow SELECT slow.* FROM slow, generate_series(1, 100)});
EtcdSql::install($node);

my $elsewhere = start('template1', $REPORT, 'ClientRead');
my $vacuum = start('postgres',
	'SET vacuum_cost_delay = 100; SET vacuum_cost_limit = 1; VACUUM slow', 'VacuumDelay');
my $old = start('postgres', $REPORT, 'ClientRead');

write_until('a warning',
	sub { write_key(50); sql($node, 'SELECT code FROM store.problems') =~ /vacuum_blocked/x });
write_key(100) for 1 .. 12;
write_key(0);

# An election can restart the apply worker.  Each check changes the age in the message.
sub next_check
{
	my $message = sql($node, $HEALTH);

	return write_until('the next check',
		sub { was_stopped($old) || sql($node, $HEALTH) ne $message });
}
next_check() for 1 .. 2;
sql($node, q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
	WHERE backend_type = 'store apply worker'});
write_key(0);
next_check();
like(sql($node, $HEALTH), qr/retains \s [12]\d{3} \s kB/x,
	'a holder keeps its charge when the apply worker restarts');

# This query is charged only with the small writes that follow.
sql($node, 'SELECT pg_advisory_lock(1)');
my $recent = start('postgres', 'SELECT pg_advisory_lock(1)', 'advisory');

next_check() for 1 .. 3;
ok(!was_stopped($old), 'a transaction over the limit continues for store.max_apply_delay');

configure($node, 'store.max_apply_delay', '10ms');
write_until('the termination',
	sub { sql($node, "SELECT count(*) FROM pg_stat_activity WHERE pid = $old->{pid}") == 0 });
ok(!was_stopped($recent), 'a query under the limit is not canceled');
ok(!was_stopped($elsewhere), 'a transaction in another database is not stopped');
ok(!was_stopped($vacuum), 'VACUUM is not canceled');
ok(!was_stopped($sender), 'a standby is not disconnected');

sql($node, "SELECT pg_advisory_unlock(1), pg_cancel_backend($vacuum->{pid})");
like($recent->{session}->query_safe('SELECT 1'), qr/1/x, 'the query under the limit finishes');

$old->{session}{run}->kill_kill;
$_->{session}->quit for $recent, $elsewhere, $vacuum;
disconnect($node, $standby);
done_testing();

# Whatever holds back cleanup is named by store.health(), and store.max_bloat stops sessions.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, allows_streaming => 1, conf => <<'CONF');
max_prepared_transactions = 1
wal_keep_size = 1GB
store.max_bloat = 16kB
store.max_apply_delay = 1h
store.log_segment_size = 64kB
CONF
my ($node) = $cluster->nodes;

# Both values are incompressible and 16,000 bytes long, so they are stored out of line.
my $NOISE = q{(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 500))};
my $PUT_KEY = qq{store_internal.etcd_call('KV/Put', '\\x0a016112807d' || ${NOISE}::bytea)};
my $PUT_RESOURCE = qq{store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
	'metadata', '{"name": "a"}'::jsonb, 'data', jsonb_build_object('a', $NOISE)))};

sub sql
{
	my ($sql) = @_;

	return $node->safe_psql('postgres', $sql);
}

sub configure
{
	my ($server, $line) = @_;

	$server->append_conf('postgresql.conf', $line);
	$server->reload;
	return;
}

sub write_until
{
	my ($name, $condition, $write) = @_;
	my $sql = 'DO $$BEGIN PERFORM ' . ($write // $PUT_KEY) . "; END\$\$; SELECT $condition";

	return ok(StoreCluster::poll($name, sub { sql($sql) eq 't' }), $name);
}

sub is_named
{
	my ($name, $holder, $write) = @_;

	return write_until("health names $name", qq{EXISTS (SELECT FROM store.problems
		WHERE code = 'vacuum_blocked' AND message SIMILAR TO \$\$$holder %\$\$)}, $write);
}

sub begin
{
	my ($server, $database, $query) = @_;
	my $session = $server->background_psql($database, on_error_stop => 0);
	my $pid = $session->query_safe('SELECT pg_backend_pid()');

	$session->set_query_timer_restart;
	$session->query_safe("BEGIN ISOLATION LEVEL REPEATABLE READ; $query");
	return ($session, $pid);
}

sql(<<'SQL');
CREATE DATABASE other;
CREATE TABLE large AS SELECT generate_series(1, 200000);
CREATE ROLE analyst BYPASSRLS;
GRANT pg_read_all_data TO analyst;
SQL
$node->backup('base');

# A snapshot in another database retains nothing here, so it must outlive the whole test.
my ($elsewhere) = begin($node, 'other', 'SELECT 1');

# This pg_dump stalls, because its output is not read.
my $dump = IPC::Run::start([ 'pg_dump', $node->connstr('postgres') . ' application_name=nightly' ],
	'>', \my $dumped);
$node->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_stat_progress_copy
	WHERE relid = 'large'::regclass}) or die "pg_dump does not start\n";
is_named('pg_dump', 'the transaction of process % \(role "postgres", application "nightly"\)');
write_until('the log is compacted during pg_dump',
	'first_index > ' . $cluster->status($node, 'last_index') . ' FROM store.status');
ok($dump->finish, 'pg_dump finishes');
StoreCluster::becomes_healthy($node, 'the warning ends without another write');

my ($report, $pid) = begin($node, 'postgres', 'SET ROLE analyst;' . join q{ },
	map { "SELECT count(*) FROM store.$_;" }
	  qw(objects events key_events raft_log_0 raft_applied_0));
is_named('a report whose locks do not stop writes', "% process $pid %", $PUT_RESOURCE);

configure($node, "store.max_bloat = -1\nstore.max_apply_delay = 10ms");
StoreCluster::becomes_healthy($node, '-1 lifts the limit');
is($report->query_safe('SELECT 1'), 1, 'the report continues');

my $locker = $node->background_psql('postgres');
$locker->query_safe('SELECT pg_advisory_lock(1)');
$report->query_until(qr/started/x, "\\echo started\nSELECT pg_advisory_lock(1);\n");
$node->poll_query_until('postgres',
	"SELECT wait_event = 'advisory' FROM pg_stat_activity WHERE pid = $pid")
  or die "the query does not start\n";
configure($node, 'store.max_bloat = 1kB');
$report->quit;
$locker->quit;
like($report->{stderr}, qr/ERROR: .* \n DETAIL: .* store[.]max_bloat/x,
	'a query over the limit is canceled, with the reason');

# From here on, the limit is above what the test's own transactions can retain.
configure($node, 'store.max_bloat = 64kB');
(my $writer, $pid) = begin($node, 'other', 'SELECT txid_current()');
write_until('an idle transaction that has written in another database is terminated',
	"count(*) = 0 FROM pg_stat_activity WHERE pid = $pid");
$writer->{run}->kill_kill;

sql(q{BEGIN; SELECT txid_current(); PREPARE TRANSACTION 'forgotten'});
is_named('a prepared transaction', q{prepared transaction 'forgotten'});
sql(q{COMMIT PREPARED 'forgotten'});

my $standby = PostgreSQL::Test::Cluster->new('replica');
$standby->init_from_backup($node, 'base', has_streaming => 1);
$standby->append_conf('postgresql.conf',
	"hot_standby_feedback = on\nmax_standby_streaming_delay = -1");
$standby->start;
my ($remote) = begin($standby, 'postgres', 'SELECT 1');
is_named('a standby', 'standby "replica" %');

sql(q{SELECT pg_create_physical_replication_slot('stale')});
configure($standby, 'primary_slot_name = stale');
$remote->quit;
$node->poll_query_until('postgres', 'SELECT xmin IS NOT NULL FROM pg_replication_slots')
  or die "the slot is not used\n";
$standby->stop;
is_named('a replication slot', 'replication slot "stale"');
sql(q{SELECT pg_drop_replication_slot('stale')});
StoreCluster::becomes_healthy($node, 'dropping the slot ends the warning');

is($elsewhere->query_safe('SELECT 1'), 1, 'a reader in another database is left alone');
$elsewhere->quit;
done_testing();

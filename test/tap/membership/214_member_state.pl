# store.member_state() and store.problems, as a monitoring role sees them in real conditions.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(steady => 1, conf => "wal_level = replica\nmax_wal_senders = 4\n");
my ($one, $two, $three) = $cluster->nodes;

sub sql
{
	my ($node, $sql) = @_;

	return $node->safe_psql('postgres', $sql);
}

# Wait for "STATE HEALTH", and for these problems among others, each as "CODE MEMBERS OBJECTS".
sub becomes
{
	my ($node, $state, @wanted) = @_;
	my $name = $node->name . ': ' . join(', ', $state, @wanted);
	my $seen;
	my $matches = sub {
		$seen = sql($node, q{SET ROLE pg_monitor;
			SELECT state || ' ' || status FROM store.member_state(), store.health();
			SELECT concat_ws(' ', code, members, objects) FROM store.problems});
		my %lines = map { $_ => 1 } split /\n/, $seen;
		return !grep { !$lines{$_} } $state, @wanted;
	};

	$node->reload;    # This starts a member check.
	return ok(scalar StoreCluster::poll($name, $matches), $name) || diag($seen);
}

sub configure
{
	my ($node, $setting, $value) = @_;

	sql($node, "ALTER SYSTEM SET $setting = $value");
	$node->reload;
	return;
}

sql($one, 'SELECT store.put(' . StoreCluster::configmap('a', 1) . ')');
becomes($_, 'active OK') for $cluster->nodes;
is( sql($two, q{SELECT problems FROM store.member_state()
		JOIN store.status USING (cluster_id, node_id)}),
	'[]', 'a healthy member has its identity and no problems');
my $parallel = $one->pg_version < 16 ? 'force_parallel_mode' : 'debug_parallel_query';
is( sql($one, "SET $parallel = on; SELECT state, status FROM store.member_state(), store.health()"),
	'active|OK', 'both functions work in a parallel worker');

# No problem hides another, and many of one kind leave room for the rest.
sql($one, <<'SQL');
SELECT store.set_quota('/a "b"/', 0);
CREATE ROLE spy IN ROLE pg_read_all_data;
CREATE ROLE reader;
SELECT store.grant_read('reader');
SELECT format('CREATE ROLE user%s IN ROLE reader', i) FROM generate_series(1, 200) AS i \gexec
ALTER SYSTEM SET store.history_retention = '2h';
ALTER SYSTEM SET fsync = off;
SQL
becomes(
	$one, 'active WARNING',
	'unsafe_setting {} {fsync}',
	'quota_nearly_full {} {"/a \"b\"/"}',
	'row_security_gap {} {spy}',
	'grants_differ {node2,node1} {reader}',
	'setting_differs {node1,node2,node3} {store.history_retention}');
sql($one, q{SELECT store.remove_quota('/a "b"/'); DROP ROLE spy; DROP OWNED BY reader});
configure($one, $_, 'DEFAULT') for qw(fsync store.history_retention);
becomes($one, 'active OK');

configure($three, 'store.min_free_space', q{'1000TB'});
becomes($three, 'active CRITICAL', 'disk_full {} {}');
becomes($one, 'active WARNING', 'member_disk_full {node3} {}');
configure($three, 'store.min_free_space', 'DEFAULT');

$three->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($three, 'base', has_streaming => 1);
$standby->start;
is(sql($standby, 'SELECT * FROM store.member_state()'), 'standby|||[]', 'a standby');
$standby->promote;
becomes($standby, 'detached CRITICAL', 'server_changed {} {}');
$standby->stop;

my $copy = PostgreSQL::Test::Cluster->new('copy');
$copy->init_from_backup($three, 'base');
$copy->start;
becomes($copy, 'detached CRITICAL', 'data_directory_copied {} {}');
my $INTACT = 'SELECT count(*) = 0 FROM store.check_integrity()';
my $UNGUARDED = 'SET session_replication_role = replica; SET allow_system_table_mods = on';
is(sql($_, $INTACT), 't', $_->name . ' has intact tables') for $one, $copy;
sql($copy, "$UNGUARDED; CREATE TABLE kept AS TABLE store.resources; DELETE FROM store.resources");
is(sql($copy, 'SELECT part FROM store.check_integrity()'),
	'state', 'a detached member notices a missing row');
sql($copy, "$UNGUARDED; INSERT INTO store.resources TABLE kept");

sql($copy, "$UNGUARDED; UPDATE store.raft_state SET stage = 'detached', detach_cause = 'clone',
	detach_message = 'its state differs'");
$copy->restart;
becomes($copy, 'detached CRITICAL', 'clone {} {}');
sql($copy, "$UNGUARDED; UPDATE store.raft_state SET stage = 'unheard of'");
$copy->restart;
becomes($copy, 'detached CRITICAL', 'log_damaged {} {}');
configure($copy, 'max_worker_processes', 2);    # for PostgreSQL's launcher and ours
$copy->restart;
becomes($copy, 'starting CRITICAL', 'raft_not_running {} {}', 'no_worker_slot {} {}');
$copy->stop;

sql($three, 'SELECT store.leave()');
becomes($three, 'removed CRITICAL', 'removed {} {}');
is(sql($three, $INTACT), 't', 'a removed member can check its tables');
sql($three, 'DROP EXTENSION store; CREATE EXTENSION store');
becomes($three, 'unjoined CRITICAL', 'unjoined {} {}', 'join_required {} {}');
sql($_, q{CREATE ROLE app; SELECT store.grant_read('app')}) for $one, $two;
$cluster->join_node($three, $one);
becomes($three, 'active WARNING', 'grants_differ {node3,node1} {app}');

$three->stop;
becomes($two, 'active WARNING', 'member_unreachable {node3} {}');
sql($two, 'SELECT store.detach(cluster_id) FROM store.status');
becomes($two, 'detached CRITICAL', 'detached_by_operator {} {}');
configure($one, 'store.election_timeout', q{'1s'});
becomes($one, 'active CRITICAL', 'no_leader {node2} {}');
configure($one, 'fsync', 'off');
becomes($one, 'active CRITICAL', 'unsafe_setting {} {fsync}', 'no_leader {} {}');

# A member that restarts before it has caught up needs a leader to finish.
sql($two, "$UNGUARDED; UPDATE store.raft_state SET stage = 'catching_up'");
$one->stop;
$two->restart;
becomes($two, 'joining CRITICAL', 'catching_up {} {}');

$cluster->has_no_crashes('no crashes');
done_testing();

# What the deletion worker shares with the other workers: locks, users' indexes and counters.

use strict;
use warnings;

use EtcdSql;
use IPC::Run;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.max_apply_delay = 10min\n");
my $WORKER = q{FROM pg_stat_activity WHERE backend_type = 'store deletion worker'};
my $APPLY = q{FROM pg_stat_activity WHERE backend_type = 'store apply worker'};
my $DELETE = q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, '/large/') || pb(2, '/large0')])};
my $FILL = <<'SQL';
SELECT etcd('KV/Put', array_agg(pb(1, '/large/' || i)))
FROM generate_series(1, 2500) AS i GROUP BY i / 200
SQL

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub await_sql { my ($query) = @_; return $node->poll_query_until('postgres', $query) }

sub hold
{
	my ($rows) = @_;
	my $holder = $node->background_psql('postgres');

	$holder->query_safe("SET allow_system_table_mods = on; BEGIN; SELECT FROM $rows FOR SHARE");
	return $holder;
}

sub await_blocked_by
{
	my ($holder) = @_;
	my $pid = $holder->query_safe('SELECT pg_backend_pid()');

	return await_sql("SELECT $pid = ANY (pg_blocking_pids(pid)) $WORKER") || die 'not blocked';
}

sql('CREATE EXTENSION store');
EtcdSql::install($node);

# Stop the worker at the last key, when an index has refused its first events.
sql($FILL);
sql('CREATE UNIQUE INDEX fails ON store.key_events_0 (revision) WHERE deleted');
my $last_key = hold(q{store.keys WHERE key = '/large/999'});
my $deletion = IPC::Run::start([ 'psql', '-XAtc', $DELETE, $node->connstr('postgres') ],
	'>', \my $deleted);
await_blocked_by($last_key);
my $is_live = sql(q{SELECT indislive FROM pg_index WHERE indexrelid = 'store.fails'::regclass});
is($is_live, 'f', 'a failing index goes out of service before the deletion commits')
  and is(sql(q{SELECT etcd('KV/Put', ARRAY[pb(1, '/neighbor')])}), 1, 'so other writes go on');

is(sql(<<"SQL"), 'RowExclusiveLock', 'the worker has the lock that a Raft snapshot waits for');
SELECT mode FROM pg_locks WHERE relation = 'store.resources'::regclass
	AND pid = (SELECT pid $WORKER)
SQL

# Stop it again when it may commit, and replace the apply worker.
my $pending = hold(q{store.cluster_data WHERE section = 'deletion.pending'});
$last_key->quit;
await_blocked_by($pending);
my $old_pid = sql("SELECT pid $APPLY");
sql("SELECT pg_terminate_backend($old_pid)");
await_sql("SELECT wait_event_type = 'Extension' $APPLY AND pid <> $old_pid") or die 'no successor';
is(sql("SELECT query $APPLY"), 'waiting for the deletion worker',
	'a new apply worker reads no table while the deletion may commit');
$pending->quit;
$deletion->finish;
is($deleted . sql(q{SELECT count(*) FROM store.key_events WHERE deleted}), "1\n2500",
	'and then continues after it');

# The tables of applied positions take turns after 10,000 batches.
for (1 .. 2)
{
	sql("$FILL; $DELETE");
	sql(q{SELECT etcd('KV/Put', ARRAY[pb(1, '/neighbor')]) FROM generate_series(1, 5001)});
}
cmp_ok(sql('SELECT count(*) FROM store.raft_applied_1'), '>', 0,
	'deletions do not make one table of positions grow forever');

# Only the deletion worker deletes rows here.
$node->append_conf('postgresql.conf', "store.max_bloat = 100kB\nstore.max_apply_delay = 10ms");
$node->restart;
my $reader = $node->background_psql('postgres');
my $pid = $reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_backend_pid()');
ok( StoreCluster::poll('the end of the reader', sub {
		sql("$FILL; $DELETE");
		return sql("SELECT count(*) FROM pg_stat_activity WHERE pid = $pid") == 0;
	}),
	'store.max_bloat counts the rows of large deletions');
$reader->{run}->kill_kill;
is(sql('SELECT agrees FROM store.verify()'), 't', 'store.verify() agrees');

done_testing();

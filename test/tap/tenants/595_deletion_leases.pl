# Leases, locks and WAL segments while a large deletion is pending.

use strict;
use warnings;

use EtcdSql;
use Fcntl qw(F_RDLCK F_SETLEASE);
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.max_apply_delay = 10min\n");
my $WORKER = q{FROM pg_stat_activity WHERE backend_type = 'store deletion worker'};

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub await_sql
{
	my ($query) = @_;

	return $node->poll_query_until('postgres', $query);
}

sub is_gone
{
	my ($name, $title) = @_;

	return ok(await_sql("SELECT count(*) = 0 FROM store.keys WHERE key LIKE '/$name/%'"), $title);
}

# Make the deletion worker wait when it comes to a key.
sub hold
{
	my ($key, $first) = @_;
	my $holder = $node->background_psql('postgres');

	$holder->query_safe(($first // '') . qq{; SET allow_system_table_mods = on; BEGIN;
		SELECT FROM store.keys WHERE key = '$key' FOR SHARE});
	return $holder;
}

sub request_deletion
{
	my ($name) = @_;
	my $query = "SELECT etcd('KV/DeleteRange', ARRAY[pb(1, '/$name/') || pb(2, '/${name}0')])";

	return IPC::Run::start([ 'psql', '-Atc', $query, $node->connstr('postgres') ],
		'>', \my $output);
}

sub begin_deletion
{
	my ($name) = @_;
	my $run = request_deletion($name);

	await_sql("SELECT count(*) = 1 $WORKER AND wait_event_type = 'Lock'") or die 'no worker';
	return $run;
}

sub segments_ahead
{
	return sql(q{SELECT count(*) FROM pg_ls_waldir()
		WHERE name ~ '^[0-9A-F]{24}$' AND name > pg_walfile_name(pg_current_wal_insert_lsn())});
}

sql('CREATE EXTENSION store');
EtcdSql::install($node);
sql(<<'SQL');
CREATE FUNCTION put_large(lease int) RETURNS bigint
	RETURN (SELECT etcd('KV/Put', array_agg(pb(1, '/large/' || i) || pb(2, repeat('x', 800000))
		|| pb(3, lease))) FROM generate_series(1, 3) AS i);
SQL

# The expiry of a lease is scheduled, and then the term changes.
my $holder = hold('/large/1',
	q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 5) || pb(2, 1)]); SELECT put_large(1)});
await_sql("SELECT count(*) = 1 $WORKER AND wait_event_type = 'Lock'") or die 'no expiry';
my $term = sql('SELECT term FROM store.status');
sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity
	WHERE backend_type = 'store raft worker'});
await_sql("SELECT term > $term AND state = 'leader' FROM store.status") or die 'no new term';
is(sql('SELECT store_internal.raft_lease(1, 0, true)'), 0, 'a lease that is ending is not renewed');
$holder->quit;
is_gone('large', 'and it ends');

# More leases than can await their revocation have keys that are being deleted.
$holder = hold('/large/1', 'SELECT put_large(0)');
sql(<<'SQL');
SELECT etcd('Lease/LeaseGrant', array_agg(pb(1, 8) || pb(2, i))),
	etcd('KV/Put', array_agg(pb(1, '/large/leased/' || i) || pb(3, i)))
FROM generate_series(100, 1199) AS i GROUP BY i / 100;
SQL
my $deletion = begin_deletion('large');
sql(q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 9) || pb(2, 2)]),
	etcd('KV/Put', ARRAY[pb(1, '/neighbor/lock') || pb(3, 2)])});
is_gone('neighbor', "a neighbor's lease expires meanwhile");
$holder->quit;
$deletion->finish;
ok(await_sql('SELECT count(*) = 0 FROM store.leases'), 'and the others afterwards');

sql(<<'SQL');
SELECT etcd('KV/Put', array_agg(pb(1, '/large/' || i)))
FROM generate_series(1, 10000) AS i GROUP BY i / 200
SQL
$holder = hold('/large/9999');
my $at_start = hold('/large/1');
sql('SELECT pg_switch_wal(); SELECT store.barrier(); SELECT pg_current_xact_id()') for 1 .. 3;
is(segments_ahead(), 0, 'no WAL segment is left to recycle');
$deletion = begin_deletion('large');
my $lock = IPC::Run::start([ 'psql', $node->connstr('postgres'), '-qc',
	q{SET lock_timeout = '1min'; BEGIN; LOCK store.keys IN SHARE MODE} ]);

# The worker looks for such processes five times per second.
await_sql(q{SELECT count(*) > 0 FROM pg_locks WHERE relation = 'store.keys'::regclass
	AND mode = 'ShareLock' AND waitstart < now() - interval '0.3 s'}) or die 'no lock request';
$at_start->quit;
ok($lock->finish, 'a deletion that is being prepared gives way to whoever waits for its locks');
$holder->quit;
$deletion->finish;
is_gone('large', 'and is completed later');
is(segments_ahead(), 2, 'its worker has created the next WAL segments');

# A file lease makes the worker wait when it opens the last segment, and signals that to us.
sql(<<'SQL');
SELECT etcd('KV/Put', array_agg(pb(1, '/large/' || i)))
FROM generate_series(1, 2500) AS i GROUP BY i / 200
SQL
my $is_opening;
local $SIG{IO} = sub { $is_opening = 1 };
my $segment = sql(q{SELECT max(name) FROM pg_ls_waldir() WHERE length(name) = 24});
open(my $leased, '<', $node->data_dir . "/pg_wal/$segment") or die "$segment: $!";
fcntl($leased, F_SETLEASE, F_RDLCK) or die "could not lease $segment: $!";
$deletion = request_deletion('large');
StoreCluster::poll('the worker', sub { $is_opening });
my $error = ($node->psql('postgres', q{SET statement_timeout = '1s'; CHECKPOINT}))[2];
close $leased;
like($error, qr/statement \s timeout/x, 'no checkpoint passes a segment that is being created');
$deletion->finish;
is($node->psql('postgres', 'CHECKPOINT', timeout => $PostgreSQL::Test::Utils::timeout_default), 0,
	'but afterwards');

# 40 MB behind 2,100 small keys need a larger gap than the smallest, of 2,048 entries.
my $before = sql(<<'SQL');
SELECT max(store.barrier()) FROM (SELECT etcd('KV/Put', array_agg(pb(1, '/mixed/' || 10000 + i)
		|| pb(2, repeat('x', CASE WHEN i > 2100 THEN 100000 ELSE 1 END))))
	FROM generate_series(1, 2500) AS i GROUP BY i / 50) AS filled
SQL
sql(q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, '/mixed/') || pb(2, '/mixed0')])});
cmp_ok(sql('SELECT store.barrier()') - $before, '>', 4000, 'the gap follows from all keys');

# A count that is too high would refuse the last lease, and only on some members.
is(sql(<<'SQL'), 200_000, 'a lease that the deletion worker removed is not counted');
SELECT sum(etcd('Lease/LeaseGrant', array_fill(pb(1, 3600), ARRAY[250])))
FROM generate_series(1, 801)
SQL

done_testing();

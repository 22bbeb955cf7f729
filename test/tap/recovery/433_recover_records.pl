# storectl recover reports the loss of writes without history: leases, etcd users, quotas,
# purges and compacted deletions.

use strict;
use warnings;

use InitCluster qw(deploy port crash start sql await catch_up);
use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use Test::More;

my ($top, @names) = deploy();
my @recover = ('recover', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my $NOTHING = "loses nothing that a reachable member has\n";
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

# Add a lease, a user and a quota that are named by a digit.
sub add_records
{
	my ($name, $n) = @_;
	my $result = sql($name, <<"SQL");
SELECT num_nulls(store_internal.etcd_call('Lease/LeaseGrant', '\\x08901c100$n'),
	store_internal.etcd_call('Auth/UserAdd', '\\x0a013${n}12027077'), store.set_quota('/$n/', 7))
SQL

	return $result eq '0' || die $result;
}

sub put
{
	my ($name) = @_;

	return await('a', 'SELECT count(store.put(' . StoreCluster::configmap($name, 1) . ')) = 1');
}

sub recover_alone
{
	await('a', 'SELECT leader IS NULL FROM store.status');
	return fails([ @recover, '--yes' ], 4, qr/founding/, 'a is recovered');
}

sub return_detached
{
	my ($name) = @_;

	start($name);
	return await($name, q{SELECT problem ~ 'was replaced' FROM store.status});
}

sub verdict
{
	my (undef, $out, $err) = capture('storectl', @recover, '--dry-run');

	return $out =~ /^--from a (.*\n(?: .*\n)*)/m ? $1 : $err;
}

# The statement of a killed run goes on in the server.
catch_up(@names);
my $RUNNING = q{FROM pg_stat_activity WHERE query ~ '^SELECT store.watch' AND state = 'active'};
my $earlier = IPC::Run::start(
	[   qw(psql -X -h), $top, '-p', port('b'), '-d',
		q{dbname=postgres application_name='storectl recover'},
		'-c', q{SELECT store.watch(store.barrier(), kind => 'Absent', timeout => '1h')}
	], '>&', \my $ignored);
await('b', "SELECT count(*) = 1 $RUNNING");
like((capture(qw(storectl recover --yes --timeout 1)))[2], qr/another .* is still running/,
	'a recovery waits for the statement of an earlier one');
sql('b', "SELECT pg_cancel_backend(pid) $RUNNING");
$earlier->finish;

# The recovered cluster has all records, but none of the log entries.
add_records('a', 1);
put('between');
add_records('a', 2);
catch_up(@names);
sql($_, 'CHECKPOINT') for qw(b c);
crash(qw(b c));
recover_alone();
return_detached('b');
is(verdict(), $NOTHING, 'inherited records are not lost');
add_records('a', 3);
like(verdict(), qr/^loses an unknown number.*\n.*too old to compare$/,
	'once they have changed, those after the last common event are in doubt');
return_detached('c');
succeeds([ @recover, qw(--yes --from a) ], 'the others are rebuilt');

# a misses a purge, so its data still has the leaked value.
put('leaked');
catch_up(@names);
crash('a');
catch_up(qw(b c));
await('b', q{SELECT store.purge('ConfigMap') > 0});
sql('b', 'CHECKPOINT');
crash(qw(b c));
start('a');
recover_alone();
return_detached('b');
like(verdict(), qr/^ +purge of the history: repeat it afterwards$/m, 'a missed purge is listed');
return_detached('c');
succeeds([ @recover, qw(--yes --from a) ], 'the purge is given up');

# a misses some records.
add_records('a', 4);
put('common');
catch_up(@names);
crash('a');
catch_up(qw(b c));
add_records('b', 5);
catch_up(qw(b c));
sql($_, 'CHECKPOINT') for qw(b c);
crash(qw(b c));
start('a');
recover_alone();
return_detached('b');
is(verdict(), <<'TEXT', 'the missed records are listed, and no others');
loses 3 acknowledged and 0 possibly acknowledged writes
    etcd lease: read it on b
    etcd user or role: read it on b
    quota: read it on b
TEXT
fails([ @recover, '--yes' ], 1, qr/separate clusters/, 'they are not discarded without --from');
is(sql('b', q{SELECT max_keys FROM store.quotas WHERE prefix = '/5/'}), 7, 'b shows the quota');

# Leave the log as a Raft snapshot or a compaction would.
my $emptying = join '', map { "DELETE FROM store.raft_log_$_;" } 0 .. 3;
is(sql('b', "SET allow_system_table_mods = on; $emptying UPDATE store.raft_state SET base_index ="
	. ' (SELECT max(index) FROM (TABLE store.raft_applied_0 UNION TABLE store.raft_applied_1) a)'),
	'', 'the log of b is emptied');
like(verdict(), qr/these differ: etcd lease, etcd user or role, quota$/, 'then its tables tell');
add_records('a', 5);
like(verdict(), qr/these differ: etcd user or role$/, 'but not of records that were added again');

# b and c delete an object, and compact.  Then c is rolled back, and writes a longer log with a.
return_detached('c');
succeeds([ @recover, qw(--yes --from a) ], 'the others are rebuilt again');
catch_up(@names);
crash(qw(a c));
system_or_bail('cp', '-a', "$top/c", "$top/earlier");
start('c');
catch_up(qw(b c));
sql('b', q{SELECT store.delete('ConfigMap', 'common', 'default')});
sql('b', 'SELECT store.compact(store.barrier())');
my $last_index = sql('b', 'CHECKPOINT; SELECT last_index FROM store.status');
crash(qw(b c));
system_or_bail('sh', '-c', "rm -r $top/c && mv $top/earlier $top/c");
start($_) for qw(a c);
await('c', q{SELECT problem ~ 'was copied' FROM store.status});
sql('c', 'SELECT store.keep_identity()');
my $count = 0;
put('fork' . $count++) while sql('a', 'SELECT last_index FROM store.status') <= $last_index;
crash(qw(a c));

# As the manual says, each member is detached before the next one starts.
for my $name (@names)
{
	start($name);
	await($name, 'SELECT cluster_id IS NOT NULL FROM store.status');
	sql($name, 'SELECT store.detach(cluster_id) FROM store.status');
	await($name, q{SELECT state = 'detached' FROM store.status});
}
like(verdict(), qr/^loses .*\n(?: .*\n)*.*compacted/, 'a compacted deletion leaves a doubt');
fails([ @recover, '--yes' ], 1, qr/forked/, 'it is not discarded without --from');

done_testing();

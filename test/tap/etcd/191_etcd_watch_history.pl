# Compaction ends no synced watch, and a watch resumes across discarded history only if it
# has missed nothing.

use strict;
use warnings;

use EtcdCluster qw(b64);
use EtcdSql;
use IPC::Run;
use JSON::PP;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);
EtcdSql::install($leader);

sub put
{
	my ($key, $value) = @_;

	return $cluster->request($leader, 'kv/put', { key => b64($key), value => b64($value // 'v') })
	  ->{header}{revision};
}

sub remove
{
	my ($key) = @_;

	return $cluster->request($leader, 'kv/deleterange', { key => b64($key) })->{header}{revision};
}

# A key that ends in a slash is a prefix.
sub watch
{
	my ($key, %options) = @_;

	$options{range_end} = b64($key =~ s{/$}{0}r) if $key =~ m{/$};
	my $watch =
	  $cluster->stream($follower, 'watch', { create_request => { key => b64($key), %options } });
	$cluster->await($watch, qr/"created"/);
	return $watch;
}

# Put a last key, and return the watch's output up to that event or its cancellation.
sub finish
{
	my ($watch, $key) = @_;
	my $revision = put($key);

	$cluster->await($watch, qr/("mod_revision":"$revision"|"canceled").*\n/);
	$watch->{run}->kill_kill;
	return $watch->{output};
}

sub discard_history
{
	$leader->safe_psql('postgres', 'SELECT store.compact(applied_index) FROM store.status');
	$follower->safe_psql('postgres', 'SELECT store.barrier()');
	return;
}

# Run code while the session that waits in a function is stopped.
sub while_stopped
{
	my ($function, $code) = @_;
	my $query =
	  "SELECT pid FROM pg_stat_activity WHERE query ~ '$function' AND wait_event = 'Extension'";
	my $pid = StoreCluster::poll($function, sub { $follower->safe_psql('postgres', $query) });

	kill 'STOP', $pid;
	$code->();
	$follower->safe_psql('postgres', 'SELECT store.barrier()');
	kill 'CONT', $pid;
	return;
}

my %compactions = (
	'KV/Compact' => sub { $cluster->request($leader, 'kv/compaction', { revision => $_[0] }) },
	'store.compact()' => \&discard_history);
for my $name (sort keys %compactions)
{
	my $start = put('synced') + 1;
	my $watch = watch('synced', start_revision => $start, prev_kv => JSON::PP::true);

	while_stopped('etcd_changes',
		sub { $compactions{$name}->((map { put('synced') } 1 .. 3)[-1]) });
	is(scalar(() = finish($watch, 'synced') =~ /"prev_kv"/g),
		4, "$name: a synced watcher gets every event with its previous value");
	like(finish(watch('synced', start_revision => $start), 'synced'),
		qr/"compact_revision"/, "$name: a new watcher is canceled");
}

my $since = $follower->safe_psql('postgres', 'SELECT store.barrier()');
my $sql_watch = IPC::Run::start(
	[
		'psql', '-XAt', '-d', $follower->connstr('postgres'), '-c',
		"SELECT name FROM store.watch($since, timeout => '10 min')"
	],
	'>&', \my $names);
while_stopped(
	'store.watch',
	sub {
		$leader->safe_psql('postgres', 'SELECT store.put(' . StoreCluster::configmap($_, 1) . ')')
		  for qw(a b);
		discard_history();
	});
$sql_watch->finish;
is($names, "a\nb\n\n", 'a waiting store.watch() outlasts a compaction');

# Resumption.  The churn overflows the summary of deletions.
put($_) for qw(quiet still/a changed deleted shrunk/a earlier/a churn/5-kept);
remove('earlier/a');
my $start = put('first');
put($_) for qw(changed grown/a transient/a);
remove($_) for qw(deleted shrunk/a transient/a);
$leader->safe_psql('postgres', <<'SQL');
SELECT etcd('KV/Put', array_agg(pb(1, 'churn/' || i))) FROM generate_series(1, 1500) AS i;
SELECT etcd('KV/DeleteRange', array_agg(pb(1, 'churn/' || i))) FROM generate_series(1, 1500) AS i;
SQL
put('last');
my $floor = remove('last');
discard_history();
$follower->restart;
$cluster->wait_ready($follower);

my %n_events = (first => 2, map { $_ => 1 } qw(quiet absent still/ earlier/ churn/5-kept));
for my $key (sort keys %n_events)
{
	is(scalar(() = finish(watch($key, start_revision => $start), $key) =~ /"kv"/g),
		$n_events{$key}, "a watch of $key resumes");
}
for my $key (qw(changed deleted shrunk/ grown/ transient/ churn/777))
{
	like(finish(watch($key, start_revision => $start), $key),
		qr/"compact_revision":"$floor"/, "a watch of $key is canceled");
}
my $next = $floor + 1;
like(finish(watch('last', start_revision => $floor), 'last'),
	qr/"compact_revision":"$next"/, 'the event at the floor itself is not trusted to exist');

# Property: after the history is discarded, a watch returns what it did before, or is refused.
$leader->safe_psql('postgres', <<'SQL');
SELECT setseed(0.30);
CREATE FUNCTION random_key() RETURNS text
	RETURN 'p/' || chr(97 + (random() * 9)::int) || repeat('x', (random() < 0.2)::int * 123)
		|| (random() * 300)::int;
CREATE FUNCTION events(after bigint, key text, range_end text) RETURNS bytea[]
LANGUAGE plpgsql AS $$
BEGIN
	RETURN ARRAY(SELECT kv FROM store_internal.etcd_changes(after, key::bytea, range_end::bytea)
		WHERE kv IS NOT NULL);
EXCEPTION WHEN SQLSTATE 'RS410' THEN
	RETURN NULL;
END $$;
SELECT applied_index AS base FROM store.status \gset
CREATE TABLE used AS SELECT i, pb(1, random_key()) AS request FROM generate_series(0, 1499) AS i;
SELECT etcd('KV/Put', array_agg(request)),
	etcd('KV/DeleteRange', array_agg(request) FILTER (WHERE i % 10 > 0))
FROM used GROUP BY i / 100;
CREATE TABLE probes AS
SELECT *, events(after, key, range_end) AS expected
FROM (SELECT :base + (random() * 2800)::int AS after, key,
		CASE WHEN random() < 0.5 THEN key || '~' END AS range_end
	FROM (SELECT random_key() AS key FROM generate_series(1, 600)) AS k) AS p;
SELECT store.compact(:base + 1000);
SQL
discard_history();
my ($wrong, $resumed, $refused) = split /\|/, $leader->safe_psql('postgres', <<'SQL');
SELECT count(*) FILTER (WHERE got <> expected), count(got), count(*) - count(got)
FROM probes, events(after, key, range_end) AS got
SQL
is($wrong, 0, 'no random watch misses an event');
cmp_ok($resumed, '>', 100, 'many resume');
cmp_ok($refused, '>', 100, 'many are refused');

$cluster->wait_all_writable;
my %summaries = map {
	$_->safe_psql('postgres', "SELECT md5(value) FROM store.cluster_data WHERE section = 'history'")
	  => 1
} $cluster->nodes;
like(join(' ', keys %summaries), qr/^\w{32}$/, 'all members have the same summary of deletions');

# One revision that the endpoint reads in three parts.
$leader->safe_psql('postgres', <<'SQL');
SELECT etcd('KV/Put', array_agg(pb(1, 'large/' || i) || pb(2, repeat('x', 100000))))
FROM generate_series(100, 199) AS i
SQL
my $before = put('other');
$follower->safe_psql('postgres', 'SELECT store.barrier()');
my %watches = map { $_ => watch($_) } qw(large/ other);
$cluster->request($leader, 'kv/deleterange', { key => b64('large/'), range_end => b64('large0') });
is( $leader->safe_psql('postgres',
		"SELECT count(deleted) FROM store_internal.etcd_changes($before, max_bytes => -1)"),
	42, 'a large revision is read in parts');
is(scalar(() = finish($watches{other}, 'other') =~ /"kv"/g), 1, 'other watchers are unaffected');
for my $watch ($watches{'large/'}, watch('large/', start_revision => $before + 1))
{
	my ($response, @others) = grep { /DELETE/ } split /\n/, finish($watch, 'large/');
	my @events = grep { $_->{type} } @{ decode_json($response)->{result}{events} };

	is_deeply(
		[ (map { $_->{kv}{key} } @events), @others ],
		[ map { b64("large/$_") } 100 .. 199 ],
		'synced and unsynced watchers get it in one response');
}

my $future = watch('future', start_revision => put('future') + 2);
put('future');
is(scalar(() = finish($future, 'future') =~ /"kv"/g), 1, 'a watch can start in the future');
$leader->safe_psql('postgres', q{SELECT store.import('{"key": "aW1w", "value": "dg=="}')});
$follower->safe_psql('postgres', 'SELECT store.barrier()');
like(finish(watch('future', start_revision => 1_000_000), 'future'),
	qr/"compact_revision"/, 'unless keys were imported from another cluster');

done_testing();

# A large deletion is atomic and complete, and other keys are written and watched meanwhile.

use strict;
use warnings;

use EtcdCluster qw(b64);
use EtcdSql;
use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1,
	conf => "store.max_apply_delay = 10min\nstore.log_segment_size = 512kB\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);
my $KEYS = 2500;
my $WORKER = q{FROM pg_stat_activity WHERE backend_type = 'store deletion worker'};

sub sql { my ($query, $node) = @_; return ($node // $leader)->safe_psql('postgres', $query) }

sub await_sql
{
	my ($query, $node) = @_;

	return ($node // $leader)->poll_query_until('postgres', $query) || die "never true: $query";
}

sub prefix { my ($name) = @_; return (key => b64("/$name/"), range_end => b64("/${name}0")) }
sub put_of { my ($key, %more) = @_; return { key => b64($key), value => b64('new'), %more } }
sub put { my ($key) = @_; return $cluster->request($follower, 'kv/put', put_of($key)) }
sub begin { my ($method, $message) = @_; return $cluster->stream($follower, $method, $message) }
sub count { my ($name) = @_; return $cluster->request($follower, 'kv/range',
	{ prefix($name) })->{count} // 0 }

sub finish
{
	my ($request) = @_;

	$request->{run}->finish;
	return decode_json($request->{output});
}

sub fill
{
	my ($name, $lease) = @_;

	return sql(<<"SQL");
SELECT etcd('KV/Put', array_agg(pb(1, '/$name/' || i) || pb(2, 'old') || pb(3, @{[ $lease // 0 ]})))
FROM generate_series(1, $KEYS) AS i GROUP BY i / 100
SQL
}

# Begin a request, and return once the leader's deletion worker waits in the middle of it.
# Until that is done, nobody pads the log.
sub begin_held
{
	my ($method, $message) = @_;
	my $holder = $leader->background_psql('postgres');

	$holder->query_safe(q{SET allow_system_table_mods = on; BEGIN;
		SELECT FROM store.keys WHERE key LIKE '%/2000' FOR SHARE});
	my $request = begin($method, $message);
	await_sql("SELECT count(*) = 1 $WORKER AND wait_event_type = 'Lock'");
	return ($holder, $request);
}

sub events_of
{
	my ($name) = @_;

	return sql(<<"SQL");
SELECT count(*), count(DISTINCT revision), max(revision) FROM store.key_events
WHERE deleted AND key >= '/$name/' AND key < '/${name}0' AND previous_value = 'old'
SQL
}

EtcdSql::install($leader);
fill($_) for qw(blue red);
sql(q{SELECT store.set_quota('/blue/')});
my %watch = map { $_ => begin('watch', { create_request => { prefix($_),
	prev_kv => \1 } }) } qw(blue green);
$cluster->await($_, qr/"created"/x) for values %watch;

my ($holder, $deletion) = begin_held('kv/deleterange', { prefix('blue') });
my $first = put('/green/1')->{header}{revision};
ok($first, 'another key is written during a deletion');
ok($cluster->await($watch{green}, qr/"mod_revision":"$first"/x), 'and watched');
my $between = sql('SELECT clock_timestamp()');
ok(sql('SELECT resource_version FROM store.put(' . StoreCluster::configmap('a', 1) . ')'),
	'as is a resource');
is(count('blue'), $KEYS, 'reads see none of the deletion');
sql(q{SELECT store.set_quota('/blue/1')});

my @waiting = (
	begin('kv/put', put_of('/blue/1')),
	begin('kv/txn', { success => [ { request_put => put_of('/blue/new') } ] }),
	begin('kv/deleterange', { key => b64('/blue/2') }),
	begin('kv/deleterange', { prefix('red') }));
my $in_sql = IPC::Run::start([ 'psql', '-At', '-d', $leader->connstr('postgres'), '-c',
		q{SELECT etcd('KV/Put', ARRAY[pb(1, '/blue/3') || pb(2, 'new')])} ], '>', \my $written);
await_sql("SELECT applied_index >= $first + 7 FROM store.status");
$holder->quit;

my $response = finish($deletion);
my $revision = $response->{header}{revision};
is($response->{deleted}, $KEYS, 'the response counts all keys');
is(events_of('blue'), "$KEYS|1|$revision", 'the history has them at one revision');
my @responses = map { finish($_) } @waiting;
is(scalar(grep { $_->{header}{revision} >= $revision } @responses), 4,
	'writes to its keys follow it');
is($responses[2]{deleted}, undef, 'so a delete finds nothing');
is($responses[3]{deleted}, $KEYS, 'a second large deletion follows too');
$in_sql->finish;
is($written . count('blue'), "1\n3", 'as does a write by SQL, and none of them is lost');
is(sql('SELECT string_agg(keys::text, $$ $$) FROM store.quotas'), '3 1',
	'usage is right, also of a quota that was set meanwhile');
is(sql("SELECT count(*) FROM store.objects_at('$between'::timestamptz)"), 0,
	'a time during the deletion shows no later write');

my $last = put('/blue/last')->{header}{revision};
$cluster->await($watch{blue}, qr/"mod_revision":"$last" .* \n/x);
my @events = map { @{ decode_json($_)->{result}{events} // [] } } split /\n/x, $watch{blue}{output};
my @seen = map { decode_base64($_->{prev_kv}{value} // '') . $_->{kv}{mod_revision} } @events;
is("@seen[ 0 .. $KEYS - 1 ]", join(' ', ("old$revision") x $KEYS), 'its watcher gets every event');
is(scalar @events, $KEYS + 4, 'and then the later ones');
is(sql("SELECT count(*) FROM store_internal.etcd_changes($revision - 1, NULL, NULL, -1, '1s')"),
	2, 'which the feed of the other watchers does not carry');

# A lease, and a transaction
$cluster->request($leader, 'lease/grant', { ID => $_, TTL => 600 }) for 7 .. 9;
fill('lease', 7);
($holder, $deletion) = begin_held('lease/revoke', { ID => 7 });
$first = put('/lease/other')->{header}{revision};
@waiting = (begin('kv/put', put_of('/joins', lease => 7)), begin('kv/put', put_of('/lease/1')));
await_sql("SELECT applied_index >= $first + 2 FROM store.status");
$holder->quit;
$revision = finish($deletion)->{header}{revision};
is(events_of('lease'), "$KEYS|1|$revision", 'a revocation deletes its keys at one revision');
like(finish($waiting[0])->{message}, qr/lease \s not \s found/x,
	'no key joins the lease meanwhile');
cmp_ok(finish($waiting[1])->{header}{revision}, '>', $revision, 'and none leaves it');

fill('txn');
my $guarded =
  $cluster->request($leader, 'kv/put', put_of('/guard', lease => 8))->{header}{revision};
my $txn = { compare => [ { key => b64('/guard'), target => 'VERSION', version => 1 } ],
	success => [ { request_delete_range => { prefix('txn') } } ],
	failure => [ { request_delete_range => { key => b64('/green/3') } } ] };
($holder, $deletion) = begin_held('kv/txn', $txn);
$first = put('/green/2')->{header}{revision};
@waiting = (begin('lease/revoke', { ID => 8 }),
	begin('lock/lock', { name => b64('/txn/door'), lease => 9 }));
my $restamp =
  IPC::Run::start([ 'psql', $leader->connstr('postgres'), '-c', <<"SQL" ], '>', \$written);
SELECT etcd('Migration/Restamp', ARRAY[varint(10) || varint(length(stamps)) || stamps])
FROM (SELECT pb(1, '/guard') || pb(2, 1) || pb(3, $guarded) || pb(4, 2) || pb(5, $guarded))
	AS s (stamps)
SQL
await_sql("SELECT applied_index >= $first + 3 FROM store.status");
is(sql(q{SELECT version FROM store.keys WHERE key = '/guard'}),
	1, 'a key that a deletion has compared is not restamped meanwhile');
$holder->quit;
$restamp->finish;
$response = finish($deletion);
is($response->{responses}[0]{response_delete_range}{deleted}, $KEYS, 'a transaction deletes');
cmp_ok(finish($waiting[0])->{header}{revision}, '>', $response->{header}{revision},
	'before the key that it compared goes');
is(finish($waiting[1])->{key}, b64('/txn/door/9'), 'a lock below its prefix is taken afterwards');
$cluster->request($leader, 'lease/revoke', { ID => 9 });
fill('txn');
$first = put('/green/3')->{header}{revision};
ok(!finish(begin('kv/txn', $txn))->{succeeded}, 'one whose comparison fails');
is(count('txn'), $KEYS, 'deletes nothing');
cmp_ok(put('/green/3')->{header}{revision} - $first, '<', 2048, 'and reserves no revision');

$first = StoreCluster::poll('keys with a short lease', sub {
	my $lease = $cluster->request($leader, 'lease/grant', { TTL => 2 })->{ID};

	return sql(<<"SQL");
SELECT store.barrier() WHERE 3 = (SELECT etcd('KV/Put',
	array_agg(pb(1, '/expires/' || i) || pb(2, repeat('x', 800000)) || pb(3, $lease)))
	FROM generate_series(1, 3) AS i)
SQL
});
await_sql(q{SELECT count(*) = 0 FROM store.keys WHERE key >= '/expires/' AND key < '/expires0'});
cmp_ok(sql('SELECT max(revision) FROM store.key_events'), '>', $first + 2000,
	'the expiry of a lease with large values is scheduled too');
$cluster->is_verified('all members have the same');

# Failures.  In the end, the old leader's apply worker has to do the work.
$other->stop('immediate');
($holder, $deletion) = begin_held('kv/deleterange', { prefix('txn') });
$cluster->outrun;
$other->start;
$cluster->wait_all_writable;

sub end_worker
{
	my ($node, $type) = @_;

	return await_sql(<<"SQL", $node);
SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
WHERE backend_type = 'store $type worker'
SQL
}

end_worker($_, 'apply') for $leader, $follower;
end_worker($follower, 'deletion');
is(count('txn'), $KEYS, 'nothing is deleted by a worker that ends');
await_sql("SELECT count(*) = 1 $WORKER AND wait_event_type = 'Extension'", $follower);
ok(sql(q{SET lock_timeout = '1min'; BEGIN; LOCK store.keys IN SHARE MODE; SELECT 1}, $follower),
	'a prepared deletion gives way to whoever waits for its locks');
sql("SELECT store.transfer_leadership('@{[ $follower->name ]}')");
is(finish($deletion)->{deleted}, $KEYS, 'a new leader completes the deletion');
end_worker($leader, 'deletion');
$holder->quit;
$cluster->is_verified('also on the old one, and on a member that got it in a Raft snapshot');

done_testing();

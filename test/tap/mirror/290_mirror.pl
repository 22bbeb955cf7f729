# storectl mirror, from another store's etcd endpoint.  bench/mirror uses etcd and kine.

use strict;
use warnings;

use EtcdCluster qw(b64);
use IPC::Run;
use JSON::PP;
use KeyObjects;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Storectl qw(capture succeeds fails);
use Test::More;

my $old = EtcdCluster->new(nodes => 0);
my $source = $old->add_server('source',
	conf => "store.etcd_max_txn_ops = 4000\nstore.etcd_max_request_bytes = 4MB\n");
$old->start_endpoint($source);
$old->add_role('app', write => '');
$old->add_role('reader', read => '');
append_to_file($old->file('password'), "\xEF\xBB\xBFsecret\r\n");

my $new = EtcdCluster->new;
my ($node) = $new->others($new->wait_for_leader);
$new->add_role('copier', write => '/blue/');
$new->add_role('tenant', read => '/green/');
$new->sql_everywhere(q{SELECT store.grant_keys('copier', 'write', 'store/mirror:/blue/');
	CREATE ROLE oncall; SELECT store.grant_read('oncall', origin => '/blue');
	ALTER ROLE postgres PASSWORD 'secret'});
KeyObjects::install($_) for $source, $node;

local @ENV{qw(PGHOST PGPORT PGUSER)} = ($node->host, $node->port, 'postgres');
my @ca = ('--from-ca', $old->file('ca.crt'));
my @cert = ('--from-cert', $old->file('reader.crt'), '--from-key', $old->file('reader.key'));
my @password = ('--from-user=reader', '--from-password-file', $old->file('password'));
my @mirror = ('mirror', $old->url($source), @ca, @cert);
my @blue = (@mirror, '--origin=/blue');
my $log = "$PostgreSQL::Test::Utils::log_path/290_mirror_output.log";
my @started;

END
{
	local $? = $?;
	$_->kill_kill for @started;
}

sub start
{
	my (@arguments) = @_;

	push @started, IPC::Run::start([ 'storectl', @arguments ], '<', \undef, '>>', $log, '2>&1');
	return $started[-1];
}

# Kill a mirror, and wait for the end of its last transaction.
sub crash
{
	my ($run) = @_;

	$run->signal('KILL');
	$run->finish;
	return $node->poll_query_until('postgres', q{SELECT count(backend_xid) = 0
		FROM pg_stat_activity WHERE backend_type = 'client backend'});
}

sub sql
{
	my ($query, $where) = @_;

	return ($where // $node)->safe_psql('postgres', $query);
}

sub request
{
	my ($method, %message) = @_;
	my $response = $old->request($source, $method, \%message);

	return $response->{header}{revision} // BAIL_OUT("$method: $response->{message}");
}

sub put_all
{
	my ($value, $lease, @keys) = @_;
	my @puts = map { { key => b64("/registry/$_"), value => b64($value), lease => $lease } } @keys;

	return request('kv/txn', success => [ map { { request_put => $_ } } @puts ]);
}

sub set_color
{
	my ($first, $last) = @_;

	return sql(qq{SELECT max(put('/registry/configmaps/n/a',
		object('ConfigMap', 'n', 'a', jsonb_build_object('color', i))))
		FROM generate_series($first, $last) AS i}, $source);
}

sub converges
{
	my ($name, $prefix) = @_;
	my $digest = q{SELECT count(*), sum(hashtext(substr(key, length('%1$s'))::text || md5(value)))
		FROM store.keys WHERE position('%1$s' IN key) = 1};
	my $closed = ' AND NOT EXISTS (SELECT FROM store.mirror_gaps WHERE until IS NULL)';
	my $expected = sql(sprintf($digest, '/registry/'), $source);

	return ok($node->poll_query_until('postgres', sprintf($digest, $prefix // '/blue/') . $closed,
			$expected), $name) || BAIL_OUT(slurp_file($log));
}

# A slow machine can add delays at any time.
sub gaps
{
	return sql(q{SELECT string_agg(reason, ',' ORDER BY revisions) FROM store.mirror_gaps
		WHERE reason NOT IN ('delay', 'stalled')});
}

sub warnings_of
{
	my ($role, $call) = @_;

	return ($node->psql('postgres', "SET ROLE $role; SELECT count(*) FROM store.$call"))[2];
}

# The first copy
sql('SELECT store.restore_as_new_cluster()', $source);    # for higher revisions than the copy's
$old->wait_ready($source);
sql(q{SELECT put('/bootstrap/ca', 'x'), put('other', 'x'), put('compact_rev_key', '1'),
	put('/registry/secrets/n/s', object('Secret', 'n', 's', '{"data": "hunter2"}'))}, $source);
put_all("\0\xff", 0, map { "plain/$_" } 1 .. 300);
set_color(0, 0);
sql(q{SELECT put('/green/a', 'x')});

fails([ @mirror, '--prefix=' ], 1, qr/into a new store/, 'all keys, beside others');
fails([ @blue, '--dsn=user=tenant' ], 1, qr/permission denied.*write-keys/s, 'a missing grant');
fails([ @blue, '--from-key', $old->file('app.key') ], 1, qr/could not load/, 'a wrong key file');

my $urls = 'unix://' . $old->file('missing') . ',' . $old->url($source);
my @follow = ('mirror', $urls, @ca, @password, '--origin=/blue', '--dsn=user=copier');
my $run = start(@follow);
converges('copied from the second endpoint, with a password and minimal grants');
like(slurp_file($log), qr{left out: /bootstrap/, other$}m, 'other prefixes are named');

# Transactions beyond the store's 128 operations
request('lease/grant', ID => 5, TTL => 9000);
put_all('x', 5, map { "event/${_}a" } 1 .. 1000);
put_all('x', 0, map { "event/${_}b" } 1 .. 1000);
put_all('x', 0, map { "more/$_" } 1 .. 200);
request('lease/revoke', ID => 5);
request('kv/deleterange', key => b64('/registry/event/'), range_end => b64('/registry/more/9'));
converges('large transactions');
is( sql(q{SELECT string_agg(n::text, ' ' ORDER BY revision) FROM (SELECT revision, count(*) AS n
		FROM store.key_events WHERE key BETWEEN '/blue/e' AND '/blue/n' GROUP BY 1) AS e}),
	'1000 1000 200 1000 1189', 'puts, a revocation and a range deletion each stay atomic');

# Crashes
set_color(1, 50);
crash($run);
set_color(51, 200);
$run = start(@follow);
converges('resumed after the mirror was killed');
$node->stop('immediate');
set_color(201, 220);
$node->start;
$source->stop('immediate');
$source->start;
$old->wait_ready($source);
set_color(221, 230);
converges('resumed after both servers crashed');
my $second = start(@blue);
$run->finish;
like(slurp_file($log), qr/another process has taken over/, 'a second process replaces the first');
is( sql(q{SELECT string_agg(new_value::text, ' ') FROM store.changes('-infinity', origin => '/blue')
		WHERE path = '/color'}),
	join(' ', 1 .. 230), 'every version is in the history once, in order');
is(gaps(), 'initial copy', 'crashes need no relist');

# Gaps
put_all('y' x 900_000, 0, qw(big/1 big/2));
converges('a transaction beyond the request size');
crash($second);
my $in_gap = sql('SELECT clock_timestamp()');
request('kv/deleterange', key => b64('/registry/big/'), range_end => b64('/registry/big0'));
request('kv/compaction', revision => put_all('changed', 0, 'plain/1', 'plain/new'));
$run = start(@follow);
converges('relisted after a compaction');
like(slurp_file($log), qr/wrote 2 keys and deleted 2/, 'only differences are written');
is(gaps(), 'initial copy,split transaction,relist', 'gaps are recorded');
like(warnings_of('oncall', $_), qr{WARNING:  history of mirror "/blue/" has a gap}, "$_ warns")
  for "objects_at('$in_gap')", "changes('$in_gap')";
like(warnings_of('oncall', "changes('-infinity', origin => '/blue')"),
	qr/the last of \d+ such gaps/, 'the warning counts the earlier gaps');
unlike(warnings_of('oncall', 'objects_at(now())'), qr/relist|ERROR/, 'but not after the gap');
is(warnings_of('oncall', "changes('$in_gap', origin => '/blu')"), '', 'nor for another origin');
is(warnings_of('tenant', "changes('$in_gap')"), '', 'nor for another tenant');

crash($run);
sql(q{SELECT store.barrier(); SELECT put('store/mirror:/blue/', jsonb_set(
	encode(value, 'escape')::jsonb, '{synced_at}', to_jsonb(date_part('epoch', now()) - 100)))
	FROM store.keys WHERE key = 'store/mirror:/blue/'});
my ($status) = @{ decode_json(fails([qw(mirror --status --json)], 4, qr//, 'a stalled mirror')) };
cmp_ok($status->{lag_seconds}, '>', 90, 'shows its lag');
like(warnings_of('oncall', 'objects_at(now())'), qr/to now .*stalled/, 'and is an open gap');
set_color(231, 231);
$run = start(@follow);
converges('caught up');
like(warnings_of('oncall', "changes('$in_gap')"), qr/misdated \((delay|stalled)/, 'late changes');

is( sql(q{SELECT FROM setseed(0.5); SELECT FROM store.keys, generate_series(1, 100) AS i,
		put('store/mirror:/fuzz' || i, overlay(encode(value, 'escape')
			PLACING repeat(substr('9"-.e\é', i % 7 + 1, 1), i)
			FROM 1 + (random() * 330)::int FOR 2))
		WHERE key = 'store/mirror:/blue/';
		SELECT FROM store.mirror_gaps AS g WHERE g::text = '';
		SELECT count(m::text) FROM store.mirrors AS m WHERE prefix ~ 'fuzz'}),
	100, 'corrupt checkpoints break no query');
sql(q{SELECT del('store/mirror:/fuzz' || i) FROM generate_series(1, 100) AS i});

# A second cluster
my @itself = ($new->url($node), '--from-ca', $new->file('ca.crt'), '--from-user=app',
	'--from-password-file', $old->file('password'), '--prefix=/green');
$second = start('mirror', @itself, '--origin=/red');
ok($node->poll_query_until('postgres', q{SELECT true FROM store.keys WHERE key = '/red/a'}),
	'another cluster is mirrored under its own origin');
succeeds([qw(mirror --remove --origin=/red --yes)], 'and removed');
sql(q{SELECT put('/green/b', 'x')});
$second->finish;
is(sql(q{SELECT count(*) FROM store.keys WHERE position('/red' IN key) > 0
	AND encode(key, 'escape') !~ '^store/mirror:/red/.000[0-9]+$'}), 0, 'except for its gaps');
is(sql(q{SELECT reason FROM store.mirror_gaps WHERE prefix = '/red/' ORDER BY revisions DESC
	LIMIT 1}), 'removed', 'of which the last covers the deletions');

# Cutover
my @cutover = (@blue, qw(--cutover --yes --dsn=password=secret));
fails([ @blue, '--cutover' ], 5, qr/rebuilds the other members/, 'advancing asks first');
request('lease/grant', ID => 7, TTL => 9000);
my $last = put_all('x', 7, 'leased/1', 'leased/2');
converges('the mirror continues after a failed cutover');
like(succeeds([@cutover], 'cutover'),
	qr/verified 316 keys and carried 1 leases/, 'is reported');
ok($run->finish, 'the mirror ends');
converges('both sides are equal');
is(sql('SELECT id, ttl, count(*) FROM store.leases JOIN store.keys ON lease = id GROUP BY 1'),
	'7|9000|2', 'leases keep their ID and TTL');
is(sql("SELECT min(mod_revision) > $last FROM store.keys WHERE key < '/c'"),
	't', 'no revision of a key decreases');
is(sql('SELECT count(*) FROM store.members'), 3, 'all members are back');
$new->wait_ready($node);
my $watch = $new->stream($node, 'watch',
	{ create_request => { key => b64('/blue/plain/1'), start_revision => '' . ($last + 1) } });
ok($new->await($watch, qr/compact_revision|events/), 'a watcher of the source misses nothing');
$watch->{run}->kill_kill;

my ($code, $out, $err) = capture('storectl', 'copy',
	@ca, @cert, '--to-ca', $new->file('ca.crt'), '--to-cert', $new->file('app.crt'),
	'--to-key', $new->file('app.key'), $old->url($source), $new->url($node));
like("$code $err$out", qr{^0 .*left out: /bootstrap/.*\n316 keys, the same}, 'storectl copy');
$_->stop for $new->nodes;

# A new server advances its revisions first, and so rewrites no key.
$node = StoreCluster->server('single');
sql('CREATE EXTENSION store');
succeeds([ @mirror, '--cutover', '--dsn=port=' . $node->port ], 'migration in one step');
converges('gives an equal copy', '/registry/');
is(sql("SELECT min(revision) > $last FROM store.key_events WHERE kind = 'Secret'"),
	't', 'with its history');

done_testing();

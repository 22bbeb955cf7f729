# Quotas by key prefix: verdicts, what shows them, and usage that always equals a recount.

use strict;
use warnings;

use EtcdCluster qw(b64);
use EtcdSql;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Test::More;

my $cluster = EtcdCluster->new(steady => 1, conf => "store.log_segment_size = 512kB\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);
my $NO_SPACE = 'etcdserver: mvcc: database space exceeded';

sub sql { my ($query, $node) = @_; return ($node // $leader)->safe_psql('postgres', $query) }

sub ask
{
	my ($method, $message) = @_;

	return $cluster->request($follower, $method, $message)->{message} // 'ok';
}

sub put_op { my ($key, $size) = @_; return { key => b64($key), value => b64('v' x $size) } }
sub put { my ($key, $size) = @_; return ask('kv/put', put_op($key, $size)) }

sub usage
{
	my ($prefix) = @_;

	return sql("SELECT keys, bytes FROM store.quotas WHERE prefix = '$prefix'");
}

sub problems { return sql(q{SELECT severity, objects FROM store.problems WHERE code ~ '^quota'}) }

put('/blue/1', 13);
sql(q{SELECT store.set_quota('/blue/', 10, '200 bytes'), store.set_quota('/blue/sub/', 1)});
is(usage('/blue/'), '1|20', 'keys that exist are counted');
is(problems(), '', 'health has no complaint');
is(put('/blue/2', 153), 'ok', 'a write within the limits');
is(problems(), 'WARNING|{/blue/}', 'health warns at 90%');
is(put('/blue/3', 14), $NO_SPACE, 'one byte too many is refused');
is(put('/blue/3', 13), 'ok', 'but the limit can be reached');
like(sql(q{SELECT message FROM store.problems WHERE code ~ '^quota'}),
	qr{^quota is full: "/blue/" [(]}, 'and health says so');
is(put('/blue/3', 13), 'ok', 'a write that adds nothing goes on');
is(put($_, 300), 'ok', "and so does one to $_") for '/green/1', '/blue0', '/blue';
is( ask('kv/txn', { success => [ map { { request_put => put_op($_, 1) } } '/green/2',
	'/blue/4' ] }),
	$NO_SPACE, 'a transaction is refused');
is(sql(q{SELECT count(*) FROM store.keys WHERE key = '/green/2'}), 0, 'as a whole');
is( ask('kv/txn', { compare => [ { key => b64('/none'), target => 'VERSION', version => 1 } ],
		success => [ { request_put => put_op('/blue/4', 1) } ],
		failure => [ { request_put => put_op('/green/2', 1) } ] }),
	'ok', 'only the branch that is taken counts');

sql(q{SELECT store.set_quota('/blue/', 2, '100 bytes')});
is(put('/blue/2', 100), 'ok', 'above a lowered limit, a value may shrink');
is(ask('kv/deleterange', { key => b64('/blue/2') }), 'ok', 'and a key be deleted');
is(put('/blue/sub/1', 0), $NO_SPACE, 'the limit of keys of an enclosing prefix applies');
sql(q{SELECT store.set_quota('/blue/')});
is(join(' ', map { put("/blue/sub/$_", 0) } 1, 2), "ok $NO_SPACE",
	'and so does that of an inner one');

sql(q{SELECT store.set_quota('/"\\\\\\012\\377', 5)});
my $metrics = StoreCluster::poll('the metrics',
	sub { (($cluster->http($leader, '/metrics'))[1] =~ /(.* 377 .*)/sx)[0] });
like($metrics, qr/^\Q$_\E$/mx, "/metrics has $_")
  for 'store_quota_keys{prefix="/blue/"} 3', 'store_quota_bytes{prefix="/blue/"} 51',
  'store_quota_max_keys{prefix="/\\"\\\\\\\\\\\\012\\\\377"} 5';
$cluster->add_role('blue', write => '/blue/');
$cluster->add_role('scraper');
$cluster->sql_everywhere(q{SELECT store.grant_monitor('scraper')});
like(($cluster->http($leader, '/metrics', as => 'scraper'))[1], qr/^store_quota_keys/mx,
	'a role that may monitor sees them');
like(($cluster->http($leader, '/metrics', as => 'blue'))[1],
	qr/\A (?! .* store_quota) .* etcd_server_is_leader/sx, 'a tenant sees only the other metrics');
is(sql(q{SELECT store.remove_quota('/blue/sub/'), store.remove_quota('/blue/sub/')}), 't|f',
	'a quota is removed once');
is(put('/blue/sub/2', 0), 'ok', 'and then refuses nothing');

for my $case ([ q{NULL}, '22004' ], [ q{'/a', -1}, '22023' ], [ q{'/a', 1, 'lots'}, '22023' ],
	[ q{'/a', 1, '-1'}, '22023' ], [ q{repeat('a', 2048)::bytea}, '54000' ])
{
	is((StoreCluster::sqlstate($leader, "SELECT store.set_quota($case->[0])"))[0],
		$case->[1], "refused: $case->[0]");
}
sql('GRANT EXECUTE ON FUNCTION store.set_quota, store.remove_quota TO app');
is((StoreCluster::sqlstate($leader, "SET ROLE app; SELECT store.$_('/blue/')"))[0],
	'42501', "a tenant cannot call store.$_()")
  for qw(set_quota remove_quota);

# Random requests, among which quotas come and go.
seed();
my @PREFIXES = ('', '/p/', '/p/0', '/p/0/', '/p/0/1', '/p/1/', '/p/2/');
EtcdSql::install($leader);

sub any_key { return sprintf '/p/%d/%d', rand 3, rand 30 }
sub any_put { return sprintf q{pb(1, '%s') || pb(2, repeat('v', %d))}, any_key(), rand 300 }
sub any_delete { return sprintf q{pb(1, '%s') || pb(2, '%s')}, any_key(),
	rand() < 0.2 ? any_key() : '' }
sub op { my ($kind, $op) = @_; return "pb(2, pb($kind, ($op)::text)::text)" }

sub random_requests
{
	my $lease = 1 + int rand 1e9;
	my @steps = (
		sub { 'KV/Put', any_put() },
		sub { 'KV/Put', any_put() . " || pb(3, $lease)" },
		sub { 'KV/Put', sprintf(q{pb(1, '%s') || pb(5, 1)}, any_key()) },
		sub { 'KV/DeleteRange', any_delete() },
		sub { 'KV/Txn', join ' || ', op(3, any_delete()), map { op(2, any_put()) } 1 .. 3 });
	my $script = "SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 2) || pb(2, $lease)]);";

	for (1 .. 20)
	{
		$script .= sprintf "SELECT store.set_quota('%s', %d, '%d');",
		  $PREFIXES[ 1 + rand $#PREFIXES ],
		  rand 40, rand 5000;
		$script .= "SELECT store.remove_quota('$PREFIXES[ 1 + rand $#PREFIXES ]');";
		for my $step (map { $steps[ rand @steps ] } 1 .. 4)
		{
			$script .= sprintf "SELECT etcd('%s', ARRAY[%s]);", ($step->())[0],
			  join ',', map { ($step->())[1] } 1 .. 4;
		}
	}
	return sql($script);
}

sub equals_recount
{
	my ($when, @nodes) = @_;

	for my $node (@nodes)
	{
		sql('SELECT store.barrier()', $node);
		is(sql(<<'SQL', $node), 't|', $node->name . ": usage equals a recount $when");
SELECT count(*) > 2 AND max(keys) > 5,
	string_agg(prefix, ' ') FILTER (WHERE (keys, bytes) IS DISTINCT FROM (n, size))
FROM store.quotas, LATERAL (SELECT count(*), coalesce(sum(length(key) + length(value)), 0)
	FROM store.keys WHERE position(prefix::bytea IN key) = 1) AS recount (n, size)
SQL
	}
	return;
}

sql(q{SELECT store.set_quota('')});
random_requests();
equals_recount('after transactions', $cluster->nodes);
$leader->poll_query_until('postgres', 'SELECT count(*) = 0 FROM store.leases') or die 'no expiry';
equals_recount('after a lease has expired', $cluster->nodes);

$other->stop('immediate');
random_requests();
$cluster->outrun;
$other->start;
$cluster->wait_all_writable;
like(slurp_file($other->logfile), qr/installed \s a \s Raft \s snapshot/x,
	'a member needs a Raft snapshot');
random_requests();
equals_recount('after a Raft snapshot', $cluster->nodes);
$cluster->is_verified('all members have reached the same verdicts');

my $file = $cluster->file('all.snapshot');
append_to_file($file, pack 'H*', sql(q{SELECT encode(store.snapshot(), 'hex')}) =~ s/\n//grx);
my $LIMITS = 'SELECT prefix, max_keys, max_bytes FROM store.quotas';
my $limits = sql($LIMITS);
$leader = $cluster->add_server('restored');
sql("SELECT store.restore_snapshot('$file')");
is(sql($LIMITS), $limits, 'a snapshot has the quotas');
equals_recount('after a restore', $leader);
EtcdSql::install($leader);
random_requests();
equals_recount('after further requests', $leader);

done_testing();

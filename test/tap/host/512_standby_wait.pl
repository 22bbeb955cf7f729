# store.wait_for() and a waiting store.watch() follow the replay on a physical standby.

use strict;
use warnings;

use Carp;
use PostgreSQL::Test::Cluster;
use StoreCluster;
use Test::More;
use WireClient;

my $node = StoreCluster->server('node', allows_streaming => 1);
$node->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
CREATE ROLE reader LOGIN;
SELECT store.grant_read('reader', '', 'ConfigMap');
SQL

sub put
{
	my ($name, $namespace) = @_;
	my $object = StoreCluster::configmap($name, 1, $namespace);

	return $node->safe_psql('postgres', "SELECT resource_version FROM store.put($object)");
}

my $first = put('first');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$node->backup('base');
$standby->init_from_backup($node, 'base', has_streaming => 1);
$standby->append_conf('postgresql.conf', 'port = ' . $standby->port);
$standby->start;

my $session = WireClient->new($standby, user => 'reader');

# Start a statement, and tell whether it comes to sleep without a snapshot or lock.
sub start_waiting
{
	my ($statement) = @_;

	$session->ask($statement);
	return $standby->poll_query_until('postgres', <<'SQL');
SELECT wait_event = 'Extension' AND backend_xmin IS NULL
	AND NOT EXISTS (SELECT FROM pg_locks AS l WHERE l.pid = a.pid AND relation IS NOT NULL)
FROM pg_stat_activity AS a WHERE usename = 'reader'
SQL
}

cmp_ok($session->query("SELECT store.wait_for($first)")->{rows}[0][0],
	'>=', $first, 'store.wait_for() returns the replayed index');
like(
	$session->query("SELECT store.wait_for($first + 100, '50 ms')")->{text},
	qr/RS504.*applied up to [1-9]/s,
	'and raises RS504 for a later one');

$standby->safe_psql('postgres', 'SELECT pg_wal_replay_pause()');
$standby->poll_query_until('postgres', q{SELECT pg_get_wal_replay_pause_state() = 'paused'})
  or croak 'replay does not pause';
my $later = put('second');
ok( start_waiting("SELECT store.wait_for($later, '1 h'); SELECT count(*) FROM store.resources"),
	'it waits without a snapshot or lock that could block replay');
$standby->safe_psql('postgres', 'SELECT pg_wal_replay_resume()');
is($session->answer->{rows}[1][0], 2, 'and the next statement sees the write');

my $watch = "SELECT type, name FROM store.watch($later, 'ConfigMap', 'shop', timeout => '%s')";
like(
	$session->query(sprintf $watch, '1 h')->{text},
	qr/55000.*read_consistency to local/s,
	'a waiting watch needs local reads');
is_deeply($session->query(sprintf $watch, '0')->{rows},
	[ [ 'BOOKMARK', undef ] ], 'one without a timeout does not');
$session->query('SET store.read_consistency = local');
is_deeply($session->query(sprintf $watch, '50 ms')->{rows},
	[ [ 'BOOKMARK', undef ] ], 'it ends at its timeout');
ok(start_waiting(sprintf $watch, '1 h'), 'it waits in the same way');
put('unwatched', 'lab');
put('watched', 'shop');
is_deeply(
	$session->answer->{rows},
	[ [ 'ADDED', 'watched' ], [ 'BOOKMARK', undef ] ],
	'until a matching change is replayed');

done_testing();

# An eviction removes only the member that asks for it, and store.rejoin() discards data only
# after its own cluster, or one that the operator names, has agreed.

use strict;
use warnings;

use Guards qw(server outcome sql await disconnect configure start finish);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my @nodes = map { server($_, "store.node_name = $_\nstore.leader_lease = off", steady => 1) }
  qw(one two other);
my ($one, $two, $other) = @nodes;
my %address = map { $_->name => StoreCluster->address($_) } @nodes;

sub contents
{
	return join "\n", map {
		sql($_, q{SELECT cluster_id, node_id FROM store.raft_state;
			SELECT name FROM store.resources; SELECT name FROM store.members ORDER BY 1})
	} @nodes;
}

# Check that a statement is refused, and that no identity, data or membership has changed.
sub refused
{
	my ($name, $error, @statement) = @_;
	my $before = contents();

	like(outcome(@statement), $error, $name);
	return is(contents(), $before, "$name: nothing has changed");
}

sql($_, q{CREATE EXTENSION store; ALTER ROLE peer NOSUPERUSER; SELECT store.grant_peer('peer');
	CREATE ROLE stranger; GRANT USAGE ON SCHEMA store, store_internal TO stranger;
	GRANT EXECUTE ON FUNCTION store.rejoin TO stranger;
	GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA store_internal TO stranger})
  for @nodes;
sql($two, "SELECT store.join('$address{one}')");

my $file = $one->basedir . '/snapshot';
append_to_file($file, pack 'H*',
	sql($one, q{SELECT encode(string_agg(part, ''), 'hex') FROM store.snapshot() AS part}));
refused('a cluster with other members restores no snapshot',
	qr/\A55000:.*other\ members/x, $one, "SELECT store.restore_snapshot('$file')");

sql($_, 'SELECT store.put(' . StoreCluster::configmap($_->name, 1) . ')') for $one, $other;
sql($two, 'SELECT store.barrier()');

# Return a request to evict member "two" that is correct except for the given arguments.
sub evict
{
	my (%wrong) = @_;
	my $cluster = sql($wrong{cluster} // $one, 'SELECT cluster_id FROM store.status');
	my $instance = sql($wrong{caller} // $two, 'SELECT instance FROM store_internal.raft_probe()');
	my $name = $wrong{name} // 'two';
	my $conninfo = $wrong{conninfo}
	  // sql($one, q{SELECT conninfo FROM store.members WHERE name = 'two'});

	return "SELECT store_internal.raft_evict('$cluster', '$name', '$conninfo', '$instance')";
}

# The leader refuses every eviction until its status shows the join as committed.
StoreCluster::poll('a settled membership', sub { outcome($one, evict(name => 'absent')) eq '' });

refused('only a peer probes', qr/\A42501/x, $one, 'SELECT store_internal.raft_probe()', 'stranger');
refused('only a peer evicts', qr/\A42501/x, $one, evict(), 'stranger');
refused('an eviction names its cluster', qr/\ARS503/x, $one, evict(cluster => $other));
refused('an eviction comes from the node at its address',
	qr/another\ node\ responds/x, $one, evict(caller => $other));
refused('a duplicate name evicts no working member',
	qr/\A42710/x, $one, evict(caller => $other, conninfo => $address{other}));

refused('only a superuser rejoins', qr/\A42501/x, $two, 'SELECT store.rejoin()', 'stranger');
refused('the only member keeps its data',
	qr/only\ member/x, $other, "SELECT store.rejoin('$address{one}')");
refused('an active member does not move to another cluster',
	qr/active\ member/x, $two, "SELECT store.rejoin('$address{other}')");

sql($one, 'REVOKE EXECUTE ON FUNCTION store_internal.raft_evict FROM peer');
refused('a member keeps its data until the leader has removed it',
	qr/\A42501/x, $two, 'SELECT store.rejoin()');
sql($one, q{SELECT store.grant_peer('peer')});

# The leader cannot know whether the other member has elected another one.
disconnect($two);
$two->stop;
like(outcome($one, q{SET store.request_timeout = '200ms';
		SELECT store_internal.raft_lease(1, 60, true); RESET store.request_timeout}),
	qr/\ARS503/x, 'a leader without a quorum renews no lease');
$two->backup_fs_cold('copy');
$two->start;
await($two, 'the restart', 'SELECT store.barrier() > 0');

my $clone = PostgreSQL::Test::Cluster->new('clone');
$clone->init_from_backup($two, 'copy');
$clone->append_conf('postgresql.conf', 'store.node_name = clone');
$clone->start;
is(outcome($clone, 'SELECT store.rejoin()'), '', 'a clone rejoins under its new name');
is(sql($one, 'SELECT name FROM store.members ORDER BY 1'),
	"clone\none\ntwo", 'and its original remains a member');
sql($clone, 'SELECT store.leave()');
disconnect($clone);
$clone->stop;

sql($two, 'SELECT store.leave()');
configure($two, 'store.initial_cluster',
	join ',', map { $_->name . '=127.0.0.1:' . $_->port } @nodes);
refused('a node does not choose between two clusters',
	qr/belong\ to\ different\ clusters/x, $two, 'SELECT store.rejoin()');
configure($two, 'store.initial_cluster', '');

sql($one, 'SELECT store.restore_as_new_cluster()');
await($one, 'the new cluster', 'SELECT store.barrier() > 0');
refused('a node joins another cluster only if that is named',
	qr/different\ cluster/x, $two, 'SELECT store.rejoin()');

# The snapshot of the reader holds up the reset, and the lock of the gate holds up catching up.
my $GET = q{SET store.read_consistency = local; SELECT store.get('ConfigMap', 'one', 'default')};
my ($reader, $gate) = map { $two->background_psql('postgres') } 1, 2;

configure($two, 'store.max_apply_delay', '1h');
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$gate->query_safe('BEGIN; LOCK TABLE store.raft_copied_leases IN ACCESS SHARE MODE');
my $rejoin = start($two, "SELECT store.rejoin('$address{one}')");

StoreCluster::poll('the refusal of new requests',
	sub { outcome($two, $GET) =~ /\ARS503.*not\ (?:joined|caught\ up)/x });
is($reader->query_safe('SELECT name FROM store.resources'),
	'one', 'a running transaction still finds the data');

# A reset that had begun would now be waiting for the lock of the reader.
is($two->safe_psql('postgres', q{SELECT count(*) FROM pg_locks
		WHERE classid = 'pg_extension'::regclass AND mode = 'AccessExclusiveLock'}),
	0, 'the reset has not begun');
$reader->quit;

await($two, 'the admission', 'SELECT leader IS NOT NULL FROM store.status');
like(outcome($two, $GET), qr/\ARS503.*not\ caught\ up/x, 'it serves nothing while catching up');
$gate->quit;
unlike(finish($rejoin), qr/ERROR/x, 'the rejoin succeeds');

disconnect(@nodes);
done_testing();

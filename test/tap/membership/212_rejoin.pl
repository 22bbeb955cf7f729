# store.rejoin() with verified TLS and a least-privilege peer role, and a former member
# after DROP and CREATE EXTENSION.

use strict;
use warnings;

use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(conf => "store.auto_repair = off\n");
my ($one, $two, $three) = $cluster->nodes;
my $get = q{SELECT store.get('ConfigMap', 'old', 'default') IS NOT NULL};

sub sql
{
	my ($node, $sql) = @_;

	return $node->safe_psql('postgres', $sql);
}

sub error_of
{
	my ($node, $sql) = @_;

	return (StoreCluster::sqlstate($node, $sql))[1];
}

sub await_state
{
	my ($node, $state) = @_;

	$node->poll_query_until('postgres',
		"SELECT state = '$state' AND 'raft_not_running' NOT IN (SELECT code FROM store.problems)
		FROM store.status")
	  or BAIL_OUT("never $state");
	return;
}

sub rejoins
{
	my ($node, $what, $contact) = @_;

	sql($node, 'SELECT store.rejoin(' . ($contact ? "'@{[$cluster->address($contact)]}')" : ')'));
	is(sql($node, 'SET ROLE app; SELECT name FROM names'), 'old', "$what: data, view and policy");
	is(sql($node, 'SELECT bool_and(agrees IS TRUE) FROM store.verify()'), 't', "$what: all agree");
	return;
}

sql($one, 'SELECT store.put(' . StoreCluster::configmap('old', 1) . ')');
sql($one, 'SELECT store.put(' . StoreCluster::configmap('hidden', 1, 'other') . ')');
$cluster->request($one, 'lease/grant', { ID => 7, TTL => 3600 });
$cluster->request($one, 'kv/put', { key => b64('k'), value => b64('v'), lease => 7 });
$cluster->sql_everywhere(<<'SQL');
SELECT store.grant_read('app', namespace => 'default');
CREATE INDEX by_value ON store.resources ((object #>> '{data,value}'));
CREATE VIEW names WITH (security_invoker) AS SELECT name FROM store.resources;
GRANT SELECT ON names TO app;
SQL

like(error_of($two, 'SET ROLE peer; SELECT store.rejoin()'), qr/42501/, 'only for superusers');
like(error_of($two, q{SELECT store.rejoin('password=x')}), qr/22023/, 'not with a password');
like(error_of($two, 'BEGIN; TABLE names; SELECT store.rejoin()'),
	qr/55006/, 'not in a transaction that has read the tables');

sql($two, 'SELECT store.leave()');
rejoins($two, 'removed member');
is( sql($two, q{SET enable_seqscan = off;
		SELECT count(*) FROM store.resources WHERE object #>> '{data,value}' = '1';
		SELECT indisvalid FROM pg_index WHERE indexrelid = 'store.by_value'::regclass}),
	"2\nt", 'the index is kept');
$cluster->wait_ready($two);
is($cluster->etcdctl($two, [qw(get k --print-value-only)]), "v\n", 'etcd clients are served');

my $leader = $cluster->wait_for_leader;
my $writer = $cluster->start_writer(($cluster->others($leader))[0], 'load');
StoreCluster::wait_for_writes($writer, 5);
sql($leader, 'SELECT store.rejoin()');
is($cluster->missing_writes($leader, StoreCluster::stop_writer($writer)),
	'', 'the leader rejoins under load without losing a write');

# Overwrite the first page of the log and of the resources.
my @files = split /\|/, sql($three,
	q{SELECT pg_relation_filepath('store.raft_log_0'), pg_relation_filepath('store.resources')});
$three->stop;
for my $file (@files)
{
	open my $handle, '+<', $three->data_dir . "/$file" or BAIL_OUT("$file: $!");
	print {$handle} 'x' x 8192;
	close $handle or BAIL_OUT("$file: $!");
}
$three->start;
await_state($three, 'detached');

# The leader lets it reset itself, and then fails to admit it.
my $admit = 'EXECUTE ON FUNCTION store_internal.raft_admit';
sql($_, "REVOKE $admit FROM peer") for $one, $two;
like(error_of($three, 'SELECT store.rejoin()'), qr/discarding.*42501/s, 'a rejoin fails halfway');
$three->stop('immediate');
$three->start;
like(error_of($three, "SET store.read_consistency = local; $get"),
	qr/RS503.*has not joined/, 'the emptied node serves nothing, also after a crash');
is(sql($three, "SELECT count(*) FROM store.$_"), 0, "$_ is empty") for qw(keys leases cluster_data);
sql($_, "GRANT $admit TO peer") for $one, $two;
rejoins($three, 'corrupt member, resumed');

$one->stop;
like(error_of($two, 'SELECT store.rejoin()'), qr/55000/, 'a member that the quorum needs stays');
is(sql($two, $get), 't', 'and keeps serving');

$two->stop;
my $id = $cluster->status($three, 'cluster_id');
StoreCluster::poll('the recovery',
	sub { $three->psql('postgres', "SELECT store.recover_without_quorum('$id')") == 0 });
$cluster->wait_all_writable;
like(error_of($three, 'SELECT store.rejoin()'), qr/only member/, 'the only member cannot rejoin');
$one->start;
like(error_of($one, 'SELECT store.rejoin()'), qr/different cluster/, 'a new cluster must be named');
rejoins($one, 'member of the abandoned cluster, by Raft snapshot', $three);

sql($one, 'SELECT store.leave()');
rejoins($one, 'removed member that knows only one other');

my $recreate = q{DROP EXTENSION store CASCADE; CREATE EXTENSION store};
sql($one, 'SELECT store.leave()');
like(error_of($one, $recreate), qr/will not serve requests/, 'a former member is warned');
like(error_of($one, $get), qr/RS503/, 'which does not serve an empty store');
like(error_of($one, 'SELECT store.rejoin()'), qr/does not know any other/, 'and needs an address');
sql($one, 'SELECT store.restore_as_new_cluster()');
is(sql($one, $get), 'f', 'unless it is explicitly made a new cluster');
is(sql($one, "$recreate; $get"), 'f', 'after which CREATE EXTENSION founds a cluster again');

$cluster->has_no_crashes('no crashes');
done_testing();

# storectl snapshot restore is killed after each of its steps, and finishes when it is repeated.

use strict;
use warnings;

use Damage qw(await);
use JSON::PP;
use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(storectl succeeds fails);
use StorectlAdvice qw(await_code);
use StorectlGuards qw(refuses files);
use Test::More;

my $cluster = StoreCluster->new(steady => 1, conf => "fsync = off\nstore.check_interval = 0");
my ($one, $two, $three) = my @nodes = $cluster->nodes;
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
local $ENV{PGPASSFILE} = $one->basedir . '/passfile';

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub login { my ($node) = @_; return ('--dsn', $node->connstr('postgres') . ' user=peer') }

sub on
{
	my ($node, @arguments) = @_;

	return [ 'snapshot', @arguments, login($node) ];
}

sub restore { my ($node) = @_; return on($node, 'restore', $file, '--yes') }

sub killed_after
{
	my ($pattern, $node) = @_;

	return StorectlAdvice::killed_after($pattern, @{ restore($node) });
}

sub put
{
	my ($node, $name, $value) = @_;

	return sql($node, 'SELECT store.put(' . StoreCluster::configmap($name, $value) . ')');
}

sub contents
{
	my ($node) = @_;

	return sql($node, q{SELECT store.barrier() \gset
		TABLE store.resources ORDER BY name; TABLE store.keys ORDER BY key});
}

sub voters { return sql($one, q{SELECT count(*) FROM store.members WHERE role = 'voter'}) }

# Drop all first: a new cluster yields to a remaining member of the old one that claims its address.
sub recreate
{
	my (@servers) = @_;

	sql($_, 'SET client_min_messages = error; DROP EXTENSION store CASCADE') for @servers;
	sql($_, 'CREATE EXTENSION store; SELECT store.restore_as_new_cluster()') for @servers;
	return;
}

my $source = StoreCluster->server('source', steady => 1, conf => 'fsync = off');
sql($source, 'CREATE EXTENSION store');
KeyObjects::install($source);
put($source, $_, 1) for qw(changed deleted kept);
sql($source, q{SELECT put('key', 'value'::text)});
succeeds(on($source, 'save', $file), 'save');
$source->stop;

killed_after('lo_export', $one);
killed_after('ALTER DATABASE', $one);
killed_after('remove_member', $one);
killed_after('remove_member', $two);
is(voters(), 1, 'the cluster has forgotten two members');
for my $node (@nodes)
{
	my ($repair) = await_code('restore_unfinished', login($node));
	is("@$repair[0 .. 2]", "snapshot restore $file", 'status finds it through ' . $node->name);
}
fails([ qw(grant app monitor --create --local), login($one) ], 4,
	qr/not granted on node2, node3/, 'grant knows the removed members too');
killed_after('restore_snapshot.*false', $three);

put($one, $_, 2) for qw(changed later);
sql($one, q{SELECT store.delete('ConfigMap', 'deleted')});
my $expected = contents($one);
like($expected, qr/changed.*kept.*later.*\\x6b6579/s, 'the first member has the data');

killed_after('rejoin', $one);
$three->stop;
fails(restore($two), 3, qr/could not reach all members:\s+node3/, 'a member is down');
$three->start;
succeeds(restore($three), 'the restore is finished through a removed member');
is(voters(), 3, 'all members are voters');
is(contents($_), $expected, $_->name . ' has the snapshot and the later writes') for @nodes;
is(files(map { $_->data_dir . '/pgsql_tmp.store_snapshot' } @nodes), '', 'no upload is left');
refuses(sub { contents($one) },
	restore($two), 1, qr/restored already.*were kept/s, 'a repetition after later writes');

# The finished plan says nothing about a new store on the same servers.
recreate(@nodes);
$cluster->join_node($_, $one) for $two, $three;
killed_after('restore_snapshot.*false', $one);
recreate($three);
put($three, 'foreign', 1);
refuses(sub { contents($three) },
	restore($one), 1, qr/"node3" now holds another store/, 'a server that was reused');
recreate($three);
$cluster->join_node($three, $one);

sql($three, 'SELECT store.barrier(); SET allow_system_table_mods = on; DELETE FROM store.keys');
fails(restore($one), 1, qr/could not verify member "node3"/, 'a member that lacks rows');
await($three, 'SELECT bool_and(resolved_at IS NOT NULL) FROM store.damage_log');
succeeds(restore($one), 'the second restore');
my $identity = sub { sql($one, 'SELECT cluster_id, m.node_id FROM store.status, store.members m') };
my $before = $identity->();
succeeds(restore($three), 'a repetition without later writes');
is($identity->(), $before, 'changes nothing');

# The byte after 0x81 in a cluster ID is the highest of its founding time.
my $certs = PostgreSQL::Test::Utils::tempdir() . '/certs';
succeeds([ 'certs', '-d', $certs, 'node1=127.0.0.1' ], 'certificates');
my $successor = $cluster->status($one, 'cluster_id') =~ s/^(.{14}81)../${1}ff/r;
my $description = decode_json(slurp_file("$certs/admin/cluster.json"));
unlink "$certs/admin/cluster.json";
append_to_file("$certs/admin/cluster.json",
	encode_json({ %$description, cluster_id => $successor }));
my @certified = (@{ restore($one) }, '--certs', "$certs/admin");
$certified[-3] .= ' sslmode=disable';
refuses(sub { files($certs) }, \@certified, 1, qr/was replaced by $successor/,
	'a repetition on a cluster that was recovered since');

# A write that arrives between the attempts stops the restore, but costs no member.
recreate(@nodes);
$cluster->join_node($_, $one) for $two, $three;
killed_after('remove_member', $one);
put($one, 'early', 1);
refuses(sub { contents($one) }, restore($one), 1, qr/has data/, 'a cluster that got data');
is(voters(), 3, 'the removed member is back');

# The operator gives up a lost member, and then the restore.
recreate(@nodes);
$cluster->join_node($_, $one) for $two, $three;
killed_after('remove_member.*node3', $one);
$three->stop;
succeeds([ qw(member remove node3 --yes), login($one) ], 'a member that only the plan knows');
my @give_up = (
	qw(recover --from node1 --timeout), $PostgreSQL::Test::Utils::timeout_default, login($one));
refuses(\&voters, \@give_up, 5, qr/restore is given up/, 'giving up needs a confirmation');
succeeds([ @give_up, '--yes' ], 'giving up');
is(voters(), 2, 'brings back the other member');
unlike((storectl('status', login($two)))[2], qr/_unfinished/, 'and ends the restore');

done_testing();

# The one-member store of the quick start becomes the first member of a cluster, with its data.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my $NAMES = q{SELECT string_agg(name, ' ' ORDER BY name) FROM store.members};

sub free_port { return PostgreSQL::Test::Cluster::get_free_port() }

# Restart, so that the workers are sure to have the setting.
sub rename_to
{
	my ($node, $name) = @_;

	$node->append_conf('postgresql.conf', "store.node_name = '$name'");
	$node->restart;
	return $node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
}

my $cluster = StoreCluster->new(nodes => 1);
my ($one) = $cluster->nodes;
$one->append_conf('postgresql.conf', 'store.node_name = first');
$one->reload;
ok($one->poll_query_until('postgres', $NAMES, 'first'), 'a reload renames the only member');

rename_to($one, '');
is($one->safe_psql('postgres', $NAMES), 'first', 'a default name does not');

my $two = StoreCluster->server('second');
$two->safe_psql('postgres', 'CREATE EXTENSION store');
$cluster->join_node($two, $one);
rename_to($one, 'late');
$one->safe_psql('postgres', q{SELECT store.transfer_leadership('first'); SELECT store.barrier()});
is($one->safe_psql('postgres', $NAMES), 'first second', 'one of two members keeps its name');
$_->stop for $one, $two;

# As on Debian, the member is named after cluster_name.
my $node = StoreCluster->server('quick');
my %data = (a => $node->data_dir, b => "$top/b", c => "$top/c");
my %port = (a => $node->port, b => free_port(), c => free_port());

END
{
	local $? = $?;
	capture(qw(pg_ctl stop -m immediate -D), $_) for grep { defined } @data{qw(b c)};
}

sub sql
{
	my ($name, $query) = @_;
	my $host = $name eq 'a' ? $node->host : $sockets;
	my (undef, $out, $err) =
	  capture('psql', '-XAtq', "host=$host port=$port{$name} dbname=postgres", '-c', $query);

	return "$out$err" =~ s/\n$//r;
}

sub init
{
	my ($name) = @_;
	my @options = $name eq 'a' ? () : (-c => "unix_socket_directories=$sockets");

	return succeeds(
		[
			'init', "$top/certs/$name", '--yes', -D => $data{$name},
			'--timeout', $PostgreSQL::Test::Utils::timeout_default, @options
		],
		"init $name");
}

$node->safe_psql('postgres', 'CREATE EXTENSION store');
$node->safe_psql(
	'postgres', q{
	SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kept"}}');
	SELECT store.put_role('reporter');
	SELECT store.grant_access('reporter', 'read')});
my $KEPT = q{
	SELECT cluster_id, store.get('ConfigMap', 'kept'),
		(SELECT count(*) FROM store.object_events),
		(SELECT string_agg(access, ' ') FROM store.grants WHERE role = 'reporter')
	FROM store.status};
my $before = sql('a', $KEPT);
like($before, qr/"kept".*\|1\|read$/, 'the store has an object, its history and a grant');

succeeds([ 'certs', '-d', "$top/certs", map { "$_=127.0.0.1:$port{$_}:" . free_port() } qw(a b c) ],
	'certs');
my (undef, $plan) = capture('storectl', 'init', "$top/certs/a", '--dry-run', -D => $data{a});
like($plan, qr{rename member "quick" to "a"}, 'a dry run announces the new name');
is(sql('a', $NAMES), 'quick', 'and leaves the old one');

init($_) for qw(b a c);
ok( $node->poll_query_until(
		'postgres', q{SELECT count(*) = 3 FROM store.members WHERE role = 'voter'}),
	'members that were initialized before and after it become voters');
is(sql('a', $NAMES), 'a b c', 'the first member has the name in its directory');
init($_) for qw(b a);
is(sql($_, $KEPT), $before, "$_ has the cluster ID, object, history and grant") for qw(a b c);
succeeds([ 'verify', '--certs', "$top/certs/admin" ], 'the members agree');

# On Debian, a restored data directory is started with a configuration that lacks the library.
my $bare = StoreCluster->server('bare');
$bare->safe_psql('postgres', 'CREATE EXTENSION store');
$bare->safe_psql('postgres', 'SELECT store.put(' . StoreCluster::configmap('kept', 1) . ')');
$bare->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$bare->restart;
succeeds([ qw(certs -d), "$top/bare", 'bare=127.0.0.1:' . $bare->port . ':' . free_port() ],
	'certs for a server without the library');
succeeds([ 'init', "$top/bare/bare", '--yes', -D => $bare->data_dir ], 'init while it runs');
is($bare->safe_psql('postgres', q{SELECT count(*) FROM store.list('ConfigMap')}),
	1, 'it serves its data');

done_testing();

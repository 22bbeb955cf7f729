# storectl apply, get and copy write and show no more than they were asked to.

use strict;
use warnings;

use EtcdCluster;
use KeyObjects;
use PostgreSQL::Test::Utils;
use Storectl qw(capture storectl succeeds);
use StorectlGuards qw(refuses keys_of tls_options);
use Test::More;

my $contrib = "$ENV{TESTDIR}/contrib";
my $cluster = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
KeyObjects::install($node);
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

sub sql { my ($query, $where) = @_; return ($where // $node)->safe_psql('postgres', $query) }

sub resources { return sql('SELECT object FROM store.resources ORDER BY uid') }

sql(q{CREATE ROLE deployer LOGIN;
	SELECT store.grant_write('deployer'), store.grant_write('deployer', kind => 'Secret')});
sql(q{SELECT store.apply(object('Secret', 'shop', 'db', '{"data": {"k": "aHVudGVyMg=="}}'), 'x')});

my @apply = qw(apply --dsn=user=deployer -f -);
my $secret = "{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: shop},"
  . " stringData: {k: hunter3}}";
refuses(\&resources, [ @apply, '--dry-run', \$secret ], 0, qr//, 'a dry run');
refuses(\&resources, [ @apply, '--server-side', \$secret ], 1, qr/other owners/, 'a conflict');
refuses(\&resources, [ @apply, qw(-n test), \$secret ], 1, qr/not match/, 'another namespace');
refuses(\&resources, [ @apply, qw(-l a=b), \$secret ], 1, qr/no objects/, 'an unselected object');
refuses(\&resources, [ @apply, \<<'YAML' ], 1, qr/Definition was refused/, 'a refused definition');
{apiVersion: example.com/v1, kind: Mouse, metadata: {name: jerry}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: mice.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {kind: Mouse, plural: mice}
  versions: [{name: v1, served: true, storage: true, typo: {}}]
YAML
like(succeeds([qw(get secrets -n shop --dsn=user=deployer)], 'get'),
	qr/^db +Opaque +1 /m, 'a table shows no value of a Secret');

# The owner of a database can set its search_path.
sql(q{CREATE FUNCTION public.current_database() RETURNS name RETURN 'hijacked'});
my (undef, $status) = storectl('status', '--dsn=options=-csearch_path=public,pg_catalog');
like($status, qr/^node1 .* leader /m, 'functions of users do not replace built-in ones');

# storectl copy
my $target = $cluster->add_server('target', conf => 'fsync = off');
KeyObjects::install($target);
sql(q{CREATE ROLE app LOGIN ROLE endpoint; SELECT store.grant_keys('app', 'write')}, $target);
$cluster->start_endpoint($target);
$cluster->wait_ready($target);

sub etcd_copy
{
	my ($prefix) = @_;

	return join ' ', storectl('copy', "--prefix=$prefix",
		tls_options($cluster, 'from'), tls_options($cluster, 'to'),
		$cluster->url($node), $cluster->url($target));
}

sub copy_is_refused
{
	my ($message, $name, $prefix) = @_;
	my $before = keys_of($target, '');

	like(etcd_copy($prefix // '/registry/'), qr/^1 .*$message/s, $name);
	is(keys_of($target, ''), $before, "$name: nothing changed");
	return;
}

sql(q{SELECT put('/registry/a', 'old')});
sql(q{SELECT put('/registry/b', 'live')}, $target);
copy_is_refused(qr/has keys below/, 'a target with keys');
sql(q{SELECT del('/registry/b'), etcd('Lease/LeaseGrant', ARRAY[pb(1, 9999) || pb(2, 7)]),
	etcd('KV/Put', ARRAY[pb(1, '/registry/a') || pb(2, 'live') || pb(3, 7)])}, $target);
copy_is_refused(qr/another client writes/, 'a key that the first check did not see');

sql(q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 5000) || pb(2, id)])
	FROM generate_series(7, 8) id;
	SELECT etcd('KV/Put', ARRAY[pb(1, key) || pb(2, 'v') || pb(3, id)])
	FROM (VALUES ('/one/a', 8), ('/one/b', 0), ('/two/a', 8), ('/taken/a', 7)) AS v (key, id)});
like(etcd_copy('/one/'), qr/^0 2 keys, the same/, 'keys with a lease are copied');
like(etcd_copy('/two/'), qr/^0 1 keys, the same/, 'another prefix can share the lease');
is( sql(q{SELECT encode(key, 'escape'), ttl FROM store.keys JOIN store.leases ON id = lease
		WHERE id = 8 ORDER BY key}, $target),
	"/one/a|5000\n/two/a|5000", 'which keeps its ID and TTL');
copy_is_refused(qr/a different lease/, 'the ID of a lease is taken', '/taken/');

{
	delete local $ENV{STORE_CERTS};
	local $ENV{PGDATA} = PostgreSQL::Test::Utils::tempdir;
	like(join(' ', capture("$contrib/container/start")), qr/^1 .*STORE_CERTS: must name/s,
		'a container without certificates does not start');
}

done_testing();

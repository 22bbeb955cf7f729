# Comparisons, dry runs and reads agree about an API server's objects, on members and on a
# physical standby.

use strict;
use warnings;

use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my $cluster = StoreCluster->new(steady => 1,
	conf => "fsync = off\nwal_level = replica\nmax_wal_senders = 4");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->others($leader);
KeyObjects::install($_) for $leader, $node;

sub sql { my ($query, $where) = @_; return ($where // $node)->safe_psql('postgres', $query) }

sub state_of { my ($query) = @_; return (StoreCluster::sqlstate($node, $query))[0] }

my $UID = '11111111-2222-3333-4444-555555555555';

# Write as an API server, on the leader.
sub put_key
{
	my ($origin, $name) = @_;

	sql(qq{SELECT put('$origin/configmaps/shop/$name',
		object('ConfigMap', 'shop', '$name', metadata => '{"uid": "$UID"}'))}, $leader);
	return;
}

# A transaction that records its verdict, so that a member that decides otherwise differs.
sub txn
{
	my ($name, $condition) = @_;
	my $key = qq{"apiVersion": "v1", "kind": "ConfigMap", "namespace": "shop", "name": "$name"};

	return qq{SELECT succeeded FROM store.txn('[{"key": {$key}, $condition}]', jsonb_build_array(
		jsonb_build_object('put', object('Item', 'shop', gen_random_uuid()::text))));};
}

sql(q{CREATE ROLE writer LOGIN; CREATE ROLE reader LOGIN; CREATE ROLE auditor LOGIN;
	SELECT store.grant_write('writer'), store.grant_read('reader'),
		store.grant_read('auditor'), store.grant_read('auditor', origin => '/registry')});
put_key('/registry', 'theirs');
is(sql(txn('theirs', '"exists": true') . txn('theirs', '"exists": false')), "t\nf", 'it exists');
my $version =
  sql(q{SELECT store.get('ConfigMap', 'theirs', 'shop') #> '{metadata,resourceVersion}'});
my $same = txn('theirs', qq{"resourceVersion": $version, "uid": "$UID"});
is(sql($same . txn('theirs', qq{"uid": "@{[ $UID =~ tr/1/9/r ]}"})), "t\nf", 'as it was read');
put_key('/registry', 'theirs');
is(sql($same), 'f', 'until it changes');
is(sql('SET ROLE writer;' . txn('theirs', '"exists": true')
		  . txn('theirs', '"exists": true, "origin": "/registry"')),
	"f\nf", 'a role that cannot read it cannot compare it');

put_key('/blue', 'theirs');
is(state_of(txn('theirs', '"exists": true')), '21000', 'two origins are ambiguous, as in a read');
is(sql(join '', map { txn('theirs', qq{"exists": true, "origin": "$_"}) } qw(/blue /red sql)),
	"t\nf\nf", 'the origin selects one');
sql(q{SELECT del('/blue/configmaps/shop/theirs')}, $leader);
sql(q{SELECT store.put(object('ConfigMap', 'shop', 'both', metadata => '{"labels": {"a": "b"}}'))});
put_key('/registry', 'both');
is(sql(txn('both', qq{"uid": "$UID"}) . txn('both', '"exists": true, "origin": "/red"')),
	"f\nf", 'a SQL resource is preferred, unless an origin is given');
$cluster->is_same_everywhere('the members decide alike');

my $diff = q{SELECT FROM store.diff(object('ConfigMap', 'shop', 'theirs'), 'm')};
is(state_of("SET ROLE $_; $diff"), '55000', "a dry run by $_ fails like the write")
  for qw(postgres writer auditor);
is(state_of("SET ROLE reader; $diff"), '', 'but reveals no object to a role that sees none');

local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);
my $theirs = '{apiVersion: v1, kind: ConfigMap, metadata: {name: theirs, namespace: shop}}';
fails([ @$_, qw(-f -), \$theirs ], 1, qr/belongs to .* API server/, "storectl @$_")
  for [qw(apply --dry-run)], [qw(delete --dry-run)];
is(fails([qw(delete cm -n shop -l !a --dry-run)], 1, qr/both: it.*theirs: it/s, 'a selector'),
	'', 'does not select a SQL resource for its namesake');

# Any etcd client can choose the prefix "sql".
put_key('sql', 'forged') for 1, 2;
is( sql(join ' UNION ALL ', 'SELECT store.barrier() * 0',
		map { "SELECT count(*) FROM store.$_ WHERE name = 'forged'" } 'keys', 'objects',
		'object_events', 'object_states', q{changes(now() - interval '1 h')},
		q{objects_at((SELECT mod_revision - 1 FROM store.keys WHERE name = 'forged'))}),
	join("\n", 0, 1, (0) x 5), 'such a key does not pass for a SQL resource');
is(sql(q{SELECT op FROM store.create(object('ConfigMap', 'shop', 'forged'))}),
	'Created', 'nor does it keep one from being written');

sub definition
{
	my ($legs) = @_;

	return <<"YAML";
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
 metadata: {name: mice.example.com},
 spec: {group: example.com, scope: Cluster, names: {kind: Mouse, plural: mice},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object,
   properties: {legs: {type: integer, default: $legs}}}}}]}}
YAML
}

my $jerry = '{apiVersion: example.com/v1, kind: Mouse, metadata: {name: jerry}}';
sql(q{SELECT store.put(object('Mouse', NULL, 'jerry') || '{"apiVersion": "example.com/v1"}')});
succeeds([ qw(apply -f -), \definition(4) ], 'register a default');
$node->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($node, 'base', has_streaming => 1);
$standby->start;
$node->wait_for_catchup($standby);

my @standby = ('--dsn', $standby->connstr('postgres') . ' user=auditor');
for my $command (
	[qw(get cm/theirs -n shop -o yaml)], [qw(get mice -o yaml)],
	[qw(history cm/theirs -n shop)], [ qw(diff -f -), \$jerry ])
{
	is( fails([ @standby, @$command ], 0, qr/is a standby/, "@$command[0, 1] on a standby"),
		succeeds([ '--dsn=user=auditor', @$command ], 'on the member'), 'both print the same');
}
fails([ @standby, qw(diff -f -), \($jerry =~ s/kind:/legs: x, kind:/r) ],
	2, qr/legs must be/, 'a standby validates by the definition');
local $ENV{PGPORT} = $standby->port;
fails([qw(delete mouse/jerry)], 1, qr/on a standby/, 'and refuses writes');

done_testing();

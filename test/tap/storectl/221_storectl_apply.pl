# storectl apply and get behave like kubectl, on a follower and without superuser rights.

use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(storectl succeeds fails);
use Test::More;

my $cluster = StoreCluster->new('apply', nodes => 3, steady => 1);
my ($node) = $cluster->others($cluster->wait_for_leader);

sub sql
{
	my ($query) = @_;

	local $ENV{PGUSER} = 'postgres';
	return $node->safe_psql('postgres', $query);
}

sql(q{
	CREATE ROLE deployer LOGIN; CREATE ROLE tenant LOGIN;
	SELECT store.grant_write('deployer'), store.grant_write('deployer', kind => 'Secret'),
		store.grant_write('tenant', namespace => 'shop')});
local @ENV{qw(PGHOST PGPORT PGUSER)} = ($node->host, $node->port, 'deployer');
my @apply = qw(apply -f -);

sub config_map
{
	my ($metadata, $data) = @_;

	$data //= '';
	return \"{apiVersion: v1, kind: ConfigMap, metadata: {$metadata}, data: {$data}}\n";
}

sub without_age
{
	my ($table) = @_;

	return $table =~ s/ +(?:AGE|(?:\d+[sm])+)$//mgr;
}

my $manifests = <<'YAML';
apiVersion: example.com/v1
kind: Mouse
metadata: {name: jerry}
spec: {}
---
apiVersion: apps/v1
kind: DeploymentList
items:
- metadata: {name: web, labels: {app: web, canary: }, uid: stale}
  spec: {replicas: 3, template: {metadata: {labels: {canary: }}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: key}, data: {a: MQ==, b: MQ==}, stringData: {b: é}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast, namespace: ignored}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: mice.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {kind: Mouse, plural: mice, shortNames: [ms]}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: Legs, type: integer, jsonPath: .spec.legs}]
    schema:
      openAPIV3Schema:
        type: object
        properties: {spec: {type: object, properties: {legs: {type: integer, default: 4}}}}
YAML
my $created = <<'TEXT';
customresourcedefinition.apiextensions.k8s.io/mice.example.com created
mouse.example.com/jerry created
deployment.apps/web created
secret/key created
storageclass.storage.k8s.io/fast created
TEXT

is( succeeds([ @apply, '--dry-run', \$manifests ], 'dry run'),
	$created =~ s/\n/ (dry run)\n/gr, 'a dry run reports each object');
is(sql('SELECT count(*) FROM store.resources'), 0, 'a dry run writes nothing');
fails([ @apply, '--dry-run', \$manifests ], 0, qr/Mouse are not validated/,
	'and says what it skips');
is(succeeds([ @apply, \$manifests ], 'apply'), $created, 'definitions are applied first');
is(succeeds([ @apply, \$manifests ], 'repeat'),
	$created =~ s/created/unchanged/gr, 'a repeated apply changes nothing');
is(succeeds([ @apply, '--dry-run=server', \$manifests ], 'server dry run'),
	$created =~ s/created/unchanged (server dry run)/gr, 'a dry run agrees');
is( sql(q{SELECT name, namespace, coalesce(object -> 'spec', object -> 'data')
		FROM store.resources WHERE name IN ('jerry', 'web', 'key', 'fast') ORDER BY 1}) . "\n",
	<<'TEXT', 'namespaces follow the scope; defaults, stringData and empty labels are stored');
fast||
jerry||{"legs": 4}
key|default|{"a": "MQ==", "b": "w6k="}
web|default|{"replicas": 3, "template": {"metadata": {"labels": {"canary": ""}}}}
TEXT

my $invalid = "{apiVersion: example.com/v1, kind: Mouse, metadata: {name: x}, spec: {legs: a}}";
is( fails(
		[ @apply, \"$invalid\n---\nword\n---\nkind: 5\n---\n${ config_map('name: good') }" ],
		1, qr/spec\.legs.*not an object.*apiVersion must/s, 'each refusal is reported'),
	"configmap/good created\n", 'the other objects are applied');
fails([ @apply, '--dry-run=server', \$invalid ], 1, qr/spec\.legs/, 'a dry run validates');
fails([ @apply, \($manifests =~ s/example\.com/example.org/gr =~ s/ schema:/ typo:/r) ],
	1, qr/jerry: its CustomResourceDefinition was refused/, 'no object escapes its definition');
fails([ @apply, qw(-n shop), config_map('name: a, namespace: b') ],
	1, qr/does not match/, 'a conflicting namespace is refused');
fails([ @apply, \"# nothing\n" ], 1, qr/no objects/, 'an empty file is an error');
is(succeeds([ @apply, qw(-n shop -l app=web), \$manifests ], 'apply -l'),
	"deployment.apps/web created\n", '-l selects the objects to apply');
like(succeeds([ @apply, config_map('generateName: job-') ], 'generateName'),
	qr{^configmap/job-\w{5} created$}, 'a name is generated');
like(succeeds([ @apply, '--atomic', config_map('generateName: job-') ],
	'generateName in a transaction'), qr{^configmap/job-\w{5} created$}, 'generates a name too');

sql(q{SELECT store.patch('ConfigMap', 'good', '{"data": {"k": "theirs"}}', 'default',
	field_manager => 'other')});
my $ours = config_map('name: good', 'k: ours');
fails([ @apply, '--server-side', $ours ], 1, qr/other/, '--server-side reports a conflict');
is(succeeds([ @apply, $ours ], 'overwrite'), "configmap/good configured\n", 'the default wins it');

is(without_age(succeeds([ 'get', 'deploy,ms', '-A' ], 'get')), <<'TEXT', 'a table for each type');
NAMESPACE   NAME                  READY   UP-TO-DATE   AVAILABLE
default     deployment.apps/web   0/3     0            0
shop        deployment.apps/web   0/3     0            0

NAME                      LEGS
mouse.example.com/jerry   4
TEXT
my $yaml = succeeds([qw(get deployments.v1.apps -n shop web -o yaml)], 'get -o yaml');
is(succeeds([ @apply, \$yaml ], 'round trip'), "deployment.apps/web unchanged\n", 'YAML output');
is(fails([qw(get cm/good cm/none -o name)], 1, qr/configmap "none" not found/, 'a missing name'),
	"configmap/good\n", 'the other names are printed');
fails([qw(get gadgets)], 1, qr/no resource type "gadgets"/, 'an unknown type');
fails([qw(get cm -l a=b=c)], 1, qr/selector/, 'a malformed selector');

sql(q{SELECT store.txn('[]', jsonb_agg(jsonb_build_object('put', jsonb_build_object(
		'apiVersion', 'example.com/v' || 1 + i / 600, 'kind', 'Gadget', 'metadata',
		jsonb_build_object('name', 'g' || i, 'namespace', 'shop'))))) FROM generate_series(1, 610) i
	});
{
	local $ENV{PGUSER} = 'tenant';
	is(scalar @{ decode_json(succeeds([qw(get gadgets -n shop -o json)], 'list'))->{items} },
		610, 'a list has all pages and versions, also of a kind without a definition');
	succeeds([ @apply, qw(-n shop), config_map('name: a, labels: {w: x}') ], 'a tenant applies');
	fails([ @apply, config_map('name: a') ], 1, qr/permission denied/, 'in its namespace only');
}

my $events = '';
my $watch = IPC::Run::start(
	[qw(storectl get cm -n shop -l w=x -w --output-watch-events)], '>', \$events,
	IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
$watch->pump until $events =~ /ADDED/;
storectl(@apply, qw(-n shop), config_map('name: unselected'));
sql(q{SELECT store.patch('ConfigMap', 'a', '{"data": {"k": "v"}}', 'shop');
	SELECT store.delete('ConfigMap', 'a', 'shop')});
$watch->pump until $events =~ /DELETED.*\n/;
$watch->kill_kill;
is(without_age($events), <<'TEXT', 'a watch prints the list, then each selected change');
EVENT      NAME   DATA
ADDED      a      0
MODIFIED   a      1
DELETED    a      1
TEXT

$node->stop;
fails([qw(--json get cm)], 3, qr/\{"error": "connection/, 'an unreachable server has status 3');

done_testing();

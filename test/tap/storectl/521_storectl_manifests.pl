# storectl apply validates, detects stale manifests and reads them as kubectl does; storectl diff
# and delete; and none of them shows the values of a Secret.

use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(storectl succeeds fails);
use StorectlGuards qw(refuses);
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
$cluster->wait_for_leader;

sub sql
{
	my ($query) = @_;

	local $ENV{PGUSER} = 'postgres';
	return $node->safe_psql('postgres', $query);
}

sub resources { return sql('SELECT object FROM store.resources ORDER BY uid') }

sub field
{
	my ($name, $path) = @_;

	return sql("SELECT object #> '{$path}' FROM store.resources WHERE name = '$name'");
}

sub patch
{
	my ($kind, $name, $patch) = @_;

	return sql("SELECT store.patch('$kind', '$name', '$patch', 'default', field_manager => 'o')");
}

sub manifest
{
	my ($type, $metadata, $fields) = @_;
	my ($version, $kind) = $type =~ m{(.*)/(.*)};

	return "---\n{apiVersion: $version, kind: $kind, metadata: {$metadata}, $fields}\n";
}

sub config_map { my (@parts) = @_; return manifest('v1/ConfigMap', @parts) }

sql(q{CREATE ROLE deployer LOGIN; ALTER ROLE deployer SET log_statement = 'all';
	SELECT store.grant_write('deployer'), store.grant_write('deployer', kind => 'Secret')});
local @ENV{qw(PGHOST PGPORT PGUSER)} = ($node->host, $node->port, 'deployer');
my @apply = qw(apply -f -);
my @diff = qw(diff -f -);

sub check_validation
{
	my $typo = config_map('name: typo', 'dta: {}');
	my $unquoted = config_map('name: unquoted', 'data: {a: 012345670123, b: 1.10, c: NO}');
	my $unknown = manifest('v1/Sevice', 'name: unknown', '');

	fails([ @apply, \$typo ], 0, qr/WARNING.*dta is unknown/s, 'a misspelled field is a warning');
	refuses(\&resources, [ @apply, \$unquoted ], 1, qr/a must.*b must.*c must/, 'altered values');
	refuses(\&resources, [ @apply, '--validate', \($typo . $unknown) ],
		1, qr/dta is unknown.*unknown: found no CustomResourceDefinition/s, '--validate');
	local $ENV{PGOPTIONS} = '-c store.validation=strict';
	fails([ @apply, '--dry-run', \$typo ], 1, qr/dta is unknown/, 'the setting is strict too');
	fails([ @apply, '--validate=false', \$unquoted ], 0, qr/\z(?<=^0 )/, 'the flag overrides it');
	return;
}

sub check_definitions
{
	my $mouse = manifest('example.com/v1/Mouse', 'name: jerry', '');
	my $type = 'apiextensions.k8s.io/v1/CustomResourceDefinition';

	refuses(\&resources, [ @apply, \($mouse . $_) ], 1, qr/jerry: a document that was refused/,
		'an object without its definition')
	  for manifest($type, 'name: mice.example.com', 'spec: [broken]'),
	  manifest($type, 'name: [', '');
	return;
}

sub check_stale
{
	succeeds([ @apply, \config_map('name: shared', 'data: {a: old, b: old}') ], 'create');
	my $saved = succeeds([qw(get cm/shared -o yaml)], 'get') =~ s/b: old/b: mine/r;
	patch('ConfigMap', 'shared', '{"data": {"a": "theirs"}}');
	refuses(\&resources, [ @apply, @$_, \$saved ], 1, qr/conflict/, "a stale manifest, @$_")
	  for [], [qw(--server-side --force-conflicts)];
	fails([ @diff, \$saved ], 2, qr/conflict/, 'diff agrees');
	sql(q{SELECT store.delete('ConfigMap', 'shared', 'default')});
	is(succeeds([ @apply, \$saved ], 'restore'), "configmap/shared created\n", 'if it is gone');

	# An admission function stands in for a writer between storectl's read and its write.
	$saved = succeeds([qw(get cm/shared -o yaml)], 'get') =~ s/b: mine/b: late/r;
	sql(q{CREATE FUNCTION race(object jsonb) RETURNS jsonb LANGUAGE sql AS $$
			SELECT store.patch('ConfigMap', 'shared', '{"data": {"a": "racer"}}', 'default')
			WHERE object #>> '{data,b}' = 'late'; SELECT object $$;
		SELECT store.admit('ConfigMap', 'race')});
	fails([ @apply, \$saved ], 1, qr/precondition failed/, 'the version is a precondition');
	sql(q{SELECT store.admit('ConfigMap', NULL)});
	return;
}

sub pod
{
	my (@variables) = @_;
	my $env = join ', ', map { s/(\w+)=(.*)/{name: $1, $2}/r } @variables;

	return manifest('v1/Pod', 'name: pod', "spec: {containers: [{name: c, env: [$env]}]}");
}

sub check_repeated_keys
{
	my @twice = ('A=value: one', 'B=value: b', 'A=value: two');

	for my $step (
		[ \@twice, 'A one B b A two' ],
		[ [ @twice[ 0, 1 ], 'A=value: three' ], 'A one B b A three' ],
		[ [ 'A=valueFrom: {}', 'A=value: three' ], 'A HASH A three' ],
		[ ['A=value: four'], 'A four' ])
	{
		my $pod = pod(@{ $step->[0] });

		fails([ @diff, \$pod ], 1, qr//, "diff notices $step->[1]");
		like(succeeds([ @apply, \($pod x 2) ], 'apply'), qr/unchanged\n\z/, 'a repeat is harmless');
		my $env = decode_json(field('pod', 'spec,containers,0,env'));
		is(join(' ', map { ref || $_ } map { @$_{ sort keys %$_ } } @$env),
			$step->[1], 'the variables are those of the manifest');
	}
	fails([ @apply, '--server-side', \pod(@twice) ], 1, qr/twice/, 'as kubectl --server-side');
	return;
}

sub check_nulls
{
	my $spec = 'minReadySeconds: null, template: {spec: {nodeSelector: {a: b, c: null}}}';
	my $web = manifest('apps/v1/Deployment', 'name: web, annotations: null, labels: {l: null}',
		"spec: {$spec}");

	succeeds([ @apply, \manifest('apps/v1/Deployment', 'name: web', 'spec: {}') ], 'create');
	patch('Deployment', 'web', '{"spec": {"minReadySeconds": 5, "paused": true},'
		  . ' "metadata": {"labels": {"l": "v", "m": "v"}, "annotations": {"n": "v"}}}');
	is(fails([ @diff, \$web ], 1, qr//, 'diff'), <<'TEXT', 'diff shows each field and its owner');
deployment.apps/web in namespace default would be configured
  .metadata.labels.l  (owned by o)
    - "v"
  .spec.minReadySeconds  (owned by o)
    - 5
  .spec.template
    + {
    +     "spec": {
    +         "nodeSelector": {
    +             "a": "b"
    +         }
    +     }
    + }
TEXT
	succeeds([ @apply, \$web ], 'apply');
	is( join(' ', map { field('web', $_) } 'spec', 'metadata,labels', 'metadata,annotations'),
		'{"paused": true, "template": {"spec": {"nodeSelector": {"a": "b"}}}}'
		  . ' {"m": "v"} {"n": "v"}',
		'null removes exactly the fields that it names');
	is(succeeds([ @diff, \$web ], 'diff'), '', 'then nothing differs');
	fails([qw(diff -f /nonexistent)], 2, qr/No such file/, 'an error is not a difference');
	fails([ @diff, \'' ], 2, qr/no objects/, 'nor is an empty file');
	return;
}

sub check_delete
{
	my $all = join '', map { config_map($_, '') } 'name: a, labels: {x: "1"}',
	  'name: b, labels: {x: "2"}', 'name: c, finalizers: [example.com/f]', 'name: d', 'name: e';
	my @delete = qw(delete -n shop);

	succeeds([ @apply, '-n', $_, \$all ], 'create') for qw(shop lab);
	refuses(\&resources, [ 'delete', @$_ ], 2, qr/error/, "delete @$_")
	  for [qw(cm -n shop)], [ qw(cm -n shop -l), ' ' ], [ qw(cm --all -n), '' ],
	  [qw(cm --all -A -n shop)], [qw(-f - --field-selector a=b)], [qw(cm a -n shop -f -)];
	is( refuses(\&resources, [ @delete, qw(cm -l x=1 --dry-run) ], 0, qr//, 'a dry run'),
		"configmap/a deleted (dry run)\n", 'it names the selected object');
	is(succeeds([ @delete, qw(cm -l x=1) ], 'by label'), "configmap/a deleted\n", 'only that one');
	is( fails([ @delete, qw(cm a b c) ], 1, qr{shop/a: not found}, 'a missing name'),
		"configmap/b deleted\nconfigmap/c is terminating; waits for example.com/f\n",
		'the others are deleted');
	is(succeeds([ @apply, qw(-n shop), \config_map('name: c, finalizers: null', '') ], 'release'),
		"configmap/c configured\n", 'null removes the last finalizer');
	is_deeply(
		decode_json(succeeds([ @delete, qw(-f - --ignore-not-found --json), \$all ], 'by file')),
		[ map { { name => "configmap/$_", namespace => 'shop', finalizers => [] } } qw(d e) ],
		'the rest of the file is deleted');
	is(sql(q{SELECT count(*) FROM store.resources WHERE namespace = 'lab'}),
		5, 'other namespaces are not touched');

	# While the command waits for its first deletion, the second object leaves the selector.
	sql(q{CREATE FUNCTION unselect(name text) RETURNS boolean LANGUAGE sql SECURITY DEFINER
			RETURN CASE WHEN name = 'a' AND current_query() LIKE '%origin => ''sql''%'
				THEN (store.patch('ConfigMap', 'b', '{"metadata": {"labels": null}}',
					'lab')).op <> ''
				ELSE true END;
		CREATE POLICY race ON store.resources AS RESTRICTIVE FOR SELECT TO deployer
			USING (unselect(name))});
	fails([qw(delete cm -n lab -l x)], 1, qr{lab/b: precondition}, 'a changed object is spared');
	sql('DROP POLICY race ON store.resources');
	return;
}

sub check_secrets
{
	my $secret = manifest('v1/Secret', 'name: key, labels: {a: b}', 'data: {k: canaryAA}');
	my @variants = map { $secret =~ s/$_->[0]/$_->[1]/r } [ 'name:', 'generateName:' ],
	  [ 'canaryAA', 'canary!, m: 1' ], [ 'canaryAA', '"canary\\0"' ];

	fails([ @apply, qw(-l a=b), \join('', $secret, @variants) ], 1, qr/base64.*U\+0000/s, 'apply');
	is(field('key', 'data,k'), '"canaryAA"', 'the value arrives');
	succeeds([ @apply, '--atomic', \$secret ], 'apply --atomic');
	is( fails([ @diff, \($secret =~ s/AA/BB/r) ], 1, qr//, 'diff'),
		"secret/key in namespace default would be configured\n  .data.k\n    - ***\n    + ***\n",
		'diff shows no value');
	my $annotated = $secret =~ s/a: b\}/a: c}, annotations: {x.y\/z: canary}/r;
	like(
		fails([ @diff, \$annotated ], 1, qr//, 'diff'),
		qr/\A(?!.*canary).*annotations.*labels.*"c"/s,
		'nor an annotation, but labels');
	my $log = slurp_file($node->logfile);
	like($log, qr/STATEMENT: .*store\.apply\(convert_from/, 'statements are logged');
	unlike($log, qr/canary|@{[ unpack 'H*', 'canary' ]}/, 'without the values of Secrets');
	return;
}

check_validation();
check_definitions();
check_stale();
check_repeated_keys();
check_nulls();
check_delete();
check_secrets();

for my $case (
	[ "apiVersion: v1\nkind: ConfigMap\ndata: {1.10: x}", qr/1.10 would become "1.1"/, 'a key' ],
	[ "apiVersion: vl\nkind: ConfigMap\ndata: {a: 1.10}", qr/must be a string/, 'two faults' ])
{
	my ($text, $pattern, $name) = @$case;

	refuses(\&resources, [ qw(apply -f -), \"$text\nmetadata: {name: altered}\n" ],
		1, $pattern, "YAML alters no value unnoticed: $name");
}

done_testing();

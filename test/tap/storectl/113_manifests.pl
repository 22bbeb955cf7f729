# storectl apply and get: folders of YAML go in, and come out as they were.

use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Storectl qw(storectl);
use Test::More;

my $node = StoreCluster->server('node');
my $folder = PostgreSQL::Test::Utils::tempdir;

$node->safe_psql('postgres', 'CREATE EXTENSION store');
local $ENV{PGHOST} = $node->host;
local $ENV{PGPORT} = $node->port;
local $ENV{PGDATABASE} = 'postgres';
local $ENV{PGUSER} = 'postgres';

sub apply
{
	my ($input, @arguments) = @_;

	return storectl('apply', @arguments, \$input);
}

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

mkdir "$folder/app" or die "mkdir: $!";
append_to_file("$folder/app/1-config.yaml", <<'YAML');
# two documents, and an empty one
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: shop, labels: {app: web}}
data:
  since: 2024-01-02
  opens: 12:30
  port: "8080"
  script: |
    first line
      second line
---
---
apiVersion: v1
kind: Secret
metadata: {name: key, namespace: shop}
data: {a: MQ==}
YAML
append_to_file("$folder/app/2-list.yml", <<'YAML');
apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web, namespace: shop}
  spec: {replicas: 3}
- {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
YAML
append_to_file("$folder/app/ignored.txt", "no manifest\n");

my $CREATED = "configmap/settings created\nsecret/key created\n"
  . "deployment.apps/web created\nnamespace/shop created\n";
my ($status, $out, $err) = apply('', '--atomic', '-Rf', $folder);
is("$status $out", "0 $CREATED", 'a folder is applied in order');
is(sql('SELECT count(DISTINCT resource_version) FROM store.resources'), 1, 'at one revision');
($status, $out) = apply('', '-Rf', $folder);
is($out, $CREATED =~ s/created/unchanged/gr, 'again, it changes nothing');
($status, $out) = apply('', '--atomic', '-Rf', $folder);
is($out, $CREATED =~ s/created/configured/gr, 'a transaction writes all of it, and says so');
is( $node->safe_psql('postgres',
		q{SELECT object->'data' FROM store.resources WHERE kind = 'ConfigMap'}),
	'{"port": "8080", "opens": "12:30", "since": "2024-01-02",'
	  . ' "script": "first line\n  second line\n"}',
	'dates, times and quoted numbers are strings');
is( $node->safe_psql('postgres',
		q{SELECT object#>'{spec,replicas}' FROM store.resources WHERE kind = 'Deployment'}),
	'3', 'a number is a number');

(undef, $out) = storectl(qw(get configmap settings -n shop -o yaml));
is($out =~ s/^  (creationTimestamp|generation|resourceVersion|uid): .*\n//mgr,
	<<'YAML', 'printed as people write it');
apiVersion: v1
data:
  opens: '12:30'
  port: '8080'
  script: |
    first line
      second line
  since: '2024-01-02'
kind: ConfigMap
metadata:
  labels:
    app: web
  name: settings
  namespace: shop
YAML
$out =~ s/^  uid: \K.*/5ca1ab1e-0000-4000-8000-000000000000/m;
is((apply($out, qw(-f -)))[1], "configmap/settings unchanged\n",
	'what was printed can be applied, even with the uid of another cluster');

# What is wrong is named, and the rest is loaded; or nothing is.
append_to_file("$folder/bad.yaml", <<'YAML');
{apiVersion: v1, kind: ConfigMap, metadata: {name: good}}
---
{apiVersion: v1, kind: pods, metadata: {name: bad}}
YAML
append_to_file("$folder/twice.yaml", "apiVersion: v1\nkind: Secret\nkind: Secret\n");
my $count = sql('SELECT count(*) FROM store.resources');
my $GOOD = "{apiVersion: v1, kind: ConfigMap, metadata: {name: good}}\n---\n";
for (
	[ slurp_file("$folder/bad.yaml"), qr/invalid transaction: .*success\[1\]/, 'by the server' ],
	[ "$GOOD\{a: [}\n", qr/nothing was applied/, 'by the parser' ],
	[ $GOOD . '{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,'
		  . ' metadata: {name: a.example.com}}', qr/apply it first/, 'as a definition' ],
	[ $GOOD . '{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: shop},'
		  . ' spec: {replicas: 4}}', qr/other owners/, 'for a conflict', '--server-side',
		'--field-manager=other' ])
{
	my ($input, $pattern, $name, @options) = @$_;

	($status, $out, $err) = apply($input, qw(--atomic -f -), @options);
	like("$status $out|$err", qr/^1 \|.*$pattern/s, "an object is refused $name");
	is(sql('SELECT count(*) FROM store.resources'), $count, 'and nothing is written');
}
($status, $out) = apply($GOOD, qw(--atomic --dry-run -f -));
is("$status " . sql('SELECT count(*) FROM store.resources'), "0 $count", 'nor in a dry run');
($status, $out, $err) =
  apply('', '-f', "$folder/bad.yaml", '-f', "$folder/twice.yaml");
is("$status $out", "1 configmap/good created\n", 'without --atomic, the good one is');
like($err, qr{bad\.yaml: pods bad: }, 'an object that is refused is named');
like($err, qr{twice\.yaml:3: key "kind" comes twice}, 'and so is a repeated key');

# One document that cannot be read costs none of the others.
($status, $out, $err) = apply(<<"YAML", qw(-f -));
%YAML 1.1
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: first}}
---
apiVersion: v1
 kind: ConfigMap
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: "\xff"}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: endless}, data: {size: .inf}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: self}, data: &self {self: *self}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: place, namespace: 5}}
---
just a word
--- # the last one
{apiVersion: v1, kind: ConfigMap, metadata: {name: last}}
{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "json"}}
{"apiVersion": "v1",	"kind": "ConfigMap",	"metadata": {"name": "tabs"}}
YAML
is( "$status $out",
	"1 configmap/first created\nconfigmap/last created\n"
	  . "configmap/json created\nconfigmap/tabs created\n",
	'what can be read of a file is loaded');
is(join(' ', $err =~ /-:(\d+): /g), '6 7 10 11', 'and the lines of the rest are named');
like($err, qr/-: ConfigMap 5\/place: .*\n.*-: an object without metadata: /,
	'so is what is refused');

# What kubectl makes of plain scalars, as values and as keys (sigs.k8s.io/yaml 1.4).
my @plain = (
	[ qw(= "=" =) ], [ qw(<< "<<") ], [ qw(on true true) ], [ qw(y true true) ],
	[ qw(oN "oN" oN) ], [ qw(No false false) ], [ qw(~ null) ], [ qw(NULL null) ],
	[ qw(5432 5432 5432) ], [ qw(0o17 15 15) ], [ qw(017 15 15) ], [ qw(089 89 89) ],
	[ qw(0x1F 31 31) ], [ qw(-0b11 -3 -3) ], [ qw(1_000 1000 1000) ], [ qw(1.50 1.5 1.5) ],
	[ qw(.5 0.5 0.5) ], [ qw(1e3 1000 1000) ], [ qw(1e999 "1e999" 1e999) ],
	[ qw(7310e25 73100000000000000000000000000 7.31e+28) ], [ qw(12:30 "12:30" 12:30) ],
	[ qw(2024-01-02 "2024-01-02" 2024-01-02) ], [ qw(1.2.3 "1.2.3" 1.2.3) ],
	[ qw(NaN "NaN" NaN) ], [ '!!str 12', '"12"', '12' ], [ '!!binary aGk=', '"hi"' ],
	[ '!Ref x', '"x"', 'x' ]);
apply(<<"YAML", qw(--validate=ignore -f -));
apiVersion: example.com/v1
kind: Plain
metadata: {name: plain, labels: &labels {app: web, tier: front}}
values:
@{[ join("\n", map { "- $_->[0]" } @plain) ]}
keys:
@{[ join("\n", map { "- {$_->[0]: 1}" } grep { defined $_->[2] } @plain) ]}
merged: {<<: *labels, tier: back}
first: {<<: [{a: 1}, {a: 2, b: 2}]}
YAML
my $plain = $node->safe_psql('postgres',
	q{SELECT object - 'metadata' FROM store.resources WHERE kind = 'Plain'});
my $json = JSON::PP->new->canonical->allow_nonref;
is_deeply($json->decode($plain)->{keys},
	[ map { { $_->[2] => 1 } } grep { defined $_->[2] } @plain ], 'keys are those of kubectl');
is($node->safe_psql('postgres', "SELECT '[" . join(',', map { $_->[1] } @plain) . "]'::jsonb ="
	  . " object->'values' FROM store.resources WHERE kind = 'Plain'"), 't', 'so are values');
is_deeply([ @{ $json->decode($plain) }{qw(merged first)} ],
	[ { app => 'web', tier => 'back' }, { a => 1, b => 2 } ], 'and merged mappings');

# Whatever strings a resource has, what is printed of it says the same.
seed();
my @pieces = (
	(map { $_->[0] } @plain),
	split(/ /, q(7310e25 0123e4 0b1 - . + ... --- ? : | > # & * ! % @ ` ' " \\ [ ] { } ,)),
	split(/ /, q(12:30:45 .inf -.NaN 1,000 190:20:30.15 +1 it's a n off key:)),
	'2001-12-14 21:59:43.10 -5',
	' ', '  ', "\n", "\n\n", "\t", "\r", ': ', ' #', '- ',
	map { chr } 1, 27, 127, 0x80, 0x85, 0xa0, 0xe9, 0x2028, 0x2029, 0x200d, 0xfeff, 0xfffd, 0xffff,
	0x4e2d, 0x1f600, 0x10ffff);

sub text
{
	return join('', map { $pieces[ rand @pieces ] } 1 .. rand(shift // 4));
}

$node->safe_psql('postgres', 'SELECT store.put('
	  . StoreCluster::quote($json->ascii->encode({
		apiVersion => 'v1', kind => 'Text', metadata => { name => "t$_" },
		pieces => \@pieces,
		data => { map { text() => text(9) } 1 .. 100 },
		list => [ map { [ text(), { text() => [ text(9) ] } ] } 1 .. 100 ] }))
	  . ')') for 1 .. 20;
my $TEXTS = q{SELECT name, object - 'metadata' FROM store.resources WHERE kind = 'Text' ORDER BY 1};
my $texts = sql($TEXTS);
(undef, $out) = storectl(qw(get Text -A -o yaml));
sql(q{DELETE FROM store.writable_resources WHERE kind = 'Text'});
apply($out, qw(-f -));
is(sql($TEXTS), $texts, 'strings are printed so that they are read as the same');

done_testing();

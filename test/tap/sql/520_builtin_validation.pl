# store.validation checks field names and types of built-in kinds, in every write function.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
$cluster->wait_for_leader;

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sql(<<'SQL');
CREATE FUNCTION object(type text, name text, fields jsonb) RETURNS jsonb
	RETURN fields || jsonb_build_object('apiVersion', substring(type, '(.*)/'),
		'kind', substring(type, '.*/(.*)'),
		'metadata', jsonb_build_object('name', name) || coalesce(fields -> 'metadata', '{}'));
CREATE FUNCTION verdict(call text) RETURNS text LANGUAGE plpgsql SET store.validation = strict AS $$
DECLARE
	detail text;
BEGIN
	EXECUTE 'SELECT FROM store.' || call;
	RETURN 'valid';
EXCEPTION WHEN invalid_parameter_value THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
	RETURN replace(detail, E'\n', ' ');
END $$;
SQL

# Run pairs of a call and its expected verdict in one session.
sub verdicts
{
	my (@cases) = @_;
	my @verdicts = split /\n/,
	  sql(join '', map { 'SELECT verdict(' . StoreCluster::quote($_->[0]) . ");\n" } @cases);

	like($verdicts[$_], $cases[$_][1], $cases[$_][0]) for 0 .. $#cases;
	return;
}

sub put { my ($type, $fields) = @_; return "put(object('$type', 'x', '{$fields}'))" }

sub spec { my ($fields) = @_; return put('apps/v1/Deployment', qq{"spec": {$fields}}) }

sub values_of
{
	my ($type, $template, $pattern, @values) = @_;

	return map { [ put($type, sprintf $template, $_), $pattern ] } @values;
}

my $valid = qr/^valid$/;
my @secret = ('v1/Secret', '"data": {"k": %s}');
my @quota = ('v1/ResourceQuota', '"spec": {"hard": {"cpu": %s}}');
my @replicas = ('apps/v1/Deployment', '"spec": {"replicas": %s}');
my @deadline = ('v1/Pod', '"spec": {"activeDeadlineSeconds": %s}');
my @port = ('v1/Service', '"spec": {"ports": [{"targetPort": %s}]}');
my @time = ('v1/Event', '"lastTimestamp": %s');
my @micro = ('v1/Event', '"eventTime": %s');
verdicts(
	[ spec('"replcas": 3'), qr/^Field spec\.replcas is unknown\.$/ ],
	[ spec('"Replicas": 3, "replcas": null'), qr/replcas is unknown.*Replicas is unknown/ ],
	[ spec('"paused": "true"'), qr/paused must be true or false\.$/ ],
	[ spec('"selector": [], "template": 1'), qr/selector must be an object.*template must be an/ ],
	[ spec('"template": {"spec": {"containers": {}}}'), qr/containers must be an array/ ],
	[ spec('"template": {"spec": {"containers": [null, {"args": ["a", 1]}]}}'),
		qr/^Field \S+containers\[1\]\.args\[1\] must be a string; put its value in quotes\.$/ ],
	[ put('v1/Pod', '"spec": {"volumes": [{"name": "inline", "configMap": {"name": "c"}}]}'),
		$valid ],
	[ put('v1/Pod', '"spec": {"volumes": [{"": {}}]}'), qr/is unknown/ ],
	[ put('v1/ConfigMap', '"metadata": {"data": {}}'), qr/metadata\.data is unknown/ ],
	[ put('v1/ConfigMap', '"data": {"$k": 1}'), qr/must be a string/ ],
	[ put('apps/v1/ControllerRevision', '"data": {"any": [1, {"json": true}]}'), $valid ],
	values_of('certificates.k8s.io/v1/CertificateSigningRequest', '"spec": {"extra": {"k": %s}}',
		qr/extra\.k\S* must be an? (?:array|string)/, '"a"', '[1]'),
	values_of(@replicas, $valid, qw(2147483647 -2147483648 3.0 1e2 null)),
	values_of(@replicas, qr/32-bit integer\.$/, qw(2147483648 -2147483649 1.5 "3" true [] {})),
	values_of(@deadline, $valid, '9223372036854775807'),
	values_of(@deadline, qr/64-bit integer/, '9223372036854775808'),
	values_of(@port, $valid, qw(80 "http")),
	values_of(@port, qr/string or a 32-bit/, qw(1.5 true 3000000000)),
	values_of(@secret, $valid, qw("" "YQ==" "YWI=" "YW\r\nJj" [97])),
	values_of(@secret, qr/^Field data\.k must be a base64 string\.$/,
		qw("YQ" "Y===" "YQ==YQ==" "a-_b" "hunter2!")),
	values_of(@quota, $valid, qw(0.5 "500m" "1.5Gi" "+.5" "1." "2e-3" "1E" "1Ei"), '" 1 "'),
	values_of(@quota, qr/quantity/, qw("" "." "1GB" "1K" "1mi" "1e" "1e3m" true), '"1 Gi"'),
	values_of(@time, $valid, qw("2026-01-31T12:00:00Z" "2026-01-31T12:00:00.5+01:00")),
	values_of(@time, qr/a time/, qw("" "2026-01-31" "2026-02-30T12:00:00Z" "2026-01-31t12:00:00z")),
	values_of(@micro, $valid, '"2026-01-31T12:00:00.000001Z"'),
	values_of(@micro, qr/a time/, qw("2026-01-31T12:00:00Z" "2026-01-31T12:00:00.001Z")),
	(map { [ put("$_/Deployment", ''), qr{in $_; use apiVersion apps/v1} ] } qw(apps/vl app/v1 v1)),
	(map { [ put($_, ''), qr/kind that does not exist/ ] } qw(v1/Configmap apps/v1/Deploymnt)),
	(map { [ put($_, '"any": 1'), $valid ] } qw(v1/Widget serving.knative.dev/v1/Service)));

my $bad = q{object('v1/ConfigMap', 'bad', '{"data": {"n": 1}}')};
my $key = '{"apiVersion": "v1", "kind": "ConfigMap", "name": "bad"}';
verdicts(
	map { [ $_, qr/data\.n must be a string/ ] } "create($bad)", "update($bad)", "apply($bad, 'm')",
	"diff($bad, 'm')", "txn('[]', jsonb_build_array(jsonb_build_object('put', $bad)))",
	qq{txn('[]', '[]', '[{"patch": {"key": $key, "patch": {"data": {"n": 1}}}}]')});
is(sql(q{SELECT count(*) FROM store.resources WHERE name = 'bad'}), 0, 'nothing was written');

sub patch
{
	my ($type, $patch) = @_;

	return "patch('Pod', 'old', '$patch', type => '$type')";
}

sub operation
{
	my ($op, $path, $rest) = @_;

	return patch('json', qq{[{"op": "$op", "path": "/spec/$path", $rest}]});
}

sql(q{SELECT store.put(object('v1/Pod', 'old', '{"spec": {"typo": 1, "hostnam": "h", "priority": 1,
	"containers": [{"name": "c", "args": ["a"]}]}}'))});
verdicts(
	[ patch('merge', '{"spec": {"nodeName": "n"}}'), $valid ],
	[ patch('merge', '{"spec": {"nodeName": 1}}'), qr/nodeName must be a string/ ],
	[ patch('merge', '{"spec": {"typo": null}}'), $valid ],
	[ patch('strategic', '{"spec": {"$setElementOrder/containers": [{"name": "c"}],'
		  . ' "containers": [{"name": "c", "args": [{"$patch": "replace"}, "b"]}]}}'), $valid ],
	[ patch('strategic', '{"spec": {"containers": [{"name": "c", "img": ""}]}}'), qr/img is unk/ ],
	[ operation('add', 'containers/0/args/-', '"value": "c"'), $valid ],
	[ operation('add', 'containers/0/args/-', '"value": 1'), qr/must be a string/ ],
	[ operation('replace', 'containers/0', '"value": {"nam": "c"}'), qr/nam is unknown/ ],
	[ operation('add', 'priority/x', '"value": 1'), qr/priority\.x is unknown/ ],
	[ patch('json', '[{"op": "replace", "path": "", "value": 1}]'), qr/must be an object/ ],
	[ operation('copy', 'subdomain', '"from": "/metadata/name"'), $valid ],
	[ operation('copy', 'subdomain', '"from": "/spec/priority"'), qr/another type/ ],
	[ operation('move', 'hostname', '"from": "/spec/hostnam"'), $valid ],
	[ "import($bad)", $valid ],
	[ q{delete('ConfigMap', 'bad')}, $valid ],
	[ q{lead('leader', 'me')}, $valid ],
	[ q{update(store.get('Lease', 'leader', 'default'))}, $valid ]);

# The levels.
my $typo = q{object('v1/ConfigMap', 'typo', '{"dta": {}}')};
for my $case (
	[ 'DEFAULT', qr/^$/, qr/^$/ ],
	[ 'warn', qr/WARNING.*data\.n/s, qr/WARNING.*dta/s ],
	[ 'strings', qr/ERROR.*data\.n.*HINT/s, qr/WARNING.*dta/s ],
	[ 'strict', qr/ERROR.*data\.n/s, qr/ERROR.*dta/s ])
{
	my ($level, @expected) = @$case;

	for my $object ($bad, $typo)
	{
		my (undef, $out, $err) =
		  $node->psql('postgres', "SET store.validation = $level; SELECT store.put($object)");

		like($err, shift @expected, "level $level");
		is($out eq '', $err =~ /ERROR/ ? 1 : '', 'only an error prevents the write');
	}
}

# store.client_side_apply without force keeps what others own, like any apply.
sql(q{SELECT store.apply(object('v1/ConfigMap', 'owned', '{"data": {"k": "v"}}'), 'other')});
my $removal = q{store.apply(object('v1/ConfigMap', 'owned', '{"data": {"k": null}}'), 'm')};
is((StoreCluster::sqlstate($node, "SET store.client_side_apply = on; SELECT $removal"))[0],
	'40001', 'removing a field of another manager is a conflict');
is(sql("SELECT ($removal).object -> 'data'"), '{"k": "v"}', 'by default, null means absent');

done_testing();

# What storectl undelete selects, and what it refuses to write behind an API server.
# storectl revert of SQL resources.

use strict;
use warnings;

use JSON::PP;
use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use StorectlGuards qw(refuses answer keys_of);
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');
my @oncall = (qw(-n shop --dsn), $node->connstr('postgres') . ' user=oncall');
my @undelete = ('undelete', @oncall, '--wait=0');
my $state = sub { keys_of($node, '') };

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

# The action for each name.
sub plan_of
{
	my (@arguments) = @_;
	my (undef, $out) = storectl(@undelete, qw(--dry-run --json), @arguments);

	return { map { $_->{name} => $_->{action} } @{ decode_json($out) } };
}

sql(q{CREATE EXTENSION store; CREATE ROLE oncall LOGIN; ALTER ROLE oncall SET log_statement = 'all';
	SELECT store.grant_admin('oncall'), store.grant_keys('oncall', 'write'),
		store.grant_monitor('oncall'), store.grant_write('oncall', kind => 'Secret')});
KeyObjects::install($node);
sql(<<'SQL');
CREATE FUNCTION add(api text, kind text, name text, fields jsonb = '{}', owner text = NULL)
RETURNS bigint RETURN put(format('/r/%ss/shop/%s', lower(kind), name),
	object(kind, 'shop', name, fields, jsonb_strip_nulls(jsonb_build_object('uid', md5(name)::uuid,
		'ownerReferences', CASE WHEN owner IS NOT NULL THEN jsonb_build_array(jsonb_build_object(
			'kind', 'ConfigMap', 'name', owner, 'uid', md5(owner)::uuid)) END)))
	|| jsonb_build_object('apiVersion', api));
CREATE FUNCTION remove(VARIADIC names text[]) RETURNS bigint
RETURN (SELECT count(del(convert_from(key, 'UTF8'))) FROM (SELECT key FROM store.keys
	WHERE name = ANY (names) ORDER BY array_position(names, name) OFFSET 0) AS k);
CREATE FUNCTION define(versions text[]) RETURNS bigint
RETURN put('/r/apiextensions.k8s.io/customresourcedefinitions/kettles.example.com',
	object('CustomResourceDefinition', NULL, 'kettles.example.com', jsonb_build_object('spec',
		jsonb_build_object('group', 'example.com',
			'names', '{"kind": "Kettle", "plural": "kettles"}'::jsonb, 'versions',
			(SELECT jsonb_agg(jsonb_build_object('name', v)) FROM unnest(versions) AS v))))
	|| '{"apiVersion": "apiextensions.k8s.io/v1"}');
SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop'));
SQL

# Jobs and access.  The time is one at which the Job ran, and both bindings had their subjects.
my $RBAC = 'rbac.authorization.k8s.io/v1';
sql(qq{SELECT add('batch/v1', 'Job', name, '{"status": {"active": 1}}')
	FROM unnest('{paid,paying}'::text[]) AS name;
	SELECT add('$RBAC', 'RoleBinding', name, '{"subjects": ["intern", "staff"]}')
	FROM unnest('{revoked,narrowed}'::text[]) AS name;
	SELECT add('v1', 'Pod', 'worker', owner => 'paid'), add('v1', 'ServiceAccount', 'leaked'),
		add('v1', 'Pod', 'done', '{"status": {"phase": "Succeeded"}}')});
my @then = ('--at', sql('SELECT now()'));
sql(qq{SELECT add('batch/v1', 'Job', 'paid',
		'{"status": {"conditions": [{"type": "Complete", "status": "True"}]}}');
	SELECT add('$RBAC', 'RoleBinding', 'narrowed', '{"subjects": ["staff"]}');
	SELECT remove('paid', 'worker', 'revoked', 'leaked', 'shop', 'narrowed', 'paying', 'done')});
my %expected = (shop => 'restore', paying => 'restore', narrowed => 'restore',
	paid => 'skip: finished', done => 'skip: finished', worker => 'skip: its owner is not restored',
	revoked => 'skip: revoked separately', leaked => 'skip: revoked separately');
is_deeply(plan_of('ns/shop', @then), \%expected, 'what has finished or was revoked is left out');
is_deeply(plan_of('ns/shop'), \%expected, 'also if it was deleted just before the namespace');
{
	local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
	my (undef, $out) = capture(qw(/usr/bin/python3 -B -c), join('; ',
		'from storectl import cli', 'from storectl.undo import selection',
		'selection.LEAD_TIME *= 0', 'cli.main()'), @undelete, qw(ns/shop --dry-run --json));
	is(join(' ', sort map { $_->{name} } @{ decode_json($out) }), 'done narrowed paying shop',
		'what was deleted before the lead time is not part of the namespace');
}
is(plan_of(qw(ns/shop --include rolebinding/revoked))->{revoked}, 'restore', 'unless it is named');
succeeds([ @undelete, qw(ns/shop -y --kind rolebinding), @then ], 'restore one kind');
is(sql(q{SELECT name, object -> 'subjects' FROM store.objects WHERE origin = '/r' ORDER BY 1}),
	qq{narrowed|["staff"]\nshop|}, 'an earlier state gives back no permission');

sql(q{SELECT remove('shop', 'narrowed')});
is_deeply([ sort keys %{ plan_of('ns/shop') } ], [qw(narrowed shop)],
	'the contents of an earlier namespace of that name are not included');
succeeds([ @undelete, qw(ns/shop -y) ], 'restore it again');

# Encryption keys
sql(q{SELECT put('/r/secrets/shop/' || name, 'k8s:enc:aesgcm:v1:' || key || ':x')
	FROM unnest('{old,new,live}'::text[], '{k1,k2,k2}'::text[]) AS s (name, key);
	SELECT add('v1', 'Secret', 'plain'); SELECT remove('old', 'new', 'plain')});
refuses($state, [ @undelete, qw(secret/old -y) ], 1, qr/may be retired.*--encryption-key k1/s,
	'a key that no live Secret uses');
refuses($state, [ @undelete, qw(secret/plain -y) ], 1, qr/--encryption-key identity/,
	'a plain value among encrypted ones');
succeeds([ @undelete, qw(secret/new -y) ], 'a key in use');
succeeds([ @undelete, qw(secret/old -y --encryption-key k1) ], 'a confirmed key');

# API versions
sql(q{SELECT define('{v1beta1}'), add('example.com/v1beta1', 'Kettle', 'beta'),
		put('/r/example.com/kettles/shop/sealed', 'k8s:enc:aesgcm:v1:k2:x');
	SELECT add('policy/v1beta1', 'PodDisruptionBudget', 'aged'),
		add('policy/v1', 'PodDisruptionBudget', 'young');
	SELECT remove('beta', 'sealed', 'aged');
	SELECT define('{v1}'), add('example.com/v1', 'Kettle', 'stable')});
refuses($state, [ @undelete, $_, qw(-y --encryption-key k2) ], 1, qr/version may be dropped/,
	"the version of $_") for qw(kettle/beta kettle/sealed pdb/aged);
sql(q{SELECT remove('kettles.example.com', 'stable')});
refuses($state, [ @undelete, qw(kettle/stable -y) ], 1, qr/definition is deleted/, 'a deleted CRD');
is_deeply(plan_of(qw(crd/kettles.example.com --encryption-key k2)),
	{ 'kettles.example.com' => 'restore', stable => 'restore',
	  map { $_ => 'refuse: its API version may be dropped' } qw(beta sealed) },
	'a CRD comes with those of its objects that it can serve');

# Addresses
sql(q{SELECT add('v1', 'Service', name, jsonb_build_object('spec', spec)) FROM (VALUES
		('taken', '{"clusterIP": "10.0.0.1"}'::jsonb), ('free', '{"clusterIP": "10.0.0.2"}'),
		('port', '{"clusterIP": "10.0.0.3", "ports": [{"nodePort": 30000}]}'),
		('taker', '{"clusterIP": "::1", "clusterIPs": ["::1", "10.0.0.1"]}')) AS s (name, spec);
	SELECT remove('taken', 'free', 'port')});
refuses($state, [ @undelete, qw(svc/taken -y) ], 1, qr/is taken. Add --kubeconfig/, 'an address');
refuses($state, [ @undelete, qw(svc/port -y) ], 1, qr/cannot be reserved/, 'a node port');
succeeds([ @undelete, qw(svc/free -y) ], 'a free address');

# Owners
sql(q{SELECT add('v1', 'ConfigMap', 'owner'), add('v1', 'ConfigMap', 'keeper');
	SELECT add('v1', 'Pod', 'part', owner => 'owner'),
		add('v1', 'Pod', 'kept', owner => 'keeper')});
@then = ('--at', sql('SELECT now()'));
sql(q{SELECT remove('owner', 'part', 'kept')});
refuses($state, [ @undelete, qw(pod/part -y --controllers-stopped) ], 1, qr/owner is gone/,
	'a missing owner');
refuses($state, [ @undelete, qw(ns/shop -y), @then ], 1,
	qr{write Pod/part;.*--controllers-stopped}s, 'an owner that the collector has seen deleted');
succeeds([ @undelete, qw(cm/owner -y) ], 'the owner alone');
refuses($state, [ @undelete, qw(pod/part -y) ], 1, qr/running garbage collector/,
	'an owner that was restored before');
succeeds([ @undelete, qw(pod/kept -y) ], 'an owner that was never deleted');

# The test takes the collector's part as soon as the key is back.
my ($out, $err);
my $run = IPC::Run::start(
	[ 'storectl', @undelete, qw(pod/part -y --controllers-stopped --wait=3) ],
	'>', \$out, '2>', \$err);
$run->pump while ($err // '') !~ /checking/ && $run->pumpable;
$run->signal('STOP');
sql(q{SELECT remove('part')});
$run->signal('CONT');
$run->finish;
like($run->result . $err, qr/\A4(?!.*Restored).*deleted again/s, 'an object that does not stay');
sql(q{SELECT put('/r/leases/kube-system/kube-controller-manager',
	object('Lease', 'kube-system', 'kube-controller-manager'))});
refuses($state, [ @undelete, qw(pod/part -y --controllers-stopped) ], 1, qr/renewed its Lease/,
	'a controller manager that is not stopped');

sql(q{SELECT etcd('KV/Put', ARRAY[pb(1, 'store/mirror:/r/\000kinds/pods/')
		|| pb(2, '[["", "v1", "Pod"]]'::text)]);
	SELECT put('store/mirror:/r/', '{"phase": "following"}'::text)});
refuses($state, [ @undelete, qw(svc/taken -y) ], 1, qr/is a mirror.*--kubeconfig/s, 'a mirror');
fails([ @undelete, qw(ns/shop -o yaml) ], 1, qr/not mirrored: ConfigMap.*Secret.*--partial/s,
	'a namespace whose ConfigMaps and Secrets were not mirrored');

# An API mirror, which can miss changes, and record those of different kinds out of order.
sql(<<"SQL");
CREATE FUNCTION mirror(api text, kind text, name text, fields jsonb = '{}') RETURNS bigint
RETURN put(concat_ws('/', '/m', lower(kind) || 's', nullif('shop', name), name),
	object(kind, nullif('shop', name), name, fields,
		'{"resourceVersion": "7", "uid": "u", "annotations": {"undelete.store/previous-uid": "u"}}')
	|| jsonb_build_object('apiVersion', api));
SELECT mirror('v1', 'Namespace', 'shop'), mirror('$RBAC', 'RoleBinding', 'eve'),
	mirror('batch/v1', 'Job', 'unseen'), mirror('v1', 'ConfigMap', 'twice'),
	mirror('v1', 'Secret', 'join', '{"type": "bootstrap.kubernetes.io/token"}'),
	mirror('a.b/v1', 'Run', 'ran', '{"status": {"finishedAt": "noon"}}');
SELECT remove('join');
SELECT del('/m/namespaces/shop'), remove('eve', 'twice', 'ran');
SELECT mirror('v1', 'Namespace', 'shop'), mirror('v1', 'ConfigMap', 'twice'), remove('twice');
SELECT store.barrier() AS gap \\gset
SELECT remove('unseen');
SELECT put('store/mirror:/m/\\0001', jsonb_build_object('gap', 'relist', 'gap_revision', :gap));
SQL
fails([ @undelete, qw(ns/shop --origin /m -o yaml) ], 0,
	qr{: Run/ran;.*separately: RoleBinding/eve, Secret/join;.*mirror: Job/unseen;.*again: Config}s,
	'what may have finished, been revoked, or deleted on purpose is left out');
sql(<<'SQL');
SELECT mirror('batch/v1', 'Job', 'early');
SELECT store.barrier() AS gap \gset
SELECT remove('early');
SELECT put('store/mirror:/m/\0002', jsonb_build_object('gap', 'relist', 'gap_revision', :gap));
SELECT del('/m/namespaces/shop');
SQL
fails([ @undelete, qw(ns/shop --origin /m -o yaml) ], 0, qr{gap of the mirror: Job/early},
	'also if the gap ended before the namespace was deleted');
sql(<<'SQL');
SELECT put('/m/apiextensions.k8s.io/customresourcedefinitions/pots.a.b',
	object('CustomResourceDefinition', NULL, 'pots.a.b',
		'{"spec": {"group": "a.b", "names": {"kind": "Pot", "plural": "pots"}}}',
		'{"resourceVersion": "7"}') || '{"apiVersion": "apiextensions.k8s.io/v1"}');
SELECT remove('pots.a.b');
SQL
fails([ @undelete, qw(crd/pots.a.b -o yaml) ], 0, qr/found no Pot objects; the mirror may/,
	'a mirrored CRD does not come back empty without a warning');

# revert
my $CONTENT = q{SELECT object - 'metadata', labels, object #> '{metadata,finalizers}',
	expires_at IS NOT NULL FROM store.resources WHERE name = 'db'};
my $first = sql(q{SELECT resource_version FROM store.put(object('Secret', 'shop', 'db',
	'{"data": {"a": "aHVudGVyMg=="}, "n": 1.00000000000000000010, "status": 1}',
	'{"labels": {"v": "1"}}'))});
my $update = q{SELECT store.put(object('Secret', 'shop', 'db',
	'{"data": {"b": "Yg=="}, "status": 2}', '{"finalizers": ["a/b"]}'), ttl => '1 day')};
sql($update);
my @revert = ('revert', @oncall, 'secret/db', "--to=$first", '--wait=0');
$state = sub { sql($CONTENT) };
unlike(refuses($state, \@revert, 5, qr/not confirmed/, 'an unconfirmed revert'), qr/aHVudGVy|Yg==/,
	'the plan hides the values');
refuses($state, [ @revert, qw(-y --dry-run) ], 0, qr//, 'a dry run');
refuses($state, [ @revert, '-y', '--to=' . ($first - 1) ], 1, qr/did not exist/, 'too early');
refuses($state, [ @revert, '-y', "--to=$_" ], 2, qr/in the future.*time zone/s, "a revert to $_")
  for sql(q{SELECT now() + '1 h'}), 'infinity';
fails([ 'revert', @oncall, qw(cm/none --to=1m) ], 1, qr/does not exist.*undelete/s, 'no object');
like(answer(\@revert, 'y', sub { sql($update =~ s/"b"/"c"/r) }), qr/changed after the plan/,
	'a concurrent change');
succeeds([ @revert, '-y' ], 'revert');
is(sql($CONTENT),
	'{"n": 1.00000000000000000010, "data": {"a": "aHVudGVyMg=="}, "kind": "Secret", "status": 2, '
	  . '"apiVersion": "v1"}|{"v": "1"}|["a/b"]|t',
	'the content is exact; status, finalizers and TTL stay');
fails([ @revert, '-y' ], 0, qr/finalizers has changed too, and is not reverted/,
	'a repeated revert names what still differs');
my ($one) = map { sql(qq{SELECT resource_version
	FROM store.put(object('Flag', 'shop', 'f', '{"on": [$_]}'))}) } qw(1 true);
succeeds([ 'revert', @oncall, qw(flag/f -y --wait=0 --to), $one ], 'true differs from 1');
is(sql(q{SELECT object -> 'on' FROM store.resources WHERE kind = 'Flag'}), '[1]', 'it is undone');
unlike(slurp_file($node->logfile) =~ s/^.*?SELECT store.put.*?ttl//sr, qr/aHVudGVy/,
	'the values are not logged');

sql($update);
$err = '';
$run = IPC::Run::start([ 'storectl', @revert, qw(-y --wait=3) ], '>', \$out, '2>', \$err);
$run->pump while $err !~ /checking/ && $run->pumpable;
$run->signal('STOP');
sql($update);
$run->signal('CONT');
$run->finish;
like($run->result . $err, qr/\A4(?!.*Reverted).*changed again/s, 'a change that does not stay');

done_testing();

# storectl mirror --kubeconfig against a real API server, with the shipped RBAC and a SQL role
# that has only the documented grants.  531 injects the faults that need a simulated server.

use strict;
use warnings;

use EtcdCluster;
use IPC::Run;
use Kubernetes;
use PostgreSQL::Test::Utils;
use Storectl qw(capture fails);
use Test::More;

my $top = $ENV{TESTDIR};
my $directory = PostgreSQL::Test::Utils::tempdir;
my $log = "$PostgreSQL::Test::Utils::log_path/530_api_mirror_output.log";

# systemd looks for programs in the system's directories only.
append_to_file("$directory/store-mirror\@prod.service",
	slurp_file("$top/contrib/systemd/store-mirror\@.service") =~
	  s{^ExecStart=}{$&$top/contrib/storectl/bin/}mr);
is(join('', capture('systemd-analyze', 'verify', "$directory/store-mirror\@prod.service")),
	'0', 'the systemd unit is valid');

# One server is both the API server's etcd and the mirror's destination.
my $cluster = EtcdCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
$cluster->add_role('copier', write => '/prod/');
sql(q{SELECT store.grant_keys('copier', 'write', 'store/mirror:/prod/')});
my $kubernetes = Kubernetes->new($cluster, prefix => '/source');
my $mirror;

END
{
	local $? = $?;
	$mirror->kill_kill if $mirror;
}

sub sql
{
	my ($query) = @_;

	return $node->safe_psql('postgres', $query);
}

sub start_mirror
{
	my @command = (qw(storectl mirror --origin /prod --kubeconfig), $kubernetes->kubeconfig('sa'));

	local @ENV{qw(PGHOST PGPORT PGUSER)} = ($node->host, $node->port, 'copier');
	return $mirror = IPC::Run::start(\@command, '<', '/dev/null', '>>', $log, '2>&1');
}

sub kill_mirror
{
	$mirror->signal('KILL');
	return $mirror->finish;
}

sub apply
{
	my ($yaml) = @_;

	return $kubernetes->kubectl(qw(apply --validate=false -f -), \$yaml);
}

# Wait until the mirror says that it has all changes up to now.  One session does the polling.
sub wait_for_mirror
{
	my ($condition) = @_;
	my $is_done = $condition // 'true';

	return sql(qq{SET statement_timeout = '${PostgreSQL::Test::Utils::timeout_default}s';
		DO \$\$ DECLARE began timestamptz := now(); BEGIN
			WHILE NOT EXISTS (SELECT FROM store.mirrors, store_internal.mirror_records
				WHERE is_checkpoint AND state = 'following' AND synced_at > began AND $is_done)
			LOOP COMMIT; PERFORM pg_sleep(0.2); END LOOP;
		END \$\$});
}

# The values of Secrets, and the annotation that repeats them, are checked separately.
sub differences
{
	my ($list) = @_;

	return sql(qq{
		WITH both_sides (object, side) AS (
			SELECT jsonb_array_elements(\$list\$$list\$list\$::jsonb -> 'items'), 1
			UNION ALL SELECT object, -1 FROM store.objects WHERE origin = '/prod')
		SELECT sum(side), CASE WHEN object ->> 'kind' = 'Secret'
			THEN (object - 'data') #- '{metadata,annotations}' ELSE object END
		FROM both_sides GROUP BY 2 HAVING sum(side) <> 0});
}

sub equals_kubectl
{
	my ($name, @skipped) = @_;
	my %is_skipped = map { $_ => 1 } @skipped,
	  qw(events events.events.k8s.io leases.coordination.k8s.io);
	my @kinds = grep { !$is_skipped{$_} } split ' ',
	  $kubernetes->kubectl('api-resources', '--verbs=list,watch', '-oname');
	my @get = ('get', join(',', @kinds), qw(-A -ojson --show-managed-fields));
	my $differences;

	# The API server's own controllers can write between the two reads.
	for (1 .. 3)
	{
		wait_for_mirror();
		$differences = differences($kubernetes->kubectl(@get)) or last;
	}
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is($differences, '', "$name: the copy equals kubectl get of " . @kinds . ' kinds');
}

sub gaps
{
	return sql(q{SELECT string_agg(reason, ',' ORDER BY revisions) FROM store.mirror_gaps});
}

sub config
{
	my ($name, $value) = @_;

	return "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: $name}, data: {i: '$value'}}\n";
}

sub secret
{
	my ($password) = @_;

	return "---\n{apiVersion: v1, kind: Secret, metadata: {name: login},"
	  . " stringData: {user: hunter1, password: $password}}\n";
}

my (undef, undef, $warnings) = $kubernetes->try_kubectl('apply',
	map { "--filename=$top/contrib/kubernetes/mirror-$_.yaml" } qw(rbac deployment));
is($warnings, '', 'the RBAC and the Deployment are valid, and meet the restricted Pod standard');
my $uid = $kubernetes->get(qw(serviceaccount store-mirror -n store-mirror))->{metadata}{uid};
$kubernetes->write_kubeconfig('sa', <<"YAML");
{exec: {apiVersion: client.authentication.k8s.io/v1, command: /usr/bin/python3, args:
  [$top/test/storectl/token_plugin.py, ${\ $cluster->file('server.key')}, $uid, $directory/tokens]}}
YAML
apply(config('counter', 0) . config('doomed', 0) . secret('hunter2') . <<'YAML');
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: "a:b é?#"}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: services}}
YAML

start_mirror();
equals_kubectl('first copy', 'secrets');
is_deeply([ slurp_file($log) =~ /skipping (\S+): .*forbidden/g ],
	['secrets'], 'the role covers all built-in kinds but Secrets, which are reported');
is( sql(q{SELECT count(*) FROM store.keys
		WHERE position('/prod/' IN key) = 1 AND origin IS DISTINCT FROM '/prod'}),
	0, 'every key has the origin');
is( sql(q{SELECT object #>> '{metadata,resourceVersion}' = resource_version::text
		FROM store.objects WHERE name = 'counter' ORDER BY origin}),
	"f\nt", 'only a mirrored object shows the resourceVersion of its source');

StoreCluster::poll('a second token', sub { slurp_file("$directory/tokens") =~ tr/\n// > 1 });
apply(join '', map { config('counter', $_) } 1 .. 10);
$kubernetes->kubectl('apply', "--filename=$top/contrib/kubernetes/mirror-rbac-all.yaml");
kill_mirror();
apply(join '', map { config('counter', $_) } 11 .. 20);
start_mirror();
equals_kubectl('after an expired token and a killed mirror');
is( sql(q{SELECT string_agg(object #>> '{data,i}', ' ' ORDER BY resource_version)
		FROM store.object_events WHERE (origin, name) = ('/prod', 'counter')}),
	"@{[ 0 .. 20 ]}", 'every version is in the history, once');

my @allowed = grep {
	my @request = (split(' '), '--as=system:serviceaccount:store-mirror:store-mirror');

	($kubernetes->try_kubectl(qw(auth can-i), @request))[1] !~ /^no\b/;
} ('list pods', 'get nodes --subresource=proxy', 'get pods --subresource=exec',
	'create pods', 'patch deployments', 'delete namespaces');
is("@allowed", 'list pods', 'the roles grant no write and no access to containers');

# On a slow machine, a delay turns the gap of the newly permitted Secrets into a "relist".
unlike(slurp_file($log), qr/relisting/, 'without a relist');

my $before = sql('SELECT now()');
apply(secret('hunter3') . <<'YAML');
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  names: {kind: Widget, plural: widgets}
  scope: Namespaced
  versions:
  - {name: v1, served: true, storage: true,
     schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
YAML
$kubernetes->await_kind('widgets.example.com');
apply("---\n{apiVersion: example.com/v1, kind: Widget, metadata: {name: w}, size: 1.5}\n");
wait_for_mirror(q{EXISTS (SELECT FROM store.objects WHERE (origin, kind) = ('/prod', 'Widget'))});
is(sql(qq{SELECT path, manager FROM store.changes('$before', kind => 'Secret', origin => '/prod')}),
	'/data/password|kubectl-client-side-apply', 'the history shows which value changed');
is( sql(q{SELECT count(*), count(*) FILTER (WHERE object::text ~ 'hunter|aHVudGVy')
		FROM store.object_events WHERE (origin, kind) = ('/prod', 'Secret')}),
	'2|0', 'but no value');

# A restarted API server no longer has the changes that the mirror has missed.
$mirror->signal('STOP');
$kubernetes->stop('kube-apiserver');
$node->stop('immediate');
$node->start;
$cluster->wait_ready($node);
$cluster->request($node, 'kv/deleterange',
	{ key => EtcdCluster::b64('/source/configmaps/default/doomed') });
$kubernetes->start_api;
$mirror->signal('CONT');
equals_kubectl('after a new CRD, a killed API server, a crashed store and a 410');
like(slurp_file($log), qr/configmaps: too old resource version.*relisting/, 'the 410 is reported');
like(gaps(), qr/relist/, 'and recorded as a gap');
is( sql(q{SELECT string_agg(name, ',') FROM store.object_events
		WHERE (origin, type) = ('/prod', 'DELETED')}),
	'doomed', 'only what was deleted appears as deleted');

$kubernetes->kubectl(qw(delete crd widgets.example.com));
wait_for_mirror(q{NOT EXISTS (SELECT FROM store.keys WHERE position('kinds/example' IN key) > 0)});
is(sql(q{SELECT count(*) FROM store.objects WHERE kind = 'Widget'}),
	0, 'a deleted CRD leaves nothing behind');

my @revert = (qw(revert cm/counter --origin /prod/ --yes --wait=0 --dsn),
	$node->connstr('postgres'), '--kubeconfig', $kubernetes->kubeconfig, '--to');
$before = sql('SELECT now()');
apply(config('counter', 'bad'));
fails([ @revert, $before ], 0, qr/Reverted/, 'a revert through the mirror');
is($kubernetes->get('cm/counter')->{data}{i}, 20, 'writes the state of that time');

$mirror->signal('TERM');
ok($mirror->finish, 'SIGTERM ends the mirror with status 0');
unlike(slurp_file($log), qr/Traceback|hunter|aHVudGVy|eyJ/, 'its log has no value and no token');

apply(config('counter', 'good'));
$before = sql('SELECT now()');
apply(config('counter', 'bad'));
fails([ @revert, $before ], 1, qr/has not seen.*--to REVISION/s, 'a revert without the mirror');
is($kubernetes->get('cm/counter')->{data}{i}, 'bad', 'writes nothing');

fails([qw(mirror --kubeconfig missing)], 2, qr/requires an --origin/, 'no default origin');
fails([qw(mirror --kubeconfig missing --origin /a --prefix /b)],
	2, qr/--prefix does not apply/, 'an option for etcd');

done_testing();

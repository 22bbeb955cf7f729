# storectl undelete and revert through a real API server, with its controllers running.

use strict;
use warnings;

use EtcdCluster;
use JSON::PP;
use KeyObjects;
use Kubernetes;
use Shop;
use Storectl qw(storectl succeeds fails);
use StorectlGuards qw(refuses answer);
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
my $kubernetes = Kubernetes->new($cluster);
my @store = ('--dsn', $node->connstr('postgres') . ' user=oncall', '--namespace=shop');
my @api = (@store, '--kubeconfig', $kubernetes->kubeconfig, '--wait=0');

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub kubectl { my @arguments = @_; return $kubernetes->kubectl('--namespace=shop', @arguments) }
sub field { my ($name, $path) = @_; return kubectl('get', $name, "-ojsonpath={$path}") }

# What undo could write, and controllers do not.
my $state = sub {
	sql(q{SELECT key, generation, labels, uid, object -> 'data' FROM store.objects
		WHERE kind IN ('Namespace', 'ConfigMap', 'Secret', 'Deployment', 'Service') ORDER BY 1});
};

KeyObjects::install($node);
sql(q{CREATE ROLE oncall LOGIN; SELECT store.grant_read('oncall', origin => origin),
		store.grant_read('oncall', kind => 'Secret', origin => origin)
	FROM unnest('{/registry,/other}'::text[]) AS origin});
Shop::define($kubernetes);
$kubernetes->start_controllers('--pvclaimbinder-sync-period=1s',
	'--controllers=' . join(',', map { "$_-controller" } qw(namespace garbage-collector deployment
		replicaset statefulset job endpoints endpointslice serviceaccount persistentvolume-binder
		persistentvolumeclaim-protection root-ca-certificate-publisher)));
Shop::create($kubernetes, 'shop');

# A namespace.  One RoleBinding is revoked, and a ConfigMap is deleted just before the rest.
my $before = Shop::without_job(Shop::contents($kubernetes, 'shop'));
kubectl(qw(create rolebinding intern --clusterrole=admin --user=intern));
kubectl(qw(delete rolebinding/intern configmap/prices));
kubectl(qw(delete namespace/shop));

my @undelete = ('undelete', @api);
my $plan = refuses($state, [ @undelete, 'ns/shop' ], 5,
	qr{finished.*Job/payout.*separately: RoleBinding/intern.*shortly before: ConfigMap/prices}s,
	'an unconfirmed undelete');
like($plan, qr/^Left to controllers: .* 3 Pod, 1 ReplicaSet$/m, 'children are left to controllers');
like(refuses($state, [ @undelete, qw(ns/shop -y --dry-run) ], 0, qr//, 'a dry run'),
	qr/^Deployment .* restore$/m, 'the server accepts the objects');
my $yaml = refuses($state, [ 'undelete', @store, qw(ns/shop -y -o yaml -l tier=front) ], 0, qr//,
	'printing manifests');
is(join(' ', $yaml =~ /^kind: (\w+)/mg), 'Namespace Service Deployment', 'the selector applies');
unlike($yaml, qr/uid|status|clusterIP|resourceVersion/, 'they have no server-managed fields');
refuses($state, [ @undelete, qw(ns/shop -y --exclude secret/bd) ], 1, qr/is not among/,
	'a mistyped exclusion');
sql(q{CREATE ROLE viewer LOGIN; SELECT store.grant_read('viewer', origin => '/registry')});
my @viewer = (@undelete, '--dsn', $node->connstr('postgres') . ' user=viewer');
refuses($state, [ @viewer, qw(ns/shop -y) ], 1, qr/workloads may need/, 'hidden Secrets');
refuses($state, [ @viewer, qw(ns/shop --partial) ], 5, qr/This creates/, '--partial accepts that');

# The claim cannot be created, so its StatefulSet must not start with a new one.
kubectl(qw(create -f -), \<<'YAML');
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: limited},
  rules: [{apiGroups: ["*"], resources: ["*"], verbs: [get, patch, bind]},
    {apiGroups: ["*"], verbs: [create], resources: [namespaces, secrets, statefulsets]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: limited},
  roleRef: {kind: ClusterRole, name: limited}, subjects: [{kind: User, name: nobody}]}
YAML
fails([ @undelete, qw(ns/shop -y --kubeconfig), $kubernetes->kubeconfig('nobody') ], 4,
	qr{could not create PersistentVolumeClaim/data-db-0: .*forbidden}, 'a refused object');
is(kubectl(qw(get statefulsets -o name)), '', 'stops the workloads');
isnt(field('pv/shop-disk', '.spec.claimRef.uid'), '', 'and leaves the volume as it was');

like(succeeds([ @undelete, qw(ns/shop -y --wait=3) ], 'the same command finishes the restore'),
	qr/^Secret .* db .*restored earlier$/m, 'and recognizes its own objects');
StoreCluster::poll('the controllers', sub { @{ Shop::contents($kubernetes, 'shop') } == @$before });
is_deeply(Shop::contents($kubernetes, 'shop'), $before,
	'all is back, with owners, addresses and the volume, but not the Job or the revoked access');

# A new claim has taken the name, while the data is still on the old volume.
kubectl(qw(delete statefulset/db --cascade=foreground));
kubectl(qw(create -f -), \<<'YAML');
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-db-0},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
YAML
like(fails([ @undelete, qw(sts/db -y) ], 1, qr/would start without Pers/, 'a claim that is taken'),
	qr/lacks the data of volume shop-disk/, 'the plan names the volume');
kubectl(qw(delete pvc/data-db-0));
sql(q{CREATE ROLE deployer LOGIN;
	SELECT store.grant_read('deployer', kind => kind, origin => '/registry')
	FROM unnest('{Namespace,StatefulSet}'::text[]) AS kind});
fails([ @undelete, qw(sts/db -y --dsn), $node->connstr('postgres') . ' user=deployer' ],
	1, qr/cannot read PersistentVolumeClaim.*workloads may need/s, 'a hidden claim');
fails([ @viewer, 'sts/db' ], 5, qr/This creates/, 'a built-in workload needs no grant on Secrets');
succeeds([ @undelete, qw(sts/db -y --wait=2) ], 'without the new claim');
is(field('pvc/data-db-0', '.spec.volumeName'), 'shop-disk', 'the old one comes back');

# One object with its dependents.  Meanwhile, another claim has taken the volume.
kubectl(qw(delete gadget/g --cascade=foreground));
kubectl(qw(patch pv/shop-disk -p), '{"spec": {"claimRef": {"name": "other", "uid": null}}}');
fails([ @viewer, qw(gadget/g -y) ], 1, qr/workloads may need/, "an operator's hidden Secret");
fails([ @undelete, qw(gadget/g -y) ], 4, qr/belongs to another claim.*came back without its data/s,
	'an owner is restored');
is(field('pv/shop-disk', '.spec.claimRef.name') . field('pvc/data-db-0', '.spec.volumeName'),
	'other', 'the volume stays with the other claim');
is(field('secret/db', '.metadata.ownerReferences[0].uid'), field('gadget/g', '.metadata.uid'),
	'its dependents refer to the new uid');

# Taken addresses, a live namesake, and a namesake that appears after the plan.
my $service = $kubernetes->get(qw(service/web --namespace=shop))->{spec};
my $complete = sql('SELECT now()');
kubectl(qw(delete service/web service/db configmap/prices));
kubectl(qw(create -f -), \<<"YAML");
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: NodePort,
  clusterIP: $service->{clusterIP}, ports: [{port: 1, nodePort: $service->{ports}[0]{nodePort}}]}}
YAML
like(answer([ @undelete, qw(ns/shop --at), $complete ], 'y',
		sub { kubectl(qw(create configmap prices --from-literal=tea=live)) }),
	qr{Service .* db .*exists.*new value for spec.cluster.*spec.ports.*prices: another client}s,
	'conflicts are reported');
is(field('configmap/prices', '.data.tea') . field('service/db', '.spec.ports[0].port'),
	'live1', 'live objects stay');
isnt(field('service/web', '.spec.clusterIP'), $service->{clusterIP}, 'no address is used twice');

# Success is reported only for what stays, and for what an operator has made again.
kubectl(qw(delete configmap/prices));
my ($out, $err) = ('', '');
my $run = IPC::Run::start([ 'storectl', @undelete, qw(cm/prices -y --wait=3) ],
	'>', \$out, '2>', \$err);
$run->pump while $err !~ /checking/ && $run->pumpable;
$run->signal('STOP');
kubectl(qw(delete configmap/prices));
$run->signal('CONT');
$run->finish;
like($run->result . $err, qr/\A4(?!.*Restored).*deleted again/s, 'an object that does not stay');
kubectl(qw(create -f -), \<<"YAML");
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: made, ownerReferences: [{controller: true,
  apiVersion: example.com/v1, kind: Gadget, name: g,
  uid: @{[ field('gadget/g', '.metadata.uid') ]}}]}}
YAML
kubectl(qw(delete crd/gadgets.example.com));
kubectl(qw(delete configmap/made secret/db statefulset/db --ignore-not-found));
fails([ @undelete, qw(gadget/g --dry-run) ], 1, qr/kind is not served/, 'a deleted kind');
fails([ @viewer, qw(crd/gadgets.example.com -y) ], 1, qr/workloads may need/,
	"the hidden Secrets of a CRD's objects");
my @definition = (@undelete, qw(crd/gadgets.example.com -y --exclude pvc --exclude sts));
fails(\@definition, 4, qr{ConfigMap/made was not recreated.*--include}s, 'an absent operator');
is(field('gadget/g', '.size'), 7, 'a CRD comes back with its objects');
succeeds([ @definition, qw(--include configmap/made) ], 'its children can be named');

# History that is not this cluster's, is behind it, or lacks values.
sql(q{SELECT put('/other/namespaces/kube-system',
		object('Namespace', NULL, 'kube-system', '{}', jsonb_build_object('uid', md5('x')::uuid)));
	SELECT put('/other/configmaps/shop/' || name, object('ConfigMap', 'shop', name))
	FROM unnest('{alien,stale}'::text[]) AS name;
	SELECT put('/other/configmaps/shop/invalid',
		object('ConfigMap', 'shop', 'invalid', '{"x": 1}'));
	SELECT put('/other/secrets/shop/hidden',
		object('Secret', 'shop', 'hidden', '{"data": {"a": "(redacted)"}}'));
	SELECT put('/other/secrets/shop/sealed', 'k8s:enc:aescbc:v1:key:x');
	SELECT del(convert_from(key, 'UTF8')) FROM store.keys
	WHERE (origin, namespace) = ('/other', 'shop')});
refuses($state, [ @undelete, qw(cm/alien -y) ], 1, qr/could not confirm/, 'another cluster');
my @foreign = (@undelete, qw(-y --other-cluster));
refuses($state, [ @foreign, 'secret/hidden' ], 1, qr/were not mirrored/, 'a redacted Secret');
refuses($state, [ @foreign, 'secret/sealed' ], 1, qr/encrypted.*--kind Secret and no/s,
	'an encrypted Secret');
refuses($state, [ @foreign, qw(cm/invalid --dry-run) ], 1, qr/unknown field "x"/,
	'a dry run asks the server');
succeeds([ @foreign, 'cm/alien' ], 'another cluster, on request');
sql(qq{SELECT put('/other/namespaces/default', object('Namespace', NULL, 'default', '{}',
		'{"uid": "@{[ field('ns/default', '.metadata.uid') ]}"}'));
	SELECT put('/other/configmaps/shop/stale', object('ConfigMap', 'shop', 'stale'))});
refuses($state, [ @undelete, qw(cm/stale -y) ], 1, qr{still has ConfigMap/stale}, 'a stale copy');

# revert
fails([ 'revert', @api, qw(deploy/web --to junk) ], 2, qr/"junk"/, 'a time that is none');
my @revert = ('revert', @api, 'deploy/web', '--to', sql('SELECT now()'));
my $IMAGE = '.spec.template.spec.containers[0].image';
kubectl(qw(patch deploy/web -p), '{"metadata": {"labels": {"tier": null, "broken": "yes"}},
	"spec": {"template": {"spec": {"containers": [{"name": "app", "image": "app:2"}]}}}}');
like(refuses($state, \@revert, 5, qr/not confirmed/, 'an unconfirmed revert'),
	qr/app:2.*app:1/s, 'shows the difference');
refuses($state, [ @revert, qw(-y --dry-run) ], 0, qr//, 'a dry run of revert');
refuses($state, [ 'revert', @store, qw(deploy/web -y --to 0s) ], 1, qr/Add --kubeconfig/,
	'revert behind the API server');
like(answer(\@revert, 'y', sub { kubectl(qw(set image deploy/web app=app:3)) }),
	qr/changed after the plan/, 'a change after the plan');
is(field('deploy/web', $IMAGE), 'app:3', 'is not overwritten');
my @status = qw(patch deploy/web --subresource=status -p {"status":{"collisionCount":1}});
like(answer(\@revert, 'y', sub { kubectl(@status) }),
	qr/Reverted/, 'a change of the status is no conflict');
is(kubectl(qw(get deploy/web), "-ojsonpath={$IMAGE} {.metadata.labels} {.status.collisionCount}"),
	'app:1 {"tier":"front"} 1', 'the content and labels are reverted, and the status stays');
like(succeeds([ @revert, '-y' ], 'repeat'), qr/already has/, 'nothing is left to do');
my $applied = PostgreSQL::Test::Utils::tempdir() . '/applied.json';
PostgreSQL::Test::Utils::append_to_file($applied, '{"apiVersion": "apps/v1", "kind": "Deployment",
	"metadata": {"name": "web", "labels": {"applied": "yes"}}}');
kubectl(qw(apply --server-side --field-manager=gitops -f), $applied);
succeeds([ @revert, '-y' ], 'revert a server-side apply');
unlike(kubectl(qw(get deploy/web --show-managed-fields -oyaml)), qr/gitops|storectl/,
	'the field managers are reverted too');
succeeds([ 'revert', @api, qw(service/web -y --to), $complete, '--dry-run' ],
	'a Service keeps its new address');

# SQL shows U+0000 as U+FFFD.
my %written;
for my $code (qw(0000 fffd))
{
	kubectl(qw(create -f -), \qq{{"apiVersion": "v1", "kind": "ConfigMap",
		"metadata": {"name": "u$code"}, "data": {"a": "x\\u$code"}}});
	$written{$code} = field("cm/u$code", '.metadata.resourceVersion');
	kubectl('label', "cm/u$code", 'changed=yes');
}
succeeds([ 'revert', @api, qw(cm/ufffd -y --to), $written{fffd} ], 'U+FFFD itself is reverted');
refuses($state, [ 'revert', @api, qw(cm/u0000 -y --to), $written{'0000'} ], 1, qr/has U[+]0000/,
	'a revert that would replace a character');
kubectl(qw(delete cm/u0000));
refuses($state, [ @undelete, qw(cm/u0000 -y) ], 1, qr/has U[+]0000.*without --kubeconfig/,
	'an undelete that would');

done_testing();

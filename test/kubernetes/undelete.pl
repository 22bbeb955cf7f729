# storectl undelete under a real kube-apiserver and controller manager, with encryption at rest:
# "make kubernetes-undelete".  The namespace needs several transactions.

use strict;
use warnings;

use Carp;
use EtcdCluster qw(b64);
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Storectl qw(capture succeeds);
use Test::More;

my $DEPLOYMENTS = 20;
my $CONFIG_MAPS = 100;
my $OBSERVED_SECONDS = 60;
my $KINDS = 'deploy,rs,pods,services,secrets,configmaps,serviceaccounts,gadgets';

my $cluster = EtcdCluster->new;
my ($follower) = $cluster->others($cluster->wait_for_leader);
my $directory = $cluster->file('.');
my $port = PostgreSQL::Test::Cluster::get_free_port();
my @kubectl = ('kubectl', "--kubeconfig=$directory/config", "--cache-dir=$directory/cache");
my @programs;

END
{
	local $? = 0;
	$_->kill_kill(grace => 1) for reverse @programs;
}

sub start
{
	my @command = @_;

	push @programs, IPC::Run::start(\@command, '<', '/dev/null',
		'>', "$PostgreSQL::Test::Utils::log_path/$command[0].log", '2>&1');
	return;
}

sub kubectl
{
	my @arguments = @_;
	my ($status, $out, $err) = capture(@kubectl, '--namespace=shop', @arguments);

	croak "kubectl @arguments: $err" if $status;
	return $out;
}

sub sql
{
	my ($query) = @_;

	return $follower->safe_psql('postgres', "SELECT store.barrier() \\gset\n$query");
}

sub wait_for_pods
{
	my ($count) = @_;

	return StoreCluster::poll("$count Pods",
		sub { sql(q{SELECT count(*) FROM store.keys WHERE kind = 'Pod'}) == $count });
}

# The namespace as kubectl shows it, without the fields that controllers rewrite.
sub contents
{
	my %objects;

	for my $object (@{ decode_json(kubectl('get', $KINDS, '-ojson'))->{items} })
	{
		delete $object->{status};
		delete @{ $object->{metadata} }{qw(resourceVersion managedFields)};
		$objects{"$object->{kind}/$object->{metadata}{name}"} = $object;
	}
	return \%objects;
}

append_to_file("$directory/tokens", "not-a-secret,admin,1,system:masters\n");
append_to_file("$directory/config", <<"YAML");
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
users: [{name: test, user: {token: not-a-secret}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:$port",
  certificate-authority: $directory/ca.crt}}]
YAML
append_to_file("$directory/encryption", <<"YAML");
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets, gadgets.example.com]
  providers: [{aesgcm: {keys: [{name: test, secret: "${\b64('k' x 32)}"}]}}]
YAML
start('kube-apiserver', '--etcd-servers=' . join(',', map { $cluster->url($_) } $cluster->nodes),
	"--etcd-cafile=$directory/ca.crt", "--etcd-certfile=$directory/app.crt",
	"--etcd-keyfile=$directory/app.key", "--encryption-provider-config=$directory/encryption",
	"--tls-cert-file=$directory/server.crt", "--tls-private-key-file=$directory/server.key",
	"--secure-port=$port", "--token-auth-file=$directory/tokens",
	"--service-account-key-file=$directory/server.crt",
	"--service-account-signing-key-file=$directory/server.key",
	qw(--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none
	  --service-account-issuer=test --service-cluster-ip-range=10.96.0.0/16));
StoreCluster::poll('kube-apiserver', sub {
	croak 'kube-apiserver exited; see its log' unless $programs[0]->pumpable;
	return !(capture(@kubectl, qw(get --raw /readyz)))[0];
});

# Created first, so that the garbage collector knows the kind from its start.
kubectl(qw(create -f -), \<<'YAML');
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gadgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: gadgets, kind: Gadget}
  versions: [{name: v1, served: true, storage: true,
    schema: {openAPIV3Schema: {type: object, properties: {size: {type: integer}}}}}]
YAML
kubectl(qw(wait --for=condition=Established crd/gadgets.example.com));
my @controllers = ('kube-controller-manager', "--kubeconfig=$directory/config",
	qw(--secure-port=0 --leader-elect=false --kube-api-qps=200));
start(@controllers);

kubectl(qw(create namespace shop));
my $gadget = kubectl(qw(create -f - -o jsonpath={.metadata.uid}),
	\"apiVersion: example.com/v1\nkind: Gadget\nmetadata: {name: g}\nsize: 7");
my $owned = "ownerReferences: [{apiVersion: example.com/v1, kind: Gadget, name: g, uid: $gadget}]";
my $manifests = join '', <<"SECRET", (map { <<"CONFIG" } 1 .. $CONFIG_MAPS);
---
{apiVersion: v1, kind: Secret, metadata: {name: db, $owned}, stringData: {password: hunter2}}
SECRET
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: app$_, $owned}, data: {number: "$_"}}
CONFIG
$manifests .= <<"YAML" for 1 .. $DEPLOYMENTS;
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: app$_}, spec: {replicas: 3,
  selector: {matchLabels: {app: app$_}},
  template: {metadata: {labels: {app: app$_}}, spec: {containers: [{name: app, image: "app:1"}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: app$_},
  spec: {selector: {app: app$_}, ports: [{port: 80}]}}
YAML
kubectl(qw(create -f -), \$manifests);
wait_for_pods(3 * $DEPLOYMENTS);

# In place of a kubelet.  Of surplus Pods, a ReplicaSet keeps those that are running.
kubectl(qw(patch -f - --subresource=status -p {"status":{"phase":"Running"}}),
	\kubectl(qw(get pods -ojson)));

my $before = contents();
is(sql(q{SELECT string_agg(name, ' ' ORDER BY name) FROM store.keys WHERE value LIKE 'k8s:enc:%'}),
	'db g', 'the Secret and the custom resource are encrypted');
kubectl(qw(delete namespace shop));
is_deeply(contents(), {}, 'the namespace is deleted');

$cluster->add_role('oncall', write => '/registry/');
sql(q{SELECT store.grant_read('oncall')});
my $dsn = $follower->connstr('postgres') . ' user=oncall';
my @undelete = (qw(undelete namespace/shop --yes --dsn), $dsn);
succeeds(\@undelete, 'one command restores it');

my @observe = (qw(wait -n shop --for=delete secret/db), "--timeout=${OBSERVED_SECONDS}s");
like((capture(@kubectl, @observe))[2], qr/timed out/, 'the garbage collector spares a dependent');
my $after = contents();
is_deeply([ grep { !$before->{$_} } sort keys %$after ], [], 'no additional objects remain');
is_deeply($after, $before, keys(%$before) . " objects are intact after $OBSERVED_SECONDS s");
is($after->{'Secret/db'}{data}{password}, b64('hunter2'), 'the Secret can be decrypted');

# Without a kubelet, these rollouts never finish.  Follow the advice of the warning.
kubectl(qw(set image deployments --all app=app:2));
wait_for_pods(4 * $DEPLOYMENTS);
$before = contents();
kubectl(qw(delete namespace shop));
(pop @programs)->kill_kill(grace => 1);
like((capture('storectl', @undelete))[2], qr/unfinished rollouts.*Restored (\d+) of \1 /s,
	'unfinished rollouts are reported and restored');
start(@controllers);
kubectl(qw(delete deployment/app1));
ok(wait_for_pods(4 * ($DEPLOYMENTS - 1)), 'the garbage collector follows the restored references');
delete @$before{ grep { m{^(?:Deployment|ReplicaSet|Pod)/app1\b} } keys %$before };
is_deeply(contents(), $before, 'the other rollouts are unchanged');

done_testing();

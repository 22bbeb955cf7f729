
=pod

=head1 NAME

Shop - a namespace with everything that makes an undelete difficult

=head1 SYNOPSIS

  Shop::define($kubernetes);
  Shop::create($kubernetes, 'shop');
  my $before = Shop::contents($kubernetes, 'shop');

=head1 DESCRIPTION

A Gadget owns a Secret and a StatefulSet, which owns its Pod and a claim on a retained volume.
There are also a Deployment, NodePort Services, a finished Job, a token and a RoleBinding.
The controller manager must run.

=cut

package Shop;

use strict;
use warnings;

use JSON::PP;
use StoreCluster;

my $KINDS = join ',', qw(gadgets statefulsets deployments replicasets controllerrevisions pods pvc
  services endpoints endpointslices secrets configmaps serviceaccounts roles rolebindings jobs);
my $POD = 'spec: {containers: [{name: app, image: "app:1"}]}';

sub define
{
	my ($kubernetes) = @_;

	$kubernetes->kubectl(qw(create -f -), \<<'YAML');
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
	return $kubernetes->await_kind('gadgets.example.com');
}

sub create
{
	my ($kubernetes, $name) = @_;
	my @create = ('create', "--namespace=$name", qw(-f -));
	my $uid = $kubernetes->kubectl(@create, '-ojsonpath={.metadata.uid} ', \<<"YAML") =~ s/^\S+ //r;
{apiVersion: v1, kind: Namespace, metadata: {name: $name, labels: {team: $name}}}
---
{apiVersion: example.com/v1, kind: Gadget, metadata: {name: g}, size: 7}
YAML
	my $owner = "apiVersion: example.com/v1, kind: Gadget, name: g, uid: $uid";

	$kubernetes->kubectl("--namespace=$name", qw(wait serviceaccount/default --for=create));
	$kubernetes->kubectl("--namespace=$name", qw(patch serviceaccount/default -p),
		'{"imagePullSecrets": [{"name": "pull"}]}');
	$kubernetes->kubectl(@create, \<<"YAML");
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $name-disk}, spec: {
  capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], storageClassName: $name,
  persistentVolumeReclaimPolicy: Retain, hostPath: {path: /data}}}
---
{apiVersion: v1, kind: Secret, stringData: {password: hunter2},
  metadata: {name: db, ownerReferences: [{$owner, controller: true}]}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, ownerReferences: [{$owner}]},
  spec: {selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, $POD},
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete},
    volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce],
      storageClassName: $name, resources: {requests: {storage: 1Gi}}}}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, labels: {tier: front}},
  spec: {replicas: 2, selector: {matchLabels: {app: web}},
    template: {metadata: {labels: {app: web}}, $POD}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, labels: {tier: front}},
  spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: db},
  spec: {type: NodePort, selector: {app: db}, ports: [{port: 5432}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: prices}, data: {tea: "3"}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: app}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: app},
  roleRef: {kind: ClusterRole, name: view}, subjects: [{kind: ServiceAccount, name: app}]}
---
{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token,
  metadata: {name: token, annotations: {kubernetes.io/service-account.name: app}}}
YAML
	await_pods($kubernetes, $name, 3);
	$kubernetes->kubectl("--namespace=$name", qw(wait pvc --all),
		'--for=jsonpath={.status.phase}=Bound', '--timeout=3m');
	return finish_job($kubernetes, $name);
}

sub await_pods
{
	my ($kubernetes, $name, $count) = @_;

	return StoreCluster::poll("$count Pods in $name",
		sub { @{ $kubernetes->get('pods', "--namespace=$name")->{items} } == $count });
}

# The test stands in for a kubelet.
sub finish_job
{
	my ($kubernetes, $name) = @_;
	my $in = "--namespace=$name";

	$kubernetes->kubectl($in, qw(create job payout --image=app:1));
	await_pods($kubernetes, $name, 4);
	$kubernetes->kubectl($in, qw(patch -f - --subresource=status),
		'-p', '{"status": {"phase": "Succeeded"}}',
		\$kubernetes->kubectl($in, qw(get pods -l job-name=payout -ojson)));
	return $kubernetes->kubectl($in, qw(wait job/payout --for=condition=Complete --timeout=3m));
}

# Sorted lines of JSON, without the uids and suffixes that a new incarnation changes.  An owner is
# shown by the name that its uid belongs to.
sub contents
{
	my ($kubernetes, $name) = @_;
	my @objects = @{ $kubernetes->get($KINDS, "--namespace=$name")->{items} };
	my %names = map { $_->{metadata}{uid} => "$_->{kind}/$_->{metadata}{name}" } @objects;
	my @lines;

	for my $object (@objects)
	{
		my $metadata = delete $object->{metadata};
		my $status = delete $object->{status};

		delete $metadata->{annotations}{$_}
		  for qw(undelete.store/previous-uid kubernetes.io/service-account.uid
		  endpoints.kubernetes.io/last-change-trigger-time pv.kubernetes.io/bound-by-controller);
		delete $object->{data} if $metadata->{name} eq 'token';
		$object->{phase} = $status->{phase} if $object->{kind} eq 'PersistentVolumeClaim';
		$object->{$_} = $metadata->{$_} for qw(labels annotations deletionTimestamp);
		$object->{owners} =
		  [ map { $names{ $_->{uid} } // 'nobody' } @{ $metadata->{ownerReferences} // [] } ];
		push @lines, "$object->{kind}/" . ($metadata->{generateName} // $metadata->{name}) . ' '
		  . JSON::PP->new->canonical->encode($object) =~ s/kube-api-access-\w+/kube-api-access/gr;
	}
	return [ sort @lines ];
}

sub without_job
{
	my ($contents) = @_;

	return [ grep { !m{^(?:Job|Pod)/payout} } @$contents ];
}

1;

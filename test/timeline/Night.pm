# A night in the namespace "shop", compressed into a minute of a real control plane.
# Night::play(kubernetes, node) returns the time between the set-up and the first change.

package Night;

use strict;
use warnings;

use JSON::PP;
use StoreCluster;

my $kubernetes;

my $SHOP = <<'YAML';
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Node, metadata: {name: worker}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: caches.example.com}
spec: {group: example.com, scope: Namespaced, names: {kind: Cache, plural: caches},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema:
    {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop, labels: {app: web}}
spec: {replicas: 3, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
  spec: {containers: [{name: web, image: "web:1.4", env: [{name: DB_POOL, value: "20"}]}]}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart, namespace: shop}
spec: {replicas: 2, selector: {matchLabels: {app: cart}},
  template: {metadata: {labels: {app: cart}}, spec: {containers: [{name: cart, image: "cart:7"}]}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop},
  spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: cart, namespace: shop},
  spec: {selector: {app: cart}, ports: [{port: 80}]}}
---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: cart, namespace: shop},
  spec: {minReplicas: 2, maxReplicas: 8,
    scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: cart}}}
YAML

my $CACHE = <<'YAML';
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: sessions, namespace: shop, ownerReferences:
  [{apiVersion: example.com/v1, kind: Cache, name: sessions, uid: %s, controller: true}]}
spec: {replicas: 2, selector: {matchLabels: {app: cache}}, template: {metadata: {labels:
  {app: cache}}, spec: {containers: [{name: cache, image: "cache:8", args: [--memory=%s]}]}}}
YAML

my $SETTINGS = <<'YAML';
apiVersion: v1
kind: ConfigMap
metadata: {name: proxy, namespace: shop}
data:
  nginx.conf: |
    server {
      listen 80;
      location / {
        proxy_pass http://web;
        proxy_read_timeout %s;
        proxy_buffering on;
      }
    }
---
{apiVersion: v1, kind: Secret, metadata: {name: database, namespace: shop},
  stringData: {user: shop, password: %s}}
YAML

sub kubectl { my (@arguments) = @_; return $kubernetes->kubectl(qw(-n shop), @arguments) }

# Act as scheduler and kubelet for one Pod.  Return true if it needs nothing.
sub tend
{
	my ($pod) = @_;
	my $name = $pod->{metadata}{name};
	my $phase = $pod->{metadata}{labels}{'job-name'} ? 'Succeeded' : 'Running';
	my $status = { phase => $phase, podIP => '10.0.0.1',
		conditions => [ { type => 'Ready', status => $phase eq 'Running' ? 'True' : 'False' } ] };
	my $binding = { apiVersion => 'v1', kind => 'Binding', metadata => { name => $name },
		target => { name => 'worker' } };

	if ($pod->{metadata}{deletionTimestamp})
	{
		kubectl(qw(delete pod --force --ignore-not-found --wait=false), $name);
		return 0;
	}
	return 1 if $pod->{status}{phase} eq $phase;
	kubectl(qw(create --validate=false -f -), \encode_json($binding));
	kubectl(qw(patch pod --subresource=status --field-manager=kubelet),
		$name, '-p', encode_json({ status => $status }));
	return 0;
}

# Wait until there are this many Pods, and no rollout is left.
sub settle
{
	my ($count) = @_;

	return StoreCluster::poll("$count Pods", sub {
		my @items = @{ $kubernetes->get(qw(-n shop), 'deployments,statefulsets,pods')->{items} };
		my @pods = grep { $_->{kind} eq 'Pod' } @items;
		my @rolling = grep { $_->{kind} ne 'Pod' && (
				($_->{status}{observedGeneration} // 0) != $_->{metadata}{generation}
				|| ($_->{status}{updatedReplicas} // 0) != $_->{spec}{replicas}) } @items;

		return !(grep { !tend($_) } @pods) && !@rolling && @pods == $count;
	});
}

sub play
{
	($kubernetes, my $node) = @_;
	my @operator = qw(apply --server-side --field-manager=cache-operator -f -);

	$kubernetes->start_controllers('--controllers=*,-nodelifecycle',
		'--horizontal-pod-autoscaler-sync-period=2s');
	kubectl(qw(apply -f -), \($SHOP . "---\n" . sprintf($SETTINGS, '60s', 'hunter2')));
	$kubernetes->await_kind('caches.example.com');
	my $uid = kubectl(qw(create -o jsonpath={.metadata.uid} -f -),
		\'{"apiVersion": "example.com/v1", "kind": "Cache", "metadata": {"name": "sessions"}}');
	kubectl(@operator, \sprintf($CACHE, $uid, '2g'));
	settle(7);
	my $evening = $node->safe_psql('postgres', 'SELECT now()');

	kubectl(qw(patch deployment/web -p), '{"spec": {"template": {"spec": {"containers": [{"name":
		"web", "image": "web:1.5", "env": [{"name": "DEBUG", "value": "1"}]}]}}}}');
	settle(7);
	kubectl(qw(apply -f -), \sprintf($SETTINGS, '5s', 'hunter3'));

	# Quick runs with the same field manager would be one change.
	kubectl(qw(create job migrate --image=web:1.5 --field-manager=release-pipeline));
	kubectl(qw(patch hpa/cart --field-manager=capacity-planner -p), '{"spec": {"minReplicas": 3}}');
	settle(9);
	kubectl(qw(scale deployment/web --replicas=2));
	kubectl(qw(create rolebinding debug --clusterrole=admin --user=contractor));
	settle(8);
	kubectl(@operator, \sprintf($CACHE, $uid, '512m'));
	settle(8);
	kubectl('delete', '--wait=false', kubectl(qw(get pods -l app=web -o name)) =~ /(\S+)/);
	settle(8);
	kubectl(qw(delete service/cart));
	return $evening;
}

1;

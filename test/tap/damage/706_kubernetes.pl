# A kube-apiserver and its controllers keep working while the leader is damaged and repaired.

use strict;
use warnings;

use Damage qw(sql await file_of block_of zero_page await_check await_repair);
use EtcdCluster;
use IPC::Run;
use JSON::PP;
use Kubernetes;
use StoreCluster;
use Test::More;

plan skip_all => 'needs kube-apiserver'
  unless grep { -x "$_/kube-apiserver" } split /:/x, $ENV{PATH};

my $cluster = EtcdCluster->new(conf => "autovacuum = off\n");
my $kubernetes = Kubernetes->new($cluster);
my $replicas = 0;

$kubernetes->start_controllers('--controllers=deployment,replicaset,serviceaccount');
$kubernetes->kubectl(qw(create deployment web --image=web --replicas=0));

# A request that was in flight on the damaged member may fail, as with a lost etcd member.
sub scale_up
{
	$replicas++;
	my @scale = (qw(scale deployment web), "--replicas=$replicas");
	StoreCluster::poll('a write', sub { ($kubernetes->try_kubectl(@scale))[0] == 0 });
	return StoreCluster::poll("$replicas Pods", sub {
		my ($status, $names) = $kubernetes->try_kubectl(qw(get pods -o name));
		return $status == 0 && $names =~ tr/\n// == $replicas;
	});
}

ok(scale_up(), 'the controllers work');
my $list = decode_json($kubernetes->kubectl(qw(get --raw /api/v1/pods)));
my $pods = "/api/v1/pods?watch=1&resourceVersion=$list->{metadata}{resourceVersion}";
my $events = '';
my $watch = IPC::Run::start([ $kubernetes->curl_command($pods) ], '<', \undef, '>', \$events);

# Nothing changes these rows, so their page stays clean.
my $leader = $cluster->wait_for_leader;
await_check($leader);
my $roles = sql($leader, q{SELECT count(*) FROM store.keys WHERE kind = 'ClusterRole'});
my $block = block_of($leader, 'store.keys', q{name = 'system:kube-dns' AND kind = 'ClusterRole'});
sql($leader, $_) for 'VACUUM store.keys', 'CHECKPOINT';
zero_page(file_of($leader, 'store.keys'), $block);
sql($leader, q{ALTER SYSTEM SET store.check_interval = '1s'});
$leader->reload;

ok(await($leader, 'SELECT cases = 1 FROM store.integrity'), 'the leader finds the damage');
ok(scale_up(), 'the controllers work during the repair');
ok(await_repair($leader, 1), 'the member repairs itself');
ok(scale_up(), 'and afterwards');
$cluster->is_verified('three members are verified');

my ($other) = $cluster->others($leader);
$other->stop;
ok(scale_up(), 'the repaired member is part of the quorum');
is(($kubernetes->try_kubectl(qw(get clusterroles -o name)))[1] =~ tr/\n//, $roles,
	'no object is missing');

my $added = sub { $watch->pump_nb; return scalar(() = $events =~ /"type":"ADDED"/gx) };
StoreCluster::poll('the watch', sub { $added->() >= $replicas - 1 });
is($added->(), $replicas - 1, 'one watch has seen each new Pod once');
$watch->kill_kill;

done_testing();

# A real kube-apiserver goes from etcd's file to the store and back, with one command each way.

use strict;
use warnings;

use InitCluster qw(deploy etcd_url sql);
use Kubernetes;
use RealEtcd;
use Storectl qw(capture succeeds);
use Test::More;

plan skip_all => 'needs etcd and kube-apiserver'
  unless RealEtcd::is_installed() && grep { -x "$_/kube-apiserver" } split /:/x, $ENV{PATH};

my ($top, @names) = deploy(qw(-c fsync=off -c shared_buffers=16MB));
my $etcd = RealEtcd->new;
local $ENV{STORECTL_CERTS} = "$top/certs/admin";
succeeds([ 'certs', '-d', "$top/certs", qw(--client kube) ], 'a certificate');
succeeds([qw(grant kube write-keys --create)], 'and its role');
capture('cp', '-r', "$top/certs/a", "$top/files");
symlink "$top/certs/kube/client.$_", "$top/files/kube.$_" for qw(crt key);
my $kubernetes =
  Kubernetes->new(undef, files => "$top/files", as => 'kube', urls => [ $etcd->url ]);

sub objects
{
	return $kubernetes->kubectl(qw(get -n shop -o json), 'configmaps,secrets,events');
}

# Change and create objects, and stop the API server.  Return the objects.
sub work
{
	my ($place) = @_;

	$kubernetes->kubectl(qw(create secret generic -n shop), $place, "--from-literal=a=$place");
	$kubernetes->kubectl(qw(label -n shop configmap first), "$place=yes");
	$kubernetes->kubectl(qw(create -f -), \qq|{"apiVersion": "v1", "kind": "Event",
		"metadata": {"namespace": "shop", "name": "$place"},
		"involvedObject": {"namespace": "shop"}}|);
	my $objects = objects();
	$kubernetes->stop('kube-apiserver');
	return $objects;
}

sub start_on
{
	my (@urls) = @_;

	$kubernetes->{urls} = \@urls;
	return $kubernetes->start_api;
}

$kubernetes->kubectl(qw(create namespace shop));
$kubernetes->kubectl(qw(create configmap first -n shop));
my $objects = work('etcd');
$etcd->etcdctl(qw(snapshot save), "$top/there.db");
succeeds([ qw(snapshot restore --yes), "$top/there.db" ], 'restore');
start_on(map { etcd_url($_) } @names);
is(objects(), $objects, 'the store has the objects, with their resource versions');
is(sql(a => q{SELECT string_agg(kind || ' ' || (lease <> 0), ', ' ORDER BY kind) FROM store.keys
	WHERE namespace = 'shop'}), 'ConfigMap false, Event true, Secret false', 'also in SQL');

$objects = work('store');
succeeds([ qw(snapshot save --format etcd), "$top/back.db" ], 'save');
$etcd->restore("$top/back.db");
start_on($etcd->url);
is(objects(), $objects, 'so has etcd');
like(work('again'), qr/"again":[ ]"yes"/x, 'which takes further writes');

done_testing();


=pod

=head1 NAME

Recorded - real API servers for Python tests, with a home directory for "storectl record"

=head1 SYNOPSIS

  my $kubernetes = Recorded::start_cluster('/registry');
  my %variables = Recorded::variables($kubernetes);

=head1 DESCRIPTION

The API servers keep their data in one store, whose number of members the first call can give.
The tests get its first member in C<$STORE_DSN>, the given cluster in C<$KUBECONFIG>, and no
variable of libpq.

=cut

package Recorded;

use strict;
use warnings;

use EtcdCluster;
use Kubernetes;
use PostgreSQL::Test::Utils;
use Storectl qw(capture);

my ($store, $home);

END
{
	local $? = 0;
	capture('env', "HOME=$home", "XDG_DATA_HOME=$home", qw(storectl record --stop)) if $home;
}

sub start_cluster
{
	my ($prefix, $members) = @_;

	$store //= EtcdCluster->new(nodes => $members // 1, conf => 'fsync = off');
	my $kubernetes = Kubernetes->new($store, prefix => $prefix);
	$kubernetes->start_controllers('--pvclaimbinder-sync-period=1s',
		'--horizontal-pod-autoscaler-sync-period=1s',
		'--controllers=' . join(',', map { "$_-controller" } qw(namespace garbage-collector
			deployment replicaset statefulset job endpointslice serviceaccount resourcequota
			horizontal-pod-autoscaler persistentvolume-binder persistentvolume-protection
			persistentvolumeclaim-protection root-ca-certificate-publisher)));
	return $kubernetes;
}

sub variables
{
	my ($kubernetes) = @_;

	$home //= PostgreSQL::Test::Utils::tempdir();
	return (
		(map { $_ => undef } grep { /^PG[A-Z]/ } keys %ENV),
		HOME => $home,
		XDG_DATA_HOME => $home,
		KUBECONFIG => $kubernetes->kubeconfig,
		CERTIFICATES => $store->file('.'),
		STORE_DSN => ($store->nodes)[0]->connstr('postgres'));
}

1;

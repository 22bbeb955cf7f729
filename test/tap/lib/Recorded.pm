
=pod

=head1 NAME

Recorded - run Python tests on real API servers, with a home directory for "storectl record"

=head1 SYNOPSIS

  my $kubernetes = Recorded::start_cluster('/registry');
  Recorded::run($kubernetes, 'test_helm.py', qw(Helm3 Helm4));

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
use Test::More;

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

sub run
{
	my ($kubernetes, $file, @classes) = @_;
	my $top = $ENV{TESTDIR};

	$home //= PostgreSQL::Test::Utils::tempdir();
	local %ENV = (
		(map { $_ => $ENV{$_} } grep { !/^PG[A-Z]/ } keys %ENV),
		HOME => $home,
		XDG_DATA_HOME => $home,
		PYTHONPATH => "$top/contrib/storectl",
		KUBECONFIG => $kubernetes->kubeconfig,
		CERTIFICATES => $store->file('.'),
		STORE_DSN => ($store->nodes)[0]->connstr('postgres'));

	for my $class ($ENV{CLASSES} ? split(' ', $ENV{CLASSES}) : @classes)
	{
		my ($status, $out, $err) =
		  capture('/usr/bin/python3', '-B', "$top/test/kubernetes/$file", $class);

		append_to_file($PostgreSQL::Test::Utils::test_logfile, $out);
		is($status, 0, join ' ', $class, $err =~ /^(?:FAIL|ERROR): (\w+)/mg) or diag($err);
	}
	return;
}

1;

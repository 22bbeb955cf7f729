# Runs the test of python.txt by whose name it is called.  "make tap" creates a link to this file
# for each of them, in build/tap.
#
# CLASSES: these classes or methods instead of the listed ones.

use strict;
use warnings;

use Carp;
use InitCluster qw(deploy etcd_url);
use Installation;
use MirrorSuite qw(start_store);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Python qw(run_python);
use RealEtcd;
use Recorded;
use Seed qw(seed);
use StoreCluster;
use Storectl qw(succeeds);
use Test::More;

# Each setup starts what a test needs, and returns the variables that name it.  An undefined value
# removes a variable.
my %SETUPS = (
	server => sub {
		my $node = StoreCluster->server('node', conf => 'fsync = off');

		$node->safe_psql('postgres', 'CREATE EXTENSION store; SELECT store.barrier()');
		return (PGHOST => $node->host, PGPORT => $node->port);
	},
	endpoint => sub {
		my ($node, $url) = start_store('store');

		return (PGHOST => $node->host, PGPORT => $node->port, ENDPOINT => $url);
	},
	migration => sub {
		plan skip_all => 'needs etcd' unless RealEtcd::is_installed();
		my ($top, @names) = deploy(qw(-c fsync=off -c shared_buffers=16MB));

		return (
			STORECTL_CERTS => "$top/certs/admin",
			STORE_URLS => join(' ', map { etcd_url($_) } @names),
			SOURCE_PORTS => join(' ', map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2));
	},
	ca => sub {
		my $directory = PostgreSQL::Test::Utils::tempdir;

		succeeds([ 'certs', '-d', $directory, 'a=127.0.0.1' ], 'a CA');
		return (CA_DIRECTORY => $directory);
	},
	namespaces => sub {
		plan skip_all => 'needs postgresql-common' unless -x '/usr/bin/pg_createcluster';
		plan skip_all => 'needs user namespaces'
		  unless run_log([qw(unshare --user --map-root-user --mount --net true)]);
		@Python::WRAPPER =
		  ("$ENV{TESTDIR}/test/upgrade/with_installations", Installation::config('bindir'), '--');
		return map { $_ => undef } qw(PGAPPNAME PGUSER PGHOST PGPORT PGDATA PGDATABASE);
	},
	kubernetes => sub { Recorded::variables(Recorded::start_cluster('/registry')) },
	replicated_kubernetes => sub { Recorded::variables(Recorded::start_cluster('/registry', 3)) },
	other_kubernetes => sub { OTHER_KUBECONFIG => Recorded::start_cluster('/other')->kubeconfig },
	control_kubernetes =>
	  sub { CONTROL_KUBECONFIG => Recorded::start_cluster('/control')->kubeconfig },
	operator_modules => sub { PYTHONPATH => "$ENV{TESTDIR}/test/operator" });

# Return the arguments of run_python() for each process that a line of the table asks for.
sub runs_of
{
	my ($line) = @_;
	my ($file, @classes) = split ' ', $line;

	return [$file] unless @classes;
	return map { [ $file, tr/[]//dr ] } grep { $ENV{STORE_ALL_VARIANTS} || !/^\[/ } @classes;
}

my ($name) = $0 =~ m{(\w+/\w+)\.pl$};
my ($setups, $lines) =
  slurp_file("$ENV{TESTDIR}/test/tap/python.txt") =~ /^$name\b(.*)\n((?:\t.*\n)+)/m
  or croak "python.txt has no test $name";
my @runs = map { runs_of($_) } split /\n/, $lines;
@runs = map { [ $runs[0][0], $_ ] } split ' ', $ENV{CLASSES} if $ENV{CLASSES};

my %variables = map { ($SETUPS{$_} // croak "there is no setup $_")->() } split ' ', $setups;
seed();
{
	local %ENV = (%ENV, map { $_ => $variables{$_} // '' } keys %variables);

	delete @ENV{ grep { !defined $variables{$_} } keys %variables };
	run_python(@$_) for @runs;
}

done_testing();

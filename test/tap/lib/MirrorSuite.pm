
=pod

=head1 NAME

MirrorSuite - run a Python test program of test/mirror against a new one-member store

=head1 SYNOPSIS

  run_suite('faults.py');

  my ($node, $url) = start_store('store', $more_settings);
  run_python('etcd/gateway.py', 'Clients');

=cut

package MirrorSuite;

use strict;
use warnings;

use Exporter 'import';
use IPC::Run;
use PostgreSQL::Test::Cluster;
use StoreCluster;
use Test::More;

our @EXPORT_OK = qw(run_suite run_python start_store);

sub await_health
{
	my ($url) = @_;

	return StoreCluster::poll($url, sub {
		IPC::Run::run([ qw(curl -s -m 5), "$url/health" ], '>', \my $health);
		return $health =~ /"health":"true"/x;
	});
}

# Return a new server, and the URL of its endpoint, which needs no credentials.
sub start_store
{
	my ($name, $conf) = @_;
	my $url = 'http://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
	my $node = StoreCluster->server($name, conf => <<"CONF" . ($conf // ''));
fsync = off
log_statement = none
store.etcd_listen = '$url'
store.etcd_anonymous_role = 'postgres'
CONF

	$node->safe_psql('postgres', 'CREATE EXTENSION store');
	await_health($url);
	return ($node, $url);
}

# Run a program below test/, or some of its tests, as one test.
sub run_python
{
	my ($program, @tests) = @_;

	local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
	my $passed = IPC::Run::run(
		[ '/usr/bin/python3', '-B', "$ENV{TESTDIR}/test/$program", '-f', @tests ],
		'<', \undef, '>&', \my $report);

	ok($passed, join ' ', $program, @tests, $report =~ /^(?:FAIL|ERROR):[ ](\w+)/mgx)
	  ? note($report)
	  : diag($report);
	return;
}

sub run_suite
{
	my ($program, @tests) = @_;
	my ($node, $url) = start_store('store');

	local @ENV{qw(PGHOST PGPORT ENDPOINT)} = ($node->host, $node->port, $url);
	return run_python("mirror/$program", @tests);
}

1;

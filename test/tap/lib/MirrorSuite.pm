
=pod

=head1 NAME

MirrorSuite - run a Python test program of test/mirror against a new one-member store

=head1 SYNOPSIS

  run_suite('faults.py');

=cut

package MirrorSuite;

use strict;
use warnings;

use Exporter 'import';
use IO::Socket::INET;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use StoreCluster;
use Test::More;

our @EXPORT_OK = qw(run_suite);

sub run_suite
{
	my ($program, @tests) = @_;
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	my $node = StoreCluster->server('store', conf => <<"CONF");
fsync = off
log_statement = none
store.etcd_listen = 'http://127.0.0.1:$port'
store.etcd_anonymous_role = 'postgres'
CONF

	$node->safe_psql('postgres', 'CREATE EXTENSION store');
	StoreCluster::poll('the endpoint', sub { IO::Socket::INET->new("127.0.0.1:$port") });
	local @ENV{qw(PGHOST PGPORT ENDPOINT)} = ($node->host, $node->port, "http://127.0.0.1:$port");
	local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
	my $passed = IPC::Run::run(
		[ '/usr/bin/python3', '-B', "$ENV{TESTDIR}/test/mirror/$program", '-f', @tests ],
		'<', \undef, '>&', \my $report);

	ok($passed, join ' ', $program, $report =~ /^(?:FAIL|ERROR): (\w+)/mg)
	  ? note($report)
	  : diag($report);
	return;
}

1;

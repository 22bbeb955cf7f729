
=pod

=head1 NAME

MirrorSuite - run a Python test program of test/mirror against a new one-member store

=head1 SYNOPSIS

  run_suite('faults.py');

  my ($node, $url) = start_store('store', $more_settings);

=cut

package MirrorSuite;

use strict;
use warnings;

use Exporter 'import';
use IPC::Run;
use PostgreSQL::Test::Cluster;
use Python qw(run_python);
use StoreCluster;

our @EXPORT_OK = qw(run_suite start_store);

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

sub run_suite
{
	my ($program, @tests) = @_;
	my ($node, $url) = start_store('store');

	local @ENV{qw(PGHOST PGPORT ENDPOINT)} = ($node->host, $node->port, $url);
	return run_python("mirror/$program", @tests);
}

1;

# Three members that storectl certs and storectl init set up, each in a directory of its name.

package InitCluster;

use strict;
use warnings;

use Exporter qw(import);
use File::Basename;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds);

our @EXPORT_OK = qw(deploy port etcd_url crash start sql await catch_up);

my @names = qw(a b c);
my ($top, %port, %etcd_port);

END
{
	local $? = $?;
	crash(map { basename(dirname($_)) } glob "$top/*/postmaster.pid") if $top;
}

sub port { my ($name) = @_; return $port{$name} }
sub etcd_url { my ($name) = @_; return "https://127.0.0.1:$etcd_port{$name}" }
sub crash { my (@all) = @_; capture(qw(pg_ctl -m immediate stop -D), "$top/$_") for @all; return }
sub start { my ($name) = @_; return capture(qw(pg_ctl start -l), "$top/log", '-D', "$top/$name") }

sub sql
{
	my ($name, $query) = @_;
	my (undef, $out, $err) =
	  capture(qw(psql -XAtq -d postgres -h), $top, '-p', $port{$name}, '-c', $query);

	return "$out$err" =~ s/\n$//rx;
}

sub await
{
	my ($name, $query) = @_;

	return StoreCluster::poll("$name: $query", sub { sql($name, $query) eq 't' });
}

sub catch_up { my (@all) = @_; await($_, 'SELECT store.barrier() > 0') for @all; return }

# Return the directory of the members, their sockets and "certs", and the members' names.
# Any arguments are passed to storectl init.
sub deploy
{
	my (@options) = @_;

	$top = PostgreSQL::Test::Utils::tempdir_short;
	%port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } @names;
	%etcd_port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } @names;
	my @members = map { "$_=127.0.0.1:$port{$_}:$etcd_port{$_}" } @names;

	delete @ENV{qw(PGUSER PGHOST PGPORT)};
	succeeds([ 'certs', '-d', "$top/certs", @members ], 'certs');
	push @options, '-c', "unix_socket_directories=$top";
	succeeds([ 'init', "$top/certs/$_", '-D', "$top/$_", @options ], "init $_") for @names;
	return ($top, @names);
}

1;

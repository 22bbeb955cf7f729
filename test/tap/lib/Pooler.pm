# PgBouncer in front of a server.

package Pooler;

use strict;
use warnings;

use Borrowed;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;

# Return the running program, and the directory and port of its socket.  All clients become $role.
sub start
{
	my ($node, $mode, $role) = @_;
	my $pgbouncer = Borrowed::program('pgbouncer');
	my $folder = PostgreSQL::Test::Utils::tempdir_short;
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	my $server = 'host=' . $node->host . ' port=' . $node->port;

	append_to_file("$folder/ini", <<"END");
[databases]
postgres = $server user=$role pool_size=2
[pgbouncer]
unix_socket_dir = $folder
listen_port = $port
auth_type = any
pool_mode = $mode
server_round_robin = 1
logfile = $PostgreSQL::Test::Utils::log_path/pgbouncer_$port.log
END
	local $ENV{LD_LIBRARY_PATH} = Borrowed::library_path();
	my $run = IPC::Run::start([ $pgbouncer, "$folder/ini" ],
		'<', '/dev/null', '>', '/dev/null', '2>&1');
	StoreCluster::poll("pgbouncer in $mode mode", sub { return -S "$folder/.s.PGSQL.$port" });
	return ($run, $folder, $port);
}

1;

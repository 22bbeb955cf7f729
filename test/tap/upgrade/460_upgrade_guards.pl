# After pg_upgrade, only a complete and current copy takes over the member.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Storectl qw(capture succeeds fails);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $etcd_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
my @init = ('init', "$top/certs/a", '--yes', '-c', "unix_socket_directories=$top", '-D');
my @resume = (@init, "$top/new", '--upgraded-from', "$top/old");
my @connection = ('-h', $top, '-p', $port);
my $bindir = (capture(qw(pg_config --bindir)))[1] =~ s/\n//r;
delete @ENV{qw(PGAPPNAME PGUSER PGHOST PGPORT)};
chdir $top or die "could not enter $top: $!";

END
{
	local $? = $?;
	run_log([ qw(pg_ctl -m immediate stop -D), "$top/$_" ])
	  for grep { -e "$top/$_/postmaster.pid" } qw(old new);
	chdir '/';
}

sub sql { my ($query) = @_; return (capture(qw(psql -XAt postgres), @connection, '-c', $query))[1] }
sub control { my (@words) = @_; return (capture(qw(pg_ctl -l log -D), @words))[0] }

succeeds([ 'certs', "a=127.0.0.1:$port:$etcd_port" ], 'certs');
succeeds([ @init, "$top/old", '-c', 'work_mem=5MB' ], 'init');
sql(q{SELECT store.put('{"apiVersion": "v1", "kind": "Thing", "metadata": {"name": "kept"}}')});

# This is how pg_upgradecluster starts the old server for its dump method.
append_to_file("$top/pg_hba.AbC123.conf", "local all all peer\n");
control(qw(old stop));
control(qw(old start -o), "-c hba_file=$top/pg_hba.AbC123.conf");
like((capture('env', $_, qw(pg_dumpall -s --quote-all-identifiers), @connection))[2],
	qr/holds no store data/, "the dump method, with $_")
  for '--unset=PGAPPNAME', 'PGAPPNAME=other';
control(qw(old stop));

system_or_bail(qw(initdb -N -k -E UTF8 --locale=C new));
my @upgrade = (qw(pg_upgrade -N -d old -D new -O), '-c shared_preload_libraries=store',
	'-b', $bindir, '-p', $port, '-P', $port);
command_ok([ @upgrade, '--check' ], 'pg_upgrade --check');
fails(\@resume, 1, qr/not a complete, current upgrade/, 'an empty server does not take over');

command_ok(\@upgrade, 'pg_upgrade');
fails([ @init, "$top/old" ], 1, qr/old data directory/, 'the old server is refused');
ok(!-e "$top/old/postmaster.pid", 'and is not started');

succeeds(\@resume, "the new server takes over, run $_") for 1, 2;
is(sql('SELECT name, current_setting($$work_mem$$) FROM store.resources'),
	"kept|5MB\n", 'with the data and settings');
control(qw(new stop));
isnt(control(qw(old start)), 0, 'the old server cannot start any more');

done_testing();

# If the old server ran after pg_upgrade, the new one lacks its writes and must not take over.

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
my $bindir = (capture(qw(pg_config --bindir)))[1] =~ s/\n//r;
my @upgrade = (qw(pg_upgrade -N -d old -O), '-c shared_preload_libraries=store',
	'-b', $bindir, '-p', $port, '-P', $port, '-D');
my $OUTDATED = qr/not a complete, current upgrade/;
delete @ENV{qw(PGAPPNAME PGUSER PGHOST PGPORT)};
chdir $top or die "could not enter $top: $!";

END
{
	local $? = $?;
	run_log([ qw(pg_ctl -m immediate stop -D), "$top/$_" ])
	  for grep { -e "$top/$_/postmaster.pid" } qw(old new);
	chdir '/';
}

succeeds([ 'certs', "a=127.0.0.1:$port:$etcd_port" ], 'certs');
succeeds([ @init, "$top/old" ], 'init');
system_or_bail(qw(pg_ctl -D old stop));
system_or_bail(qw(initdb -N -k -E UTF8 --locale=C new));
system_or_bail(qw(cp -a new spare));
command_ok([ @upgrade, 'new' ], 'pg_upgrade');

system_or_bail(qw(touch -r old/postmaster.opts upgraded));
system_or_bail(qw(pg_ctl -D old -l log), $_) for qw(start stop);
fails(\@resume, 1, $OUTDATED, 'the old server ran again');

system_or_bail(qw(touch -r upgraded old/postmaster.opts));
fails(\@resume, 1, $OUTDATED, 'also if the clock was set back');

command_ok([ @upgrade, 'spare', '--check' ], 'pg_upgrade starts the old server once more');
fails(\@resume, 1, $OUTDATED, 'which does not hide that it ran');

fails([ @init, "$top/new" ], 1, qr/might be outdated/, 'nor does omitting --upgraded-from');
ok(-e 'old/global/pg_control', 'the old server stays usable');

done_testing();

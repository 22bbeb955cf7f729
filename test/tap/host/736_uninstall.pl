# storectl init on stopped servers with and without other work, and uninstall on their cluster.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Storectl qw(capture succeeds fails);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir_short;
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(a b c);
my @members =
  map { "$_=127.0.0.1:$port{$_}:" . PostgreSQL::Test::Cluster::get_free_port() } keys %port;
delete @ENV{qw(PGUSER PGHOST PGPORT)};
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

END
{
	local $? = $?;
	capture(qw(pg_ctl -m immediate stop -D), s{/postmaster.pid}{}rx)
	  for glob "$top/*/postmaster.pid";
}

sub sql
{
	my ($name, $query, $database) = @_;
	my (undef, $out, $err) = capture(qw(psql -XAtq -h), $top, '-p', $port{$name},
		'-d', $database // 'postgres', '-c', $query);

	return "$out$err" =~ s/\n$//rx;
}

sub tuning
{
	my ($name) = @_;
	my @settings = qw(min_wal_size max_wal_size checkpoint_timeout checkpoint_completion_target
	  store.checkpoint_distance wal_compression backend_flush_after);

	return sql($name, join ';', map { "SHOW $_" } @settings) =~ tr/\n/ /r;
}

sub init { my ($name) = @_; return ('init', "$top/certs/$name", '-D', "$top/$name", '--yes') }
sub uninstall { my ($name) = @_; return [ 'uninstall', '-D', "$top/$name", '--yes' ] }
sub has_database { my ($name) = @_; return sql($name, 'SELECT 1', 'k') eq '1' }

succeeds([ qw(certs --database k -d), "$top/certs", sort @members ], 'certs');
for my $name (qw(a b c))
{
	system_or_bail(qw(initdb -N -k -E UTF8 --locale=C -A trust), "$top/$name");
	append_to_file("$top/$name/postgresql.conf",
		"port = $port{$name}\nunix_socket_directories = '$top'\n");
}
append_to_file("$top/b/postgresql.conf",
	"max_wal_size = 9GB\nwal_compression = pglz\n"
	  . "checkpoint_timeout = 1h\nbackend_flush_after = 2MB");
capture(qw(pg_ctl start -l), "$top/log", '-D', "$top/c");
sql('c', $_) for 'CREATE DATABASE k', q{SELECT pg_create_physical_replication_slot('replica')};
capture(qw(pg_ctl stop -D), "$top/c");
fails([ init('c') ], 1, qr/slot\ "replica"/x, 'a stopped server is checked too');
like(succeeds([ 'init', "$top/certs/a", '-D', "$top/new", '--dry-run' ], 'a dry run'),
	qr/create\ and\ start\ a\ server/x, 'announces a new server');
ok(!-e "$top/new", 'and creates none');

succeeds([ init($_), qw(-c max_worker_processes=20) ], "init $_") for qw(a b c);
my $lz4 = (capture(qw(pg_config --configure)))[1] =~ /--with-lz4/x ? 'lz4' : 'off';
is(tuning('a'), "2GB 4GB 15min 0.05 512MB $lz4 1MB", 'a server without other work is tuned');
is(tuning('b'), '2GB 9GB 1h 0.9 0 pglz 2MB', "except where the operator has chosen a value");
is(tuning('c'), '80MB 1GB 5min 0.9 0 off 0', 'any other is not');
fails(uninstall('a'), 1, qr/still\ a\ member.*member\ remove\ a/sx, 'a member is not uninstalled');
is(sql('a', 'SELECT count(*) FROM store.members', 'k'), 3, 'and keeps serving');

sql('b', 'CREATE TABLE mine ()', 'k');
for my $name (qw(c b))
{
	succeeds([ qw(member remove --yes), $name ], "$name is removed");
	succeeds(uninstall($name), 'and then uninstalled');
}
succeeds(uninstall('a'), 'the last member needs no removal');
ok(!has_database('a'), 'the database that init created is dropped');
ok(has_database('b'), 'unless it has other objects');
ok(has_database('c'), 'one that existed before is kept');

# Objects that depend on nothing also count.
local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
my (undef, $has_objects) = capture(qw(/usr/bin/python3 -Bc),
	'from storectl.host.removal import HAS_OBJECTS; print(HAS_OBJECTS)');
sql('a', 'CREATE DATABASE k TEMPLATE template0');
is(sql('a', $has_objects, 'k'), 'f', 'a new database has no objects');
like(sql('a', "BEGIN; $_; $has_objects; ROLLBACK", 'k'), qr/^t$/mx, "but has one after $_")
  for 'CREATE SCHEMA mine', 'SELECT lo_create(0)', 'CREATE PUBLICATION mine';

done_testing();

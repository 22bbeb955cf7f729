# storectl init and uninstall find out beforehand what would stop them or the server's other work.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Storectl qw(capture succeeds fails);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $etcd_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
my $data = "$top/data";
my @init = ('init', "$top/certs/a", '-D', $data, '--yes');
my @uninstall = ('uninstall', '-D', $data, '--yes');
delete @ENV{qw(PGUSER PGHOST PGPORT)};

END
{
	local $? = $?;
	capture(qw(pg_ctl -m immediate stop -D), $data);
}

sub sql
{
	my ($query, $database) = @_;
	my (undef, $out, $err) = capture(qw(psql -XAtq -h), $top, '-p', $port,
		'-d', $database // 'postgres', '-c', 'SET synchronous_commit = local', '-c', $query);

	return "$out$err" =~ s/\n$//rx;
}

sub control { my (@words) = @_; return capture(qw(pg_ctl -l), "$top/log", '-D', $data, @words) }
sub files { return [ map { slurp_file($_) } glob "$data/*.conf" ] }

# A command fails and changes no file, while $file ends with a line.
sub refuses
{
	my ($command, $pattern, $file, $line) = @_;
	my $path = "$data/" . ($file // 'postgresql.conf');
	my $size = -s $path;

	append_to_file($path, "$line\n") if $line;
	my $before = files();
	fails($command, 1, $pattern, "$command->[0] refuses: $pattern");
	is_deeply(files(), $before, 'before any change');
	truncate $path, $size or die "truncate: $!\n";
	return;
}

# The server has a certificate of its own, and an argument that overrides its files.
succeeds([ qw(certs -d), "$top/$_", "a=127.0.0.1:$port:$etcd_port" ], $_) for qw(certs old);
system_or_bail(qw(initdb -N -k -E UTF8 --locale=C -A trust), $data);
append_to_file("$data/postgresql.conf", <<"END");
port = $port
unix_socket_directories = '$top'
wal_level = logical
ssl = on
ssl_cert_file = '$top/old/a/server.crt'
ssl_key_file = '$top/old/a/server.key'
synchronous_standby_names = 'absent'
store.region = 'north'
END
my @start = ('start', '-o', '-c max_connections=60');
control(@start);

my $untouched = files();
my $preview = join '',
  capture('storectl', @init, qw(--dry-run -c store.peer_options=password=hush));
is_deeply(files(), $untouched, 'a dry run changes no file');
like($preview, qr/\A0(?!.*hush).*set\ store.peer_options/sx, 'and shows no password');

sql('CREATE ROLE store_admin LOGIN');
refuses([@init], qr/role\ name\ store_admin/x);
sql('ALTER ROLE store_admin RENAME TO mine; CREATE SCHEMA store; CREATE TABLE store.events ()');
refuses([@init], qr/already\ has\ a\ schema\ "store".*--database/sx);
sql('ALTER SCHEMA store RENAME TO shop');

refuses([@init], qr/line\ \d+\ of\ pg_hba/x, 'pg_hba.conf', 'host all all 10.0.0.0/33 md5');
refuses([@init], qr/"absent",\ which\ is\ not/x, undef, 'shared_preload_libraries = absent');
refuses([@init], qr/ssl_crl_file\ has\ no\ list/x, undef, "ssl_crl_file = '$top/old/a/ca.crt'");
refuses([ @init, qw(-c max_connections=12) ], qr/max_connections\ is\ too\ low/x);

sql('CREATE ROLE replica REPLICATION');
control('stop');
refuses([@init], qr/standby\ may\ connect\ as\ role\ "replica"/x);
control(@start);

sql(q{SELECT pg_create_logical_replication_slot('feed', 'pgoutput')});
refuses([@init], qr/"feed"\ may\ verify.*--replace-certificate/sx);
succeeds([ @init, '--replace-certificate' ], 'init works without the synchronous standby');
my $started = sql('SELECT pg_postmaster_start_time()');
succeeds([@init], 'init is repeated');
is(sql('SELECT pg_postmaster_start_time()'), $started, 'without a restart');
fails([ @init, qw(-c store.quorum=1) ], 1, qr/invalid\ value\ for\ store.quorum/x, 'a typo');

succeeds([ qw(certs --database other -d), "$top/certs" ], 'another database is chosen');
sql('DROP EXTENSION store; DROP SCHEMA store');
system_or_bail(qw(sed -i /store.quorum/d), "$data/store.conf");
succeeds([@init], 'init admits the members to that');

rename "$top/old", "$top/gone" or die "rename: $!\n";
refuses([@uninstall], qr/ssl_cert_file\ would\ be/x);
rename "$top/gone", "$top/old" or die "rename: $!\n";

sql('ALTER SYSTEM SET shared_preload_libraries = store, auto_explain');
sql(q{ALTER ROLE store_admin PASSWORD 'mine now'});
sql('CREATE TABLE store.notes AS SELECT 1', 'other');
append_to_file("$data/postgresql.conf", "ssl_ca_file = '$data/store-certs/ca.crt'\n");
succeeds([@uninstall], 'uninstall');
is(sql('TABLE store.notes', 'other'), 1, "keeps a user's table in the store's schema");
ok(-e "$data/store-certs/ca.crt", 'and certificates that a setting still uses');
is(sql('SHOW shared_preload_libraries'), 'auto_explain', 'also undoes ALTER SYSTEM');
is(sql(q{SELECT rolname FROM pg_roles WHERE rolname ~ '^store'}),
	'store_admin', 'and keeps a role that the administrator uses');

done_testing();

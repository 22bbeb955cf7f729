# storectl init makes a server that admits only its clients, and a repetition does it no harm.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(refuses answer files mode overwrite);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my $data = "$top/data";
my ($port, $etcd_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
my $address = "127.0.0.1:$port:$etcd_port";
my @init = ('init', '-D', $data, '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my @status = ('status', '--certs', "$top/certs/admin", '--dsn');
my $state = sub { files(glob("$data/*.conf"), "$data/store-certs", "$data/postmaster.pid") };
delete @ENV{qw(PGUSER PGHOST PGPORT)};

END
{
	local $? = $?;
	run_log([ qw(pg_ctl -m immediate stop -D), $data ]) if -e "$data/postmaster.pid";
}

sub sql
{
	my ($query) = @_;
	my (undef, $out, $err) =
	  capture('psql', '-XAtq', "host=$sockets port=$port dbname=postgres", '-c', $query);

	return "$out$err" =~ s/\n$//r;
}

umask 0;
succeeds([ 'certs', '-d', "$top/certs", "a=$address" ], 'certs');
succeeds([ @init, "$top/certs/a", '-c', "unix_socket_directories=$sockets" ], 'init');
is(mode("$data/store-certs"), 700, 'the installed bundle is private');
is(mode("$data/store-certs/$_"), 600, "$_ is private") for qw(client.key server.key);
is(sql('SHOW listen_addresses; SHOW store.etcd_listen'),
	"localhost\n127.0.0.1:$etcd_port", 'it listens on the address of the member only');

fails([ @status, "host=a.invalid hostaddr=127.0.0.1 port=$port" ],
	3, qr/does not match host name/, 'storectl verifies the name of a server');
fails([ @status, 'sslmode=disable' ], 3, qr/rejects/, 'later rules do not apply to the superuser');
fails([ @status, "sslcert=$top/certs/a/client.crt sslkey=$top/certs/a/client.key" ],
	3, qr/certificate authentication failed/, 'a member cannot log in as the superuser');
is(sql(q{SELECT count(*) FROM pg_hba_file_rules WHERE auth_method = 'trust'}),
	0, 'a new server trusts no connection');

succeeds([ 'certs', '-d', "$top/other", "a=$address", 'b=127.0.0.1:1:2' ], 'another CA');
refuses($state, [ @init, "$top/other/a" ], 5, qr/The CA differs/, 'a bundle of another CA');
refuses($state, [ @init, "$top/other/b" ],
	1, qr/belongs to member "a".*hint: .*certs b=HOST:PORT.*-D/s, 'another member');

my $rules = slurp_file("$data/pg_hba.conf") =~ s{all cert$}{127.0.0.1/32 cert}mgr;
overwrite("$data/pg_hba.conf", $rules);
append_to_file("$data/store.conf", "work_mem = '5MB'\nfsync = off\n");
my $started = sql('SELECT pg_postmaster_start_time()');
refuses($state, [ @init, "$top/certs/a", qw(-c max_connections=50) ],
	5, qr/restarted/, 'a restart');
succeeds([ @init, "$top/certs/a" ], 'init without a restart');
is(sql('SELECT pg_postmaster_start_time()'), $started, 'an unconfirmed restart does not happen');
is(slurp_file("$data/pg_hba.conf"), $rules, 'narrowed rules are kept');
is((capture(qw(postgres -C work_mem -D), $data))[1], "5120\n", 'added settings are kept');
is((capture(qw(postgres -C fsync -D), $data))[1], "on\n", 'fsync is enforced');

system_or_bail(qw(pg_ctl stop -D), $data);
system_or_bail('sh', '-c', "cd $top && pg_ctl start -D data -l log -o '-c cluster_name=kept'");
succeeds([ @init, "$top/certs/a", qw(-c max_connections=50 --yes) ], 'after a relative start');
is(sql('SHOW max_connections; SHOW cluster_name'), "50\nkept", 'the restart keeps other arguments');

# Another cluster's newer directory, with another address, is installed by mistake.
my $issued = (stat "$top/certs/a/server.crt")[9];
my $moved = "127.0.0.1:$port:" . PostgreSQL::Test::Cluster::get_free_port();
StoreCluster::poll('a later second', sub { time > $issued + 1 });
succeeds([ 'certs', '-d', "$top/newer", "a=$moved" ], 'a newer CA');
fails([ @init, "$top/newer/a", '--yes' ], 0, qr/warning: The CA differs/, '--yes warns of the CA');
refuses($state, [ @init, "$top/certs/a" ], 5, qr/The CA differs/, 'an older bundle of another CA');
system_or_bail('cp', '-Rp', "$top/certs/a", "$top/rotating");
append_to_file("$top/rotating/ca.crt", slurp_file("$top/newer/ca.crt"));
refuses($state, [ @init, "$top/rotating", '--yes' ],
	1, qr/former address/, 'an older bundle from a rotation to the installed CA');
succeeds([ @init, "$top/certs/a", '--yes' ], 'the right directory undoes the mistake');
is(sql('SHOW store.etcd_listen'), "127.0.0.1:$etcd_port", 'and restores the address');

# An existing server joins.  The first prompt is about adopting it.
sql(q{CREATE ROLE app LOGIN PASSWORD 'secret'; SELECT store.grant_read('app')});
local $ENV{PGUSER} = 'postgres';
my $node = StoreCluster->server('b', preload => 0,
	conf => q{shared_preload_libraries = 'auto_explain'});
my $b_address = '127.0.0.1:' . $node->port . ':' . PostgreSQL::Test::Cluster::get_free_port();
$node->safe_psql('postgres', 'CREATE ROLE app');
succeeds([ 'certs', '-d', "$top/certs", "b=$b_address" ], 'a second member');
like(answer([ @init, "$top/certs/b", '-D', $node->data_dir, '--timeout=0' ], "y\nn"),
	qr/existing roles .*: app.*not confirmed/s, 'a role of the same name');
is($node->safe_psql('postgres', q{SELECT rolcanlogin FROM pg_roles WHERE rolname = 'app'}),
	'f', 'the role is not taken over');
is($node->safe_psql('postgres', 'SHOW shared_preload_libraries'),
	'auto_explain,store', 'an adopted server keeps its libraries');

done_testing();

# storectl init enables data checksums on an empty server, and rewrites no other.

use strict;
use warnings;

use Fcntl qw(:flock);
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlAdvice qw(await_code await_health killed_after);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir;
my $node = StoreCluster->server('old', preload => 0, allows_streaming => 1);
my $data = $node->data_dir;
my $address = '127.0.0.1:' . $node->port . ':' . PostgreSQL::Test::Cluster::get_free_port();
my @init = ('init', "$top/certs/a", '--yes', '-D', $data);

END { local $? = $?; capture(qw(pg_ctl stop -m immediate -D), $data) if $data }

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub control { my (@words) = @_; return capture('pg_ctl', -D => $data, -l => "$top/log", @words) }

sub disable
{
	control('stop');
	system_or_bail(qw(pg_checksums --disable --no-sync -D), $data);
	return control('start');
}

# Interrupt init before it creates the extension, so that the server stays empty.
sub leaves
{
	my ($expected, $name) = @_;

	killed_after('error IS NOT NULL', @init);
	return is(sql('SHOW data_checksums'), $expected, "$name: checksums are $expected");
}

succeeds([ 'certs', '-d', "$top/certs", "a=$address" ], 'certs');
$node->stop;
disable();
leaves('off', 'a role');
sql('DROP ROLE peer');

my $session = $node->background_psql('postgres');
$session->query_safe(q{SET application_name = 'other'});
leaves('off', 'another session');
$session->quit;

sql(q{SELECT pg_create_physical_replication_slot('standby')});
leaves('off', 'a replication slot');
sql(q{SELECT pg_drop_replication_slot('standby')});

sql(q{SELECT lo_from_bytea(7, 'mine')});
leaves('off', 'a large object');
sql('SELECT lo_unlink(7); VACUUM pg_largeobject');

append_to_file("$data/recovery.signal", '');
leaves('off', 'a recovery');
unlink "$data/recovery.signal" or die "unlink: $!";

sql(q{ALTER SYSTEM SET archive_mode = on});
leaves('off', 'a WAL archive');
sql(q{ALTER SYSTEM RESET archive_mode});

mkdir "$top/wal" or die "mkdir: $!";
my $standby = IPC::Run::start([ 'pg_receivewal', '-nD', "$top/wal", '-d', $node->connstr ]);
$node->poll_query_until('postgres', 'SELECT EXISTS (TABLE pg_stat_replication)');
leaves('off', 'a standby');
$standby->kill_kill;

control(qw(stop -m immediate));
leaves('on', 'a crashed, empty server');

# The pg_checksums of a killed run would hold this lock.
disable();
my $endpoint = $node->background_psql('postgres');
$endpoint->query_safe(q{SET application_name = 'store-etcd'});    # the real one comes and goes
open(my $lock, '<', $data) or die "$data: $!";
flock($lock, LOCK_EX) or die "flock: $!";
my $err = '';
my $run = IPC::Run::start([ 'storectl', @init ], '>', \$err, '2>&1',
	IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
$run->pump until $err =~ /waiting for another process|enabling/;
unlike($err, qr/enabling/, 'a second pg_checksums does not start');
close $lock or die "close: $!";
ok($run->finish, 'init continues') or diag($err);
is(sql('SHOW data_checksums'), 'on', 'a running, empty server gets checksums') or diag($err);
$endpoint->{run}->kill_kill;

# A member with data, as release 0.3 has left it
local $ENV{STORECTL_CERTS} = "$top/certs/admin";
disable();
control('stop');
fails(\@init, 0, qr/because the server has data.*pg_checksums --enable/s, 'init explains');
is(sql('SHOW data_checksums'), 'off', 'and rewrites nothing');
await_health();
my (undef, $codes) = await_code('checksums_off');
is("@$codes", 'checksums_off', 'status succeeds, and names the problem');
succeeds([ qw(snapshot save), "$top/backup" ], 'a backup is saved');

control('stop');
system_or_bail(qw(pg_checksums --enable --no-sync -D), $data);
control('start');
StoreCluster::becomes_healthy($node, 'the advice works');
ok(StoreCluster::poll('a check', sub { await_health()->[0]{last_check} }), 'status shows it');

done_testing();

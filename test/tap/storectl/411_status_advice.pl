# The advice of storectl status leads to a healthy cluster with its data: after an interrupted
# restore or recovery, with a member that is starting, and after all addresses have changed.
# The servers' messages are in German.

use strict;
use warnings;

use InitCluster qw(deploy port crash start sql await catch_up);
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use StorectlAdvice qw(await_code await_health killed_after);
use StorectlGuards qw(refuses);
use Test::More;

my @confirmed = ('--yes', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my $files = PostgreSQL::Test::Utils::tempdir;
my $source = StoreCluster->server('source', steady => 1, conf => 'fsync = off');

sub put { my ($name) = @_; return 'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')' }

sub identities { return sql('a', 'SELECT cluster_id, m.name FROM store.status, store.members m') }

sub is_healthy_with
{
	my ($names, $test) = @_;
	my $members = await_health();
	my $objects = decode_json((storectl(qw(get configmaps -A -o json)))[1])->{items};

	return is(join(' ', (map { $_->{name} } @$members), map { $_->{metadata}{name} } @$objects),
		"a b c $names", $test);
}

$source->safe_psql('postgres', $_) for 'CREATE EXTENSION store', put('saved');
succeeds([ qw(snapshot save), "$files/my backup", '--dsn', $source->connstr('postgres') ], 'save');
$source->stop;

system_or_bail(qw(localedef -i de_DE -f UTF-8), "$files/de_DE.UTF-8");
local $ENV{LOCPATH} = $files;
my ($top, @names) = deploy();
local $ENV{STORECTL_CERTS} = "$top/certs/admin";
for my $name (@names)
{
	sql($name, $_) for q{ALTER SYSTEM SET lc_messages = 'de_DE.UTF-8'}, 'SELECT pg_reload_conf()';
	await($name, q{SELECT current_setting('lc_messages') ^@ 'de'});
}
my $word = (capture(qw(pg_config --configure)))[1] =~ /--enable-nls/ ? 'FEHLER' : 'ERROR';
like(sql('b', 'SELECT 1 / 0'), qr/$word/, 'the servers answer in German, if they can');
catch_up(@names);

killed_after(q{remove_member\('c'}, qw(snapshot restore --yes), "$files/my backup",
	'--dsn', 'host=127.0.0.1 port=' . port('a'));
my ($repair, $codes) = await_code('restore_unfinished');
is("@$codes", 'restore_unfinished', 'status advises nothing but finishing a restore');
refuses(\&identities, [ @$_, '--yes' ], 1, qr/restore .* has not finished/, "@$_ during a restore")
  for [qw(member replace b)], ['recover'];
refuses(\&identities, [ 'mirror', "unix://$files/etcd" ], 1, qr/restore .* has not finished/,
	'a mirror during a restore');
fails([ qw(snapshot save), "$files/empty" ], 0, qr/warning: a restore/, 'a backup warns of it');
succeeds([ @$repair, @confirmed ], 'the advice for a restore');
is_healthy_with('saved', 'the snapshot is restored');

# Only b has a write.  As a standby without hot_standby, it replays WAL until it is restarted.
crash('a');
catch_up(qw(b c));
sql('b', put('written'));
sql('b', 'ALTER SYSTEM SET hot_standby = off');
crash(qw(b c));
append_to_file("$top/b/standby.signal", '');
start($_) for qw(a b);
await('a', q{SELECT state = 'active' FROM store.member_state()});
(undef, $codes) = await_code('member_starting');
is("@$codes", 'member_starting member_unreachable', 'status advises no recovery yet');
refuses(\&identities, [qw(recover --yes --timeout 1)], 3, qr/timed out: "b"/, 'a starting member');

# All members return on other ports.
crash(qw(a b));
unlink "$top/b/standby.signal";
my @members = map {
	join ':', "$_=127.0.0.1", map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2
} @names;
succeeds([ 'certs', '-d', "$top/certs", @members ], 'certificates for new addresses');
succeeds([ 'init', "$top/certs/$_", '-D', "$top/$_", @confirmed ], "$_ waits") for qw(a b);
fails([ 'init', "$top/certs/c", '-D', "$top/c", @confirmed ],
	4, qr/storectl recover/, 'init names the repair');
($repair) = await_code('addresses_changed');
killed_after('force_new_cluster', @$repair, @confirmed);
($repair) = await_code('recovery_unfinished');
succeeds([ @$repair, @confirmed ], 'the advice for a recovery');
is_healthy_with('saved written', 'the cluster has all writes at its new addresses');

done_testing();

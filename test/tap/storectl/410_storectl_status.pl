# storectl status checks every declared member, and its hints repair what it finds.
# storectl switchover and verify check their outcome.

use strict;
use warnings;

use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use Test::More;
use Text::ParseWords qw(shellwords);

my $top = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(a b c);
my @status = ('status', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
delete @ENV{qw(PGUSER PGHOST PGPORT)};
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub stop
{
	my ($name) = @_;

	return run_log([ qw(pg_ctl -m immediate stop -D), "$top/$name" ]);
}

END
{
	local $? = $?;
	stop($_) for grep { -e "$top/$_/postmaster.pid" } keys %port;
}

sub sql
{
	my ($name, @queries) = @_;
	my (undef, $out, $err) = capture('psql', '-XAtq',
		"host=$sockets port=$port{$name} dbname=postgres", map { ('-c', $_) } @queries);

	return "$out$err" =~ s/\n$//r;
}

sub is_healthy
{
	my ($name) = @_;

	return ok(StoreCluster::poll($name, sub { (storectl(@status))[0] == 0 }), $name);
}

# Wait for a kind of finding about a member.
sub finding_of
{
	my ($name, $kind) = @_;

	return StoreCluster::poll(
		"$kind on $name",
		sub {
			my ($code, $out) = storectl(@status, '--json');
			my @found = map { @{ $_->{findings} } } @{ decode_json($out) };
			return $code == 4 && (grep { $_->{member} eq $name && $_->{kind} eq $kind } @found)[0];
		});
}

# Return the arguments of a finding's repair.
sub repair_of
{
	my @finding = @_;
	my (undef, @words) = shellwords(finding_of(@finding)->{command});

	return @words;
}

sub health_warns
{
	my ($name, $pattern, $test) = @_;
	my $warns = sub { sql($name, 'SELECT * FROM store.health()') =~ /^WARNING.*$pattern/ };

	return ok(StoreCluster::poll($test, $warns), $test);
}

succeeds(
	[
		'certs', '-d', "$top/certs",
		map { "$_=127.0.0.1:$port{$_}:" . PostgreSQL::Test::Cluster::get_free_port() } qw(a b c)
	],
	'certs');
succeeds([ 'init', "$top/certs/$_", '-D', "$top/$_", '-c', "unix_socket_directories=$sockets" ],
	"init $_") for qw(c b a);
is_healthy('a new cluster is healthy');
my $version = sql('a', 'SHOW server_version') =~ s/ .*//r;
like((storectl(@status, '--certs', "$top/certs/a"))[1],
	qr/^c .* \Q$version\E /m, 'the monitor grant suffices, and shows the PostgreSQL version');

succeeds([qw(switchover b)], 'switchover');
is(sql('b', 'SELECT state FROM store.status'), 'leader', 'the member leads');
fails([qw(switchover x)], 1, qr/not a member/, 'switchover to an unknown member');
like(succeeds(['verify'], 'verify'), qr/(?:^[abc] +agrees .*\n){3}/m, 'all members agree');

sql('c', "ALTER SYSTEM SET store.initial_cluster = 'c=127.0.0.1:$port{c}'",
	'SELECT pg_reload_conf()');
health_warns('c', qr/store.initial_cluster lacks member "a"/, 'health warns of a stale list');
succeeds([ repair_of('c', 'member list') ], 'the hint repairs a stale list');

succeeds([qw(grant app read-keys --create --local)], 'a grant');
sql($_, q{SELECT store.revoke_keys('app', 'read')}) for qw(a b);
sql($_, 'SELECT pg_reload_conf()') for qw(a b c);
my $drift = finding_of('a', 'grants');
is($drift->{command}, undef, 'no repair gives back a revoked grant');
my ($sync) = $drift->{advice} =~ /If "c" missed a revocation, run "storectl (.*?)"/;
succeeds([ shellwords($sync), '--yes' ], 'the advice for a missed revocation');
is(sql('c', q{SELECT count(*) FROM pg_policy WHERE 'app'::regrole = ANY (polroles)}), 0, 'revokes');

sql('b', q{SELECT store.remove_member('c')});
health_warns('a', qr/"c" .* is not a member/, 'health warns of a missing voter');
my $has_codes = sub { (storectl(@status))[1] =~ /^c .*\bremoved, .*member_not_voting\]$/m };
ok(StoreCluster::poll('the codes', $has_codes), 'status shows the codes of a member and its own');
fails([ @status, '--certs', "$top/certs/a" ], 4, qr/Connect as a superuser/,
	'a monitoring role is told that it cannot run the repair');
succeeds([ repair_of('c', 'missing voter'), '--yes' ], 'the hint brings back a missing voter');
is_healthy('the repaired cluster is healthy');

stop('a');
like(fails(['verify'], 4, qr/not all members/, 'verify fails with a member down'),
	qr/^a +not checked/m, 'and names it');
is(join(' ', repair_of('a', 'missing voter')), "init $top/certs/a", 'the hint starts the member');

# The last member has not noticed yet that it is alone.
StoreCluster::poll('a leader', sub { sql('b', 'SELECT store.barrier() > 0') eq 't' });
sql($_, "ALTER SYSTEM SET store.election_timeout = '10min'", 'SELECT pg_reload_conf()') for qw(b c);
StoreCluster::poll('a read', sub { sql('c', 'SELECT store.barrier() > 0') eq 't' });
stop('b');
fails([@status], 3, qr/does not respond/, 'status tells at once that no member serves');
stop('c');
fails([qw(get configmaps)], 3, qr/copy the current certificate/, 'the directory may be outdated');

done_testing();

# Three members change their CA under SQL and etcd writes, each over a new connection.

use strict;
use warnings;

use Authorities qw(make_ca invalid_certificates);
use Borrowed qw(program);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(refuses files overwrite);
use Test::More;

my $etcdctl = program('etcdctl');
my $top = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my @names = qw(a b c);
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } @names;
my %etcd_port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } @names;
my @rotate = ('certs', '-d', "$top/certs", '--rotate-ca');
my $state = sub { files("$top/certs") };
my $writer;
delete @ENV{qw(PGUSER PGHOST PGPORT)};

END
{
	local $? = $?;
	$writer->kill_kill if $writer;
	run_log([ qw(pg_ctl -m immediate stop -D), "$top/$_" ])
	  for grep { -e "$top/$_/postmaster.pid" } @names;
}

sub init
{
	my ($name, $bundles) = @_;

	return [ 'init', "$top/$bundles/$name", '-D', "$top/$name", '--timeout=120',
		map { ('-c', $_) } "unix_socket_directories=$sockets", 'store.request_timeout=60s',
		'store.election_timeout=5s' ];
}

sub psql
{
	my ($name, $bundles) = @_;
	my $admin = "$top/$bundles/admin";

	return ('psql', '-XAtq', "host=127.0.0.1 port=$port{$name} dbname=postgres user=store_admin"
		  . " sslmode=verify-full sslrootcert=$admin/ca.crt sslcert=$admin/client.crt"
		  . " sslkey=$admin/client.key");
}

sub etcd_put
{
	my ($name, $bundles) = @_;
	my $admin = "$top/$bundles/admin";

	return ($etcdctl, "--endpoints=https://127.0.0.1:$etcd_port{$name}", "--cacert=$admin/ca.crt",
		"--cert=$admin/client.crt", "--key=$admin/client.key",
		qw(--dial-timeout=60s --command-timeout=60s put k v));
}

my $PUT = q{SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap", "metadata":
	{"name": "a", "namespace": "x"}}' || jsonb_build_object('data',
	jsonb_build_object('at', now()::text))) IS NULL};

# Install a step member by member, while a client writes through another one in a loop.
sub install
{
	my ($step, $next, $obstacle) = @_;

	system_or_bail('cp', '-a', "$top/certs", "$top/$step");
	for my $i (0 .. $#names)
	{
		my ($name, $other) = @names[ $i, $i - 1 ];

		refuses($state, [ @rotate, $next ], 1, qr/not installed:\s+c: $obstacle/, "$next waits")
		  if $name eq 'c';
		under_writes($other, $step, sub { succeeds(init($name, 'certs'), "$step on $name") });
		is((capture(psql($name, $step), '-c', $PUT))[0], 0, "$step: $name accepts SQL");
		is((capture(etcd_put($name, $step)))[1], "OK\n", "$step: $name accepts etcd");
	}
	return;
}

# The client alternates between SQL and etcd, and fails at its first error.
sub under_writes
{
	my ($name, $bundles, $action) = @_;
	my $quote = sub { join ' ', map { q{'} . s/'/'\\''/gr . q{'} } @_ };
	my $round = $quote->(psql($name, $bundles), '-c', $PUT) . ' && '
	  . $quote->(etcd_put($name, $bundles));
	my $output = '';

	unlink "$top/stop";
	$writer = IPC::Run::start([ 'timeout', 900, 'sh', '-c',
		"while $round; do test -e $top/stop && exit 0; done; exit 1" ], '&>', \$output);
	$action->();
	overwrite("$top/stop", '');
	ok($writer->finish, "no write through $name failed") or diag($output);
	undef $writer;
	return;
}

# Both CAs have one name, as those of kubeadm do.
make_ca("$top/certs", name => 'etcd-ca');
my $new = make_ca("$top/new", name => 'etcd-ca', key => 'rsa:2048');
my @new = ("--ca-cert=$new/ca.crt", "--ca-key=$new/ca.key");
my $old_key = slurp_file("$top/certs/ca.key");
succeeds([ 'certs', '-d', "$top/certs", map { "$_=127.0.0.1:$port{$_}:$etcd_port{$_}" } @names ],
	'certs');

succeeds([ @rotate, 'trust' ], 'trust a generated CA');
refuses($state, [ @rotate, 'trust', @new ], 1, qr/another CA is in progress/, 'a second rotation');
refuses($state, [ @rotate, 'drop' ], 1, qr/next step is "reissue"/, 'skipping a step');
refuses($state, [ @rotate, 'reissue' ], 3, qr/could not check a, b, c/, 'unreachable members');
succeeds([ @rotate, 'cancel' ], 'cancel');
succeeds(init($_, 'certs'), "init $_") for @names;
system_or_bail('cp', '-a', "$top/certs", "$top/before");

like(succeeds([ @rotate, 'trust', @new ], "trust, $_"), qr/--rotate-ca reissue/, 'what follows')
  for 'once', 'repeated';
install('trust', 'reissue', 'does not trust the new CA');

succeeds([ @rotate, 'reissue' ], 'reissue');
overwrite("$top/certs/$_", slurp_file("$top/trust/$_")) for qw(ca.key b/server.crt);
succeeds([ @rotate, 'reissue' ], 'reissue, after an interruption');
is(invalid_certificates("$top/certs", "$new/ca.crt"), '', 'all certificates are of the new CA');
refuses($state, [ @rotate, 'cancel' ], 1, qr/have been issued/, 'canceling too late');
install('reissue', 'drop', 'still has a certificate of the old CA');

succeeds([ @rotate, 'drop' ], 'drop');

# An init that is killed before it has recorded the old CA must not have dropped it.
overwrite("$sockets/sitecustomize.py", <<'PYTHON');
import os, signal, sys
def kill(event, arguments):
    if event == "os.rename" and str(arguments[1]).endswith("/dropped-ca.crt"):
        os.kill(os.getpid(), signal.SIGKILL)
sys.addaudithook(kill)
PYTHON
is((capture('env', "PYTHONPATH=$sockets", 'storectl', @{ init('a', 'certs') }))[0],
	'signal 9', 'init is killed as it records the dropped CA');
is(slurp_file("$top/a/store-certs/ca.crt"), slurp_file("$top/reissue/a/ca.crt"), 'ca.crt is kept');
install('drop', 'finish', 'still trusts the old CA');

my $OLD_PEERS = q{SELECT count(*) FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)
	WHERE usename = 'store_peer' AND backend_start < (pg_stat_file('} . "$top/trust/ca.crt"
  . q{')).change};
my $old_peers =
  sub { join ' ', map { (capture(psql($_, 'drop'), '-c', $OLD_PEERS))[1] + 0 } @names };
isnt($old_peers->(), '0 0 0', 'peer connections with old certificates outlast the reloads');

# The revocation of the old CA would end them too, but a member may not enforce that.
my @alter = (psql('c', 'drop'), '-c');
my @reload = ('-c', 'SELECT pg_reload_conf()');
system_or_bail(@alter, 'ALTER SYSTEM SET store.certificate_revocation = off', @reload);
under_writes('b', 'drop', sub { succeeds([ @rotate, 'finish' ], 'finish') });
is($old_peers->(), '0 0 0', 'finish ends them');
system_or_bail(@alter, 'ALTER SYSTEM RESET store.certificate_revocation', @reload);
succeeds([ @rotate, 'finish' ], 'finish, repeated');
is(slurp_file((glob "$top/certs/ca.retired.*/old.key")[0]), $old_key, 'the old key is kept');

for my $name (@names)
{
	like((capture(psql($name, 'trust'), '-c', $PUT))[2], qr/SSL error/, "$name refuses old SQL");
	isnt((capture(etcd_put($name, 'trust'), qw(--dial-timeout=2s --command-timeout=1s)))[0],
		0, 'and etcd clients');
	is((capture(psql($name, 'drop'), '-c', $PUT))[0], 0, "$name still replicates");
}
fails(init('a', 'trust'), 5, qr/The CA differs/, 'init notices an outdated directory');
fails(init('a', 'reissue'), 0, qr/leaving out the CA/, 'and one that would add the revoked CA');
is(slurp_file("$top/a/store-certs/ca.crt"), slurp_file("$top/drop/a/ca.crt"), 'which it omits');

# A rotation that release 0.3 has finished revoked nothing.
capture(psql('a', 'drop'), '-c',
	'SELECT store.unrevoke_certificate(public_key) FROM store.revoked_certificates');
capture(psql($_, 'drop'), '-c', 'SELECT store.await_access()') for @names;
refuses(sub { files("$top/a/store-certs") }, init('a', 'reissue'),
	5, qr/has dropped will regain access/, 'and one that would only add the old CA');
fails([ @{ init('a', 'reissue') }, '--yes' ], 0, qr/warning: .*regain access/, '--yes warns');
succeeds(init('a', 'certs'), 'the current directory drops it again');

system_or_bail('sh', '-c', "pg_ctl -m immediate stop -D $top/c && rm -r $top/c");
fails(init('c', 'before'), 0, qr/does not trust the certificates of a, b/, 'an outdated new disk');
system_or_bail('sh', '-c', "pg_ctl -m immediate stop -D $top/c && rm -r $top/c");
fails(init('c', 'reissue'), 5, qr/old CA regain access.*no running member trusts/s,
	'one from the middle of the rotation');
ok(!-e "$top/c/store-certs/ca.crt", 'is not installed without a confirmation');

done_testing();

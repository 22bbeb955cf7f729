# The life of a three-member TLS cluster, operated with the installed storectl alone.

use strict;
use warnings;

use Borrowed qw(program);
use File::Path qw(rmtree);
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds fails);
use Test::More;

my $etcdctl = program('etcdctl');
my $top = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my $certs = "$top/certs";
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(a b c d);
my %etcd_port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(a b c d);
my %address = map { $_ => "127.0.0.1:$port{$_}:$etcd_port{$_}" } keys %port;
my %data = map { $_ => "$top/data of $_" } keys %port;
my @admin = ('--certs', "$certs/admin");
delete @ENV{qw(PGUSER PGHOST PGPORT)};

sub crash
{
	my ($name) = @_;

	return run_log([ 'pg_ctl', '-D', $data{$name}, '-m', 'immediate', 'stop' ]);
}

END
{
	local $? = $?;
	crash($_) for grep { -e "$data{$_}/postmaster.pid" } keys %data;
	print slurp_file($_) for grep { -e } map { "$_/server.log" } values %data;
}

sub init
{
	my ($name, @more) = @_;

	return [
		'init', "$certs/$name", '-D', $data{$name},
		'--timeout', $PostgreSQL::Test::Utils::timeout_default,
		(map { ('-c', $_) } "unix_socket_directories=$sockets", 'store.request_timeout=60s'), @more
	];
}

sub socket_of
{
	my ($name) = @_;

	return "host=$sockets port=$port{$name} dbname=postgres";
}

sub sql
{
	my ($name, $query) = @_;
	my (undef, $out, $err) = capture('psql', '-XAtq', socket_of($name), '-c', $query);

	return "$out$err" =~ s/\n$//r;
}

# Run etcdctl with the certificate of a client, or as USER:PASSWORD.
sub etcd
{
	my ($name, $client, @arguments) = @_;
	my (undef, $out, $err) = capture(
		$etcdctl, "--endpoints=https://127.0.0.1:$etcd_port{$name}", "--cacert=$certs/ca.crt",
		'--dial-timeout=60s', '--command-timeout=60s',
		$client =~ /:/
		? "--user=$client"
		: ("--cert=$certs/$client/client.crt", "--key=$certs/$client/client.key"),
		@arguments);

	return $out || $err;
}

sub serves_clients
{
	my ($name, $when) = @_;

	is(etcd($name, $_, qw(get /app/k)), "/app/k\nv\n", "$when: $_ is served")
	  for 'kube', "it's me:secret";
	return;
}

# Wait until the members are healthy, and return their status.  Member b never gets checksums.
sub healthy
{
	my (@names) = @_;
	my $problems = q{SELECT count(*) FROM store.problems WHERE code <> 'checksums_off'};

	for my $name (@names)
	{
		StoreCluster::poll("$name to be healthy",
			sub { sql($name, $problems) eq '0' });
	}
	return StoreCluster::poll(
		'status to succeed',
		sub {
			my ($status, $out) = storectl(@admin, 'status', '--json');
			return $status == 0 && decode_json($out);
		});
}

# Certificates
fails([ 'certs', '-d', $certs, $_->[0] ], 2, $_->[1], "member $_->[0] is refused")
  for [ '../a=localhost', qr/invalid name/ ], [ 'admin=localhost', qr/reserved/ ],
  [ 'a=localhost:1:1', qr/used twice/ ];
ok(!-e $certs, 'a refusal writes nothing');
succeeds([ 'certs', '-d', $certs, '--client=kube', map { "$_=$address{$_}" } qw(a b c) ], 'certs');
is((grep { (stat)[2] & oct '77' } glob "$certs/*.key $certs/*/*.key"), 0, 'keys are private');

# One command per member, in any order.  Member b is an existing server.
like(succeeds(init('c'), 'init c'), qr/waits for .* a, b/, 'init does not block on the others');
system_or_bail('initdb', '-N', '-E', 'UTF8', '--locale=C', '-A', 'trust', $data{b});
append_to_file("$data{b}/postgresql.conf",
		"port = $port{b}\nunix_socket_directories = '$sockets'\n"
	  . "shared_preload_libraries = 'auto_explain'\nmax_wal_size = 9GB");
system_or_bail('pg_ctl', '-D', $data{b}, '-l', "$data{b}/server.log", 'start');
sql('b', 'CREATE TABLE mine AS SELECT 42 AS answer');
fails(init('b'), 5, qr/will get the cluster's TLS/, 'adopting a server needs confirmation');
ok(!-e "$data{b}/store.conf", 'an unconfirmed init changes nothing');
succeeds(init('b', '--yes'), 'init b');
is(sql('b', 'TABLE mine; SHOW shared_preload_libraries; SHOW max_wal_size; SHOW min_wal_size'),
	"42\nauto_explain,store\n9GB\n80MB", 'the server keeps its data and settings');
like(succeeds(init('a'), 'init a'), qr/is ready/, 'the last init forms the cluster');
is(etcd('a', 'admin', qw(put /app/k v)), "OK\n", 'etcdctl writes over verified TLS');

my $status = healthy(qw(a b c));
is(join(' ', sort map { $_->{state} } @$status), 'follower follower leader', 'one cluster');
like(
	(storectl('status', '--dsn', socket_of('b')))[1],
	qr/^NAME .*\n(?:[abc] +127\S+ +\w+ +\w+ +\d+ +0\.\d+ +\d+ MB +\d{4}-\d\d-\d\d .*\n){3}$/,
	'status reaches all members from the socket of one');
is( sql('b', q{SELECT DISTINCT usename, ssl, client_dn, usesuper FROM pg_stat_activity
		JOIN pg_stat_ssl USING (pid) JOIN pg_user USING (usename) WHERE usename = 'store_peer'}),
	'store_peer|t|/CN=store_peer|f', 'members use a certificate and a least-privilege role');
fails([ @admin, 'status', '--dsn', "host=127.0.0.1 port=$port{b} sslmode=disable" ],
	3, qr/rejects/, "the server's trust rules do not admit the new superuser");

# Repeating init
my $started = sql('a', 'SELECT pg_postmaster_start_time()');
my $configuration = sub { join '', map { slurp_file($_) } glob "'$data{a}/*.conf'" };
my $before = $configuration->();
succeeds([ 'init', "$certs/a", '-D', $data{a} ], 'init is safe to repeat');
fails(init('a', '-c', 'work_mem=lots'), 1, qr/work_mem/, 'an invalid setting is refused');
fails([ 'init', "$certs/b", '-D', $data{a} ], 1, qr/belongs to member "a"/, 'so is a wrong bundle');
is($configuration->(), $before, 'the configuration is unchanged');

succeeds([ 'certs', '-d', $certs, qw(--renew --days 5000) ], 'renewal, beyond the life of the CA');
succeeds(init('a'), 'init installs the renewed certificates');
my $renewed = healthy(qw(a b c));
cmp_ok($renewed->[0]{certificate_expiry}, 'gt', $renewed->[1]{certificate_expiry},
	'old and renewed certificates work together');
is(sql('a', 'SELECT pg_postmaster_start_time()'), $started, 'none of this restarted the server');

# Local grants, which storectl copies to each new member
my @grant = (@admin, qw(grant kube write-keys --prefix /app/ --local));
fails([@grant], 1, qr/does not exist/, 'a misspelled role is not created');
fails([ @grant, qw(-n shop) ], 2, qr/does not apply/, 'a restriction is never ignored');
is(succeeds([ @grant, '--create' ], 'grant'), "granted on a, b, c\n", 'grant reaches all members');
succeeds([ @admin, 'grant', "it's me", qw(read-keys --local --password-stdin), \"secret\n" ],
	'password');
healthy(qw(a b c));
serves_clients('c', 'after grant');
like(etcd('b', 'kube', qw(put /other v)), qr/permission denied/, 'the grant ends at its prefix');

# The first member loses its disk.
crash('a');
rmtree($data{a});
StoreCluster::poll('a leader', sub { sql('b', 'SELECT store.barrier()') =~ /^\d+$/ });
like(fails([ @admin, 'status' ], 4, qr//, 'status reports a degraded cluster'),
	qr/^a .* unreachable /m, 'status names the lost member');
fails([ @grant, '--revoke' ], 3, qr/Nothing was changed/, 'grant needs all members');
succeeds(init('a'), 'init replaces the lost member');
serves_clients('a', 'after a wipe');

# Rebuilding in place
my $node_id = sql('b', 'SELECT node_id FROM store.status');
sql('b', 'DROP OWNED BY kube');
sql('b', 'SELECT store.leave()');
fails(init('b'), 1, qr/was removed.*member replace b/s, 'init does not revive a removed member');
fails([ @admin, qw(member replace b) ], 5, qr/discarded/, 'replace needs confirmation');
succeeds([ @admin, qw(member replace b --yes) ], 'replace in place');
cmp_ok(sql('b', 'SELECT node_id FROM store.status'), '>', $node_id, 'the member is rebuilt');
serves_clients('b', 'after replace');

# A fourth member, run as in a container
like(succeeds([ @admin, 'member', 'add', "d=$address{d}" ], 'add'), qr{certs/d}, 'next step');
my $log = "$top/d.log";
my $container = IPC::Run::start([ 'storectl', @{ init('d', '--foreground') } ], '&>', $log);
StoreCluster::poll('d to be ready', sub { slurp_file($log) =~ /member "d" is ready/ });
serves_clients('d', 'after add');
is(scalar @{ healthy(qw(a b c d)) }, 4, 'four members agree on their settings');
sql('d', q{SELECT store.transfer_leadership('d')});
$container->signal('TERM');
ok($container->finish, 'SIGTERM stops a member in the foreground');
like(slurp_file($log), qr/transferred leadership.*system is shut down/s, 'it hands over first');

fails([ @admin, qw(member remove e --yes) ], 0, qr/not a member/, 'removing a stranger');
fails([ @admin, qw(member remove d) ], 5, qr/will leave/, 'remove needs confirmation');
succeeds([ @admin, qw(member remove d --yes) ], $_) for 'remove', 'it can be repeated';

# A mistyped address costs no member.
fails([ @admin, qw(member replace --yes), "c=$address{d}" =~ s/127.0.0.1/127.0.0.2/r ],
	1, qr/is healthy/, 'a healthy member is not replaced by an absent server');
fails([ @admin, qw(member replace --yes), "cc=$address{d}" ],
	1, qr/"cc" is not a member/, 'a mistyped name is not replaced');
ok(!-e "$certs/cc", 'and gets no certificate');

# Member b moves to other ports, and keeps its data.
system_or_bail('cp', '-R', "$certs/b", "$top/former b");
$node_id = sql('b', 'SELECT node_id FROM store.status');
system_or_bail('cp', '-R', "$certs/admin", "$top/former admin");
($port{b}, $etcd_port{b}) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
my @move = (@admin, qw(member move), "b=127.0.0.1:$port{b}:$etcd_port{b}");
like(succeeds([@move], 'move'), qr/To finish/, 'move names the next step');
fails([ @admin, 'status' ], 4, qr/To finish moving "b"/, 'and so does status');
succeeds(init('b', '--yes'), 'init at the new address');
like(succeeds([@move], 'move again'), qr/is ready/, 'the move is verified');
is(sql('b', 'SELECT node_id FROM store.status'), $node_id, 'the member was not rebuilt');
like(sql('a', 'SHOW store.initial_cluster'), qr/b=127.0.0.1:$port{b}\b/, 'the lists follow');
serves_clients('b', 'after a change of ports');
fails([ 'init', "$top/former b", '-D', $data{b}, '--yes' ], 1, qr/former address/,
	'an outdated directory does not move it back');
fails([ 'status', '--certs', "$top/former admin" ], 4, qr/directory_outdated(?!.*finish moving)/s,
	'nor does status advise that');
is(decode_json(slurp_file("$certs/kube/cluster.json"))->{cluster_id},
	$status->[0]{cluster_id}, 'the directories record the cluster');

# Its data directory is copied to another machine.
crash('b');
system_or_bail('cp', '-RPp', $data{b}, "$data{b} copy");
$data{b} .= ' copy';
$port{b} = PostgreSQL::Test::Cluster::get_free_port();
$move[-1] = "b=127.0.0.1:$port{b}:$etcd_port{b}";
StoreCluster::poll('a leader', sub { sql('a', 'SELECT store.barrier()') =~ /^\d+$/ });
fails([@move], 4, qr/out of service/, 'an unfinished move of a stopped member is no success');
fails(init('b', '--yes'), 4, qr/repeat "storectl member move"/, 'the copy starts detached');
fails([@move], 5, qr/writes can be lost/, 'resuming a copy needs a confirmation');
like(succeeds([ @move, '--yes' ], 'move the copy'), qr/is ready/, 'the copy is a voter');
is(sql('b', 'SELECT node_id FROM store.status'), $node_id, 'it has kept its identity');

# Member c moves to the address that d had.
crash('c');
rmtree($data{c});
system_or_bail('cp', '-R', "$certs/c", "$top/former c");
StoreCluster::poll('a leader', sub { sql('b', 'SELECT store.barrier()') =~ /^\d+$/ });
succeeds([ @admin, qw(member replace --yes), "c=$address{d}" ], 'a replacement is announced');
my $outdated = init('c');
$outdated->[1] = "$top/former c";
fails($outdated, 0, qr/warning: the cluster expects c=127.0.0.1:$port{d}, .*:$port{c}\b/,
	'joining at the former address causes a warning');
crash('c');
rmtree($data{c});
($port{c}, $etcd_port{c}) = ($port{d}, $etcd_port{d});
StoreCluster::poll('a leader', sub { sql('b', 'SELECT store.barrier()') =~ /^\d+$/ });
like(join(' ', Storectl::storectl(@admin, qw(member replace --yes), "c=$address{d}")),
	qr/^0 .*recording the address c=\Q$address{d}\E$/ms, 'replace on another machine');
like(join(' ', storectl(@{ init('c') })), qr/^0 (?!.*cluster expects)/s, 'init on that machine');
serves_clients('c', 'after a move');
is( join(' ', map { "$_->{name}:$_->{cluster_id}" } @{ healthy(qw(a b c)) }),
	join(' ', map { "$_:$status->[0]{cluster_id}" } qw(a b c)),
	'it is still the same cluster');

is(succeeds([ @grant, '--revoke' ], 'revoke'), "revoked on a, b, c\n", 'revoke reaches all');
like(etcd('c', 'kube', qw(get /app/k)), qr/permission denied/, 'also a grant that was copied');

# Member a has missed that revocation.
my $drift = qr/copied from "[ab]", but differ on "[abc]" for: kube\n/;
unlike((storectl(@admin, qw(member replace c)))[2], qr/warning/, 'equal grants cause no warning');
sql('a', q{SELECT store.grant_keys('kube', 'write', '/app/')});
sql('a', q{SELECT store.transfer_leadership('b')});
like(succeeds([ @admin, qw(grant --list kube) ], 'the list'), qr{/app/ +local, only on a$}m,
	'shows which member has the grant');
fails([ @admin, qw(member replace c) ], 5, $drift, 'replace warns of drift before it asks');
fails([ @admin, qw(member add), "c=$address{d}" ], 0, $drift, 'so does add');
sql('c', 'DROP OWNED BY kube');
sql('c', 'SELECT store.detach(cluster_id) FROM store.status');
fails([ @admin, qw(recover --from a --dry-run) ], 0, $drift, 'and recover');
crash('c');
rmtree($data{c});
StoreCluster::poll('a leads', sub {
	sql('a', q{SELECT store.transfer_leadership('a')});
	sql('a', 'SELECT state FROM store.status') eq 'leader';
});
fails(init('c'), 5, qr/$drift.*will get access/s, 'init asks before it copies that grant');
is(sql('c', q{SELECT count(*) FROM pg_roles WHERE rolname = 'kube'}), 0, 'and copies nothing');
fails([ @{ init('c') }, '--yes' ], 0, $drift, 'unless that is confirmed');
fails([ @admin, qw(member add), "c=$address{d}" ], 5, qr/will get access/, 'add asks too');
StoreCluster::poll('the repeated revocation', sub {
	sql('c', 'SELECT store.barrier()') =~ /^\d+$/ && (storectl(@grant, '--revoke'))[0] == 0;
});
like(etcd('c', 'kube', qw(get /app/k)), qr/permission denied/, 'which reaches the new member');
sql('b', q{ALTER ROLE "it's me" PASSWORD 'other'});
fails([ @admin, qw(member replace c) ], 5, qr/differ on "." for: it's me\n/, 'a missed password');
fails([ @admin, qw(member add), "c=$address{d}" ], 0, qr/for: it's me\n/, 'which may be the same');

done_testing();

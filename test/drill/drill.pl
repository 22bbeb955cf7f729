# A Kubernetes control plane and Patroni keep running on three TLS members while the
# cluster is operated with storectl.  Run by "make drill".

use strict;
use warnings;

use Borrowed;
use Carp;
use File::Path qw(rmtree);
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture storectl succeeds);
use Test::More;

my $TOKEN_TTL = 15;
my $SECRET = 'not-a-secret';
my @MEMBERS = qw(a b c);

my $top = PostgreSQL::Test::Utils::tempdir_short;
my $logs = $PostgreSQL::Test::Utils::log_path;
my $certs = "$top/certs";
my @admin = ('--certs', "$certs/admin");
my (%ports, %programs);
delete @ENV{qw(PGUSER PGHOST PGPORT)};

END
{
	local $? = 0;
	stop($_) for keys %programs;
	wipe($_) for @MEMBERS, 'patroni';
}

sub port
{
	my ($name) = @_;

	return $ports{$name} //= PostgreSQL::Test::Cluster::get_free_port();
}

sub etcd_address
{
	my ($member) = @_;

	return '127.0.0.1:' . port("$member etcd");
}

sub start
{
	my ($name, @command) = @_;

	$programs{$name} = IPC::Run::start(\@command, '<', \undef, '>>', "$logs/$name.log", '2>&1');
	return;
}

sub stop
{
	my ($name) = @_;

	return (delete $programs{$name})->kill_kill(grace => 2);
}

sub sql
{
	my ($name, $query) = @_;

	return (capture('psql', '-XAtq', '-h', $top, '-p', port($name), 'postgres', '-c', $query))[1]
	  =~ s/\n$//rx;
}

sub init
{
	my ($member) = @_;

	return succeeds(
		[
			'init', "$certs/$member", '-D', "$top/$member",
			map { ('-c', $_) } "unix_socket_directories=$top", "store.etcd_token_ttl=$TOKEN_TTL"
		],
		"init $member");
}

sub wipe
{
	my ($name) = @_;

	run_log([ 'pg_ctl', '-D', "$top/$name", '-m', 'immediate', 'stop' ]);
	append_to_file("$logs/$name.log", slurp_file("$top/$name/server.log"))
	  if -e "$top/$name/server.log";
	return rmtree("$top/$name");
}

sub create_cluster
{
	init($_) for @MEMBERS;
	succeeds([ @admin, qw(grant kube write-keys --create) ], 'a role for kube-apiserver');
	return;
}

sub api
{
	my ($path) = @_;
	my $url = 'https://127.0.0.1:' . port('apiserver') . $path;

	return (capture(qw(curl -sf --noproxy * --oauth2-bearer), $SECRET,
			'--cacert', "$top/apiserver.crt", $url))[1];
}

sub start_apiserver
{
	start(
		'apiserver', 'kube-apiserver',
		'--etcd-servers=' . join(',', map { 'https://' . etcd_address($_) } @MEMBERS),
		"--etcd-cafile=$certs/ca.crt", '--etcd-compaction-interval=1m',
		"--etcd-certfile=$certs/kube/client.crt", "--etcd-keyfile=$certs/kube/client.key",
		'--bind-address=127.0.0.1', '--secure-port=' . port('apiserver'),
		'--advertise-address=127.0.0.1', '--endpoint-reconciler-type=none',
		"--cert-dir=$top", "--token-auth-file=$top/tokens", '--service-account-issuer=drill',
		map { "--service-account-$_-file=$top/accounts.key" } qw(key signing-key));
	StoreCluster::poll('kube-apiserver', sub { api('/readyz') eq 'ok' }) or croak 'not ready';
	return;
}

sub start_kubernetes
{
	system_or_bail('openssl', 'genrsa', '-out', "$top/accounts.key");
	append_to_file("$top/tokens", "$SECRET,admin,admin,system:masters\n");
	append_to_file("$top/kubeconfig", <<"YAML");
current-context: drill
contexts: [{name: drill, context: {cluster: drill, user: drill}}]
users: [{name: drill, user: {token: $SECRET}}]
clusters:
- name: drill
  cluster:
    server: https://127.0.0.1:${\ port('apiserver')}
    certificate-authority: $top/apiserver.crt
YAML
	start_apiserver();
	start($_, "kube-$_", "--kubeconfig=$top/kubeconfig", '--secure-port=0')
	  for qw(controller-manager scheduler);
	start('client', '/usr/bin/python3', 'test/drill/client.py', port('apiserver'),
		"$top/apiserver.crt", $SECRET);
	return;
}

sub start_patroni
{
	my ($rest, $server) = map { '127.0.0.1:' . port($_) } 'patroni api', 'patroni';

	IPC::Run::run(
		[ 'storectl', @admin, qw(grant patroni write-keys --prefix /service/ --password-stdin) ],
		'<', \$SECRET) or croak 'could not create the role';
	append_to_file("$top/patroni.yaml", <<"YAML");
scope: drill
name: primary
restapi: {listen: "$rest", connect_address: "$rest"}
etcd3:
  hosts: ${\ join ',', map { etcd_address($_) } @MEMBERS}
  protocol: https
  cacert: $certs/ca.crt
  username: patroni
  password: $SECRET
bootstrap:
  dcs: {ttl: 30, loop_wait: 3, retry_timeout: 10}
postgresql:
  listen: $server
  connect_address: $server
  data_dir: $top/patroni
  pgpass: $top/pgpass
  use_unix_socket: true
  pg_hba: [local all all trust]
  parameters: {unix_socket_directories: $top}
  authentication:
    superuser: {username: ${\ scalar getpwuid $<}}
    replication: {username: replication, password: $SECRET}
YAML
	local $ENV{PYTHONPATH} = Borrowed::python_path();
	start('patroni', Borrowed::program('patroni'), "$top/patroni.yaml");
	return;
}

# Three lines that change if a component loses its leadership even for a moment.
sub leaders
{
	return sql('a', <<'SQL');
SELECT name, object #>> '{spec,acquireTime}' FROM store.objects
WHERE kind = 'Lease' AND name IN ('kube-scheduler', 'kube-controller-manager')
UNION ALL SELECT 'patroni', create_revision::text FROM store.keys
WHERE key = '/service/drill/leader' ORDER BY 1
SQL
}

sub recorded
{
	my ($what) = @_;
	my @lines = slurp_file("$logs/client.log") =~ /^$what \s (.*)\n/gmx;

	return @lines;
}

sub missing_from
{
	my ($wanted, @found) = @_;
	my %found = map { $_ => 1 } @found;

	return join q{ }, grep { !$found{$_} } @$wanted;
}

sub listed
{
	return map { "$_->{metadata}{name} $_->{metadata}{uid}" }
	  @{ decode_json(api('/api/v1/namespaces/default/configmaps'))->{items} };
}

sub certificate
{
	my ($member) = @_;

	return (capture(qw(openssl s_client -connect), etcd_address($member)))[1] =~
	  /(BEGIN \s CERT.*END \s CERT)/sx ? $1 : croak "no certificate from $member";
}

my $leaders;

# Run an operation and check the clients.  A seamless one must fail no request.
sub step
{
	my ($title, $is_seamless, $operation) = @_;
	my $failed_before = recorded('failed');

	$operation->();
	StoreCluster::poll('a healthy cluster', sub { (storectl(@admin, 'status'))[0] == 0 });
	my $enough = 30 + recorded('created');
	StoreCluster::poll('more writes', sub { recorded('created') >= $enough });

	my @failed = recorded('failed');
	splice @failed, 0, $failed_before;
	note("$title: failed $_") for @failed;
	is(join("\n", grep { $is_seamless || /^4|denied/x } @failed),
		'', "$title: no " . ($is_seamless ? 'failed request' : '404, 410 or permission error'));
	$_->reap_nb for values %programs;
	is(join(q{ }, grep { !$programs{$_}->pumpable } keys %programs), '', "$title: nothing exited");
	is(leaders(), $leaders, "$title: all components keep their leadership");
	return;
}

my %entry = map { $_ => "$_=127.0.0.1:" . port($_) . ':' . port("$_ etcd") } @MEMBERS;
succeeds([ 'certs', '-d', $certs, '--client=kube', @entry{@MEMBERS} ], 'certs');
create_cluster();
start_patroni();
start_kubernetes();
StoreCluster::poll('three leaders', sub { ($leaders = leaders()) =~ tr/|// == 3 })
  or croak $leaders;
my $began = time;

step('reload', 1, sub { sql($_, 'SELECT pg_reload_conf()') for (@MEMBERS) x 3 });
step(
	'certificate rotation',
	1,
	sub {
		succeeds([ 'certs', '-d', $certs, '--renew' ], 'renew');
		for my $member (@MEMBERS)
		{
			my $old = certificate($member);

			init($member);
			StoreCluster::poll('the new certificate', sub { certificate($member) ne $old });
		}
	});
for my $member (@MEMBERS)
{
	step("transfer to $member", 1, sub { sql('a', "SELECT store.transfer_leadership('$member')") });
	is(sql($member, 'SELECT state FROM store.status'), 'leader', "$member leads");
}
for my $member (@MEMBERS)
{
	my @restart = ('pg_ctl', '-D', "$top/$member", '-l', "$top/$member/server.log", 'restart');

	step("restart of $member", 0, sub { system_or_bail(@restart) });
}
step('removal of c', 0, sub { succeeds([ @admin, qw(member remove c --yes) ], 'remove') });
step('return of c', 0,
	sub { succeeds([ @admin, qw(member replace --yes), $entry{c} ], 'replace') });
for my $member (@MEMBERS)
{
	step("disk loss of $member", 0, sub { wipe($member); init($member) });
}
step('six token lifetimes', 1,
	sub { StoreCluster::poll('the time to pass', sub { time > $began + 6 * $TOKEN_TTL }) });

my @created = recorded('created');
StoreCluster::poll('the last event', sub { !missing_from([ $created[-1] ], recorded('event')) });
is(missing_from(\@created, recorded('event')), '', 'no watch event is missed');
is(missing_from(\@created, map { s/\s.*//rx } listed()), '', @created . ' writes, none lost');
unlike(slurp_file("$logs/patroni.log"), qr/demot|invalid \s auth \s token/ix,
	'Patroni never demotes, and its token stays valid');
is(sql('a', 'SELECT count(*) FROM store.verify() WHERE agrees'), 3, 'all members agree');

my @saved = listed();
succeeds([ @admin, qw(snapshot save), "$top/snapshot" ], 'snapshot save');
stop($_) for keys %programs;
wipe($_) for @MEMBERS;
create_cluster();
succeeds([ @admin, qw(snapshot restore --yes), "$top/snapshot" ], 'snapshot restore');
start_apiserver();
is(missing_from(\@saved, listed()), '', 'the new cluster has every object, with its uid');
is(sql('a', 'SELECT count(*) FROM store.verify() WHERE agrees'), 3, 'on all members');

done_testing();

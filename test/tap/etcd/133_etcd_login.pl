# Who clients of etcd are: passwords, tokens that hold at every member, certificates.

use strict;
use warnings;

use Borrowed;
use JSON::PP;
use MIME::Base64;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;

my $etcdctl = Borrowed::program('etcdctl');
my $cluster = StoreCluster->new(nodes => 2, steady => 1);
my ($plain, $tls) = $cluster->nodes;
my $folder = PostgreSQL::Test::Utils::tempdir;
my %url;

sub openssl
{
	run_log([ 'openssl', @_ ]) or BAIL_OUT("openssl @_");
	return;
}

# A key, and a certificate for this name that is signed with one of these keys.
sub certify
{
	my ($name, $signer, $subject) = @_;

	my @request = (
		qw(req -new -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -subj),
		$subject // "/CN=$name", '-keyout', "$folder/$name.key");

	if ($signer eq $name)
	{
		openssl(@request, qw(-x509 -days 2 -out), "$folder/$name.crt");
	}
	else
	{
		openssl(@request, '-out', "$folder/$name.csr");
		openssl(qw(x509 -req -days 2 -in), "$folder/$name.csr", '-out', "$folder/$name.crt",
			'-CA', "$folder/$signer.crt", '-CAkey', "$folder/$signer.key", '-CAcreateserial');
	}
	chmod 0600, "$folder/$name.key" or die "chmod: $!";
	return;
}

# The answer to a call through the JSON gateway of a node; {} if there was none.
sub ask
{
	my ($node, $path, $body, @options) = @_;
	my $answer = '';

	IPC::Run::run(
		[
			'curl', '-sk', '-m', $TIMEOUT, @options, '-d', encode_json($body),
			$url{ $node->name } . "/v3/$path"
		],
		'>', \$answer);
	return eval { decode_json($answer) } // {};
}

# What a client with these credentials is told when it puts a key: '' if nothing.
sub refusal
{
	my ($node, $key, @options) = @_;
	my $answer = ask($node, 'kv/put', { key => encode_base64($key, '') }, @options);

	return $answer->{header} ? '' : $answer->{message} // 'no answer';
}

sub log_in
{
	my ($node, $name, $password) = @_;

	return ask($node, 'auth/authenticate', { name => $name, password => $password });
}

certify($_, $_) for qw(authority stranger);
certify('server', 'authority');
certify('app', 'authority');
certify('forged', 'stranger', '/CN=app');

for my $node ($plain, $tls)
{
	my $port = PostgreSQL::Test::Cluster::get_free_port();

	$node->safe_psql('postgres', q{
		CREATE ROLE app LOGIN PASSWORD 'secret';
		CREATE ROLE other LOGIN PASSWORD 'secret';
		SELECT store.grant_keys('app', 'write', '/app/')});
	$node->append_conf('postgresql.conf', "store.etcd_listen = '127.0.0.1:$port'\n");
	$url{ $node->name } = ($node == $tls ? 'https' : 'http') . "://127.0.0.1:$port";
}

# One endpoint connects as a superuser, the other as a role with no more than it needs.
$plain->safe_psql('postgres', q{
	CREATE ROLE endpoint LOGIN BYPASSRLS;
	GRANT app, other TO endpoint;
	GRANT USAGE ON SCHEMA store, store_internal TO endpoint;
	GRANT SELECT ON store.keys TO endpoint;
	GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA store_internal TO endpoint});
$plain->append_conf('postgresql.conf', "store.etcd_role = 'endpoint'\n");
$tls->append_conf('postgresql.conf',
		"ssl = on\nssl_cert_file = '$folder/server.crt'\nssl_key_file = '$folder/server.key'\n"
	  . "store.etcd_client_ca = '$folder/authority.crt'\n");
$_->reload for $plain, $tls;
StoreCluster::poll($_->name . ' to answer', sub { refusal($_, '/app/a') =~ /empty/ })
  for $plain, $tls;

# Passwords.  The socket asks for none, so it must not count.
my $token = log_in($plain, 'app', 'secret')->{token} // '';
ok($token, 'a role with its password gets a token');
for my $case ([ 'app', 'wrong' ], [ 'app', '' ], [ 'nobody', 'secret' ], [ 'postgres', 'x' ],
	[ "app' host='" . $plain->host, 'wrong' ])
{
	like(log_in($plain, @$case)->{message}, qr/invalid user ID or password/, "not @$case");
}

for my $node ($plain, $tls)
{
	my $name = $node->name;

	is(refusal($node, '/app/a', '-H', "Authorization: $token"), '', "$name: the token holds");
	like(refusal($node, '/b', '-H', "Authorization: Bearer $token"), qr/permission denied/,
		"$name: as far as the rights of the role go");
	(my $changed = $token) =~ s/^../00/;
	like(refusal($node, '/app/a', '-H', "Authorization: $changed"), qr/invalid auth token/,
		"$name: no other one does");
}
my ($role, undef, $signature) = split /\./, $token;
like(refusal($plain, '/app/a', '-H', "Authorization: $role.ffffffff.$signature"),
	qr/invalid auth token/, 'nor can it be made to last');
like(
	ask($plain, 'auth/authenticate', { name => 'other' }, '-H', "Authorization: $token")->{message},
	qr/invalid user ID or password/, 'a token earns none for another role');
like(refusal($plain, '/app/a', '-H',
		'Authorization: ' . log_in($plain, 'other', 'secret')->{token}),
	qr/permission denied/, 'a role without a grant may nothing');

# Web pages of others, which a browser behind the firewall shows.
like(refusal($plain, '/app/a', '-H', "Authorization: $token", '-H', 'Origin: http://evil.example'),
	qr/cross-origin requests are not allowed/, 'a browser makes no calls for web pages');

# Watchers are judged when they begin, and again.
sub watch
{
	my ($key, $watch_token) = @_;
	my $watch = { told => '' };

	$watch->{run} = IPC::Run::start(
		[
			'curl', '-sN', '-m', $TIMEOUT, '-H', "Authorization: $watch_token", '-d',
			encode_json({ create_request => { key => encode_base64($key, '') } }),
			"$url{ $plain->name }/v3/watch"
		],
		'>', \$watch->{told});
	StoreCluster::poll('the watcher to be judged',
		sub { $watch->{run}->pump_nb; $watch->{told} =~ /\n/ });
	return $watch;
}

sub is_told
{
	my ($watch, $pattern, $name) = @_;

	ok(StoreCluster::poll($name, sub {
		$watch->{run}->pump_nb if $watch->{run}->pumpable;
		return $watch->{told} =~ $pattern;
	}), $name) or diag($watch->{told});
	$watch->{run}->kill_kill;
	return;
}

my $denied = qr/"canceled":true,"cancel_reason":"[^"]*permission denied/;
is_told(watch('/b', $token), $denied, 'it watches nothing else');
$plain->safe_psql('postgres', q{SELECT store.grant_keys('other', 'read', '/other/')});
my $robbed = watch('/other/a', log_in($plain, 'other', 'secret')->{token});
unlike($robbed->{told}, qr/canceled/, 'a watcher with the right begins');
$plain->safe_psql('postgres', q{SELECT store.revoke_keys('other', 'read', '/other/')});
is_told($robbed, $denied, 'a watcher ends when its role has lost the right');

# A role that may not log in any more, with a token that is still good.
$plain->safe_psql('postgres', 'ALTER ROLE app NOLOGIN');
like(refusal($plain, '/app/a', '-H', "Authorization: $token"), qr/permission denied/,
	'without LOGIN a token is worth nothing');
refusal($plain, '/app/a', '-H', "Authorization: $token") for 1 .. 3;
my @warnings = slurp_file($plain->logfile) =~
  /WARNING: +(etcd clients cannot use role "app": .*)/g;
is(scalar @warnings, 1, 'which the log says once');
StoreCluster::has_problem($plain, 'etcd_role_refused', 'and the health of the node',
	health => 'WARNING', message => qr/\Q$warnings[0]/);
$plain->safe_psql('postgres', 'ALTER ROLE app LOGIN');

# Certificates.
my @certificate = ('--cert', "$folder/app.crt", '--key', "$folder/app.key");
is(refusal($tls, '/app/a', @certificate), '', 'a certificate stands for its role');
like(refusal($tls, '/b', @certificate), qr/permission denied/, 'and its rights');
is(refusal($tls, '/app/a', '--cert', "$folder/forged.crt", '--key', "$folder/forged.key"),
	'no answer', 'one of another authority does not');

# etcdctl
sub etcdctl
{
	my ($node, @arguments) = @_;
	my $said = '';

	IPC::Run::run(
		[   $etcdctl, "--dial-timeout=${TIMEOUT}s", "--command-timeout=${TIMEOUT}s",
			'--endpoints', $url{ $node->name }, @arguments ],
		'<', '/dev/null', '>', \$said, '2>', \$said, IPC::Run::timer($TIMEOUT));
	return $said;
}
my @user = ('--user', 'app:secret');
my @files = ('--insecure-skip-tls-verify', @certificate);
is(etcdctl($plain, @user, qw(put /app/ctl one)), "OK\n", 'etcdctl --user');
is(etcdctl($tls, @files, qw(get /app/ctl --print-value-only)), "one\n", 'etcdctl --cert');
like(etcdctl($tls, @files, qw(get /b)), qr/permission denied/, 'no more than the role may');
like(etcdctl($plain, qw(--user app:wrong get /app/ctl)), qr/invalid user ID or password/,
	'a wrong password');
like(etcdctl($plain, qw(get /app/ctl)), qr/user name is empty/, 'no credentials');
like(etcdctl($plain, qw(member list)), qr/started/, 'but who the members are');
like(etcdctl($plain, @user, qw(endpoint health)), qr/is healthy/, 'its health check');

$cluster->has_no_crashes('no server crashed');
done_testing();

# The etcd endpoint reloads TLS settings and addresses without disturbing its clients.

use strict;
use warnings;

use EtcdCluster qw(b64);
use IO::Socket::INET;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my $url = $cluster->url($node);

sub path
{
	my ($name) = @_;

	return $cluster->file($name);
}

# Change settings, and wait until the endpoint has applied or rejected them.
sub reload
{
	my (@settings) = @_;
	my $offset = -s $node->logfile;

	$cluster->configure($node, @settings);
	$node->wait_for_log(qr/store-etcd: (configuration reloaded|.*keeping the previous)/, $offset);
	return;
}

sub put
{
	my (%options) = @_;
	my $request = { key => b64('key'), value => b64($options{value} // '') };

	return $cluster->request($node, 'kv/put', $request, %options)->{message} // 'ok';
}

sub watch
{
	my (%options) = @_;
	my $stream =
	  $cluster->stream($node, 'watch', { create_request => { key => b64('key') } }, %options);

	$cluster->await($stream, qr/"created":true/) or die "no watch: $stream->{output}\n";
	return $stream;
}

sub served_name
{
	my (undef, $trace) = $cluster->http($node, '/version', curl => [qw(--verbose --stderr -)]);

	return $trace =~ /subject: CN ?= ?(\w+)/ ? $1 : '';
}

# Write ISSUER.crl, which revokes these certificates.
sub revoke
{
	my ($issuer, @names) = @_;
	my $index = path("$issuer.index");
	my @ca = (
		qw(openssl ca -name ca -md sha256 -config), "$index.conf",
		-cert => path("$issuer.crt"),
		-keyfile => path("$issuer.key"));

	append_to_file($index, '');
	append_to_file("$index.conf", "[ca]\ndatabase = $index\n");
	system_or_bail(@ca, -revoke => path("$_.crt")) for @names;
	system_or_bail(@ca, qw(-gencrl -crldays 2 -out), path("$issuer.crl"));
	return;
}

my $n_bundles = 0;

sub trust
{
	my (@files) = @_;
	my $bundle = path('bundle' . $n_bundles++);

	append_to_file($bundle, slurp_file(path($_))) for @files;
	reload("store.etcd_client_ca = '$bundle'");
	return;
}

# These two clients stay connected through the following reloads.
my $watch = watch(curl => [ '-H', 'hasleader: true' ]);
$cluster->request($node, 'lease/grant', { ID => $_, TTL => 3600 }) for 1, 2;
my $lock = $cluster->request($node, 'lock/lock', { name => b64('lock'), lease => 1 });
my $waiter = $cluster->stream($node, 'lock/lock', { name => b64('lock'), lease => 2 });
$node->poll_query_until('postgres', 'SELECT count(*) = 2 FROM store.keys');

reload();
is(put(), 'ok', 'requests succeed right after a reload');

$cluster->certify('server', common_name => 'renewed');
ok(StoreCluster::poll('the new certificate', sub { served_name() eq 'renewed' }),
	'renewed files are used without a reload');

reload("ssl_key_file = '" . path('app.key') . "'");
is(served_name(), 'renewed', 'a mismatched key keeps the old pair');
StoreCluster::has_problem($node, 'etcd_reload_failed', 'store.health() names the file',
	health => 'WARNING', message => qr/app\.key/);

$cluster->certify('locked');
system_or_bail(qw(openssl pkey -aes256 -passout pass:sesame -in),
	path('locked.key'), -out => path('encrypted.key'));
append_to_file(path('passphrase'), "sesame\n");
reload(
	"ssl_cert_file = '" . path('locked.crt') . "'",
	"ssl_key_file = '" . path('encrypted.key') . "'");
is(served_name(), 'renewed', 'an encrypted key without a passphrase keeps the old pair');
reload("ssl_passphrase_command = 'cat " . path('passphrase') . "'");
is(served_name(), 'locked', 'ssl_passphrase_command unlocks it');
ok( $node->poll_query_until('postgres',
		q{SELECT count(*) = 0 FROM store.problems WHERE code ^@ 'etcd_'}),
	'a successful reload clears the warning');
unlike(slurp_file($node->logfile), qr/sesame/, 'the passphrase is not logged');

is(put(curl => [qw(--tls-max 1.2)]), 'ok', 'TLS 1.2 is accepted by default');
my @aes128 = (curl => [qw(--tls-max 1.2 --ciphers AES128)]);
is(put(@aes128), 'ok', 'so is AES-128');
reload("ssl_ciphers = 'AES256'", "ssl_max_protocol_version = 'TLSv1.2'");
is(put(), 'ok', 'a client can meet restricted TLS settings');
is(put(@aes128), 'no response', 'ssl_ciphers applies');
is(put(curl => ['--tlsv1.3']), 'no response', 'ssl_max_protocol_version applies');
reload("ssl_min_protocol_version = 'TLSv1.3'");
is(put(), 'ok', 'contradictory versions keep the old ones');
reload("ssl_max_protocol_version = ''");
is(put(curl => [qw(--tls-max 1.2)]), 'no response', 'ssl_min_protocol_version applies');

my $plain = 'http://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
reload("store.etcd_listen = '$url, $plain/'", "store.etcd_anonymous_role = 'app'");
is(put(url => $plain), 'ok', 'http:// serves plaintext with ssl = on');
is(put(), 'ok', 'https:// serves TLS');
is_deeply($cluster->request($node, 'cluster/member/list')->{members}[0]{clientURLs},
	[ $url, $plain ], 'MemberList has the scheme of each address');

my $occupied = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1) or die "listen: $!\n";
for my $address ('127.0.0.1:' . $occupied->sockport, 'http://', '127.0.0.1:70000', '[', ',,', ' ')
{
	reload("store.etcd_listen = '$address'");
	is(put(), 'ok', "the unusable address '$address' keeps the old listeners");
}
StoreCluster::has_problem($node, 'etcd_reload_failed', 'store.health() reports it',
	health => 'WARNING', message => qr/listen/);

my $plain_watch = watch(url => $plain);
reload("store.etcd_listen = '$url'");
ok($cluster->await($plain_watch, qr/server stopped/), 'removing an address drains its clients');
is(put(url => $plain), 'no response', 'and closes its port');

$cluster->certify('middle', is_ca => 1);
$cluster->certify($_, issuer => 'middle', common_name => 'app') for qw(kept stolen);
trust(qw(ca.crt middle.crt));
my $stolen_watch = watch(as => 'stolen');
revoke('ca');
revoke('middle', 'stolen');
trust(qw(ca.crt middle.crt ca.crl middle.crl));
ok($cluster->await($stolen_watch, qr/server stopped/), 'revocation ends an open connection');

put(value => 'end');
ok($cluster->await($watch, qr/"value":"@{[b64('end')]}"/), 'a watch has survived all reloads');
$cluster->request($node, 'lock/unlock', { key => $lock->{key} });
ok($cluster->await($waiter, qr/"key":/), 'so has a client that waited for a lock');
$watch->{run}->kill_kill;

trust(qw(ca.crt middle.crt));
my $lists = path('lists');
reload("ssl_crl_dir = '$lists'");
StoreCluster::has_problem($node, 'etcd_reload_failed', 'a missing ssl_crl_dir is reported',
	message => qr/lists": No such file/);
mkdir $lists or die "mkdir: $!\n";
symlink 'deleted', "$lists/00000000.r0" or die "symlink: $!\n";
append_to_file("$lists/README", 'not a list');
ok( $node->poll_query_until('postgres',
		q{SELECT count(*) = 0 FROM store.problems WHERE code ^@ 'etcd_'}),
	'other files and dangling links in it are ignored');
$stolen_watch = watch(as => 'stolen');
append_to_file("$lists/middle.crl", slurp_file(path('middle.crl')));
system_or_bail(qw(openssl rehash), $lists);
ok($cluster->await($stolen_watch, qr/server stopped/), 'a new list in it ends a connection');
is(put(as => 'stolen'), 'no response', 'and refuses the certificate');
$cluster->certify('later', issuer => 'middle', common_name => 'app');
is(put(as => 'later'), 'ok', 'but no other');
revoke('middle', 'later');
append_to_file("$lists/middle.crl", slurp_file(path('middle.crl')));
ok(StoreCluster::poll('the changed list', sub { put(as => 'later') eq 'no response' }),
	'a list that is changed in place applies');
reload("ssl_crl_dir = ''");

trust(qw(middle.crt middle.crl));
is(put(as => 'kept'), 'ok', 'an intermediate CA works without its root');
is(put(as => 'stolen'), 'no response', 'its CRL applies');
is(put(as => 'app'), 'no response', 'the root is not trusted implicitly');
revoke('ca', 'middle');
trust(qw(ca.crt middle.crt ca.crl middle.crl));
is(put(as => 'kept'), 'no response', 'a root can revoke an intermediate CA in the same file');

{
	local $ENV{OPENSSL_CONF} = path('bmp.cnf');
	append_to_file($ENV{OPENSSL_CONF},
		"[req]\nstring_mask = MASK:0x800\ndistinguished_name = dn\n[dn]\n");
	$cluster->certify('bmp', common_name => 'app');
}
is(put(as => 'bmp'), 'ok', 'a common name is converted to UTF-8');

$cluster->certify('prefixed', common_name => 'cert:app');
is(put(as => 'prefixed'), 'no response', 'a common name with a reserved prefix is rejected');

my $anonymous_watch = watch(as => '');
reload("store.etcd_listen = '$url, $plain'", 'store.etcd_client_cert_auth = on');
is(put(as => ''), 'no response', 'store.etcd_client_cert_auth requires a certificate');
ok($cluster->await($anonymous_watch, qr/server stopped/), 'of open connections too');
is(served_name(), 'locked', 'a client with a certificate connects');
like(put(url => $plain), qr/certificate is required/, 'plaintext requests are refused');
is(($cluster->http($node, '/livez', url => $plain))[0], 200, 'plaintext probes are served');
reload('store.etcd_client_cert_auth = off');

$watch = watch();
ok($node->stop('smart', fail_ok => 1), 'a smart shutdown completes with an etcd client connected');
ok($cluster->await($watch, qr/"code":14.*server stopped/), 'the client is told to reconnect');
unlike(slurp_file($node->logfile), qr/store-etcd has ended/, 'store-etcd never had to restart');

$node->start;
ok($cluster->wait_ready($node), 'the endpoint starts with an encrypted key');

done_testing();

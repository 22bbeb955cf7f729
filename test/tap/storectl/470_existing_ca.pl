# storectl certs issues working certificates with a user's CA, or refuses it and writes nothing.

use strict;
use warnings;

use Authorities qw(openssl make_ca invalid_certificates);
use File::Copy qw(copy move);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use StorectlGuards qw(refuses files overwrite);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir;

sub certs
{
	my ($directory, @more) = @_;

	return [ 'certs', '-d', $directory, @more ? @more : 'a=127.0.0.1' ];
}

sub works
{
	my ($directory, $name, $warning, @more) = @_;
	my $ca = files("$directory/ca.crt", "$directory/ca.key");

	fails(certs($directory, @more), 0, $warning // qr/\z/, $name);
	is(invalid_certificates($directory), '', "$name: openssl accepts the certificates");
	is(files("$directory/ca.crt", "$directory/ca.key"), $ca, "$name: the CA is unchanged");
	return;
}

sub is_refused
{
	my ($directory, $name, $pattern, @more) = @_;

	return refuses(sub { files($directory) }, certs($directory, @more), 1, $pattern, $name);
}

sub convert_key
{
	my ($directory, @options) = @_;

	overwrite("$directory/ca.key", openssl(qw(pkey -in), "$directory/ca.key", @options));
	return $directory;
}

# Keys and their identifiers
my $rsa = make_ca("$top/rsa", key => 'rsa:2048',
	extensions => [ 'subjectKeyIdentifier=0123456789abcdef', 'authorityKeyIdentifier=none' ]);
works(convert_key($rsa, '-traditional'), 'PKCS #1, and an arbitrary key identifier');

my $bare = make_ca("$top/bare", key => 'ec -pkeyopt ec_paramgen_curve:P-384',
	extensions => [ 'subjectKeyIdentifier=none', 'authorityKeyIdentifier=none' ]);
convert_key($bare, '-traditional');
overwrite("$bare/ca.key", openssl(qw(ecparam -name secp384r1)) . slurp_file("$bare/ca.key"));
works($bare, 'SEC 1 with parameters, and no key identifier');
works(make_ca("$top/edwards", key => 'ed25519'), 'Ed25519', qr/channel_binding/);

my $both = make_ca("$top/both");
my $text = "\xef\xbb\xbfBag Attributes\n" . join '', map { slurp_file("$both/ca.$_") } qw(key crt);
overwrite("$both/ca.$_", $text =~ s/\n/\r\n/gr) for qw(key crt);
works($both, 'a Windows file with both the key and the certificate');
unlike(slurp_file("$both/a/ca.crt"), qr/PRIVATE/, 'members do not get the key of the CA');

my $locked = convert_key(make_ca("$top/locked"), qw(-aes256 -passout pass:secret));
is_refused($locked, 'an encrypted key', qr/is encrypted.*STORECTL_CA_PASSPHRASE/s);
{
	local $ENV{STORECTL_CA_PASSPHRASE} = 'wrong';
	is_refused($locked, 'a wrong passphrase', qr/could not decrypt/);
	local $ENV{STORECTL_CA_PASSPHRASE} = 'secret';
	works($locked, 'the right passphrase');
}

# Chains
my $root = make_ca("$top/root", days => 100);
my $sub = make_ca("$top/sub", issuer => $root);
my ($own) = slurp_file("$sub/ca.crt") =~ /(.*?END CERTIFICATE-----\n)/s;
overwrite("$sub/ca.crt", $own);
is_refused($sub, 'an intermediate CA without its root', qr/lacks the certificate of "CN=root"/);
overwrite("$sub/ca.crt", slurp_file("$root/ca.crt") . $own);
works($sub, 'an intermediate CA whose root expires soon', qr/CA expires on.*every CA under/s);
is(invalid_certificates($sub, "$root/ca.crt"), '', 'the root alone suffices to verify');
is(openssl(qw(x509 -noout -enddate -in), "$sub/a/server.crt"),
	openssl(qw(x509 -noout -enddate -in), "$root/ca.crt"), 'certificates end with their chain');

my $expired = make_ca("$top/expired");
succeeds(certs($expired), 'a CA that is about to expire');
overwrite("$expired/ca.crt", openssl(qw(x509 -days 0 -in), "$expired/ca.crt",
	'-key', "$expired/ca.key"));
my $issued = time;
StoreCluster::poll('the expiry', sub { time > $issued });
is_refused($expired, 'an expired CA', qr/"CN=expired" expired on/, '--renew');
like(succeeds(certs($expired, qw(--rotate-ca trust)), 'following the hint'),
	qr/certificates of the new CA/, 'no step waits for members that have an expired CA');
is(invalid_certificates($expired), '', 'the certificates can be installed');
is_refused(make_ca("$top/leaf", extensions => ['basicConstraints=CA:false']),
	'a certificate that is no CA', qr/cannot issue.*invalid CA/);
is_refused(make_ca("$top/servers", extensions => ['extendedKeyUsage=serverAuth']),
	'a CA for servers only', qr/cannot issue \S+client\.crt.*purpose/);

# Name constraints
my $narrow = make_ca("$top/narrow", extensions =>
	  ['nameConstraints=critical,permitted;DNS:db.test,permitted;IP:127.0.1.0/255.255.255.0']);
is_refused($narrow, 'a host outside the constraints', qr/for b\.test: permitted subtree/,
	qw(a=a.db.test b=b.test));
works($narrow, 'constraints that exclude localhost', undef, qw(a=a.db.test b=127.0.1.2));
unlike(succeeds(certs($narrow, '--client=kube'), 'one more client'),
	qr/store_peer .*issued/, 'keeps the certificates of members');

# What an interrupted run can leave behind
my $generated = "$top/generated";
succeeds(certs($generated, qw(a=127.0.0.1 b=127.0.0.2)), 'a generated CA');
copy("$generated/b/client.key", "$generated/a/server.key") or die "copy: $!";
unlink "$generated/admin/client.crt" or die "unlink: $!";
works($generated, 'a new key beside its old certificate');
succeeds(certs($generated, '--forget=b'), "forget, $_") for 'once', 'repeated';
is_refused($generated, 'forgetting a stranger', qr/not listed/, '--forget=c');
move("$rsa/ca.crt", "$top/lost.crt") or die "move: $!";
succeeds(certs($rsa), 'a lost ca.crt');
is(slurp_file("$rsa/ca.crt"), slurp_file("$top/lost.crt"), 'is restored from a bundle');

done_testing();

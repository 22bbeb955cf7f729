# storectl certs keeps the CA, keeps keys private, and issues no certificate with extra powers.

use strict;
use warnings;

use File::Copy qw(copy move);
use PostgreSQL::Test::Utils;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(refuses files mode);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir;
my $certs = "$top/certs";
my @certs = ('certs', '-d', $certs);
my $state = sub { files($top) };

sub is_valid_for
{
	my ($purpose, $file) = @_;
	my @verify = (qw(openssl verify -CAfile), "$certs/ca.crt", '-purpose', $purpose);

	return (capture(@verify, "$certs/$file"))[0] == 0;
}

umask 0;
fails([ @certs, 'a=127.0.0.1', '--client=kube' ], 0, qr/creating a new CA in \Q$certs/, 'certs');
is(mode("$certs/$_"), 600, "$_ is private") for qw(ca.key admin/client.key a/server.key);
is(mode($certs), 700, 'the directory of the CA is private');
is(mode("$certs/admin"), 700, 'a bundle is private');

ok(is_valid_for(qw(sslserver a/server.crt)) && !is_valid_for(qw(sslclient a/server.crt)),
	'a server certificate cannot log in');
ok(is_valid_for(qw(sslclient kube/client.crt)) && !is_valid_for(qw(sslserver kube/client.crt)),
	'a client certificate cannot pose as a server');
like((capture(qw(openssl x509 -noout -text -in), "$certs/kube/client.crt"))[1],
	qr/CA:FALSE/, 'a client certificate cannot issue others');

my $keys = files("$certs/ca.key", "$certs/a/server.key");
succeeds([ @certs, '--renew' ], 'renewal');
is(files("$certs/ca.key", "$certs/a/server.key"), $keys, 'renewal keeps the keys');
refuses($state, [ 'certs', '-d', "$top/missing/../certs", 'a=127.0.0.1' ],
	1, qr/through a missing directory/, 'a path that hides the existing CA');

refuses($state, [ @certs, 'admin=127.0.0.2' ], 2, qr/reserved/, 'a member in the admin bundle');
refuses($state, [ @certs, '--client=a' ], 2, qr/used twice/, 'a client in the bundle of a member');
refuses($state, [ @certs, '--client=store_peer' ], 2, qr/reserved/, 'a client as the peer role');
refuses($state, [ @certs, $_ ], 2, qr/invalid name/, "$_ leaves the directory")
  for '--client=../x', '../x=127.0.0.2';

move("$certs/ca.key", "$top/ca.key") or die "move: $!";
refuses($state, [ @certs, '--renew' ], 1, qr/ca\.key does not exist/, 'a CA without its key');
copy("$certs/kube/client.key", "$certs/ca.key") or die "copy: $!";
refuses($state, [ @certs, '--renew' ], 1, qr/is not the key of/, 'a CA with another key');

done_testing();

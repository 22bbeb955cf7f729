# Wrong passwords get no token, and forged or revoked tokens read nothing.

use strict;
use warnings;

use Digest::SHA qw(hmac_sha256_hex);
use Guards qw(server sql disconnect pb etcd etcd_ok);
use Test::More;

my $DENIED = "\x07etcdserver: permission denied";
my $INVALID = "\x10etcdserver: invalid auth token";
my $TOKEN = qr/([ru][0-9a-f]+[.][0-9a-f]+[.][0-9a-f]{64})/x;

my $node = server('node');

sub log_in
{
	my ($name, $password) = @_;

	return etcd($node, 'postgres', 'Endpoint/Login', pb(1 => $name, 2 => $password)) =~ $TOKEN
	  ? $1 : undef;
}

sub role_token
{
	return (etcd_ok($node, 'Auth/Authenticate', 1 => 'app') =~ $TOKEN)[0];
}

# Return the value of the key, or the error.
sub read_with
{
	my ($token) = @_;

	return etcd($node, "token:$token", 'KV/Range', pb(1 => 'k')) =~ s/\A\0.*(value).*/$1/srx;
}

sub revokes
{
	my ($name, $token, $change) = @_;
	my $before = read_with($token);

	$change->();
	return is_deeply([ $before, read_with($token) ], [ 'value', $INVALID ], $name);
}

sql($node, q{CREATE EXTENSION store; CREATE ROLE app LOGIN PASSWORD 'first';
	CREATE ROLE bypass LOGIN BYPASSRLS;
	SELECT store.grant_keys('app', 'read'), store.grant_keys('bypass', 'write')});
etcd_ok($node, 'KV/Put', 1 => 'k', 2 => 'value');
etcd_ok($node, 'Auth/UserAdd', 1 => 'root', 2 => 'canary');
etcd_ok($node, 'Auth/UserGrantRole', 1 => 'root', 2 => 'root');
etcd_ok($node, 'Auth/AuthEnable');
is(sql($node, q{SELECT count(*) FILTER (WHERE position('canary' IN data) > 0),
		count(*) FILTER (WHERE position('SCRAM-' IN data) > 0) FROM store.raft_log_0}),
	'0|1', 'the Raft log has a verifier in place of the password');

is(log_in('root', 'wrong'), undef, 'a wrong password gets no token');
is(etcd($node, 'app', 'Endpoint/Login', pb(1 => 'root', 2 => 'canary'), 'app'),
	$DENIED, 'SQL cannot try passwords');
is(etcd($node, 'bypass', 'Auth/Authenticate', pb(1 => 'postgres'), 'bypass'),
	$DENIED, 'unrestricted access to keys gets no token of another role');
etcd_ok($node, 'Auth/UserAdd', 1 => 'empty');
is(log_in('empty', ''), undef, 'an empty password gets no token');
etcd_ok($node, 'Auth/UserAdd', 1 => 'certified', 3 => pb(1 => \1));
etcd_ok($node, 'Auth/UserChangePassword', 1 => 'certified', 2 => 'new');
is(log_in('certified', 'new'), undef, 'a user without a password cannot be given one');

my $claims = 'r' . unpack('H*', 'postgres') . '.7fffffffffffffff';
is(read_with("$claims." . hmac_sha256_hex($claims, '')),
	$INVALID, 'a role without a signing key has no valid token');

my $token = log_in('root', 'canary');
is(read_with($token =~ s/[.]/.1/rx), $INVALID, 'the signature covers the expiry');

my $expired = 'u' . unpack('H*', 'root') . '.1.' . '0' x 64;
etcd_ok($node, 'Endpoint/RenewTokens', 1 => $expired);
is(sql($node, q{SELECT count(*) FROM store.cluster_data WHERE section = 'token.expiry'}),
	0, 'a forged token renews nothing');
is(etcd($node, 'app', 'Endpoint/RenewTokens', pb(1 => $token), 'app'),
	$DENIED, 'SQL cannot renew tokens');

revokes('a new password revokes the tokens of a user', $token,
	sub { etcd_ok($node, 'Auth/UserChangePassword', 1 => 'root', 2 => 'second') });
revokes('disabling authentication revokes the tokens of users', log_in('root', 'second'),
	sub { etcd_ok($node, "Auth/$_") for qw(AuthDisable AuthEnable) });

$token = role_token();
revokes('a new password revokes the tokens of a role', $token,
	sub { sql($node, q{ALTER ROLE app PASSWORD 'second'}) });

# Other members see only the replicated key.
my $KEYS = q{SELECT count(*) FROM store.cluster_data WHERE name = 'app'};
my $before = sql($node, $KEYS);
etcd_ok($node, 'Endpoint/RenewTokens');
is($before - sql($node, $KEYS), 1, 'a new password drops the signing key of a role');

revokes('VALID UNTIL revokes tokens', role_token(),
	sub { sql($node, q{ALTER ROLE app VALID UNTIL '2000-01-01'}) });
sql($node, q{ALTER ROLE app VALID UNTIL 'infinity'});
$token = role_token();
sql($node, 'ALTER ROLE app NOLOGIN');
is(read_with($token), $DENIED, 'NOLOGIN revokes tokens');

disconnect($node);
done_testing();

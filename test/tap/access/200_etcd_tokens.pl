# Tokens of etcd clients: renewal by use, expiry, revocation, and logins at a full server.

use strict;
use warnings;

use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1, shim => 1);
my ($leader) = $cluster->wait_for_leader;
my ($home, $other) = $cluster->others($leader);
my $INVALID = 'etcdserver: invalid auth token';

sub log_in
{
	my ($node, $password, %options) = @_;

	return $cluster->request($node, 'auth/authenticate',
		{ name => 'app', password => $password // 'secret' }, as => '', %options);
}

# 'OK', or the error of a put with this token.
sub try_token
{
	my ($node, $token) = @_;

	return $cluster->request($node, 'kv/put', { key => b64('k') }, as => '', token => $token)
	  ->{message} // 'OK';
}

sub try_everywhere
{
	my ($token) = @_;

	return [ map { try_token($_, $token) } $cluster->nodes ];
}

sub pass_minutes
{
	my ($minutes) = @_;

	$cluster->{minutes} += $minutes;
	StoreCluster::order($_, 'clock_step_us', $cluster->{minutes} * 60_000_000) for $cluster->nodes;
	return;
}

sub renewal_of
{
	my ($token) = @_;

	return $leader->safe_psql('postgres', <<"SQL");
SELECT value FROM store.cluster_data
WHERE section = 'token.expiry' AND position(name IN '$token') = 1
SQL
}

# Renewal and expiry, with the default TTL of an hour.
my ($used, $idle) = map { log_in($home)->{token} } 1 .. 2;
for my $round (1 .. 3)
{
	my $before = renewal_of($used);

	pass_minutes(50);
	log_in($home, 'secret', token => $idle);
	is(try_token($home, $used), 'OK', "a token in use is valid after $round x 50 minutes");
	StoreCluster::poll('its renewal', sub { renewal_of($used) ne $before });
}
is_deeply(try_everywhere($idle), [ ($INVALID) x 3 ], 'an unused token has expired');
my $renewed = renewal_of($used);
pass_minutes(50);
is(try_token($other, $used), 'OK', 'a renewal counts on a member that never saw the token');
StoreCluster::poll('the report of that member', sub { renewal_of($used) ne $renewed });

# Streams outlive their token.
my @tokens = map { log_in($home)->{token} } 1 .. 2;
my @leases = map { $cluster->request($home, 'lease/grant', { TTL => 9999 })->{ID} } 1 .. 2;
my $held = $cluster->request($home, 'lock/lock', { name => b64('l'), lease => $leases[0] });
my $watch = $cluster->stream($home, 'watch',
	{ create_request => { key => b64('l'), range_end => b64('m') } }, token => $tokens[0]);
$cluster->await($watch, qr/"created":true/);
my $waiter = $cluster->stream($home, 'lock/lock', { name => b64('l'), lease => $leases[1] },
	token => $tokens[1]);
$cluster->await($watch, qr/"events"/);

# Let a report pass, which would otherwise renew both tokens after the step of the clock.
my $before = renewal_of($used);
pass_minutes(50);
try_token($home, $used);
StoreCluster::poll('a report', sub { renewal_of($used) ne $before });
$before = renewal_of($tokens[0]);
pass_minutes(600);
$cluster->request($home, 'lock/unlock', { key => $held->{key} });
ok($cluster->await($waiter, qr/"key"/), 'a wait for a lock outlives its token');
StoreCluster::poll('the watch to be authorized again',
	sub { my $now = renewal_of($tokens[0]); return $now ne '' && $now ne $before });
$cluster->request($home, 'kv/put', { key => b64('l'), value => b64('yes') });
ok($cluster->await($watch, qr/"value":"eWVz"/), 'so does a watch');
$_->{run}->kill_kill for $watch, $waiter;

is(try_token($home, $used), $INVALID, 'a renewed token expires once it is no longer used');
$cluster->configure($other, 'store.etcd_token_ttl = 1');
ok(StoreCluster::poll('a purge', sub { renewal_of($used) eq '' }), 'and its record is removed');
$cluster->configure($other, 'store.etcd_token_ttl = 3600');
$cluster->wait_ready($other);

# Leader changes and restarts.
my $token = log_in($leader)->{token};
$leader->safe_psql('postgres', "SELECT store.transfer_leadership('" . $other->name . "')");
is(try_token($other, $token), 'OK', 'a token is valid at the next leader');
$_->stop for $cluster->nodes;
$_->append_conf('postgresql.conf', "store.election_timeout = '2s'") for $cluster->nodes;
$_->start for $cluster->nodes;
$cluster->wait_ready($_) for $cluster->nodes;
is_deeply(try_everywhere($token), [ ('OK') x 3 ], 'and after a restart of all members');

# Every change to a token invalidates it.
is($home->safe_psql('postgres', <<"SQL"), $INVALID, 'no mutation of a token is accepted');
SELECT DISTINCT
	encode(substr(store_internal.etcd_call('Auth/AuthStatus', '', 'token:' || t), 2), 'escape')
FROM generate_series(1, length('$token')) AS i, unnest('{"", ., 0, f, u, -, é}'::text[]) AS c,
	unnest(ARRAY[overlay('$token' PLACING c FROM i FOR 1), left('$token', i - 1) || c]) AS t
WHERE t <> '$token'
SQL
is(try_token($home, "r\xff"), $INVALID, 'nor is a token that is not UTF-8');

# Revocation.
$home->safe_psql('postgres', q{ALTER ROLE app VALID UNTIL '2000-01-01'});
is(try_token($home, $token), $INVALID, 'VALID UNTIL ends a token');
$home->safe_psql('postgres', q{ALTER ROLE app PASSWORD 'changed' VALID UNTIL 'infinity'});
is(try_token($home, $token), $INVALID, 'a password change revokes a token at once');
ok(StoreCluster::poll('the revocation', sub { try_token($other, $token) eq $INVALID }),
	'and then on the other members');
is_deeply(try_everywhere(log_in($home, 'changed')->{token}), [ ('OK') x 3 ],
	'the new password gives a token for all members');

# Logins that fail for another reason than the password.
$home->safe_psql('postgres', 'ALTER ROLE app CONNECTION LIMIT 0');
is(log_in($home, 'changed')->{code}, 14, 'a login without a connection slot is Unavailable');
like(log_in($home, 'wrong')->{message}, qr/invalid user ID or password/, 'a wrong password is not');

$cluster->has_no_crashes('no server crashed');
done_testing();

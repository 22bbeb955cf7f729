# etcd's Auth API: replicated users and roles, beside PostgreSQL roles and client certificates.
# "make etcd-compare" checks the responses against etcd's.

use strict;
use warnings;

use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1, shim => 1, conf => "log_min_duration_statement = 0\n");
my ($leader) = $cluster->wait_for_leader;
my ($one, $two) = $cluster->others($leader);
my ($DENIED, $INVALID, $NO_USER) =
  map { "etcdserver: $_" } 'permission denied', 'invalid auth token', 'user name is empty';

# PostgreSQL would take this for a verifier, and store it as it is.
my $PASSWORD = 'md5' . '0123456789abcdef' x 2;

$cluster->add_role('operator', write => '');
$cluster->sql_everywhere(q{SELECT store.grant_admin('operator')});
$cluster->certify($_) for qw(tenant host root);

# 'OK', or the error of a request.
sub verdict
{
	my ($node, $method, $message, %options) = @_;

	return $cluster->request($node, $method, $message, as => '', %options)->{message} // 'OK';
}

sub put
{
	my ($node, $key, %options) = @_;

	return verdict($node, 'kv/put', { key => b64($key) }, %options);
}

sub manage
{
	my ($method, %message) = @_;

	return verdict($one, "auth/$method", \%message, as => 'operator');
}

sub ctl
{
	my (@commands) = @_;

	unlike($cluster->etcdctl($one, [split], as => 'operator'), qr/^Error|\A\z/m, $_) for @commands;
	return;
}

# A token, or the error.
sub log_in
{
	my ($name, $password) = @_;
	my $response =
	  $cluster->request($one, 'auth/authenticate', { name => $name, password => $password });

	return $response->{token} // $response->{message};
}

# Who can manage users.
is(verdict($one, 'auth/user/add', { name => 'root' }), $NO_USER, 'a new cluster is closed');
is(verdict($one, 'auth/user/add', { name => 'root' }, as => 'app'), $DENIED,
	'writing all keys is not enough to manage users');
like(manage('enable'), qr/root user does not exist/, 'auth cannot be enabled without root');
ctl("user add root:$PASSWORD", 'auth enable', "user add app:$PASSWORD", 'role add low',
	'role add high', 'role grant-permission low readwrite a c',
	'role grant-permission high read c e', 'user grant-role app low', 'user grant-role app high');
like(manage('user/delete', name => 'root'), qr/invalid auth management/, 'root cannot be deleted');

# Permissions.  The PostgreSQL role "app" can write all keys.
my $root = log_in('root', $PASSWORD);
my $token = log_in('app', $PASSWORD);
is(put($_, 'b', token => $token), 'OK', 'the user is served by ' . $_->name) for $cluster->nodes;
is(put($two, 'z', token => $token), $DENIED, 'a user gains nothing from a role of its name');
is(put($two, 'z', token => log_in('app', 'secret')), 'OK', 'that role can still log in');
is(put($two, 'z', token => $token =~ s/^u/r/r), $INVALID, 'their tokens are not interchangeable');
for my $case (
	[ 'OK', 'kv/range', key => b64('a'), range_end => b64('e') ],
	[ $DENIED, 'kv/range', key => b64('a'), range_end => b64("e\0") ],
	[ $DENIED, 'kv/put', key => b64('d') ],
	[ $DENIED, 'kv/deleterange', key => b64('a'), range_end => b64('d') ],
	[ $DENIED, 'maintenance/defragment' ],
	[ 'OK', 'lease/grant', TTL => 1000 ],
	[ 'OK', 'auth/user/get', name => 'app' ],
	[ $DENIED, 'auth/user/get', name => 'root' ],
	[ 'OK', 'auth/role/get', role => 'low' ],
	[ $DENIED, 'auth/role/get', role => 'root' ],
	[ $DENIED, 'auth/user/list' ],
	[ $DENIED, 'auth/role/add', name => 'mine' ])
{
	my ($expected, $method, @message) = @$case;

	is_deeply([ map { verdict($two, $method, {@message}, token => $_) } $token, $root ],
		[ $expected, 'OK' ], "$method @message, as a user and as root");
}

# A session of an ordinary role cannot speak for the endpoint.
for my $call (q{'Auth/UserList', '', 'cert:root'}, q{'Endpoint/Login', '\x0a0178'},
	q{'Endpoint/RenewTokens', ''})
{
	is( $one->safe_psql('postgres',
			"SET ROLE app; SELECT encode(substr(store_internal.etcd_call($call), 2), 'escape')"),
		$DENIED, "etcd_call($call) is denied");
}

# A member that lags must not act on what it knows.
StoreCluster::order($two, 'sync_delay_ms', 300);
manage('user/revoke', name => 'app', role => 'low');
is(put($two, 'b', token => $token), $DENIED, 'a revocation counts at once on a slow member');
manage('user/grant', user => 'app', role => 'low');
is(put($two, 'b', token => $token), 'OK', 'so does a grant');
manage('user/changepw', name => 'app', password => 'changed');
is(put($two, 'b', token => $token), $INVALID, 'and a password change');
StoreCluster::order($two, 'sync_delay_ms', 0);
like(log_in('app', $PASSWORD), qr/invalid user ID or password/, 'the old password is refused');
$token = log_in('app', 'changed');
manage('user/add', name => 'blank');
like(log_in('blank', ''), qr/invalid user ID or password/, 'an empty password is never accepted');
ctl('role delete low', 'role add low', 'role grant-permission low write b');
is(put($two, 'b', token => $token), $DENIED, 'deleting a role takes it from its users');
ctl('user delete app', 'user add app:changed');
is(put($two, 'b', token => $token), $INVALID, 'a token does not pass to a new user of that name');

# Passwords are stored nowhere.
is( $leader->safe_psql('postgres', <<"SQL"), 't|f', 'the Raft log has verifiers, not passwords');
SELECT bool_or(position('SCRAM-SHA-256' IN data) > 0), bool_or(position('$PASSWORD' IN data) > 0)
FROM store.raft_log_0
SQL
my $hex = unpack 'H*', $PASSWORD;
ok(slurp_file($one->logfile) !~ /$PASSWORD|$hex/, 'the server log has none either');

# Limits.
is(manage('user/add', name => 'n' x 255, password => 'p' x 1024), 'OK', 'the longest credentials');
is(verdict($two, 'maintenance/status', {}, token => log_in('n' x 255, 'p' x 1024)), 'OK', 'work');
like(manage('user/add', name => $_), qr/at most 255 bytes/, 'invalid name') for 'n' x 256, "a\0";
like(manage('user/add', name => 'x', password => $_), qr/at most 1024 bytes/, 'invalid password')
  for 'p' x 1025, "a\0";
like(manage('role/grant', name => 'low', perm => { key => b64('k' x 300_000) }),
	qr/at most 256 kB/, 'the size of a role is limited');
is($leader->safe_psql('postgres', <<'SQL'), 128, 'so are the roles of a user');
SELECT count(*) FROM generate_series(101, 230) AS i, convert_to(i::text, 'UTF8') AS name
WHERE CASE WHEN store_internal.etcd_call('Auth/RoleAdd', '\x0a03' || name) IS NOT NULL THEN
	get_byte(store_internal.etcd_call('Auth/UserGrantRole', '\012\005blank\022\003' || name), 0) = 0
END
SQL

# Client certificates, and the calls with which Kamaji manages a tenant.
$cluster->configure($two, 'store.etcd_client_cert_auth = on', q{store.etcd_anonymous_role = 'app'});
StoreCluster::poll('the reload', sub { put($two, 'k', as => 'root') eq 'OK' });
is(put($two, 'k', token => $root), 'no response', 'no client is admitted without a certificate');
like(manage('user/get', name => 'tenant'), qr/user name not found/, 'the tenant does not exist');
ctl('user add tenant --no-password', 'role add tenant',
	'role grant-permission tenant readwrite /tenant/ --prefix', 'user grant-role tenant tenant');
is(put($two, '/tenant/k', as => 'tenant'), 'OK', 'a certificate stands for the user it names');
is(put($two, 'k', as => $_), $DENIED, "$_ gets nothing else") for qw(tenant app host);
is(put($two, 'k', as => 'operator'), 'OK', 'without such a user it stands for a role');
like(log_in('tenant', 'x'), qr/no password user/, 'the tenant has no password');
ctl('role delete tenant', 'del --prefix /tenant/', 'user delete tenant');
is(put($two, '/tenant/k', as => 'tenant'), $DENIED, 'a deleted tenant is refused');

# Only a member with an anonymous role is open after "auth disable".
ctl('auth disable');
is(put($two, 'k', as => 'host'), 'OK', 'any certificate gets the anonymous role');
like(verdict($two, 'auth/authenticate', { name => 'x', password => 'y' }, as => 'host'),
	qr/authentication is not enabled/, 'and needs no login');
is(put($one, 'k'), $NO_USER, 'without that role the member stays closed');
is(put($one, 'k', token => $root), $INVALID, 'earlier tokens are revoked');
$root = log_in('root', $PASSWORD);
is(verdict($one, 'auth/enable', {}, token => $root), 'OK', 'root is not locked out');

# Mutated requests get one of etcd's verdicts, and leave all members with the same state.
is($leader->safe_psql('postgres', <<'SQL'), '{0,3,9,13}', 'mutated requests');
DO 'BEGIN PERFORM setseed(0.5); END';
SELECT array_agg(DISTINCT get_byte(store_internal.etcd_call('Auth/' || method,
	set_byte(request, i % length(request), (random() ^ 3 * 255)::int)), 0))
FROM generate_series(1, 100) AS i, (VALUES
	('UserAdd', '\x0a01781a020801'::bytea), ('RoleAdd', '\x0a0178'), ('RoleGet', '\x0a036c6f77'),
	('UserGrantRole', '\x0a0361707012036c6f77'),
	('RoleRevokePermission', '\x0a036c6f771201611a0163'),
	('RoleGrantPermission', '\x0a036c6f77120808021201611a0163')) AS valid (method, request)
SQL

# A member is not ready without the PostgreSQL roles of the others' clients.
my $late = $cluster->add_server('late');
$late->safe_psql('postgres',
	"CREATE ROLE $_ LOGIN PASSWORD 'secret' ROLE endpoint; SELECT store.grant_keys('$_', 'write')")
  for qw(app operator);
$late->safe_psql('postgres', q{SELECT store.grant_admin('operator')});
$cluster->join_node($late, $leader);
$cluster->start_endpoint($late);
$cluster->wait_ready($late);
is(put($late, 'k', token => $root), 'OK', 'a new member serves existing users and tokens');
is($leader->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'), 4,
	'all members agree');

# Serializable reads need no quorum.
$_->stop for $leader, $two, $late;
is(verdict($one, 'kv/range', { key => b64('k'), serializable => \1 }, token => $root), 'OK',
	'a user can read from a member without quorum');

$cluster->has_no_crashes('no server crashed');
done_testing();

# A member that has not applied an acknowledged change to etcd's users does not act on old ones.

use strict;
use warnings;

use EtcdSql;
use IPC::Run;
use StoreCluster;
use Test::More;

my $CONF = <<'CONF';
store.etcd_anonymous_role = 'guest'
store.etcd_role = 'endpoint'
store.max_apply_delay = '5min'
CONF
my ($DENIED, $INVALID, $NO_USER) =
  map { "etcdserver: $_" } 'permission denied', 'invalid auth token', 'user name is empty';

my @nodes = map { StoreCluster->server($_, steady => 1, conf => $CONF) } qw(leader slow);
my ($leader, $slow) = @nodes;
my $cluster = bless { nodes => \@nodes }, 'StoreCluster';

$_->safe_psql('postgres', <<'SQL') for @nodes;
CREATE EXTENSION store;
CREATE ROLE endpoint LOGIN BYPASSRLS;
GRANT USAGE ON SCHEMA store, store_internal TO endpoint;
GRANT EXECUTE ON FUNCTION store_internal.etcd_calls TO endpoint;
CREATE ROLE guest ROLE endpoint;
CREATE ROLE host LOGIN ROLE endpoint;
SELECT store.grant_keys('guest', 'write'), store.grant_keys('host', 'write');
SQL
$cluster->join_node($slow, $leader);
EtcdSql::install(@nodes);

# The transaction fails its comparison, and so only reads.
my %REQUESTS = (
	'KV/Range' => q{pb(1, 'k')},
	'KV/Put' => q{pb(1, 'k') || pb(2, 'late')},
	'KV/DeleteRange' => q{pb(1, 'k')},
	'KV/Txn' => q{'\x0a0710011a016b2805120512030a016b1a050a030a016b'},
	'KV/Compact' => 'pb(1, 1)',
	'Watch/Watch' => q{pb(1, 'k')},
	'Lease/LeaseGrant' => 'pb(1, 600)',
	'Lease/LeaseRevoke' => 'pb(1, 7)',
	'Maintenance/Alarm' => q{''},
	'Maintenance/Hash' => q{''},
	'Auth/RoleAdd' => q{pb(1, 'late')});

sub manage
{
	my ($method, $request) = @_;

	$request //= q{''::bytea};
	$leader->safe_psql('postgres', "SELECT etcd('Auth/$method', ARRAY[$request])") == 1
	  or die "$method failed\n";
	return;
}

# Start one batch on the slow member, as store-etcd would.  A call is [credentials, method,
# request], where the request is optional.
sub start_batch
{
	my (@calls) = @_;
	my $credentials = join ',', map { "'$_->[0]'" } @calls;
	my $methods = join ',', map { "'$_->[1]'" } @calls;
	my $requests = join ',', map { $_->[2] // $REQUESTS{ $_->[1] } } @calls;
	my $batch = { output => '' };

	$batch->{run} = IPC::Run::start(
		[ qw(psql -XAtq -U endpoint -d), $slow->connstr('postgres'), -c => <<"SQL" ],
SELECT CASE get_byte(answer, 0) WHEN 0 THEN 'OK' ELSE encode(substr(answer, 2), 'escape') END
FROM store_internal.etcd_calls(ARRAY[$methods], ARRAY[$requests]::bytea[], ARRAY[$credentials])
	AS answer
SQL
		'>&', \$batch->{output});
	return $batch;
}

sub finish_batch
{
	my ($batch) = @_;

	$batch->{run}->finish;
	return split /\n/x, $batch->{output};
}

sub all_wait_or_ended
{
	my (@batches) = @_;
	my $n_running =
	  grep { $_->{run}->pumpable && $_->{run}->pump_nb && $_->{output} eq '' } @batches;

	return $n_running == $slow->safe_psql('postgres', <<'SQL');
SELECT count(*) FROM pg_stat_activity WHERE usename = 'endpoint' AND wait_event_type = 'Extension'
SQL
}

# Make a change that the slow member cannot apply until it has received these batches.
sub while_lagging
{
	my ($change, @lists) = @_;

	$slow->safe_psql('postgres', 'SELECT store.barrier()');
	my $blocker = $slow->background_psql('postgres');
	$blocker->query_safe('BEGIN; LOCK store.cluster_data, store.keys IN SHARE MODE');
	ref $change eq 'CODE' ? $change->() : manage(@$change);
	my @batches = map { start_batch(@$_) } @lists;
	StoreCluster::poll('the requests to arrive', sub { all_wait_or_ended(@batches) });
	$blocker->quit;
	return map { finish_batch($_) } @batches;
}

# Each method goes alone, so that none gains from the barrier of another.
sub verdicts_are
{
	my ($change, $credentials, $expected, @methods) = @_;
	my %verdicts;

	@verdicts{@methods} = while_lagging($change, map { [ [ $credentials, $_ ] ] } @methods);
	return is_deeply(\%verdicts, { map { $_ => $expected } @methods }, "$change->[0]: $expected");
}

sub barriers_of_put
{
	my ($credentials) = @_;
	my $count = q{SELECT sum(requests) FROM store.stat_requests WHERE kind = 'read'};

	$slow->safe_psql('postgres', 'SELECT store.barrier()');
	my $before = $slow->safe_psql('postgres', $count);
	my ($verdict) = finish_batch(start_batch([ $credentials, 'KV/Put' ]));
	return $verdict eq 'OK' ? $slow->safe_psql('postgres', $count) - $before : $verdict;
}

sub revision_of_key
{
	return $leader->safe_psql('postgres',
		q{SELECT FROM store.barrier(); SELECT mod_revision FROM store.keys WHERE key = 'k'});
}

sub add_user
{
	my ($name, $role) = @_;

	manage('UserAdd', "pb(1, '$name') || pb(2, 'secret')");
	manage('UserGrantRole', "pb(1, '$name') || pb(2, '$role')");
	return;
}

add_user('root', 'root');

# Enabling authentication.
is(barriers_of_put($_), 0, "a write of '$_' needs no barrier") for '', 'host', 'cert:host';
my $revision = revision_of_key();
verdicts_are(['AuthEnable'], '', $NO_USER, grep { !/^Auth/x } keys %REQUESTS);
is(revision_of_key(), $revision, 'the refused writes changed nothing');
is(barriers_of_put('cert:root'), 0, 'a write of an etcd user needs no barrier');

# Users and roles.
my $PERMISSION = q{pb(1, 'writer') || '\x1205080212016b'};
my $MEMBERSHIP = q{pb(1, 'app') || pb(2, 'writer')};
my @ON_KEY = qw(KV/Range KV/Put KV/Txn Watch/Watch);

manage('RoleAdd', q{pb(1, 'writer')});
add_user('app', 'writer');
verdicts_are([ RoleGrantPermission => $PERMISSION ], 'cert:app', 'OK', @ON_KEY);
verdicts_are([ UserRevokeRole => $MEMBERSHIP ], 'cert:app', $DENIED, @ON_KEY);
verdicts_are([ UserGrantRole => $MEMBERSHIP ], 'cert:app', 'OK', 'KV/Put');
verdicts_are([ RoleRevokePermission => q{pb(1, 'writer') || pb(2, 'k')} ],
	'cert:app', $DENIED, 'KV/Put');
manage('RoleGrantPermission', $PERMISSION);

my $token = $leader->safe_psql('postgres', <<'SQL');
SELECT substring(encode(store_internal.etcd_call('Endpoint/Login', pb(1, 'app') || pb(2, 'secret')),
	'escape'), 'u617070[.0-9a-f]+$')
SQL
is(barriers_of_put("token:$token"), 0, 'nor does a write with a token');
verdicts_are([ UserChangePassword => q{pb(1, 'app') || pb(2, 'new')} ],
	"token:$token", $INVALID, qw(KV/Range KV/Put));

my $ATTACH = q{SELECT etcd('KV/Put', ARRAY[pb(1, 'z') || pb(3, 9)])};
$leader->safe_psql('postgres', q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 600) || pb(2, 9)])});
is_deeply(
	[
		while_lagging(
			sub { $leader->safe_psql('postgres', $ATTACH) },
			[ [ 'cert:app', 'KV/Put', q{pb(1, 'k') || pb(3, 9)} ] ],
			[ [ 'cert:app', 'KV/Txn', q{'\x120712050a016b1809'} ] ])
	],
	[ $DENIED, $DENIED ],
	'a user cannot join a lease that has just got a key of others');

# The writes of a batch keep their own outcomes when some are repeated.
is_deeply(
	[
		while_lagging([ RoleDelete => q{pb(1, 'writer')} ],
			[ map { [ $_, 'KV/Put' ] } qw(host cert:app cert:root host cert:app) ])
	],
	[ 'OK', $DENIED, 'OK', 'OK', $DENIED ],
	'a change refuses only the clients that it concerns');
verdicts_are([ UserDelete => q{pb(1, 'app')} ], 'cert:app', $DENIED, 'Lease/LeaseGrant');
add_user('admin', 'root');
verdicts_are([ UserRevokeRole => q{pb(1, 'admin') || pb(2, 'root')} ],
	'cert:admin', $DENIED, qw(Auth/RoleAdd KV/Compact));

# A certificate stands for a PostgreSQL role only until an etcd user has its name.
verdicts_are([ UserAdd => q{pb(1, 'host')} ], 'cert:host', $DENIED, qw(KV/Range KV/Put));
verdicts_are(['AuthDisable'], '', 'OK', qw(KV/Range KV/Put));

is($leader->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'),
	2, 'the members agree');
$cluster->has_no_crashes('no server crashed');
done_testing();

# Low disk space and alarms as etcd clients see them, and the URLs of stopped members.

use strict;
use warnings;

use EtcdCluster qw(b64);
use Test::More;

my $cluster = EtcdCluster->new(steady => 1);
my $leader = $cluster->wait_for_leader;
my ($follower, $third) = $cluster->others($leader);
$cluster->add_role('tenant', write => 'tenant/');

my $key = { key => b64('a') };
my $no_space = '8 etcdserver: mvcc: database space exceeded';

sub outcome
{
	my (@request) = @_;
	my $response = $cluster->request(@request);

	return $response->{header} ? 'ok' : "$response->{code} $response->{message}";
}

sub set_alarm
{
	my ($action, $type, %options) = @_;

	return $cluster->request($follower, 'maintenance/alarm',
		{ action => $action, memberID => 1, alarm => $type }, %options);
}

sub fill
{
	is(outcome($follower, 'lease/grant', { ID => 1, TTL => 1000 }), 'ok', 'a grant succeeds');
	is(outcome($follower, 'kv/put', $key), 'ok', 'a put succeeds');
	return;
}

sub check_no_space
{
	my ($cause) = @_;
	my $put = { success => [ { request_put => $key } ] };
	my $delete = {
		compare => [ { %$key, target => 'MOD', result => 'GREATER', mod_revision => 0 } ],
		success => [ { request_delete_range => $key } ],
		failure => [ { request_range => $key } ]
	};

	is(outcome($follower, @$_), $no_space, "$cause: $_->[0] is refused")
	  for [ 'kv/put', $key ], [ 'lease/grant', { TTL => 5 } ], [ 'kv/txn', $put ],
	  [ 'kv/txn', { success => [ { request_txn => $put } ] } ];
	is( $cluster->request($follower, 'kv/txn', $delete)
		  ->{responses}[0]{response_delete_range}{deleted},
		1, "$cause: a transaction that only deletes succeeds");
	is(outcome($follower, 'lease/revoke', { ID => 1 }), 'ok', "$cause: so does a revocation");
	like($cluster->etcdctl($follower, [qw(alarm list)]), qr/alarm:NOSPACE/, "$cause: is listed");
	ok( StoreCluster::poll('/health',
			sub { join(' ', $cluster->http($follower, '/health')) =~ /^503 .*ALARM NOSPACE/ }),
		"$cause: /health fails");
	return;
}

fill();
my $all_space = $follower->safe_psql('postgres',
	"SELECT max_val FROM pg_settings WHERE name = 'store.min_free_space'");
$cluster->configure($follower, "store.min_free_space = $all_space");
StoreCluster::poll('the alarm', sub { $cluster->request($leader, 'maintenance/alarm')->{alarms} });
check_no_space('low disk');
is($cluster->request($leader, 'maintenance/status')->{errors},
	undef, 'a member that accepts writes reports no error');
is($cluster->etcdctl($follower, [qw(alarm disarm)]), '', 'this alarm is not disarmed');
$cluster->configure($follower, 'store.min_free_space = 0');
ok( StoreCluster::poll('space',
		sub { !$cluster->request($follower, 'maintenance/alarm')->{alarms} }),
	'it ends by itself');

fill();
is(set_alarm('ACTIVATE', 'NOSPACE', as => 'tenant')->{code}, 7, 'a tenant cannot raise an alarm');
is(set_alarm('ACTIVATE', 9)->{code}, 3, 'an unknown alarm is refused');
is_deeply(
	set_alarm('ACTIVATE', 'NOSPACE')->{alarms},
	[ { memberID => 1, alarm => 'NOSPACE' } ],
	'an alarm is raised');
check_no_space('raised alarm');
is(outcome($leader, 'kv/put', $key), $no_space, 'it applies to all members');
StoreCluster::has_problem($follower, 'etcd_alarm', 'store.health() reports it',
	objects => 'NOSPACE');
is(set_alarm('DEACTIVATE', 'NOSPACE', as => 'tenant')->{code}, 7, 'a tenant cannot disarm it');
like($cluster->etcdctl($third, [qw(alarm disarm)]), qr/memberID:1 alarm:NOSPACE/, 'etcdctl can');
fill();

set_alarm('ACTIVATE', 'CORRUPT');
is(outcome($follower, 'kv/deleterange', $key), '15 etcdserver: corrupt cluster',
	'CORRUPT refuses deletions, too');
set_alarm('DEACTIVATE', 'CORRUPT');
is(outcome($follower, 'kv/deleterange', $key), 'ok', 'until it is disarmed');

ok( $follower->poll_query_until('postgres',
		"SELECT count(*) = 3 FROM store.cluster_data WHERE section = 'client_urls'"),
	'the members publish their client URLs');
$third->stop;
my $members = $cluster->request($follower, 'cluster/member/list')->{members};
is_deeply(
	{ map { $_->{name} => $_->{clientURLs} } @$members },
	{ map { $_->name => [ $cluster->url($_) ] } $cluster->nodes },
	'MemberList keeps those of a stopped member');

done_testing();

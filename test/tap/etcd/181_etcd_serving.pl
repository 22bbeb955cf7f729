# What etcd clients see of a member that is slow, hung, without quorum or removed.

use strict;
use warnings;

use EtcdCluster qw(b64);
use IO::Socket::INET;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1, conf => "store.request_timeout = '10min'\n");
my $leader = $cluster->wait_for_leader;
my ($one, $two) = $cluster->others($leader);
my %key = (key => b64('key'));
my @require_leader = (curl => [ '-H', 'Grpc-Metadata-hasleader: true' ]);
my @paused;

END { kill 'CONT', @paused }

sub pause
{
	my ($node, $condition) = @_;

	push @paused,
	  split /\n/, $node->safe_psql('postgres', "SELECT pid FROM pg_stat_activity WHERE $condition");
	kill 'STOP', @paused;
	return;
}

sub resume
{
	kill 'CONT', splice @paused;
	$cluster->wait_ready($_) for $cluster->running;
	return;
}

sub watch
{
	my ($node) = @_;
	my $stream = $cluster->stream($node, 'watch', { create_request => \%key }, @require_leader);

	$cluster->await($stream, qr/"created":true/) or die "no watch: $stream->{output}\n";
	return $stream;
}

sub turns_clients_away
{
	my ($node, $stream, $name) = @_;

	ok($cluster->await($stream, qr/"code":14.*server stopped/), "$name: watches must reconnect")
	  or diag($stream->{output});
	ok(!IO::Socket::INET->new('127.0.0.1:' . $cluster->etcd_port($node)),
		"$name: the port is closed");
	return;
}

sub page
{
	my ($path) = @_;

	return join ' ', $cluster->http($leader, $path);
}

unlike(slurp_file($_->logfile), qr/ERROR:/, $_->name . ' has logged no error') for $cluster->nodes;

# Hung members.  The leader and one follower can still commit.
my @watches = map { watch($_) } $one, $two;
pause($one, "backend_type = 'store raft worker'");
pause($two, "backend_type = 'store apply worker'");
$cluster->request($leader, 'kv/put', \%key);
turns_clients_away($one, $watches[0], 'hung raft worker');
turns_clients_away($two, $watches[1], 'hung apply worker');
resume();
is($cluster->request($_, 'kv/range', \%key)->{count}, 1, $_->name . ' serves again') for $one, $two;

# The leader keeps its role but cannot commit.  Each request arrives alone, to get its own session.
@watches = map { watch($_) } $leader, $one;
pause($one, "application_name = 'store-etcd'");
pause($_, "backend_type = 'store raft worker'") for $one, $two;
my @blocked;
for my $count (1 .. 12)
{
	push @blocked, $cluster->stream($leader, 'kv/put', \%key);
	StoreCluster::poll('the put to arrive',
		sub { (page('/metrics') =~ /started_total\{grpc_method="Put".* (\d+)/)[0] > $count });
}
my %range = (%key, range_end => b64('z'));
my @serializable = (serializable => JSON::PP::true);
my %get = (%key, @serializable);
push @blocked, map { $cluster->stream($leader, 'kv/range', $_) } \%key, \%range;
turns_clients_away($one, $watches[1], 'silent server');
for my $case (
	[ 'Status', 'maintenance/status', {} ],
	[ 'a serializable get', 'kv/range', \%get ],
	[ 'a serializable list', 'kv/range', { %range, @serializable } ],
	[ 'a serializable Txn', 'kv/txn', { success => [ { request_range => \%get } ] } ])
{
	my ($name, @request) = @$case;

	is($cluster->request($leader, @request, @require_leader)->{message},
		undef, "blocked writes do not block $name");
}
like(page('/metrics'), qr/^etcd_server_has_leader 1\n.*^etcd_server_is_leader 1$/ms,
	'or metrics');
resume();
ok($cluster->await($watches[0], qr/"events"/), 'blocked writes are not "no leader"');
$_->{run}->kill_kill for @blocked, $watches[0];

my $watch = watch($two);
$leader->safe_psql('postgres', "SELECT store.remove_member('" . $two->name . "')");
turns_clients_away($two, $watch, 'removed member');
$two->stop;

# Loss of quorum.
my $lease = $cluster->request($leader, 'lease/grant', { TTL => 3600 })->{ID};
$cluster->request($leader, 'election/campaign', { name => b64('office'), lease => $lease });
$watch = watch($leader);
my $observer =
  $cluster->stream($leader, 'election/observe', { name => b64('office') }, @require_leader);
$cluster->await($observer, qr/"kv"/) or die "no observer: $observer->{output}\n";
$cluster->configure($leader, "store.request_timeout = '1s'");
$one->stop;
my $response = $cluster->request($leader, 'kv/put', \%key);
is("@$response{qw(code message)}", '14 etcdserver: request timed out', 'a timeout is Unavailable');
my $failures = sub { (page('/metrics') =~ /peer_sent_failures_total\{To="\w+"\} (\d+)/)[0] };
my $before = $failures->();
ok(StoreCluster::poll('send failures', sub { $failures->() > $before + 2 }),
	'send failures keep rising while a peer is down');

# A restart of its raft worker deposes the leader without waiting for the old election timeout.
$cluster->set_election_timeout('1s');
$leader->safe_psql('postgres', q{
	SELECT pg_terminate_backend(pid) FROM pg_stat_activity
	WHERE backend_type = 'store raft worker'});
ok($cluster->await($watch, qr/no leader/), 'a watch that requires a leader ends');
ok($cluster->await($observer, qr/no leader/), 'so does any other such stream');
is($cluster->request($leader, 'kv/txn', { compare => [ \%key ] })->{code},
	14, 'a Txn that only compares needs a quorum');
like(page('/health'), qr/^503 .*RAFT NO LEADER/, '/health fails');
like(page('/readyz'), qr/^503 .*\[\+\]serializable_read ok\n\[-\]linearizable_read failed/s,
	'/readyz names the check that fails');
like(page($_), qr/^200/, "$_ passes")
  for qw(/health?serializable=true /livez /livez/serializable_read /readyz/non_learner
  /readyz?exclude=data_corruption&exclude=linearizable_read);
like(page($_), qr/^503/, "$_ fails")
  for qw(/health?serializable=false /readyz/linearizable_read /readyz?exclude=linearizable);

$cluster->has_no_crashes('no server crashed');
done_testing();

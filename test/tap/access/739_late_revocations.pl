# A revocation binds a member that learns of it from a Raft snapshot, and a write that is repeated.

use strict;
use warnings;

use EtcdCluster qw(b64);
use StoreCluster;
use Test::More;
use WireClient;

my $DENIED = 7;
my $cluster = EtcdCluster->new(steady => 1, conf => <<'CONF');
fsync = off
store.log_segment_size = '64kB'
store.etcd_anonymous_role = 'shop'
CONF
my $leader = $cluster->wait_for_leader;
my ($late) = $cluster->others($leader);

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }
sub settle { return sql($late, 'SELECT store.barrier(), store.await_access()') }
sub client { return WireClient->new($late, user => 'shop') }
sub outcome { my ($answer) = @_; return $answer->{sqlstate} // $answer->{rows}[0][0] }
sub grant { my ($grant) = @_; return sql($leader, "SELECT store.grant_access('shop', $grant)") }
sub revoke { my ($grant) = @_; return sql($leader, "SELECT store.revoke_access('shop', $grant)") }
sub last_index { return $cluster->status($leader, 'last_index') }

sub put
{
	my ($name) = @_;

	return qq{SELECT op FROM store.put('{"apiVersion": "v1", "kind": "ConfigMap",
		"metadata": {"namespace": "shop", "name": "$name"}}')};
}

sub etcd
{
	my ($method) = @_;

	return $cluster->request($late, "kv/$method", { key => b64('/a/1') }, as => '')->{code} // 0;
}

sub stop_worker
{
	my ($name) = @_;
	my $pid =
	  sql($late, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'store $name worker'");

	$late->poll_query_until('postgres',
		"SELECT xact_start IS NULL FROM pg_stat_activity WHERE pid = $pid");
	kill 'STOP', $pid;
	return $pid;
}

sub miss_by_snapshot
{
	my ($change) = @_;
	my $offset = -s $late->logfile;
	my $worker = stop_worker('raft');

	$cluster->outrun;
	$change->();
	$cluster->outrun;
	kill 'CONT', $worker;
	$late->wait_for_log(qr/installed[ ]a[ ]Raft[ ]snapshot/x, $offset);
	$late->poll_query_until('postgres', 'SELECT store.barrier() > 0');
	return;
}

# The role keeps a grant of each kind, so no catalog changes and invalidates the caches.
my ($RESOURCES, $KEYS) = (q{'write', namespace => 'shop'}, q{'write-keys', key => '/a/'});
my $OTHER = q{'write', namespace => 'third'};
sql($leader, q{SELECT store.put_role('shop')});
grant($_) for q{'write', namespace => 'other'}, q{'write-keys', key => '/b/'};

for my $case ([ $RESOURCES, put('repeated'), '42501' ],
	[ $KEYS, q{SELECT get_byte(store_internal.etcd_call('KV/Put', '\x0a042f612f31'), 0)}, $DENIED ])
{
	my ($grant, $write, $refusal) = @$case;

	grant($_) for $grant, $OTHER;
	settle();
	my $session = client();

	# The state machine refuses the first attempt, because of an unrelated revocation.
	my $worker = stop_worker('apply');
	revoke($OTHER);
	my $index = last_index();
	$session->ask($write);
	StoreCluster::poll('the first attempt', sub { last_index() > $index });
	$late->poll_query_until('postgres',
		'SELECT wait_event IS NOT NULL FROM pg_stat_activity WHERE pid = ' . $session->pid);
	kill 'STOP', $session->pid;
	kill 'CONT', $worker;
	sql($late, 'SELECT store.barrier()');

	# The second one is authorized by a member that lacks the revocation that matters.
	stop_worker('apply');
	revoke($grant);
	$index = last_index();
	kill 'CONT', $session->pid;
	StoreCluster::poll('the second attempt', sub { last_index() > $index });
	kill 'CONT', $worker;
	is(outcome($session->answer), $refusal, "a repeated write does not pass a revocation: $grant");
	$session->hang_up;
}
is(sql($leader, 'SELECT (SELECT count(*) FROM store.keys) + count(*) FROM store.resources'),
	0, 'nothing is written');

grant($_) for $RESOURCES, $KEYS;
settle();
my ($reader, $writer, $listener) = map { client() } 1 .. 3;
my $COUNT = q{SELECT count(*) FROM store.resources WHERE namespace = 'shop'};
is(outcome($writer->query(put('before'))), 'Created', 'the role writes');
is(outcome($reader->query("PREPARE p AS $COUNT; EXECUTE p")), 1, 'it reads');
is(etcd($_), 0, "and so does its etcd client: $_") for qw(put range);
$listener->query('LISTEN "store.ConfigMap.shop"');

miss_by_snapshot(sub { revoke($_) for $RESOURCES, $KEYS });
$cluster->wait_ready($late);
is(outcome($reader->query($_)), 0, "after a Raft snapshot, an open session reads nothing: $_")
  for 'EXECUTE p', $COUNT;
is(outcome($writer->query(put('after'))), '42501', 'nor does it write');
is(etcd($_), $DENIED, "an etcd client is refused: $_") for qw(put range);
sql($leader, put('later'));
my $heard = $listener->answer;
ok($heard->{closed} && !@{ $heard->{heard} }, 'a listener is ended before it hears more');

miss_by_snapshot(sub { sql($leader, q{SELECT store.drop_role('shop')}) });
ok($late->poll_query_until('postgres', q{SELECT count(*) = 0 FROM pg_roles WHERE rolname = 'shop'}),
	'a Raft snapshot without any role removes the last one');

$cluster->is_verified('the members agree');
$cluster->has_no_crashes('no crash');
done_testing();

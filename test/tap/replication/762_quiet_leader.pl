# An idle leader sleeps through the replies to its heartbeats, but through none that a client needs.

use strict;
use warnings;

use EtcdCluster;
use Guards qw(sql await disconnect start finish);
use StoreCluster;
use Test::More;

# Sessions relay the messages only if they are encrypted.
my $cluster = EtcdCluster->new(steady => 1);
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);

# Nothing but the requests below may wake the leader.
for my $node ($cluster->nodes)
{
	$cluster->configure($node, "store.election_timeout = '10min'", "store.etcd_listen = ''",
		"store.heartbeat_interval = '1min'", "store.request_timeout = '20s'");
	await($node, 'the end of the endpoint',
		q{SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name = 'store-etcd'});
}

# A request that waited for another wakeup would take at least a second, and these would time out.
my $REPEAT = q{SET statement_timeout = '50s'; SELECT count(%s) FROM generate_series(1, 200) AS n};
my $put = q{store.put(jsonb_set(%s, '{data,value}', to_jsonb(n::text)))};
for my $node ($leader, $follower)
{
	my $name = $node == $leader ? 'leader' : 'follower';

	is(sql($node, sprintf $REPEAT, 'store.barrier()'), 200, "reads on the $name are confirmed");
	is(sql($node, sprintf $REPEAT, sprintf $put, StoreCluster::configmap($name, 0)),
		200, "writes on the $name commit");
}

# The other follower does not flush these writes at once.  It must when the leader's disk hangs.
$cluster->configure($_, "wal_writer_delay = '10s'") for $cluster->nodes;
my @flushing = split /\n/x, sql($leader, q{SELECT pid FROM pg_stat_activity
	WHERE backend_type IN ('store flush worker', 'walwriter')});
kill 'STOP', @flushing;
is(sql($follower, sprintf $REPEAT, sprintf $put, StoreCluster::configmap('spare', 0)),
	200, 'the followers commit without the leader');
kill 'CONT', @flushing;

# The follower replies and then fails, while the leader does not run.
my $WORKER = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'};
my ($leader_pid, $follower_pid) = map { sql($_, $WORKER) } $leader, $follower;
kill 'STOP', $follower_pid;
my $index = sql($leader,
	'SELECT resource_version FROM store.put(' . StoreCluster::configmap('last', 0) . ')');
kill 'STOP', $leader_pid;
kill 'CONT', $follower_pid;
await($follower, 'the last entry', "SELECT last_index >= $index FROM store.status");
sql($follower, 'CHECKPOINT');
kill 'STOP', $follower_pid;
my $removal = start($leader,
	"SET statement_timeout = '3s'; SELECT store.remove_member('@{[ $other->name ]}')");
await($leader, 'the removal', q{SELECT count(*) = 1 FROM pg_stat_activity
	WHERE query ~ '^SET.*remove_member' AND wait_event_type = 'Extension'});
kill 'CONT', $leader_pid;
like(finish($removal), qr/statement\ timeout/x, 'a removal waits for a sign of life');
is(sql($leader, 'SELECT max(index) FROM store.raft_log_0'), $index, 'and an earlier reply is none');
kill 'CONT', $follower_pid;

disconnect($_) for $cluster->nodes;
$cluster->has_no_crashes('no crashes');

done_testing();

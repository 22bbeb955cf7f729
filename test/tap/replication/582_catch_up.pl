# A member that is sent more than it can take slows the sender down, and loses no message.

use strict;
use warnings;

use EtcdCluster;
use PostgreSQL::Test::Utils;
use Test::More;

# With TLS, a session relays the messages.
my $cluster = EtcdCluster->new(nodes => 3,
	conf => "store.election_timeout = 10min\nstore.request_timeout = 3min\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);
my $MB = 2**20;

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

# The 64 APPENDs that a leader keeps in flight then exceed the inbox.
sub write_megabytes
{
	my ($n) = @_;

	return sql($leader, <<"SQL");
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
	'metadata', jsonb_build_object('name', 'a', 'namespace', 'default'),
	'data', jsonb_build_object('value', repeat('x', $MB * 3 / 4) || i))))
FROM generate_series(1, $n * 4 / 3) AS i
SQL
}

my $worker = sql($follower,
	q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'});
kill 'STOP', $worker;
write_megabytes(45);
ok($follower->poll_query_until('postgres', "SELECT inbox_bytes > 30 * $MB FROM store.stat_raft"),
	'the inbox of a busy raft worker fills up');
kill 'CONT', $worker;
sql($follower, 'SELECT store.barrier()');
is(sql($follower, 'SELECT dropped_messages FROM store.stat_raft'), 0, 'but no message is lost');
$cluster->is_same_everywhere('all have the same');

done_testing();

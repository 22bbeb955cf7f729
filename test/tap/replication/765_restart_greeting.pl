# A restarted member announces itself as soon as it can, and not an election timeout later.

use strict;
use warnings;

use EtcdCluster;
use Guards qw(sql await disconnect);
use StoreCluster;
use Test::More;

my $cluster = EtcdCluster->new(steady => 1);
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);
my $SENT = "SELECT sent_messages FROM store.stat_peers WHERE name = '@{[ $other->name ]}'";

# While the other members say nothing, the follower has nothing to answer.
my @workers = map {
	sql($_, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'})
} $leader, $other;
kill 'STOP', @workers;

# At its recorded address, it would be silent until it is called, because it could be a clone.
$follower->append_conf('postgresql.conf', "store.election_timeout = '10min'\n"
	  . "store.advertise = 'port=@{[ $follower->port ]} host=127.0.0.1 dbname=postgres'");
$follower->restart;
await($follower, 'the announcement', "SELECT ($SENT) > 0");
is(sql($follower, $SENT), 1, 'a restarted member announces itself once');
kill 'CONT', @workers;

disconnect($_) for $cluster->nodes;
$cluster->has_no_crashes('no crashes');

done_testing();

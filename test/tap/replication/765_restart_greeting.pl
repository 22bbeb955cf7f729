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

# Followers have nothing else to send to each other.
$cluster->configure($follower, "store.election_timeout = '10min'");
disconnect($follower);
$follower->restart;

my $SENT = "SELECT sent_messages FROM store.stat_peers WHERE name = '@{[ $other->name ]}'";
await($follower, 'the announcement', "SELECT ($SENT) > 0");
sql($follower, 'SELECT store.put(' . StoreCluster::configmap('after', 0) . ')');
cmp_ok(sql($follower, $SENT), '<=', 2, 'the announcement is not repeated');

disconnect($_) for $cluster->nodes;
$cluster->has_no_crashes('no crashes');

done_testing();

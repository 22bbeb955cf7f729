# Damage that makes the raft worker fail right after each start is found and repaired.

use strict;
use warnings;

use Damage qw(sql file_of fill while_stopped await_repair);
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(conf => "store.check_interval = 0\n");
my $leader = $cluster->wait_for_leader;
my ($damaged, $restarted) = $cluster->others($leader);

# The member notes each new incarnation of a peer.  The index then leads beyond the table's end.
my $file = file_of($damaged, 'store.raft_starts');
while_stopped($damaged,
	sub {
		truncate $file, 0 or die "truncate: $!\n";
		$restarted->restart;
		$cluster->wait_for_leader;
	});
ok(await_repair($damaged, 1), 'the member is repaired');
like(sql($damaged, 'SELECT evidence FROM store.damage_log'), qr/raft_starts/x, 'for that damage');
fill($damaged, 3, 'after');
$cluster->is_same_everywhere('and serves again');

done_testing();

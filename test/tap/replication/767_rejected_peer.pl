# A member whose login is rejected keeps its pause, although it hears from that peer.

use strict;
use warnings;

use EtcdCluster;
use List::Util qw(sum);
use StoreCluster;
use Test::More;
use Time::HiRes qw(time);

my $cluster = EtcdCluster->new(steady => 1);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);

sub failures
{
	return sum(($cluster->http($leader, '/metrics'))[1] =~ /sent_failures_total\S+ \s (\d+)/gx);
}

# Without a leader, the follower asks for votes several times a second.  The restart ends its
# promise to wait for the old timeout.
$follower->append_conf('postgresql.conf', "store.election_timeout = '100ms'");
$follower->append_conf('postgresql.conf', "store.heartbeat_interval = '20ms'");
$follower->restart;
$follower->poll_query_until('postgres', 'SELECT store.barrier() > 0') or die "no leader\n";
my ($before, $began) = (failures(), time);
$follower->safe_psql('postgres', $_)
  for 'ALTER ROLE peer NOLOGIN',
  q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'peer'};

# With pauses of half a second, these take 11 seconds, and with the shortest pause about 3.
StoreCluster::poll('25 failures', sub { failures() >= $before + 25 });
cmp_ok(time - $began, '>', 6, 'its messages do not end the pause between attempts');

$follower->safe_psql('postgres', 'ALTER ROLE peer LOGIN');
$cluster->set_election_timeout('1min', $follower);
ok($follower->poll_query_until('postgres', 'SELECT store.barrier() > 0'),
	'the member returns once the login works');
$cluster->has_no_crashes('no crashes');

done_testing();

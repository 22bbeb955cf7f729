# A member whose login is rejected tries less and less often, although it hears from that peer.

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
$follower->append_conf('postgresql.conf', "store.election_timeout = '300ms'");
$follower->restart;
$follower->poll_query_until('postgres', 'SELECT store.barrier() > 0') or die "no leader\n";
my ($before, $began) = (failures(), time);
$follower->safe_psql('postgres', $_)
  for 'ALTER ROLE peer NOLOGIN',
  q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'peer'};

# At the usual longest pause of half a second, these would take about 6 seconds.
StoreCluster::poll('15 failures', sub { failures() >= $before + 15 });
cmp_ok(time - $began, '>', 8, 'the pause between attempts grows');

$follower->safe_psql('postgres', 'ALTER ROLE peer LOGIN');
$cluster->set_election_timeout('1min', $follower);
ok($follower->poll_query_until('postgres', 'SELECT store.barrier() > 0'),
	'the member returns once the login works');
$cluster->has_no_crashes('no crashes');

done_testing();

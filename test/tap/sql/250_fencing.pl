# store.lead() on followers, as a role that can write only Leases: a loser's fence never
# holds, and failover does not need one uninterrupted call.

use strict;
use warnings;

use IPC::Run;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new;
my ($one, $two) = $cluster->others($cluster->wait_for_leader);

for my $node ($one, $two)
{
	$node->safe_psql('postgres', q{CREATE ROLE candidate;
		SELECT store.grant_write('candidate', 'coordination.k8s.io', 'Lease')});
}

# A statement that prints whether the holder leads, and whether its fence holds.
sub lead
{
	my ($holder, $ttl) = @_;

	return "SET ROLE candidate; SELECT leads, succeeded FROM store.lead('job', '$holder', '$ttl'),"
	  . " store.txn(fence, '[]')";
}

is($one->safe_psql('postgres', lead('one', '1 h')), 't|t', "the leader's fence holds");

my $loser = IPC::Run::start(
	[ 'psql', '-XAtq', '-d', $two->connstr('postgres'), '-c', lead('two', '1 h') ],
	'<', \undef, '>', \my $answer);
$two->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_stat_activity
	WHERE query LIKE 'SET ROLE%' AND wait_event_type = 'Extension' AND backend_xmin IS NULL});
$one->safe_psql('postgres', lead('one', '3 s'));
$loser->finish;
is($answer, "f|f\n", "a loser's fence does not");

# Each attempt uses a new session and ends before the 3 seconds are over.
my $holder = q{SELECT store.get('Lease', 'job', 'default') #>> '{spec,holderIdentity}'};
StoreCluster::poll('a takeover', sub {
	$two->psql('postgres', "SET statement_timeout = '2s'; " . lead('two', '1 h'),
		stderr => \my $timeout);
	return $one->safe_psql('postgres', $holder) eq 'two';
});
is($two->safe_psql('postgres', lead('two', '1 h')), 't|t', 'interrupted calls take over');

done_testing();

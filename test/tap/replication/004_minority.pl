# One of three nodes is up: writes fail in time with the documented SQLSTATE
# and the last known leader in DETAIL, local reads work, and what was refused
# for certain never happens.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new;
my ($one) = $cluster->nodes;

$one->safe_psql('postgres',
	'SELECT store.put(' . StoreCluster::configmap('before', 1) . ')');

sub check_survivor
{
	my ($what) = @_;
	my ($state, $error);

	$cluster->wait_all_writable;
	my $leader = $cluster->wait_for_leader;
	my $last_leader = $leader->name;
	my $survivor = $what eq 'leader' ? $leader : ($cluster->others($leader))[0];
	my @dead = $cluster->others($survivor);
	$cluster->kill9(@dead);

	# A leader finds out within an election timeout, by check-quorum.
	$survivor->poll_query_until('postgres',
		"SELECT state <> 'leader' AND leader IS NULL FROM store.status")
	  or die 'still believes in a leader';

	($state, $error) = StoreCluster::sqlstate($survivor,
			"SET store.request_timeout = '1s';\nSELECT store.put("
		  . StoreCluster::configmap("refused-$what", 1)
		  . ');');
	is($state, 'RS503', "$what: a write is refused");
	like($error, qr/\b1000 ms\b/, "$what: when the session's timeout has passed");
	like($error, qr/DETAIL: .*\b$last_leader\b/, "$what: DETAIL names the last known leader");

	for my $sql ('SELECT store.delete(\'ConfigMap\', \'before\', \'default\');',
		'SELECT store.patch(\'ConfigMap\', \'before\', \'{"data": {"value": "2"}}\', \'default\');',
		'SELECT store.update(' . StoreCluster::configmap('before', 2) . ');',
		'SELECT store.create(' . StoreCluster::configmap("refused-too-$what", 1) . ');',
		'SELECT store.get(\'ConfigMap\', \'before\', \'default\');',
		'SELECT count(*) FROM store.list(\'ConfigMap\');',
		'SELECT store.barrier();')
	{
		($state) = StoreCluster::sqlstate($survivor, "SET store.request_timeout = '300ms';\n$sql");
		is($state, 'RS503', "$what: $sql");
	}

	is( $survivor->safe_psql('postgres', q{
		SET store.read_consistency = 'local';
		SELECT store.get('ConfigMap', 'before', 'default')#>>'{data,value}',
			(SELECT count(*) FROM store.list('ConfigMap', 'default'))}),
		'1|1', "$what: local reads work");
	is($survivor->safe_psql('postgres', 'SELECT count(*) FROM store.resources'),
		'1', "$what: and so does plain SQL");

	$cluster->restart_killed($_) for @dead;
	$cluster->wait_for_leader;
	$cluster->wait_all_writable;
	is( $survivor->safe_psql('postgres',
			"SELECT count(*) FROM store.resources WHERE name LIKE 'refused%'"),
		'0', "$what: what was refused did not happen");
	is( $survivor->safe_psql('postgres',
			"SELECT count(*) FROM store.events WHERE name LIKE 'refused%'"),
		'0', "$what: not for a moment");
	return;
}

check_survivor('leader');
check_survivor('follower');

# The instant before a leader finds out: it has taken the write into its log,
# so nobody can say; the error says so.
my $leader = $cluster->wait_for_leader;
# A raft worker outlives its postmaster for a moment, and could still acknowledge.
my @workers = map {
	$_->safe_psql('postgres', q{SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'store raft'})
} $cluster->others($leader);
$cluster->kill9($cluster->others($leader));
kill 'KILL', @workers;
my ($state, $error) = StoreCluster::sqlstate($leader,
		"SET store.request_timeout = '1s';\nSELECT store.put("
	  . StoreCluster::configmap('unknown', 1)
	  . ');');
like($state, qr/^RS50[03]$/, 'a write at that moment ends in an error');
like($error, $state eq 'RS500' ? qr/may/ : qr/DETAIL/, 'which says how certain it is');

done_testing();

# A compaction does not take the deletion of an owner away from the garbage collector.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $COUNT = 20_000;    # more than the collector deletes before a segment is emptied
my $cluster = StoreCluster->new(conf => 'fsync = off');
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);

sub plant
{
	return $follower->safe_psql('postgres', <<"SQL");
SELECT op FROM store.create('{"apiVersion": "v1", "kind": "Tree", "metadata": {"name": "oak"}}');
SELECT count(store.txn('[]', batch)) FROM (
	SELECT jsonb_agg(jsonb_build_object('create', jsonb_build_object('apiVersion', 'v1',
		'kind', 'Leaf', 'metadata', jsonb_build_object('name', 'leaf-' || i,
			'ownerReferences', jsonb_build_array(jsonb_build_object('apiVersion', 'v1',
				'kind', 'Tree', 'name', 'oak', 'uid', tree.uid)))))) AS batch
	FROM store.resources AS tree, generate_series(1, $COUNT) AS i
	WHERE tree.kind = 'Tree' GROUP BY i / 500) AS batches;
SQL
}

sub fell
{
	return $follower->safe_psql('postgres',
		q{SELECT resource_version FROM store.delete('Tree', 'oak')});
}

sub leaves_after_compaction
{
	my ($deletion) = @_;

	$follower->poll_query_until('postgres', "SELECT store_internal.history_floor() >= $deletion"
		  . " AND NOT EXISTS (SELECT FROM store.events WHERE resource_version = $deletion)")
	  or BAIL_OUT('the history is not compacted');
	return $follower->safe_psql('postgres',
		q{SELECT store.barrier() * 0 + count(*) FROM store.resources WHERE kind = 'Leaf'});
}

plant();
$_->safe_psql('postgres', 'ALTER SYSTEM SET store.history_retention = 0; SELECT pg_reload_conf()')
  for $cluster->nodes;
my $deletion = fell();
$leader->stop('immediate');
is(leaves_after_compaction($deletion), 0, 'a new leader collects before it compacts');

$leader->start;
$cluster->wait_all_writable;
$follower = $cluster->wait_for_leader;
plant();
$deletion = fell();
$follower->safe_psql('postgres', "SELECT store.compact($deletion)");
is(leaves_after_compaction($deletion), 0, 'the leader keeps what store.compact() has discarded');

done_testing();

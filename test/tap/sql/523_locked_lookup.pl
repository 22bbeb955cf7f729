# A write that cannot look at a locked table tells its client to try another member.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => "store.max_apply_delay = '10min'\n");
my ($node) = $cluster->nodes;
my $boat = q{'{"apiVersion": "example.com/v1", "kind": "Boat", "metadata": {"name": "b"}}'};

$node->safe_psql('postgres', q{SELECT store.register('{
	"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
	"metadata": {"name": "boats.example.com"},
	"spec": {"group": "example.com", "scope": "Cluster",
		"names": {"kind": "Boat", "plural": "boats"},
		"versions": [{"name": "v1", "served": true, "storage": true,
			"schema": {"openAPIV3Schema": {"type": "object"}}}]}}')});

# A session reads the definition of a kind before its first write of it.
my $locker = $node->background_psql('postgres');
$locker->query_safe('BEGIN; LOCK TABLE store.resources');
for my $case ([ 'store.request_timeout', 'RS503' ], [ 'lock_timeout', '55P03' ])
{
	my ($setting, $expected) = @$case;
	my ($state) = StoreCluster::sqlstate($node, "SET $setting = 100; SELECT store.put($boat)");

	is($state, $expected, "a write fails at $setting");
}
$locker->query_safe('ROLLBACK');
$locker->quit;
is($node->safe_psql('postgres', "SELECT op FROM store.put($boat)"),
	'Created', 'nothing was written');

done_testing();

# A leader that cannot apply hands over.  Without damage, that rebuilds no member.

use strict;
use warnings;

use Damage qw(sql await set fill await_check);
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(conf => "max_prepared_transactions = 1\n");
my $INSIST = 'SET allow_system_table_mods = on;';

sub put_through
{
	my ($node, $name) = @_;

	return StoreCluster::sqlstate_at_timeout($node,
		'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')');
}

sub hands_over
{
	my ($leader, $name) = @_;
	my ($other) = $cluster->others($leader);

	put_through($other, $name);
	ok(await($other, "SELECT leader <> '@{[ $leader->name ]}' FROM store.status"),
		"$name: the leader hands over");
	return;
}

fill($cluster->wait_for_leader, 3, 'one');

# The store can end a session that blocks its worker, but not a prepared transaction.
my $leader = $cluster->wait_for_leader;
set($leader, 'store.max_apply_delay', '100ms');
sql($leader, q{BEGIN; LOCK TABLE store.resources IN SHARE MODE; PREPARE TRANSACTION 'lock'});
hands_over($leader, 'locked');
sql($leader, q{ROLLBACK PREPARED 'lock'});
$cluster->wait_all_writable;

# This makes every write fail on all members.
$leader = $cluster->wait_for_leader;
sql($_, "$INSIST ALTER INDEX store.resources_key RENAME TO renamed") for $cluster->nodes;
hands_over($leader, 'failing');
StoreCluster::has_problem($_, 'apply_failed', $_->name . ' cannot apply') for $cluster->nodes;
for my $node ($cluster->nodes)
{
	$node->restart;
	await_check($node);
	is(sql($node, 'SELECT damaged, cases FROM store.integrity'), 'f|0', 'that is no damage');
}
sql($_, "$INSIST ALTER INDEX store.renamed RENAME TO resources_key") for $cluster->nodes;
$cluster->is_verified('all members continue once the cause is gone');
is(sql($leader, 'SELECT array_agg(node_id ORDER BY node_id) FROM store.members'), '{1,2,3}',
	'none was rebuilt');

done_testing();

# Clones, recoveries and forks: which node stops, and which recoveries are refused.

use strict;
use warnings;

use Amnesia qw(copy_folder go_back_in_place);
use DeclaredCluster;
use PostgreSQL::Test::Cluster;
use Test::More;

my $RECOVER = 'SELECT store.recover_without_quorum(cluster_id) FROM store.status';
my $RESTORE = 'SELECT store.restore_as_new_cluster()';
my $DETACH = 'SELECT store.detach(cluster_id) FROM store.status';

my $cluster = DeclaredCluster->new;
my ($one, $two, $three) = $cluster->nodes;

# Whichever check meets the fork first detaches the member.
my $STOPPED = qr/^(?:fenced|log_forked|state_diverged)$/;

sub succeed
{
	my ($node, $query) = @_;

	return StoreCluster::poll("$query on " . $node->name, sub { !$node->psql('postgres', $query) });
}

sub put
{
	my ($node, $name) = @_;

	return succeed($node, 'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')');
}

sub refuses
{
	my ($node, $query, $pattern, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like(join(' ', StoreCluster::sqlstate($node, $query)), $pattern, $name);
}

sub rejoin
{
	my ($node, $contact) = @_;

	$node->safe_psql('postgres', "SELECT store.rejoin('@{[ $cluster->address($contact) ]}')");
	return;
}

$_->start for $cluster->nodes;
put($_, 'first') for $cluster->nodes;

refuses($two, 'SELECT store.detach(gen_random_uuid())', qr/^22023 .*does not match/s,
	'detach() needs the cluster ID');
$two->safe_psql('postgres', $DETACH);
$two->restart;
StoreCluster::has_problem($two, 'detached_by_operator', 'detach() outlasts a restart');
refuses($two, $RESTORE, qr/^55000 .*has not lost quorum/s, 'no recovery retires a working cluster');
$two->safe_psql('postgres', 'SELECT store.keep_identity()');
ok(put($two, 'resumed'), 'keep_identity() undoes detach()');

# The clone has the configuration of its original, except for the port.
{
	my $clone = PostgreSQL::Test::Cluster->new('clone');

	$two->stop;
	copy_folder($two->data_dir, $clone->data_dir);
	$clone->append_conf('postgresql.conf', 'port = ' . $clone->port);
	$clone->start;
	succeed($clone, 'SELECT store.keep_identity()');
	StoreCluster::has_problem($clone, 'no_leader', 'a clone is silent without its original',
		message => qr/no member has reached/);
	$clone->poll_query_until('postgres', 'SELECT bool_and(connected) FROM store.members');
	$two->start;
	StoreCluster::has_problem($clone, 'clone', 'and detaches when it finds it');
	ok(put($two, 'original'), 'the original goes on');
	$clone->safe_psql('postgres', $RESTORE);
	put($clone, 'drill');
	ok(put($two, 'beside'), 'also when the clone has become a cluster');
	$clone->stop;
}

# A follower hears from another only after a write, and misses that if their link was not up yet.
sub has_heard
{
	my ($listener, $node) = @_;
	my $start = $node->safe_psql('postgres', 'SELECT start FROM store.raft_state');
	my $query = "SELECT true FROM store.raft_starts WHERE start = $start";

	local $PostgreSQL::Test::Utils::timeout_default = 5;
	return $listener->poll_query_until('postgres', $query);
}

# From the saved disks, all members write, and two go back again.  Returns the term of that write,
# or 0 if this must be repeated.
sub write_and_go_back
{
	my ($name) = @_;

	$_->stop for $one, $two;
	go_back_in_place($_->basedir . "/$name", $_) for $cluster->nodes;
	$_->start for $one, $two;
	succeed($one, 'SELECT store.barrier()');
	$three->start;
	put($three, "$name-on-c");
	my $has_heard_both = 2 == grep { has_heard($three, $_) } $one, $two;
	my $term = $has_heard_both ? $cluster->status($three, 'term') : 0;

	$_->stop for $three, $one, $two;
	go_back_in_place($_->basedir . "/$name", $_) for $one, $two;
	$_->start for $one, $two;
	succeed($one, 'SELECT store.barrier()');
	return $term;
}

# Two disks go back, and their members write another history while the third is down.
sub fork_history
{
	my ($name, $in_later_term) = @_;
	my $term;

	$_->stop for $three, $one, $two;
	copy_folder($_->data_dir, $_->basedir . "/$name") for $cluster->nodes;

	# A split vote on either side makes the terms differ.
	StoreCluster::poll('both sides to elect a leader in the same term',
		sub { ($term = write_and_go_back($name)) == $cluster->status($one, 'term') });
	while ($in_later_term
		&& succeed($one, 'SELECT store.barrier()')
		&& $cluster->status($one, 'term') <= $term)
	{
		$_->stop for $one, $two;
		$_->start for $one, $two;
	}
	put($_, "$name-on-" . $_->name) for $one, $two;
	return;
}

# After more writes and a restart, the third cannot tell from their messages that they went back.
# If they have reused its terms, its log even seems to match.
for my $in_later_term (0, 1)
{
	fork_history("unseen-$in_later_term", $in_later_term);
	put($one, "more-$in_later_term-$_") for 1 .. 5;
	$_->restart for $one, $two;
	put($one, "restarted-$in_later_term");
	$two->stop;
	$three->start;
	StoreCluster::has_problem($three, $in_later_term ? $STOPPED : 'divergence_undecided',
		'the third has met the other side');

	# It forgets what it saw before the third had applied its writes.
	$one->restart;
	StoreCluster::has_problem($one, 'history_forked', 'the fork is reported without a majority');
	$two->start;
	StoreCluster::has_problem($three, $STOPPED, 'the member in the minority stops');
	StoreCluster::has_problem($_, 'history_forked', $_->name . ' reports it') for $cluster->nodes;
	refuses($three, 'SELECT store.rejoin()', qr/^55000 .*has forked/s, 'rejoin() keeps its writes');
	rejoin($three, $one);
}

# The others have trimmed their log, so they offer a Raft snapshot.  The second time, the third has
# only gone further in the term in which their disks were saved.
sub write_past_saved_disks
{
	my ($name) = @_;

	put($one, "$name-before");
	$_->safe_psql('postgres', 'SELECT store.barrier(); CHECKPOINT') for $one, $two;
	copy_folder($_->data_dir, $_->basedir . "/$name") for $one, $two;
	put($three, "$name-on-c");
	$_->stop for $three, $one, $two;
	go_back_in_place($_->basedir . "/$name", $_) for $one, $two;
	unlink $_->data_dir . '/postmaster.pid' for $one, $two;
	$_->start for $one, $two;
	return put($one, "$name-on-a");
}

for my $case ([ 'trimmed', \&fork_history ], [ 'behind', \&write_past_saved_disks ])
{
	my ($name, $fork) = @$case;

	$fork->($name);
	$_->append_conf('postgresql.conf', "store.log_segment_size = '64kB'") for $one, $two;
	$_->restart for $one, $two;
	put($one, "$name-restarted");
	$cluster->outrun;
	$three->start;
	StoreCluster::has_problem($three, 'log_forked', "$name: the third takes no Raft snapshot");
	my $kept = "SELECT count(*) FROM store.resources WHERE name = '$name-on-c'";
	is($three->safe_psql('postgres', $kept), 1, 'and keeps its write');
	$_->adjust_conf('postgresql.conf', 'store.log_segment_size', undef) for $one, $two;
	$_->reload for $one, $two;
	rejoin($three, $one);
}

{
	fork_history('fenced');
	$three->start;
	StoreCluster::has_problem($_, $STOPPED, $_->name . ' is fenced') for $one, $two;
	StoreCluster::has_problem($_, 'history_forked', $_->name . ' reports the fork')
	  for $cluster->nodes;
	refuses($three, $RECOVER, qr/^55000 .*has writes that this node lacks/s, 'no side is chosen');
	refuses($one, $RESTORE, qr/^55000 .*has writes that this node lacks/s, 'without force');

	$three->safe_psql('postgres', $DETACH);
	$one->safe_psql('postgres', 'SELECT store.force_new_cluster()');
	rejoin($_, $one) for $two, $three;
	ok( $three->poll_query_until('postgres', 'SELECT problem IS NULL FROM store.status'),
		'a rebuilt member reports no fork');
}

# A majority returns after one recovery, and a second recovery follows.
{
	put($_, 'last') for $cluster->nodes;
	$_->stop for $two, $three;
	succeed($one, $RECOVER);
	put($one, 'recovered');
	$_->start for $two, $three;
	StoreCluster::has_problem($_, 'cluster_replaced', $_->name . ' is retired') for $two, $three;
	ok(put($one, 'unharmed'), 'the recovered cluster goes on');

	$one->stop;
	$two->safe_psql('postgres', $RESTORE);
	put($two, 'later');
	$one->start;
	StoreCluster::has_problem($one, 'cluster_replaced', 'of two recoveries, the earlier one stops',
		message => qr/ on "b"/);
	rejoin($_, $two) for $one, $three;
	is($three->safe_psql('postgres', q{SELECT store.get('ConfigMap', 'later', 'default') IS NULL}),
		'f', 'retired members can be rebuilt');
}

done_testing();

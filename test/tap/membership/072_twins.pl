# Two nodes with one identity at the same time.

use strict;
use warnings;

use Amnesia;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

start_cluster();

#
# A foreign server at the address of a member, in whose own cluster there were
# more starts of the member with our number.  Its word does not count here.
#
{
	my $leader = $cluster->wait_for_leader;
	my ($victim) = grep { $cluster->status($_, 'node_id') < 3 } $cluster->others($leader);
	my ($other) = grep { $_ != $victim } $cluster->others($leader);
	my $id = $cluster->status($victim, 'node_id');
	my @foreign = map { StoreCluster->server($_) } 'foreign1', 'foreign2';
	my $foreigners = bless { nodes => \@foreign }, 'StoreCluster';
	my $starts = "SELECT max(start >> 16) FROM store.raft_starts WHERE node_id = $id";
	my ($namesake, $neighbor, $known);

	$_->safe_psql('postgres', 'CREATE EXTENSION store') for @foreign;
	$foreigners->join_node($foreign[1], $foreign[0]);
	($namesake, $neighbor) = $id == 1 ? @foreign : reverse @foreign;
	$known = $leader->safe_psql('postgres', $starts);
	StoreCluster::poll(
		'more starts over there',
		sub {
			return 1 if ($neighbor->safe_psql('postgres', $starts) || 0) > $known;
			$namesake->restart;
			$foreigners->wait_all_writable;
			return 0;
		});

	$_->stop for $namesake, $neighbor, $other;
	$neighbor->append_conf('postgresql.conf', 'port = ' . $other->port);
	$neighbor->{_port} = $other->port;
	$neighbor->start;
	$victim->restart;
	ok( $victim->poll_query_until('postgres',
			"SELECT last_error ~ 'not member' FROM store.members WHERE name = '"
			  . $other->name . "'"),
		'foreign server: its answer is no verdict on our member');
	is($cluster->status($victim, q{state <> 'detached'}),
		't', 'foreign server: the member goes on');
	$victim->restart;
	$neighbor->stop;
	$other->start;
	$cluster->wait_all_writable;
	write_some($victim);
	all_is_there('foreign server');
}

sub start_twin
{
	my ($node, $name) = @_;
	my $twin = PostgreSQL::Test::Cluster->new($name);

	$node->backup($name);
	$twin->init_from_backup($node, $name);
	$twin->append_conf('postgresql.conf', 'port = ' . $twin->port);
	$twin->start;
	return $twin;
}

sub await_clone
{
	my ($twin, $name) = @_;

	StoreCluster::has_problem($twin, 'clone', "$name: the copy finds the original and detaches");
	return;
}

#
# Two nodes with one identity at once: an operator says of a second copy that it
# is the member, while the member runs, and has gone on since.
#
{
	my ($victim) = cast();
	my $twin = start_twin($victim, 'older');

	write_past($victim);
	is_detached($twin, 'data_directory_copied', 'older twin');
	goes_on($victim, 'older twin');

	$twin->safe_psql('postgres', 'SELECT store.keep_identity()');
	await_clone($twin, 'older twin: the operator was wrong');
	goes_on($victim, 'older twin: the member');
	$twin->stop;
	all_is_there('older twin');
}

#
# The same, and the copy has all that the member has.
#
{
	my ($victim, $twin);

	$cluster->set_election_timeout('10s');
	($victim) = cast();
	$twin = start_twin($victim, 'twin');
	is_detached($twin, 'data_directory_copied', 'twin');
	goes_on($victim, 'twin');

	$twin->safe_psql('postgres', 'SELECT store.keep_identity()');
	await_clone($twin, 'twin');
	$cluster->set_election_timeout('1s');
	write_some($victim);
	$twin->stop;
	all_is_there('twin');
}

done_testing();

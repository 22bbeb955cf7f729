# A disk that goes back as a whole, with all files in their places, is nothing
# that the server on it could see; nor does it know that it runs twice.  The other
# members do: by the number of its start, or by what it had acknowledged to the
# leader.

use strict;
use warnings;

use Amnesia;
use File::Path qw(rmtree);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# The state of the member as it was, and as it is now, side by side.
sub set_aside
{
	my ($node) = @_;

	$node->stop;
	copy_folder($node->data_dir, $node->data_dir . '.now');
	return;
}

# What an operator who knows that nothing happened meanwhile would do.
sub put_back
{
	my ($node) = @_;

	$node->stop;
	go_back_in_place($node->data_dir . '.now', $node);
	rmtree($node->data_dir . '.now');
	$node->start;
	return;
}

sub let_in
{
	my ($node) = @_;

	$node->safe_psql('postgres', "CREATE ROLE late SUPERUSER LOGIN PASSWORD 'late'");
	return;
}

start_cluster();
write_some($cluster->wait_for_leader);

#
# Back to the disk of an earlier start.
#
{
	my ($victim, $leader, $other) = cast();
	my $saved = $victim->data_dir . '.saved';
	my $name = 'disk of an earlier start';
	my $start;

	# Every start is told to everybody, also to who lets the member in only later.
	$victim->stop;
	copy_folder($victim->data_dir, $saved);
	append_to_file($victim->basedir . '/passfile', "*:*:*:late:late\n");
	$victim->append_conf('postgresql.conf',
		"store.peer_options = 'user=late passfile=" . $victim->basedir . "/passfile'\n");
	let_in($leader);
	$victim->start;
	$cluster->wait_all_writable;
	write_some($leader);
	let_in($other);
	$start = $victim->safe_psql('postgres', 'SELECT start FROM store.raft_state');
	ok( $_->poll_query_until('postgres',
			"SELECT count(*) = 1 FROM store.raft_starts WHERE start = $start"),
		"$name: " . $_->name . ' knows of the later start')
	  for $leader, $other;
	set_aside($victim);

	# What the others know of it outlasts them.
	$_->restart for $leader, $other;
	$cluster->wait_all_writable;
	go_back_in_place($saved, $victim);
	$victim->start;
	is_detached($victim, 'fenced', $name, message => qr/another node/);
	is_out_of_service($victim, $name);
	no_leader_without($leader, $other, $name);

	# So does what it knows itself, when nobody is there to tell it.
	$_->stop for $leader, $other;
	$victim->restart;
	is_detached($victim, 'fenced', "$name, started again");
	$_->start for $leader, $other;
	like(
		(StoreCluster::sqlstate($victim, 'SELECT store.keep_identity()'))[1],
		qr/fenced/, "$name: an operator cannot say otherwise");
	put_back($victim);
	all_is_there($name);
}

#
# Back to an earlier moment of the same start.  No number tells, and who led then
# leads no more; but all others know what it had applied.
#
{
	my ($victim, $leader, $other) = cast();
	my $name = 'disk of an earlier moment';

	$victim->backup('earlier');
	write_past($victim);
	set_aside($victim);
	$_->restart for $leader, $other;
	$cluster->wait_all_writable;
	go_back_in_place($victim->backup_dir . '/earlier', $victim);
	$victim->start;
	is_detached($victim, 'fenced', $name, message => qr/lost data/);
	no_leader_without($leader, $other, $name);
	put_back($victim);
	all_is_there($name);
}

#
# The same, and what is lost is so new that the member had not applied it: only the
# leader knows that it was acknowledged.
#
{
	my $name = 'disk of a moment ago';
	my ($victim, $leader, $other, $session);

	$cluster->set_election_timeout('10s');
	($victim, $leader, $other) = cast();
	$victim->backup('moment');
	$session = $victim->background_psql('postgres');
	$session->query_safe('BEGIN; LOCK TABLE store.resources IN SHARE MODE');
	write_some($leader);
	$leader->poll_query_until('postgres', 'SELECT match_index >= '
		  . $cluster->status($leader, 'last_index')
		  . " FROM store.stat_peers WHERE name = '" . $victim->name . "'")
	  or die 'the writes are not acknowledged';
	$victim->stop('immediate');
	eval { $session->quit };
	go_back_in_place($victim->backup_dir . '/moment', $victim);
	$victim->start;
	is_detached($victim, 'fenced', $name, message => qr/lost data/);
	ok( $leader->log_contains(
			'member "' . $victim->name . '" was fenced because it has lost'),
		"$name: the leader tells in its log");
	$cluster->set_election_timeout('1s');
	no_leader_without($leader, $other, $name);
	$victim->stop;
	all_is_there($name);
}

done_testing();

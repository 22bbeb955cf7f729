# A name server that does not answer delays no heartbeat, holds up no session, and
# takes no address away that was good.  It is that of test/torture/shim.c.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(
	steady => 1,
	shim => 1,
	conf => sub {
		return "store.advertise = 'host=localhost dbname=postgres port=" . $_[0]->port . "'\n";
	});
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->others($leader);
my $term = $cluster->term;

sub is_undisturbed
{
	my ($when) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is( $other->safe_psql('postgres',
			'SELECT op FROM store.put(' . StoreCluster::configmap('a', $when) . ')'),
		$when eq 'before' ? 'Created' : 'Replaced', "writes go on $when");
	is($leader->safe_psql('postgres', 'SELECT state, term FROM store.status'),
		"leader|$term", "under the same leader $when");
	return;
}

is_undisturbed('before');
StoreCluster::order($_, 'names_hang', 1) for $cluster->nodes;

# A session that needs an address gives up in time, and confirms what all sessions have
# to; and so does whoever looks it up.  When it has waited, no address is fresh any more.
my (undef, undef, $error) = $leader->psql(
	'postgres', "SET store.request_timeout = '11s'; SELECT store.join('host=elsewhere')",
	timeout => $PostgreSQL::Test::Utils::timeout_default);
like($error, qr/could not connect.*is being looked up/s, 'a session gives up, and says why');
$leader->safe_psql('postgres', 'CREATE DATABASE passing');
$leader->safe_psql('postgres', "SET statement_timeout = '60s'; DROP DATABASE passing");
is_undisturbed('while a name is looked up');

$follower->stop('immediate');
ok( $leader->poll_query_until('postgres',
		q{SELECT last_error ~ 'refused' FROM store.members WHERE name = }
		  . StoreCluster::quote($follower->name)),
	'the leader calls a member that is gone, where it was');
is_undisturbed('while it calls');

# It comes back at another address, and knows nobody's.
$follower->append_conf('postgresql.conf', "listen_addresses = '127.0.0.2'\n");
$follower->start;
ok( $follower->poll_query_until('postgres', q{
		SELECT bool_and(last_error ~ 'is being looked up') FROM store.members
		WHERE name <> current_setting('cluster_name')}),
	'a member that starts waits for addresses');
is_undisturbed('while it waits');
$follower->restart;
StoreCluster::order($_, 'names_lead_to', 2) for $leader, $other;
StoreCluster::order($_, 'names_hang', 0) for $cluster->nodes;
$cluster->wait_all_writable;
$cluster->is_same_everywhere('when names are told again, all are there, and one has moved');
$_->stop for $cluster->nodes;
done_testing();

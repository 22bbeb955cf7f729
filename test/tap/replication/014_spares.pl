# A write waits for a majority.  The member that it does not take is told a few
# milliseconds later, of several writes at once; unless somebody waits there.

use strict;
use warnings;

use List::Util qw(max min);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# A flush on a busy disk can take longer than the other member is left waiting.
my $cluster = StoreCluster->new(steady => 1, conf => "fsync = off\n");
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->others($leader);

# Messages to each follower so far.
sub sent
{
	return split /\n/,
	  $leader->safe_psql('postgres',
		'SELECT sent_messages FROM store.stat_peers ORDER BY node_id');
}

# How many messages the one got for each of the other, while a lone client wrote
# as fast as it could.
sub share
{
	my @before = sent();
	my @after;

	$leader->safe_psql('postgres', q{
		SELECT count(store.put(format('{"apiVersion": "v1", "kind": "ConfigMap",
			"metadata": {"name": "n%s"}, "data": {"x": "%s"}}', n % 10, random())::jsonb))
		FROM generate_series(1, 500) n});
	@after = sent();
	my @new = map { $after[$_] - $before[$_] } 0 .. 1;
	note("messages: @new");
	return max(@new) > 0 ? min(@new) / max(@new) : 1;
}

# On a busy machine a write may take as long as the other one is left waiting.
ok(StoreCluster::poll('fewer messages', sub { share() < 0.7 }),
	'who is not needed gets fewer messages');

my @listeners = map { $_->background_psql('postgres') } @followers;
$_->query_safe('LISTEN store') for @listeners;
ok(StoreCluster::poll('as many messages', sub { share() > 0.9 }),
	'where somebody listens a member is told at once');
$_->quit for @listeners;

$cluster->is_same_everywhere('all members come to the same');

done_testing();

# In a cluster that was made with store.join(), no member list remembers former members.  The
# advice of storectl status must still lead to a healthy cluster with its data.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use StorectlAdvice qw(await_code await_health killed_after);
use Test::More;

my $cluster = StoreCluster->new;
my ($one, $two, $three) = my @nodes = $cluster->nodes;
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my @confirmed = ('--yes', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
local $ENV{PGPASSFILE} = $one->basedir . '/passfile';

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub login { my ($node) = @_; return ('--dsn', $cluster->address($node) . ' user=peer') }

sub is_healthy_with_data
{
	my ($test) = @_;
	my @names = map { $_->{name} } @{ await_health(login($one)) };
	my @found = map { sql($_, q{SELECT count(*) FROM store.list('ConfigMap')}) } @nodes;

	return is("@names @found", 'node1 node2 node3 1 1 1', $test);
}

my $source = StoreCluster->server('source', steady => 1, conf => 'fsync = off');
sql($source, $_)
  for 'CREATE EXTENSION store', 'SELECT store.put(' . StoreCluster::configmap('saved', 1) . ')';
succeeds([ qw(snapshot save), $file, login($source) ], 'save');
$source->stop;

# A restore has removed one member when its founder loses its data.
killed_after('remove_member', qw(snapshot restore --yes), $file, login($one));
sql($one, 'SET client_min_messages = error; DROP EXTENSION store CASCADE; CREATE EXTENSION store');
StoreCluster::has_problem($one, 'join_required', 'the founder is empty');
StoreCluster::has_problem($three, 'no_leader', 'and the cluster has no quorum');
my ($repair, $codes, $afterwards) = await_code('restore_unfinished', login($three));
is("@$codes", 'restore_unfinished', 'status still reports the restore');
fails([ 'recover', login($three), @confirmed ], 1, qr/has not finished/, 'recover refuses');
succeeds([ @$repair, @confirmed ], 'giving it up rebuilds the removed member too');
succeeds([ @$afterwards, @confirmed ], 'the next step');
is_healthy_with_data('the snapshot is restored');

# A recovery leaves out a member that was removed, and one that is down.
sql($one, q{SELECT store.remove_member('node2')});
(undef, $codes) = await_code('member_not_voting', login($two));
is("@$codes", 'member_not_voting', 'status has advice for a removed member');
$three->stop;
fails([ 'recover', login($one), @confirmed ], 4, qr/founding/, 'a recovery');
$three->start;
StoreCluster::has_problem($three, 'cluster_replaced', 'the returning member detaches');
fails([ 'verify', login($three) ], 1, qr/hint: See "storectl status"/, 'verify points to status');
for my $node ($three, $two)
{
	(undef, undef, $afterwards) = await_code('second_cluster', login($node));
	succeeds([ @$afterwards, @confirmed ], 'the advice for ' . $node->name);
}
is_healthy_with_data('the former members are back');

done_testing();

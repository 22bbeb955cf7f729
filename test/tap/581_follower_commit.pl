# A follower answers a write before the leader knows of its commit, and no read misses it.

use strict;
use warnings;

use HeldDisk qw(hold_disk release_disk);
use Network;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $network = Network->new(1);
my $cluster = StoreCluster->new(steady => 1,
	conf => sub { $network->settings(@_) . "autovacuum = off\nstore.leader_lease = on\n" });
my $leader = $cluster->wait_for_leader;
my ($writer, $reader) = $cluster->others($leader);
my $GET = q{SELECT store.get('ConfigMap', 'a', 'default') #>> '{data,value}'};

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub put
{
	my ($value) = @_;

	return 'SELECT op FROM store.put(' . StoreCluster::configmap('a', $value) . ')';
}

sql($writer, put('old'));
is(sql($_, $GET), 'old', $_->name . ' has the old value') for $leader, $reader;

# The write reaches all logs, and only then is the writer's member cut off from the leader.
hold_disk($_) for $writer, $reader;
my $index = $cluster->status($leader, 'last_index') + 1;
my $write = IPC::Run::start([ 'psql', '-d', $writer->connstr('postgres'), '-c', put('new') ],
	'>', \my $out);
$writer->poll_query_until('postgres', "SELECT last_index = $index FROM store.status")
  or die 'no entry';
$network->tell(join ' ', 'rule', $writer->name, $leader->name, 'cut=1');
release_disk($writer);

ok($write->finish, 'the follower answers');
cmp_ok($cluster->status($leader, 'commit_index'), '<', $index, 'before the leader knows');
for my $node ($leader, $reader)
{
	is((StoreCluster::sqlstate($node, "SET store.request_timeout = '500ms'; $GET"))[0],
		'RS503', 'a read on ' . $node->name . ' does not return the old value');
}

release_disk($reader);
is(sql($_, $GET), 'new', $_->name . ' returns the new one') for $leader, $reader;
$network->tell('heal');
$cluster->is_same_everywhere('all have the same');

done_testing();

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

sub flushed { my ($node) = @_; return sql($node, 'SELECT pg_current_wal_flush_lsn()') }

# The write reaches all logs, and only then is the writer's member cut off from the leader.
# Return what happened, or nothing if a process that is not held flushed the WAL too early.
sub write_unknown_to_leader
{
	my %seen;

	sql($writer, put('old'));
	StoreCluster::poll('the old value', sub { sql($_, $GET) eq 'old' }) for $leader, $reader;
	hold_disk($_) for $writer, $reader;
	my @before = map { flushed($_) } $writer, $reader;
	my $index = $cluster->status($leader, 'last_index') + 1;
	my $write = IPC::Run::start([ 'psql', '-d', $writer->connstr('postgres'), '-c', put('new') ],
		'>', \my $out);
	$writer->poll_query_until('postgres', "SELECT last_index >= $index FROM store.status")
	  or die 'no entry';
	$network->tell(join ' ', 'rule', $writer->name, $leader->name, 'cut=1');
	my $was_held = flushed($writer) eq $before[0];
	release_disk($writer);

	$seen{answered} = $write->finish;
	$seen{is_unknown} = $cluster->status($leader, 'commit_index') < $index;
	($seen{ $_->name }) = StoreCluster::sqlstate($_, "SET store.request_timeout = '500ms'; $GET")
	  for $leader, $reader;
	$was_held &&= flushed($reader) eq $before[1];

	release_disk($reader);
	$seen{later} = join ' ', map { sql($_, $GET) } $leader, $reader;
	$network->tell('heal');
	return $was_held ? \%seen : undef;
}

my $seen = StoreCluster::poll('a write that no flush overtakes', \&write_unknown_to_leader);
ok($seen->{answered}, 'the follower answers');
ok($seen->{is_unknown}, 'before the leader knows');
is($seen->{ $_->name }, 'RS503', 'a read on ' . $_->name . ' does not return the old value')
  for $leader, $reader;
is($seen->{later}, 'new new', 'and returns the new one after the commit');
$cluster->is_same_everywhere('all have the same');

done_testing();

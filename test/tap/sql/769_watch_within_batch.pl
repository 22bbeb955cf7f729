# A watch repeats no event if it resumes between writes that were applied together.

use strict;
use warnings;

use StoreCluster;
use Test::More;
use WireClient;

my $WRITES = 4;
my $node = StoreCluster->server('node', conf => "fsync = off\nstore.request_timeout = '3min'");
my $WORKER = q{FROM pg_stat_activity WHERE backend_type ~ 'apply worker'};
my $paused;

END { kill 'CONT', $paused if $paused }

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub await
{
	my ($query) = @_;

	return $node->poll_query_until('postgres', $query) || BAIL_OUT("never true: $query");
}

sub ask
{
	my ($client, $query) = @_;

	return join ' ', map { $_->[0] } @{ $client->query($query)->{rows} };
}

sql('CREATE EXTENSION store; SELECT store.put(' . StoreCluster::configmap('first', 1) . ')');
my ($watcher, @writers) = map { WireClient->new($node, user => 'postgres') } 0 .. $WRITES;
my $since = sql('SELECT store.barrier()');

$paused = sql("SELECT pid $WORKER");
await("SELECT state = 'idle' AND wait_event IS NOT NULL $WORKER");

# Events are kept in memory only after a watch.
ask($watcher, "SELECT FROM store.watch($since)");
kill 'STOP', $paused;
$writers[$_]->ask('SELECT op FROM store.put(' . StoreCluster::configmap("w$_", 1) . ')')
  for 0 .. $#writers;
await("SELECT commit_index >= $since + $WRITES FROM store.status");
kill 'CONT', $paused;
is($_->answer->{rows}[0][0], 'Created', 'a write is applied') for @writers;

my @versions = split /[ ]/x, ask($watcher,
	"SELECT resource_version FROM store.resources WHERE name ~ '^w' ORDER BY 1");
while (my $seen = shift @versions)
{
	is(ask($watcher, "SELECT resource_version FROM store.watch($seen) WHERE name <> ''"),
		"@versions", "a watch gets only the events after $seen");
}

done_testing();

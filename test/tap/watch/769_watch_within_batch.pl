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

# The format of the write takes a writer's number, and that of the watch a revision.
sub check_batch
{
	my ($name, $write, $written, $watch) = @_;
	my $since = sql('SELECT store.barrier()');

	$paused = sql("SELECT pid $WORKER");
	await("SELECT state = 'idle' AND wait_event IS NOT NULL $WORKER");

	# Events are kept in memory only after a watch.
	ask($watcher, sprintf $watch, $since);
	kill 'STOP', $paused;
	$writers[$_]->ask(sprintf $write, $_) for 0 .. $#writers;
	await("SELECT commit_index >= $since + $WRITES FROM store.status");
	kill 'CONT', $paused;
	$_->answer for @writers;

	my @revisions = split /[ ]/x, ask($watcher, "$written ORDER BY 1");
	is(scalar @revisions, $WRITES, "$name: all writes are applied");
	while (my $seen = shift @revisions)
	{
		is(ask($watcher, sprintf $watch, $seen), "@revisions", "$name: the events after $seen");
	}
	return;
}

check_batch(
	'resources',
	'SELECT op FROM store.put(' . StoreCluster::configmap('w%d', 1) . ')',
	q{SELECT resource_version FROM store.resources WHERE name ~ '^w'},
	q{SELECT resource_version FROM store.watch(%d) WHERE name <> ''});

# The etcd endpoint reads the changes of all keys in this way.
check_batch(
	'keys',
	q{SELECT store_internal.etcd_call('KV/Put', '\x0a013%d', 'postgres')},
	'SELECT mod_revision FROM store.keys',
	q{SELECT revision FROM store_internal.etcd_changes(%d, NULL, NULL, -1, '1ms')
		WHERE deleted IS NOT NULL});

done_testing();

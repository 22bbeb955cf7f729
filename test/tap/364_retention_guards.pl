# Compaction keeps the history that a rule retains, and store.compact() removes everything up
# to its revision and nothing after it.

use strict;
use warnings;

use Guards qw(server sql await disconnect configure);
use KeyObjects;
use Test::More;

my $node = server('node');

# Write versions of a resource, and return the last revision.
sub write_versions
{
	my ($kind, @values) = @_;
	my $revision;

	$revision = sql($node,
		qq{SELECT resource_version FROM store.put(object('$kind', 'a', 'o', '{"v": "$_"}'))})
	  for @values;
	return $revision;
}

sub versions
{
	my ($kind, $table) = @_;

	return sql($node, qq{SELECT string_agg(object ->> 'v', ' ' ORDER BY resource_version)
		FROM store.$table WHERE kind = '$kind'});
}

sql($node, 'CREATE EXTENSION store');
KeyObjects::install($node);
sql($node, q{SELECT store.retain('Kept', '1 day'), store.retain('Noisy', '1 day', '1kB');
	SELECT put('/r/kepts/a/k', object('Kept', 'a', 'k'))});
my $second = write_versions('Kept', 1, 2);
write_versions('Kept', 3, 4);
write_versions('Other', 1, 2);
my $newest = write_versions('Noisy', 1 .. 5);
configure($node, 'store.history_retention', 0);
await($node, 'compaction', "SELECT store_internal.history_floor() >= $newest");
configure($node, 'store.history_retention', -1);

is(versions('Kept', 'event_history'), '1 2 3 4', 'automatic compaction keeps a retained kind');
is(sql($node, 'SELECT count(*) FROM store.key_history'), 1, 'also of keys');
is(versions('Other', 'event_history'), '', 'other kinds are compacted');
is(versions('Noisy', 'event_history'), '5', 'a kind over its size limit loses its oldest events');

sql($node, "SELECT store.compact($second)");
is(versions('Kept', 'retained_events'), '3 4', 'store.compact() ends retention up to its revision');

# Start again, because a purge waits for the previous one.
sql($node, 'DROP EXTENSION store CASCADE; CREATE EXTENSION store');
my $replaced = write_versions('Secret', 'canary', 'replaced');
write_versions('Secret', 'later', 'last');
sql($node, "SELECT store.compact($replaced)");
await($node, 'the purge of the history',
	q{SELECT count(*) = 0 FROM store.events_all AS e WHERE e::text ~ 'canary'});
is(versions('Secret', 'events'), 'later last', 'the purge keeps later events');
await($node, 'the purge of the Raft log',
	q{SELECT count(*) = 0 FROM store.raft_log_0 WHERE position('canary' IN data) > 0});

disconnect($node);
done_testing();

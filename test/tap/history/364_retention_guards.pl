# Compaction, purge and lease expiry remove what is due and nothing else, and a watch never
# silently misses what they have removed.

use strict;
use warnings;

use Guards qw(server outcome sql await disconnect configure etcd_ok);
use KeyObjects;
use Test::More;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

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

# Return the number of events that a watch of a key gets, or the error.
sub watch
{
	my ($key, $after) = @_;

	return outcome($node,
		"SELECT count(deleted) FROM store_internal.etcd_changes($after, '$key', NULL, NULL, NULL)");
}

sql($node, 'CREATE EXTENSION store');
KeyObjects::install($node);
sql($node, q{SELECT store.retain('Kept', '1 day'), store.retain('Noisy', '1 day', '1kB');
	SELECT put('/r/kepts/a/k', object('Kept', 'a', 'k'))});
sql($node, q{SELECT put('quiet', ''::text), put('changed', ''::text), put('deleted', ''::text)});
my $watched = sql($node, 'SELECT store.barrier()');
sql($node, q{SELECT put('changed', 'first'::text), put('changed', 'second'::text), del('deleted')});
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

is(watch('quiet', $watched), 0, 'a watch that has missed nothing resumes');
like(watch($_, $watched), qr/\ARS410/x, "a watch of a $_ key is canceled")
  for qw(changed deleted);
sql($node, q{SELECT store.import('{"key": "aw==", "value": "dg=="}')});
like(watch('quiet', 1_000_000), qr/\ARS410/x, 'a watch from before an import is canceled');

sql($node, q{SELECT put('k', 'canary'::text), put('k', 'replaced'::text)});
my $compacted = sql($node, 'SELECT max(mod_revision) FROM store.keys');
etcd_ok($node, 'KV/Compact', 1 => \$compacted);
is(sql($node, qq{SELECT count(deleted), count(prev_kv)
		FROM store_internal.etcd_changes($compacted - 1, 'k', NULL, NULL, NULL)}),
	'1|0', 'a watch gets no previous value from before the compaction');

sql($node, "SELECT store.compact($second)");
is(versions('Kept', 'retained_events'), '3 4', 'store.compact() ends retention up to its revision');
is( sql($node, "SELECT store_internal.has_purged($second),"
		  . ' store_internal.has_purged(max(resource_version)) FROM store.retained_events'),
	't|f', 'a revision that is still retained does not count as purged');

# Among 200 random IDs, every bit but the lowest and the sign has both values.
sql($node, q{SELECT etcd('Lease/LeaseGrant', array_agg(pb(1, 3600))) FROM generate_series(1, 200)});
is(sql($node, 'SELECT to_hex(bit_or(id) # bit_and(id)) FROM store.leases'),
	'7ffffffffffffffe', 'lease IDs do not follow from a counter or the time');

# Start again, because a purge waits for the previous one.
sql($node, 'DROP SCHEMA public CASCADE; CREATE SCHEMA public;
	DROP EXTENSION store; CREATE EXTENSION store');
KeyObjects::install($node);
my $SAMPLED = q{SELECT count(*) > 0 FROM pg_statistic AS s WHERE s::text ~ 'canary'};

# Values are sampled with the SQL objects of earlier releases, as they are after this change.
sql($node, 'SET allow_system_table_mods = on;
	ALTER TABLE store.resources ALTER object SET STATISTICS -1');
write_versions($_, 'canary') for qw(Other Secret);
is(sql($node, "ANALYZE store.resources; $SAMPLED"), 't', 'ANALYZE samples values');
write_versions('Other', 'replaced');
my $replaced = write_versions('Secret', 'replaced');
write_versions('Secret', 'later', 'last');

# An interrupted transfer of a Raft snapshot leaves rows like this one.
sql($node, q{INSERT INTO store.raft_copied_cluster_data (section, name, value)
	VALUES ('auth.user', 'user', 'canary'); RESET allow_system_table_mods});
my $before_compaction = clock_gettime(CLOCK_MONOTONIC);
sql($node, "SELECT store.compact($replaced)");

# Leases are examined in blocks, so many are needed for some to share one.
sql($node, q{SELECT etcd('Lease/LeaseGrant',
		array_agg(pb(1, CASE WHEN id <= 50 THEN 1 ELSE 3600 END) || pb(2, id)))
	FROM generate_series(1, 550) AS id});
await($node, 'lease expiry', 'SELECT count(*) = 0 FROM store.leases WHERE id <= 50');
is(sql($node, 'SELECT FROM store.barrier(); SELECT count(*) FROM store.leases') + 0,
	500, 'a lease does not expire before its TTL');

# The second candidate waits out the Lease, so the first sighting is older than its duration.
sql($node, "SELECT store.lead('job', '$_', '1 s')") for qw(first second);
$node->psql('postgres', q{SET statement_timeout = 500; SELECT store.lead('job', 'third', '1 s')},
	stderr => \my $canceled);
is(sql($node, q{SELECT store.get('Lease', 'job', 'default') #>> '{spec,holderIdentity}'}),
	'second', 'each version of a Lease lasts for its whole duration');

my $HISTORY_PURGED = q{SELECT count(*) = 0 FROM store.events_all AS e WHERE e::text ~ 'canary'};
my $LOG_PURGED = q{SELECT count(*) = 0 FROM store.raft_log_0 WHERE position('canary' IN data) > 0};

# This is a lower bound, which a slow machine cannot violate.
await($node, 'the start of the purge', "SELECT ($HISTORY_PURGED) OR ($LOG_PURGED)");
cmp_ok(clock_gettime(CLOCK_MONOTONIC) - $before_compaction, '>', 9,
	'the purge leaves time for watches and followers');

await($node, 'the purge of the history', $HISTORY_PURGED);
is(versions('Secret', 'events'), 'later last', 'the purge keeps later events');
await($node, 'the purge of the Raft log', $LOG_PURGED);
await($node, 'the purge of the staging tables',
	'SELECT count(*) = 0 FROM store.raft_copied_cluster_data');
await($node, 'the purge of the statistics', "SELECT NOT ($SAMPLED)");

disconnect($node);
done_testing();

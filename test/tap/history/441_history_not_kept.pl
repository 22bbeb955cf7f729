# A member whose history cannot be kept can still found a cluster, and says what is lost.

use strict;
use warnings;

use Carp;
use Guards qw(server outcome sql await disconnect configure);
use KeyObjects;
use PostgreSQL::Test::Utils;
use Test::More;

my $node = server('alone');
my $COUNTS = q{SELECT (SELECT count(*) FROM store.event_history WHERE namespace = 'n'),
	(SELECT count(*) FROM store.key_history)};
my $LOSSES = q{SELECT count(*) FROM store.cluster_data WHERE section = 'history.lossy'};
my $version = 0;

# Write a resource and a key, with a value that goes to the TOAST table.
sub write_version
{
	my ($kind) = @_;

	$version++;
	return sql($node, <<"SQL");
SELECT FROM store.put(object('$kind', 'n', 'a', jsonb_build_object('v',
	(SELECT string_agg(md5(i || '.$version'), '') FROM generate_series(1, 300) AS i))));
SELECT FROM put('/registry/' || lower('$kind') || 's/n/k', object('$kind', 'n', 'k'));
SELECT store.barrier()
SQL
}

sub retain_one
{
	sql($node, q{SELECT store.retain('ConfigMap', '1 day')});
	write_version('ConfigMap');
	configure($node, 'store.history_retention', '1s');
	await($node, 'a compaction', 'SELECT EXISTS (TABLE store.retained_key_events)');
	return configure($node, 'store.history_retention', '1h');
}

# Found a cluster, and return the warnings.
sub found
{
	like(outcome($node, 'SELECT store.restore_as_new_cluster()'), qr/^XX001/,
		'a corrupt member founds no cluster unless forced');
	await($node, 'detaching', q{SELECT state = 'detached' FROM store.member_state()});
	disconnect($node);
	my (undef, $base, $warnings) =
	  $node->psql('postgres', 'SELECT store.force_new_cluster()', on_error_die => 1);

	await($node, 'the new cluster', "SELECT store.barrier() > $base");
	return $warnings;
}

# Overwrite the first page of the relation that an expression names.
sub overwrite
{
	my ($relation) = @_;
	my $path = $node->data_dir . '/' . sql($node, "SELECT pg_relation_filepath($relation)");

	disconnect($node);
	$node->stop;
	open my $file, '+<:raw', $path or croak "$path: $!";
	print {$file} "\xff" x 8192;
	close $file or croak "$path: $!";
	$node->start;
	return await($node, 'the start', q{SELECT state IN ('leader', 'detached') FROM store.status});
}

sub insist { my ($sql) = @_; return sql($node, "SET allow_system_table_mods = on; $sql") }

sub segment { return '(SELECT tableoid FROM store.events LIMIT 1)' }

sql($node, 'CREATE EXTENSION store');
await($node, 'the first check', 'SELECT last_check IS NOT NULL FROM store.integrity');
KeyObjects::install($node);

write_version('Pod') for 1, 2;
overwrite(q{'store.events_0_key'});
unlike(found(), qr/history/, 'a corrupt index costs no history');
is(sql($node, q{SET enable_seqscan = off; SELECT count(*) FROM store.events WHERE kind = 'Pod'}),
	2, 'it is rebuilt');
is(sql($node, $LOSSES), 0, 'no loss is recorded');

my @damages = (
	[ 'a missing event', qr/"store.events" has lost rows/, sub {
		insist('DELETE FROM store.events WHERE resource_version = (SELECT min(resource_version)
			FROM store.events)') } ],
	[ 'missing events of keys', qr/"store.key_events" has lost rows/,
		sub { insist('TRUNCATE store.key_events') } ],
	[ 'a missing part of a revision', qr/"store.events" has lost rows/, sub {
		sql($node, q{SELECT FROM store.put(object('Pod', 'n', 'b'))});
		sql($node, q{UPDATE store.writable_resources SET object = object || '{"x": 1}'
			WHERE kind = 'Pod'});
		insist('DELETE FROM store.events WHERE ordinal = 1') } ],
	[ 'a missing deletion', qr/"store.events" has lost rows/, sub {
		sql($node, q{SELECT FROM store.put(object('Pod', 'n', 'b')), store.barrier()});
		sql($node, q{SELECT FROM store.delete('Pod', 'b', 'n')});
		insist(q{DELETE FROM store.events WHERE type = 'DELETED'}) } ],
	[ 'missing retained rows', qr/retained by kind has lost rows/,
		sub { retain_one(); insist('TRUNCATE store.retained_key_events') } ],
	[ 'a corrupt segment', qr/invalid page/, sub { overwrite(segment()) } ],
	[ 'a corrupt value', qr/invalid page/,
		sub { overwrite('(SELECT reltoastrelid FROM pg_class WHERE oid = ' . segment() . ')') } ],
	[ 'a lost position', qr/beyond the applied index/, sub {
		insist('TRUNCATE store.raft_applied_0, store.raft_applied_1');
		disconnect($node);
		$node->restart;
		await($node, 'detaching', q{SELECT state = 'detached' FROM store.status}) } ]);

for my $damage (@damages)
{
	my ($name, $reason, $inflict) = @$damage;

	write_version('Pod') for 1, 2;
	$inflict->();
	like(outcome($node, 'SELECT FROM store.snapshot_with_history()'), qr/^(?:XX001|RS503)/,
		"$name prevents a backup");
	like(found(), qr/The history was discarded, because it is corrupt: .*$reason/,
		"$name is reported");
	is(sql($node, "$COUNTS, (SELECT agrees FROM store.verify()), store.get('Pod', 'a', 'n') ? 'v'"),
		'0|0|t|t', "$name costs the history only");
	is(sql($node, $LOSSES), 1, "$name is recorded for storectl recover");
}

write_version('Pod');
insist(q{DELETE FROM store.keys WHERE kind = 'Pod'});
is(sql($node, 'SELECT problem FROM store.verify()'),
	'its resources do not match its applied log entries', 'a lost key is not blamed on history');
my $files = sql($node, 'SELECT array_agg(relfilenode) FROM pg_class');
unlike(found(), qr/history/, 'a lost key costs no history');
is(sql($node, <<"SQL"), 't', "the indexes of $_ are rebuilt") for qw(keys leases cluster_data);
SELECT bool_and(pg_relation_filenode(indexrelid) <> ALL ('$files'))
FROM pg_index JOIN pg_class ON indrelid IN (oid, reltoastrelid) WHERE oid = 'store.$_'::regclass
SQL
is(sql($node, "$COUNTS, (SELECT agrees FROM store.verify())"), '1|1|t', 'its event is no fault');

write_version('Pod');
insist(q{DELETE FROM store.keys WHERE kind = 'Pod'});
overwrite(q{(SELECT indexrelid FROM pg_index JOIN pg_class ON reltoastrelid = indrelid
	WHERE oid = 'store.resources'::regclass)});
like(found(), qr/may be missing or altered/, 'an unreadable index does not hide a lost key');
is(sql($node, q{SELECT length(store.get('Pod', 'a', 'n') ->> 'v')}), 300 * 32, 'it is rebuilt');
disconnect($node);

done_testing();

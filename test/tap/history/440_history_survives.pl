# A new cluster keeps the history of the state that it is founded from, but no client can resume
# from an old revision.  Compaction and retention continue across the jump in revisions.

use strict;
use warnings;

use Guards qw(outcome sql await disconnect configure etcd pb);
use KeyObjects;
use PostgreSQL::Test::Cluster;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(allows_streaming => 1, conf => "fsync = off\njit = off\n");
my ($one, $two, $three) = $cluster->nodes;

sub barrier { my ($node) = @_; return sql($node, 'SELECT store.barrier()') }

# Write a version of a resource and of a key, for a kind with a retention rule and one without.
sub write_version
{
	my ($node, $version) = @_;

	sql($node, <<"SQL");
SELECT store.put(object(kind, 'n', 'a', '{"v": $version}')),
	put('/registry/' || lower(kind) || 's/n/k', object(kind, 'n', 'k', '{"v": $version}'))
FROM unnest('{ConfigMap,Pod}'::text[]) AS kind
SQL
	return barrier($node);
}

sub versions
{
	my ($node, $kind, $name) = @_;

	return sql($node, qq{SELECT FROM store.barrier(); SELECT string_agg(new_value::text, ' ')
		FROM store.changes(store.history_start('$kind'), kind => '$kind', name => '$name')
		WHERE path = '/v'});
}

sub found
{
	my ($node, $call) = @_;

	disconnect($node);
	my (undef, $base, $warnings) = $node->psql('postgres', "SELECT store.$call", on_error_die => 1);
	unlike($warnings, qr/history/, "$call warns of no lost history");
	await($node, 'the new cluster', "SELECT store.barrier() > $base");
	return $base;
}

KeyObjects::install($_) for $cluster->nodes;
sql($one, q{SELECT store.retain('ConfigMap', '30 days'), put('idle', 'x')});
write_version($one, $_) for 1, 2;
my $retained_at = sql($one, 'SELECT clock_timestamp()');
write_version($one, 3);
configure($one, 'store.history_retention', '1s');
await($one, 'a compaction', q{
	SELECT NOT EXISTS (SELECT FROM store.event_history WHERE kind = 'Pod')
		AND NOT EXISTS (SELECT FROM store.key_history WHERE kind = 'Pod')});
await($one, 'the keys too', q{SELECT count(*) = 3 FROM store.retained_key_events});
configure($one, 'store.history_retention', '1h');
my $old = write_version($one, 4);
my $old_at = sql($one, 'SELECT clock_timestamp()');
sql($one, q{SELECT store.put(object('Pod', 'n', 'gone')), store.delete('Pod', 'gone', 'n'),
	put('/registry/pods/n/gone', object('Pod', 'n', 'gone')), del('/registry/pods/n/gone'),
	store.put(object('Pod', 'n', 'b'))});
my $last = write_version($one, 5);
my $token = sql($one, q{SELECT store.list_page('Pod', "limit" => 1) #>> '{metadata,continue}'});
my $until = sql($one, 'SELECT clock_timestamp()');
my $start = sql($one, 'SELECT store.history_start()');

my $HISTORY = <<"SQL";
SELECT FROM store.barrier();
SELECT c FROM store.changes('$start', '$until') AS c;
SELECT c FROM store.changes(store.history_start('ConfigMap'), '$until', 'ConfigMap') AS c;
SELECT o FROM store.objects_at($old) AS o ORDER BY kind, name;
SELECT o FROM store.objects_at('$old_at') AS o ORDER BY kind, name;
SELECT o FROM store.objects_at('$retained_at', 'ConfigMap') AS o ORDER BY name;
SELECT store.revision_at('$old_at');
SELECT e FROM store.event_history AS e WHERE resource_version <= $last ORDER BY resource_version;
SELECT e FROM store.state_history AS e WHERE resource_version <= $last ORDER BY resource_version;
SELECT e FROM store.key_history AS e WHERE revision <= $last ORDER BY revision;
SELECT e FROM store.object_events AS e WHERE resource_version BETWEEN $old AND $last
ORDER BY resource_version;
TABLE store.retention;
SQL
my $history = sql($one, $HISTORY);
is(join('|', versions($one, 'ConfigMap', 'k'), versions($one, 'Pod', 'a')),
	'2 3 4 5|4 5', 'there is both a retained and a default history');

sub refuses_old_clients
{
	my ($node, $when) = @_;
	my %calls = (
		'a watch' => "store.watch($last)",
		'a waiting watch' => "store.watch($last, timeout => '1min')",
		'store.get()' => "store.get('Pod', 'a', 'n', resource_version => $last)",
		'a list' => "store.list_page('Pod', resource_version => $last,"
		  . " resource_version_match => 'Exact')",
		'the etcd feed' => "store_internal.etcd_changes($last)",
		'an etcd watch of a range' => "store_internal.etcd_changes($last, '/', '0')",
		'an etcd watch of an idle key' => "store_internal.etcd_changes($last, 'idle')");

	like(outcome($node, "SELECT FROM $calls{$_}"), qr/^RS410/, "$when: $_ is refused")
	  for sort keys %calls;
	like(outcome($node, "SELECT store.list_page('Pod', continue => '$token')"),
		qr/^RS410/, "$when: the next page is refused");
	like(etcd($node, 'postgres', 'KV/Range', pb(1, 'idle', 4, \$last)),
		qr/has been compacted/, "$when: an etcd read is refused");
	return;
}

# A base backup
$one->backup('base');
my $lost = write_version($one, 6);

# Point-in-time recovery from it, to a moment between two later writes
my $ALL = "SELECT c FROM store.changes('$start') AS c";
my $at_point = sql($one, $ALL);
sql($one, q{SELECT pg_create_restore_point('wanted')});
sql($one, q{SELECT store.put(object('Node', NULL, 'unwanted')), pg_switch_wal()});
my $rewound = PostgreSQL::Test::Cluster->new('rewound');
$rewound->init_from_backup($one, 'base', standby => 0);
$rewound->append_conf('postgresql.conf', <<"CONF");
restore_command = 'cp "@{[ $one->data_dir ]}/pg_wal/%f" "%p"'
recovery_target_name = wanted
recovery_target_action = promote
CONF
$rewound->set_recovery_mode;
$rewound->start;
StoreCluster::has_problem($rewound, 'server_changed', 'the promoted copy is detached');
found($rewound, 'restore_as_new_cluster()');
is(sql($rewound, $ALL), $at_point, 'point-in-time recovery has the history up to its target');
disconnect($rewound);
$rewound->stop;

my $restored = PostgreSQL::Test::Cluster->new('restored');
$restored->init_from_backup($one, 'base');
$restored->start;
await($restored, 'detaching', q{SELECT state = 'detached' FROM store.status});
my $base = found($restored, 'restore_as_new_cluster()');
is(sql($restored, $HISTORY), $history, 'a restored base backup has its history');
refuses_old_clients($restored, 'restored');
like(outcome($restored, "SELECT FROM store.objects_at($lost)"),
	qr/^RS410: .* not part of this cluster's history/, 'a lost revision is refused');
is(sql($restored, 'SELECT compacted_revision FROM store.status'),
	$base, 'the status tells where watches resume');

my $listener = $restored->background_psql('postgres');
$listener->query_safe('LISTEN store');
write_version($restored, 7);
my $heard = '';
StoreCluster::poll('a notification', sub { ($heard .= $listener->query('SELECT')) =~ /previous/ });
$listener->quit;
cmp_ok(($heard =~ /"previous":"(\d+)/)[0], '>=', $base, 'an old listener sees a gap');
is( sql($restored, "SELECT count(object), (SELECT count(kv) FROM store_internal.etcd_changes($base))
		FROM store.watch($base, origin => 'sql')"),
	'2|2', 'new watchers get only the new changes');

# The only member advances its revisions.
$base = found($restored, 'restore_as_new_cluster()');
write_version($restored, 8);
disconnect($restored);
$restored->restart;
await($restored, 'the restart', 'SELECT store.barrier() > 0');
is(sql($restored, $HISTORY), $history, 'the history survives a second jump and a restart');
is(versions($restored, 'Pod', $_), '4 5 7 8', "the changes of $_ continue across both") for qw(a k);
is(sql($restored, q{SELECT (store_internal.undelete(previous)).op FROM store.state_history
		WHERE type = 'DELETED'}), 'Created', 'an object that was deleted before can be restored');

# The size limit removes the oldest changes first, even from a segment that spans a jump.
my $FILL = q{SELECT count(store.put(object('Pod', 'fill', 'p' || i, jsonb_build_object('v',
	(SELECT string_agg(md5(i || '.' || j), '') FROM generate_series(1, 100) AS j)))))
	FROM generate_series(1, 400) AS i};
sql($restored, $FILL);
$base = found($restored, 'restore_as_new_cluster()');
sql($restored, $FILL);
my $size = sql($restored, q{SELECT sum(pg_total_relation_size(inhrelid))::bigint * 7 / 8 / 1024
	FROM pg_inherits WHERE inhparent IN ('store.events'::regclass, 'store.key_events'::regclass)
		AND pg_relation_size(inhrelid) > 0});
configure($restored, 'store.history_size', "${size}kB");
await($restored, 'a compaction by size', "SELECT store_internal.history_floor() > $last");
is( sql($restored, "SELECT count(*) BETWEEN 100 AND 399 FROM store.event_history
		WHERE namespace = 'fill' AND resource_version < $base"),
	't', 'a small excess costs only part of the history before the jump');
disconnect($restored);
$restored->stop;

# Quorum loss
barrier($three);
disconnect($one);
$cluster->kill9($one, $two);
await($three, 'the loss of the others', q{SELECT count(*) = 1 AND (SELECT leader IS NULL
	FROM store.status) FROM store.members WHERE connected AND last_error IS NULL});
my $id = $cluster->status($three, 'cluster_id');
$base = found($three, "recover_without_quorum('$id')");
my $joined = StoreCluster->server('joined', conf => "fsync = off\njit = off\n");
sql($joined, 'CREATE EXTENSION store');
$cluster->join_node($joined, $three);
for my $node ($three, $joined)
{
	is(sql($node, $HISTORY), $history, $node->name . ' has the history after quorum loss');
	refuses_old_clients($node, $node->name);
}
my $VERIFY = 'SELECT count(*) FILTER (WHERE agrees) FROM store.verify()';
is(sql($three, $VERIFY), 2, 'the members agree');

write_version($three, 9);
configure($_, 'store.history_retention', '1s') for $three, $joined;
await($joined, 'a compaction across the jump', q{SELECT count(*) = 7 AND NOT EXISTS (
	SELECT FROM store.key_history WHERE kind = 'Pod') FROM store.retained_key_events});
is(versions($joined, 'ConfigMap', $_), '2 3 4 5 6 9', "retention keeps $_ across it") for qw(a k);
is(sql($three, $VERIFY), 2, 'the members compact alike');
refuses_old_clients($joined, 'compacted');

sql($three, 'SELECT store.compact(store.barrier())');
ok( await($_, 'the purge', q{SELECT NOT EXISTS (
		SELECT FROM store.events UNION ALL SELECT FROM store.retained_events
		UNION ALL SELECT FROM store.key_events UNION ALL SELECT FROM store.retained_key_events)}),
	'store.compact() purges the inherited history of ' . $_->name) for $three, $joined;
disconnect($three, $joined);

done_testing();

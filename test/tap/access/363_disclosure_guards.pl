# Retained history, internal records, verifiers and indexes show a role nothing beyond its grant.

use strict;
use warnings;

use Guards qw(server outcome sql await disconnect configure etcd_ok);
use KeyObjects;
use Test::More;

my $node = server('node');

# Count the rows that contain a text, in any column.
sub rows_with
{
	my ($text, $relation, $role) = @_;
	my $hex = unpack 'H*', $text;

	return outcome($node,
		"SELECT count(*) FROM $relation AS r WHERE r::text ~ '$text|$hex'", $role);
}

# A role sees no row with the text, although there is one.
sub hidden
{
	my ($name, $text, $relation, $role) = @_;
	my $exists = rows_with($text, $relation) =~ /\A[1-9]\d*\z/x;

	return is_deeply([ $exists, rows_with($text, $relation, $role) ], [ 1, 0 ], $name);
}

sql($node, 'CREATE EXTENSION store');
KeyObjects::install($node);
sql($node, q{CREATE ROLE viewer; CREATE ROLE writer; CREATE ROLE analyst IN ROLE pg_read_all_data;
	CREATE ROLE member; CREATE ROLE scram PASSWORD 'secret';
	SET password_encryption = md5; CREATE ROLE legacy PASSWORD 'secret';
	SELECT store.grant_read(r), store.grant_read(r, origin => NULL)
		FROM unnest('{viewer,scram,legacy}'::regrole[]) AS r;
	SELECT store.grant_write('writer'), store.grant_peer('member');
	SELECT store.retain(kind, '1 day') FROM unnest('{Secret,ConfigMap}'::text[]) AS kind});
etcd_ok($node, 'Auth/UserAdd', 1 => 'root', 2 => 'password');
sql($node, qq{SELECT store.put(object('$_->[0]', 'a', 'o', '{"v": "$_->[1]"}')),
		put('/r/\L$_->[0]\Es/a/o', object('$_->[0]', 'a', 'o', '{"v": "$_->[1]"}'))})
  for [qw(Secret canary)], [qw(Secret canary2)], [qw(ConfigMap public)], [qw(ConfigMap public2)];

# The key of a Secret is overwritten by an object of another kind.
sql($node, q{SELECT put('/r/things/a/t', object('Secret', 'a', 't', '{"v": "replaced"}'));
	SELECT put('/r/things/a/t', object('ConfigMap', 'a', 't'))});
hidden('a previous value keeps the kind that it had', 'replaced', 'store.key_events', 'viewer');
etcd_ok($node, 'KV/Put', 1 => $_, 2 => 'k8s:enc:aescbc:v1:key:encrypted')
  for '/r/secrets/services/s', '/r/example.com/secrets/s';
hidden('an encrypted Secret is a Secret', 'encrypted', 'store.keys', 'viewer');

my $newest = sql($node, 'SELECT max(mod_revision) FROM store.keys');
configure($node, 'store.history_retention', 0);
await($node, 'compaction', "SELECT store_internal.history_floor() >= $newest");

my @RETAINED = qw(retained_events retained_states retained_key_events);

cmp_ok(rows_with('public', "store.$_", 'viewer'), '>', 0, "$_ shows what is granted") for @RETAINED;
hidden("$_ hides Secrets", 'canary', "store.$_", 'viewer')
  for @RETAINED, qw(event_history state_history key_history),
  q{changes(store.history_start('Secret'), kind => 'Secret')},
  q{objects_at(now(), 'Secret')};
hidden("$_ hides Secrets from pg_read_all_data", 'canary', "store.$_", 'analyst')
  for @RETAINED, 'retained_events_all';
sql($node, 'GRANT EXECUTE ON FUNCTION store_internal.raft_bytes TO analyst');
hidden("$_ is only for members", 'canary', "store.$_", 'analyst')
  for qw(raft_events raft_key_events);
hidden("$_ hides verifiers from pg_read_all_data", 'SCRAM-', "store.$_", 'analyst')
  for qw(cluster_data raft_cluster_data);

for my $table (qw(states events key_events))
{
	sql($node, "REVOKE SELECT ON store.$table FROM viewer");
	hidden("retained_$table needs SELECT on $table", 'public', "store.retained_$table", 'viewer');
}

for my $table (qw(cluster_data retained_events_all retained_key_events))
{
	like(outcome($node, "TRUNCATE store.$table"), qr/\A42809/x, "$table cannot be truncated");
	cmp_ok(sql($node, "SELECT count(*) FROM store.$table"), '>', 0, "$table keeps its rows");
}
like(outcome($node, q{SELECT store.delete('HistoryRetention', 'Secret')}, 'writer'),
	qr/\A42501/x, 'a writer cannot remove a retention rule');
is(sql($node, 'SELECT count(duration) FROM store.retention'), 2, 'the rules remain');

my $ROLES = 'store_internal.granted_roles';

is(rows_with('SCRAM-', $ROLES, 'member'), 1, 'a member reads SCRAM verifiers');
hidden('a member reads no MD5 hash', 'md5', $_, 'member') for $ROLES, 'store.export_access()';
hidden('granted_roles is only for members', 'SCRAM-', $ROLES, 'analyst');
sql($node, q{SELECT store.grant_read('peer')});
is(rows_with('peer,', $ROLES, 'member'), 0, 'a member reads no verifier of a superuser');
sql($node, 'GRANT EXECUTE ON FUNCTION store.export_access TO analyst');
like(outcome($node, 'SELECT store.export_access()', 'analyst'),
	qr/\A42501/x, 'export_access() is only for members');

like(outcome($node, q{SELECT store.field_index_ddl('Secret', '{v}')}),
	qr/\A22023/x, 'fields of Secrets are not indexed');
sql($node, $_) for split /\n/x, sql($node, q{SELECT store.field_index_ddl('ConfigMap', '{v}')});
is(sql($node, q{SELECT sum(reltuples) FROM pg_class WHERE relname ^@ 'field_resources'}),
	1, 'the index of another kind has no Secrets');
sql($node, q{SELECT store.put(object('ConfigMap', 'a', 'long', jsonb_build_object('v',
	(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) AS i))))}, 'writer');
is(sql($node, q{SELECT bool_and(indisvalid) FROM pg_index}), 't', 'a long value disables no index');

sql($node, q{SELECT put('store/mirror:/private/', '{"gap": "relist"}'::text)});
hidden('the gaps of a mirror need access to its keys', 'private', 'store.mirror_gaps', 'scram');
sql($node, q{SELECT etcd('KV/Put', ARRAY[pb(1, 'store/mirror:/private/\000kinds/pods/')
	|| pb(2, '[["", "v1", "Pod"]]'::text)])});
hidden('and so do its kinds', 'private', 'store.mirror_kinds', 'scram');

disconnect($node);
done_testing();

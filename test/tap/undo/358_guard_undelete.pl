# storectl undelete overwrites no live object, and restores nothing misleading.

use strict;
use warnings;

use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use StorectlGuards qw(refuses answer keys_of);
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');
my @undelete = (qw(undelete -n shop --dsn), $node->connstr('postgres') . ' user=oncall');
my $TERMINATING = q{'{}', '{"deletionTimestamp": "2026-01-01T00:00:00Z"}'};
my $state = sub { keys_of($node, '') };

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sql(q{CREATE EXTENSION store; CREATE ROLE oncall LOGIN; ALTER ROLE oncall SET log_statement = 'all';
	SELECT store.grant_admin('oncall'), store.grant_keys('oncall', 'write')});
KeyObjects::install($node);

# Keys.  Two API servers, /r and /q, have a namespace of the same name.
sql(q{SELECT store.retain('Namespace', '1 day');
	SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop'));
	SELECT put('/r/pods/shop/' || name, object('Pod', 'shop', name, '{"spec": "hunter2"}'))
	FROM unnest('{a,b,c}'::text[]) AS name;
	SELECT put('/q/pods/shop/a', object('Pod', 'shop', 'a'));
	SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 9999) || pb(2, 7)]), etcd('KV/Put', ARRAY[
		pb(1, '/r/events/shop/e') || pb(2, object('Event', 'shop', 'e')::text) || pb(3, 7)])});
sql(qq{SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop', $TERMINATING));
	SELECT del(convert_from(key, 'UTF8')) FROM store.keys WHERE namespace = 'shop';
	SELECT put('/r/pods/shop/b', 'live')});

refuses($state, [ @undelete, qw(pod/a -y) ], 1, qr/several origins/, 'an ambiguous origin');
refuses($state, [ @undelete, qw(pod/c -y) ], 1, qr/is terminating/, 'a terminating namespace');
sql(q{SELECT del('/r/namespaces/shop')});
refuses($state, [ @undelete, qw(pod/c -y) ], 1, qr/was deleted/, 'a deleted namespace');
my $plan = refuses($state, [ @undelete, 'ns/shop' ], 5, qr/bypassing/, 'an unconfirmed undelete');
like($plan, qr/ b .*skip: exists/, 'the plan skips a live key');
like($plan, qr/ e .*skip: had an etcd lease/, 'the plan skips a key that would never expire');
is(scalar(() = $plan =~ / a /g), 1, 'the plan has no key of another origin');
refuses($state, [ @undelete, qw(ns/shop -y --dry-run) ], 0, qr//, 'a dry run');

like(answer([ @undelete, 'ns/shop' ], 'y', sub { sql(q{SELECT put('/r/pods/shop/c', 'live')}) }),
	qr{skipped Pod/c.*Restored 2 of 3}s, 'a key that is created after the plan');
is(keys_of($node, '/pods/shop/[bc]'), "/r/pods/shop/b|live\n/r/pods/shop/c|live", 'live keys stay');
unlike(keys_of($node, '/namespaces/'), qr/deletionTimestamp/, 'the namespace is not terminating');
unlike(slurp_file($node->logfile), qr/hunter2|68756e74657232/, 'values are not logged');

sql(q{SELECT put('/r/namespaces/e', 'k8s:enc:aescbc:v1:key:x'), del('/r/namespaces/e')});
refuses($state, [ @undelete, qw(ns/e -y) ], 1, qr/encrypted.*Use --at with/s,
	'a deletion of unknown start');

# SQL resources, in a namespace that has no Namespace object
sql(q{SELECT store.put(object('Note', 'bare', name)) FROM unnest('{m,n,o}'::text[]) AS name});
my $complete = sql('SELECT now()');
sql(q{SELECT store.delete(kind, name, namespace) FROM store.resources WHERE kind = 'Note';
	SELECT put('/r/notes/bare/o', object('Note', 'bare', 'o'))});
like(answer([ @undelete, qw(ns/bare --at), $complete ], 'y',
		sub { sql(q{SELECT store.put(object('Note', 'bare', 'm', '{"live": true}'))}) }),
	qr{skipped Note/m.*Restored 1 of 2}s, 'names that an API server or a concurrent write took');
is(sql(q{SELECT name, object -> 'live' FROM store.resources WHERE kind = 'Note' ORDER BY 1}),
	"m|true\nn|", 'live objects of both origins stay');

# A compaction removes the Pod from the history, but not the Namespace.
sql(q{SELECT put('/r/namespaces/old', object('Namespace', NULL, 'old'));
	SELECT put('/r/pods/old/a', object('Pod', 'old', 'a'))});
my @old = (@undelete, qw(ns/old --at), sql('SELECT now()'));
sql(q{SELECT del('/r/pods/old/a'); SELECT del('/r/namespaces/old')});
my $compact = sub {
	sql('ALTER SYSTEM SET store.history_retention = 0; SELECT pg_reload_conf()');
	sql(q{SELECT put('/tick', 'x')});
	$node->poll_query_until('postgres',
		q{SELECT count(*) = 0 FROM store.key_history WHERE key = '/r/pods/old/a'})
	  or die 'the history is not compacted';
};
like(answer([@old], 'y', $compact), qr/compacted after the plan/, 'a compaction after the plan');
is(keys_of($node, '/old'), '', 'restores no part of a transaction');
refuses($state, [ @old, '-y' ], 1, qr/only these kinds/, 'an incomplete namespace');

sql(q{SELECT store.retain(NULL, '1 day', origin => '/x', except_kinds => '{Pod,Secret}');
	SELECT put('/x/namespaces/part', object('Namespace', NULL, 'part'));
	SELECT put('/x/secrets/part/a', object('Secret', 'part', 'a'))});
my @part = (@undelete, qw(ns/part -y --at), sql('SELECT now()'));
sql(q{SELECT del('/x/secrets/part/a'); SELECT del('/x/namespaces/part'); SELECT put('/tick', 'y')});
$node->poll_query_until('postgres',
	q{SELECT count(*) = 0 FROM store.key_history WHERE key = '/x/secrets/part/a'})
  or die 'the history is not compacted';
refuses($state, \@part, 1, qr/not retained from that time: Secret$/m, 'a kind that a rule excepts');

done_testing();

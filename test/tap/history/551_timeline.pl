# The timeline of storectl history: its origins and filters, and what it admits to be missing.

use strict;
use warnings;

use JSON::PP;
use KeyObjects;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(storectl);
use Test::More;

my $node = StoreCluster->server('node', conf => 'fsync = off');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);
my $file = PostgreSQL::Test::Utils::tempdir() . '/timeline.html';

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

# Return the exit status, the output without times and IDs, and the errors.
sub history
{
	my ($role, @arguments) = @_;
	my ($status, $out, $err) = storectl('history', '--dsn', "user=$role", @arguments);

	$out =~ s/  \[change \S+$|^To take back.*\n//mg;
	return "$status\n" . ($out =~ s/\A.*, from .*\n\n|^  \K\d{4}-\S+ \S+  //mgr) . $err;
}

sql('CREATE EXTENSION store');
KeyObjects::install($node);
sql(<<'SQL');
CREATE ROLE viewer LOGIN; CREATE ROLE oncall LOGIN IN ROLE viewer; CREATE ROLE tenant LOGIN;
SELECT store.grant_read('viewer', origin => o), store.grant_read('oncall', NULL, 'Secret', NULL, o)
FROM unnest('{sql,NULL}'::text[]) AS o;
SELECT store.grant_read('tenant', namespace => 'shop');
CREATE FUNCTION owned(kind text, name text) RETURNS jsonb RETURN jsonb_build_object(
	'ownerReferences', jsonb_build_array(
		jsonb_build_object('apiVersion', 'v1', 'kind', kind, 'name', name)));
SELECT put('/r/sets/shop/web-1', object('Set', 'shop', 'web-1', '{}', owned('App', 'web')));
SELECT put('/r/pods/shop/a', object('Pod', 'shop', 'a', '{}', owned('Set', 'web-1')));
SELECT put('/r/secrets/shop/tls', 'k8s:enc:aescbc:v1:key:1');
SELECT store.put(object('ConfigMap', 'shop', 'c', '{"data": {"a": "1"}}'));
SELECT store.put(object('Secret', 'shop', 'db', '{"data": {"password": "aHVudGVyMg=="}}'));
SQL
my @night = ('--since', sql('SELECT now()'), qw(-n shop));
sql(<<'SQL');
SELECT put('/r/pods/shop/a', object('Pod', 'shop', 'a', '{"status": 1}', owned('Set', 'web-1')));
SELECT del('/r/pods/shop/a');
SELECT put('/r/events/shop/e', object('Event', 'shop', 'e'));
SELECT put('/r/secrets/shop/tls', 'k8s:enc:aescbc:v1:key:2');
SELECT put('/r/services/bank/b', object('Service', 'bank', 'b', '{}', '{"labels": {"!": 1}}'));
SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop'));
SELECT store.put(object('ConfigMap', 'shop', 'c', '{"data": {"a": "\u001b"}}',
	'{"labels": {"app": "web"}}'));
SELECT store.put(object('Secret', 'shop', 'db', '{"data": {"password": "aHVudGVyMw=="}}',
	'{"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "aHVudGVyMw=="}}'));
SQL

is(history('oncall', @night), <<'TEXT', 'all kinds and origins, by owner');
0
App web (/r)
  Pod a deleted (not part of a rollout or scale-down)

Secret tls (/r)
  modified (unreadable: encrypted by the API server (aescbc))

Namespace shop (/r)
  added

ConfigMap c (sql)
  modified
      ~ data.a: "1" -> "\u001b"
      + metadata.labels.app: "web"

Secret db (sql)
  modified
      ~ data.password: changed (hidden)

4 changes. Hidden: 1 status update, 1 write of Events or Leases; --all shows them.
TEXT

sub changes
{
	my (@arguments) = @_;
	my $document = decode_json((storectl(qw(history --json --dsn user=oncall), @arguments))[1]);

	return join ' ', (map { $_->{name} } @{ $document->{changes} }),
	  $document->{complete} ? () : 'incomplete';
}
is(changes(@night, '--all'), 'a a e tls shop c db', '--all');
is(changes(@night, '-A', '--kind', 'svc,ns,events'), 'e b shop', '-A and --kind');
is(changes(@night, qw(-A -l app=web)), 'tls c', '-l keeps objects whose labels are encrypted');
is(changes(qw(-n shop --origin /r --until), $night[1]), 'web-1 tls', '--origin and --until');
is(changes(qw(-n shop --origin /r/ --until), $night[1]), 'web-1 tls', 'an origin as a prefix');
like((storectl(qw(get secret -n shop --origin /r/)))[1], qr/tls/, 'also for get');
like((storectl(qw(undelete pod/a -n shop --origin /r/ -o yaml)))[1], qr/kind: Pod/, 'for undo');
storectl(qw(grant guest read --create --origin /r/));
like(history(qw(guest pod/a -n shop --origin /r)), qr/^0\n.*DELETED/s, 'and for grant');
is(changes(@night, qw(--limit 2)), 'c db incomplete', '--limit keeps the newest writes');

like(history('oncall', @night, qw(--limit 2)), qr/^4\n.*--limit/s, 'and fails in part');
like(history(qw(oncall -n shop --since 999d)), qr/^0\n/, 'a time before the store existed');

like(history('oncall', qw(-n shop --all --html), $file), qr/^0\nWrote /, '--html');
like(slurp_file($file), qr/\A(?!.*aHVudGVy).*password: changed/s, 'the page hides Secrets');
like(history('oncall', qw(secret/db -n shop --html), $file), qr/ 2 changes/, 'of one object');
unlike(slurp_file($file), qr/aHVudGVy/, 'and hides them too');

symlink "$file.loop", "$file.loop" or die "symlink: $!";
like(join(' ', storectl(@$_, "$file.loop")), qr/^1  storectl: error: .*symbolic links/,
	"@$_ to a loop of links")
  for [qw(history --html)], [qw(snapshot save)];

my $PARTIAL = qr/No changes in the part of the history that could be read/;
my @quiet = ('--since', sql('SELECT now()'), qw(-n shop));
is(history('oncall', @quiet), "0\nNo changes.\n", 'a quiet period');
for my $case (
	[ [ viewer => @quiet ], qr/^0\n$PARTIAL.*cannot read Secret objects/s ],
	[ [ viewer => @quiet, '--kind=cm,secret' ], qr/^4\n$PARTIAL.*cannot read Secret objects/s ],
	[ [ tenant => @quiet ], qr/^0\n$PARTIAL.*not all of API servers/s ],
	[ [qw(tenant -n bank)], qr/^1\n.*permission denied to read objects in namespace "bank"/ ],
	[ [qw(oncall -n shpo)], qr/^0\n$PARTIAL.*no such object is stored/s ],
	[ [ 'oncall', '-l', 'a in' ], qr/^1\nstorectl: error: .*selector/ ],
	[ [qw(oncall --since tomorrow)], qr/^2\n.*in the future/ ],
	[ [qw(oncall cm/c -A)], qr/^2\n.*cannot be used/ ])
{
	like(history(@{ $case->[0] }), $case->[1], "@{ $case->[0] }");
}

sql(q{SELECT put('store/mirror:/r/', '{"phase": "following", "synced_at": 1700000000}'::text)});
like(history('oncall', @quiet),
	qr{^4\n$PARTIAL, among the kinds that are mirrored.*"/r/" has a gap \(stalled\)}s,
	'a dead mirror');
like(history(qw(oncall pod/a -n shop)), qr/^4\n.*DELETED.*stalled/s, 'also for one object');
like(history(qw(oncall cm/c -n shop)), qr/^0\n/, 'unless that has another origin');
is(history('oncall', @quiet, qw(--origin sql)), "0\nNo changes.\n", 'concerns only its origin');
sql(q{SELECT del('store/mirror:/r/'), etcd('KV/Put', ARRAY[
	pb(1, 'store/mirror:/r/\000kinds/pods/'::text) || pb(2, '[["", "v1", "Pod"]]'::text)])});
like(history('oncall', @quiet), qr/^0\n$PARTIAL.*does not copy .* Role, RoleBinding, Secret/s,
	'the kinds that a mirror lacks');
like(history('oncall', @quiet, '--kind=role'), qr/^4\n.*does not copy/s, 'if one is asked for');
sql(q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, 'store/mirror:/r/\000kinds/pods/'::text)])});

# A mirror writes the last objects of its initial copy with the record of that gap.
sql(<<'SQL');
CREATE FUNCTION put_op(key text, value text) RETURNS bytea
	RETURN pb(2, pb(2, (pb(1, key) || pb(2, value))::text)::text);
SELECT etcd('KV/Txn', ARRAY[put_op('/m/pods/lab/copied', object('Pod', 'lab', 'copied')::text)
	|| put_op('store/mirror:/m/\0000', '{"gap": "initial copy", "gap_revision": 0}')]);
SELECT put('/m/pods/lab/later', object('Pod', 'lab', 'later'));
SQL
like(
	history(qw(oncall -n lab --origin /m)),
	qr/^0\nPod later\n  added\n\n1 change.*1 object of a mirror's initial copy/,
	'an initial copy is hidden up to its last transaction');
sql(q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, 'store/mirror:/m/\0000'::text)])});

sql(q{SELECT store.compact(store.barrier())});
like(history('oncall', @night), qr/^4\n$PARTIAL.*changes before .* are missing/s,
	'after compaction');
like(history(qw(oncall -n shop)), qr/^0\n.*changes before/s, 'all that is retained is no failure');
like(history(qw(oncall -n shop --until), $night[1]), qr/^4\n/, 'unless the period ends before it');

sql(q{SELECT store.retain('ConfigMap', '1 day');
	SELECT store.retain(NULL, '1 day', origin => '/r', except_kinds => '{Event,Job}')});
my @later = ('--since', sql('SELECT now()'), qw(-n shop --origin sql));
sql(q{SELECT store.delete('ConfigMap', 'c', 'shop'), store.delete('Secret', 'db', 'shop');
	SELECT put('/r/jobs/shop/j', object('Job', 'shop', 'j'));
	SELECT del('/r/jobs/shop/j'), del('/r/sets/shop/web-1');
	ALTER SYSTEM SET store.history_retention = '1s'; SELECT pg_reload_conf()});
$node->poll_query_until('postgres',
	q{SELECT NOT EXISTS (SELECT FROM store.state_history WHERE kind = 'Secret')
		AND NOT EXISTS (SELECT FROM store.key_history WHERE kind = 'Job')})
  or die 'the history does not expire';
like(
	history('oncall', @later),
	qr/^4\nConfigMap c\n  deleted\n.*ConfigMap: for the whole period\n.*other kinds: only since/s,
	'retention by kind');
is(changes(@later, qw(--kind cm)), 'c', 'a retained kind is complete');
like(
	history('oncall', @later, qw(--origin /r)),
	qr/Set web-1 deleted\n.*"\/r": Job: only since .*other kinds: for the whole period$/s,
	'a rule for all kinds but some');
like(history(qw(oncall sets/web-1 -n shop --origin /r)), qr/^0\n.*DELETED/s, 'also for one object');
my @set = (qw(oncall sets/web-1 -n shop --since), $later[1]);
like(history(@set), qr/^0\n.*DELETED/s, 'whose origin need not be named');
like(history(@set[ 0 .. 4 ], '1d'), qr{^1\n.*"/r": .*before the retained.*Omit --since}s,
	'an earlier time is refused');

done_testing();

# storectl history and storectl undelete, as a role without superuser privileges.

use strict;
use warnings;

use JSON::PP;
use KeyObjects;
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.etcd_max_txn_ops = 3");

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sql(q{CREATE EXTENSION store; CREATE ROLE oncall LOGIN; CREATE ROLE viewer LOGIN;
	SELECT store.grant_read('oncall'), store.grant_keys('oncall', 'write'),
		store.grant_read('viewer'), store.grant_keys('viewer', 'read')});
KeyObjects::install($node);
my @oncall = ('--dsn', $node->connstr('postgres') . ' user=oncall');
my @viewer = ('--dsn', $node->connstr('postgres') . ' user=viewer');
my @history = ('history', @viewer, qw(-n shop));
my @undelete =
  ('undelete', @oncall, qw(-n shop --controllers-stopped --encryption-key key --wait=0));
my $TERMINATING = q{'{}', '{"deletionTimestamp": "2026-01-01T00:00:00Z"}'};
my $CONTENTS = q{SELECT key, value FROM store.keys WHERE lease = 0 ORDER BY key};

# Pod a is owned by b, and b by c.  Pods x and y own each other.
sql(q{SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop'));
	SELECT put('/r/pods/shop/' || name, object('Pod', 'shop', name, '{}', jsonb_build_object(
		'uid', md5(name)::uuid, 'ownerReferences',
		jsonb_build_array(jsonb_build_object('uid', md5(owner)::uuid)))))
	FROM unnest('{a,b,c,x,y}'::text[], '{b,c,NULL,y,x}'::text[]) AS pod (name, owner);
	SELECT put('/r/secrets/shop/db', 'k8s:enc:aescbc:v1:key:' || i) FROM generate_series(1, 2) i;
	SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 9999) || pb(2, 7)]), etcd('KV/Put', ARRAY[
		pb(1, '/r/events/shop/e') || pb(2, object('Event', 'shop', 'e')::text) || pb(3, 7)]);
	SELECT put('/r/widgets/shop/w', object('Widget', 'shop', 'w', '{"size": 1}'))});
my $small = sql('SELECT now()');
sql(q{SELECT put('/r/widgets/shop/w', object('Widget', 'shop', 'w', '{"size": 2, "\u001b": null}'));
	SELECT del('/r/widgets/shop/w')});

is( succeeds([ @history, qw(widgets/w --since 1d2h30m) ], 'history') =~ s/^\d.*?  (\w+).*/$1/mgr,
	"ADDED\nMODIFIED\n  /\\x1b\n    + null\n  /size\n    - 1\n    + 2\nDELETED\n",
	'timeline of a deleted object, with control characters escaped');
like(succeeds([ @history, qw(widget/w --color always --full --until), $small ], 'color'),
	qr/\A(?!.*MODIFIED).*\e\[32m +\+ +"size": 1/s, 'an added object is green');
my $change = decode_json(succeeds([ @history, qw(widget/w --json) ], 'JSON'))->[1];
is_deeply([ grep { /_value/ } keys %$change ], ['new_value'], 'null differs from absent');
like(succeeds([ @history, 'secret/db' ], 'history of a Secret'),
	qr/MODIFIED.*\n  unreadable: encrypted/, 'an encrypted write is listed');
fails([ @history, 'pod' ], 2, qr{TYPE/NAME}, 'a name is required');

sql(q{SELECT put('/r/widgets/shop/w', object('Widget', 'shop', 'w', '{"size": 3}'))});
my $before = sql($CONTENTS);
sql(qq{SELECT del('/r/widgets/shop/w');
	SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop', $TERMINATING));
	SELECT put('/r/pods/shop/a', object('Pod', 'shop', 'a', $TERMINATING));
	SELECT del(convert_from(key, 'UTF8')) FROM store.keys WHERE namespace = 'shop'});
my $terminating = sql('SELECT now()');
fails([ @undelete, qw(pod/a -y) ], 1, qr/is terminating/, 'not into a terminating namespace');
sql(q{SELECT del('/r/namespaces/shop')});
fails([ @undelete, qw(pod/a -y) ], 1, qr/was deleted/, 'not into a deleted namespace');

my $plan = fails([ @undelete, 'ns/shop' ], 5, qr/not confirmed/, 'confirmation is required');
like($plan, qr/^Event .* skip: had an etcd lease$/m, 'the plan comes first');
is(succeeds([ @undelete, qw(ns/shop -y --dry-run --at), $terminating ], 'dry run'),
	$plan, 'a time during the deletion means the state before it');
fails([ @undelete, @viewer, qw(ns/shop -y) ], 1, qr/permission denied/, 'needs write access');
is(sql('SELECT count(*) FROM store.keys'), 0, 'nothing was written so far');

my $start = sql('SELECT store.barrier()');
succeeds([ @undelete, qw(ns/shop -y) ], 'undelete a namespace');
is(sql($CONTENTS), $before, 'the bytes are those from before the deletion began');
is( sql("SELECT string_agg(name, ' ' ORDER BY revision, ordinal) FROM store.key_events
		WHERE revision > $start AND name < 'w'"),
	'shop c b a db', 'owners are written first');
unlike(PostgreSQL::Test::Utils::slurp_file($node->logfile),
	qr/${\unpack('H*', 'k8s:enc')}/, 'values stay out of the statement log');

sql(q{SELECT put('/r/pods/shop/c', store.decode(value) || '{"live": true}')
	FROM store.keys WHERE name = 'c'});
$before = sql($CONTENTS);
sql(q{SELECT del('/r/pods/shop/b')});
succeeds([ @undelete, qw(ns/shop -y) ], 'repeat');
is(sql($CONTENTS), $before, 'only the missing object is written');

sql(q{SELECT put('/q/widgets/shop/w', object('Widget', 'shop', 'w')), del('/q/widgets/shop/w'),
	del('/r/widgets/shop/w')});
fails([ @undelete, qw(widget/w -y) ], 1, qr{several origins: /q, /r}, 'ambiguous origin');
succeeds([ @undelete, qw(widget/w -y --origin /r --at), $small ], 'undelete as of a time');
is(sql(q{SELECT origin, object -> 'size' FROM store.objects WHERE name = 'w'}),
	'/r|1', 'the earlier state is restored');

my ($in, $out) = ('', '');
my $prompt = IPC::Run::start([ 'storectl', @undelete, qw(widget/w --origin /q) ],
	'<pty<', \$in, '>pty>', \$out, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
$prompt->pump until $out =~ /Continue\?/;
sql(q{SELECT put('/q/widgets/shop/w', 'live')});
$in = "y\n";
$prompt->finish;
like($out, qr/skipped Widget.*Restored 0 of 1/s, 'a concurrent write is reported');
is(sql(q{SELECT count(*) FROM store.keys WHERE value = 'live'}), 1, 'and not overwritten');

sql(q{SELECT put('/r/namespaces/e', 'k8s:enc:aescbc:v1:key:x'), del('/r/namespaces/e')});
fails([ @undelete, qw(ns/e -y) ], 1, qr/encrypted.*Use --at/s, 'encrypted namespace');
sql("SELECT store.compact($start - 1)");
fails([ @undelete, qw(ns/shop -y) ], 1, qr/before the history starts/, 'compacted history');

sql(q{SELECT put('/r/secrets/vault/key', object('Secret', 'vault', 'key',
	jsonb_build_object('data', jsonb_build_object('k', 'canary' || i)),
	jsonb_build_object('annotations', jsonb_build_object('a/b', 'canary' || i))))
	FROM generate_series(1, 2) i});
for my $format (qw(--full --json))
{
	my @secret = ('history', @viewer, qw(secret/key -n vault), $format);

	like(succeeds(\@secret, $format), qr{\A(?!.*canary).*/data/k.*\(hidden\)}s, 'no values');
	like(succeeds([ @secret, '--show-secrets' ], $format), qr/canary1.*canary2/s, 'on request');
}
fails([ @history, '--show-secrets' ], 2, qr{TYPE/NAME}, 'the timeline never shows them');

done_testing();

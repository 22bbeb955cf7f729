# The migration hides and keeps what the earlier release stored, and the library refuses to work
# with the SQL objects of an unknown release.

use strict;
use warnings;

use Guards qw(server outcome sql await disconnect);
use KeyObjects;
use Releases;
use StoreCluster;
use Test::More;

my $node = server('node', '', install_path => Releases::installation('0.1'));

sql($node, 'CREATE EXTENSION store');
KeyObjects::install($node);
my $uid = sql($node, q{SELECT object #>> '{metadata,uid}'
	FROM store.put(object('Thing', 'a', 'owner'))});
my $OWNED = qq{'{}', '{"ownerReferences":
	[{"apiVersion": "v1", "kind": "Thing", "name": "owner", "uid": "$uid"}]}'};
sql($node, qq{SELECT store.delete('Thing', 'owner', 'a');
	SELECT store.import(object('Part', 'a', 'imported', $OWNED));
	SELECT put('/r/things/a/t', object('Secret', 'a', 't', '{"v": "canary"}'));
	SELECT put('/r/things/a/t', object('ConfigMap', 'a', 't'));
	CREATE ROLE viewer; SELECT store.grant_read('viewer', origin => NULL)});

disconnect($node);
Releases::migrate($node);

# The collector decides on all dependents of an owner at once.
sql($node, qq{SELECT store.barrier(); SELECT store.put(object('Part', 'a', 'written', $OWNED))});
await($node, 'garbage collection', q{SELECT store.get('Part', 'written', 'a') IS NULL});
is(sql($node, q{SELECT store.get('Part', 'imported', 'a') IS NOT NULL}),
	't', 'a dependent that release 0.1 imported is kept');

my $LEAKS = q{SELECT count(*) FROM store.key_events WHERE position('canary' IN previous_value) > 0};
is_deeply([ sql($node, $LEAKS), sql($node, $LEAKS, 'viewer') ],
	[ 1, 0 ], 'the update hides Secrets that release 0.1 filed under another kind');

sql($node, q{UPDATE pg_extension SET extversion = '99.0' WHERE extname = 'store'});
disconnect($node);
$node->stop;
my $offset = -s $node->logfile;
$node->start;
sql($node, 'SET store.request_timeout = 100');
like(outcome($node, q{SELECT store.delete('Part', 'imported', 'a')}),
	qr/\A55000:.*not\ supported\ by\ library/x, 'functions refuse an unknown release');
ok($node->wait_for_log(qr/$_\ worker\ is\ waiting:.*not\ supported/x, $offset),
	"the $_ worker refuses an unknown release")
  for qw(raft apply);
is(sql($node, 'SELECT name FROM store.resources'), 'imported', 'the data is intact');

disconnect($node);
done_testing();

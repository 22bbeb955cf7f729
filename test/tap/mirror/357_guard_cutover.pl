# A cutover ends a mirror only with a complete copy, and afterwards the keys are left alone.

use strict;
use warnings;

use EtcdCluster;
use IPC::Run;
use KeyObjects;
use Storectl qw(succeeds);
use StorectlGuards qw(refuses answer keys_of set_checkpoint tls_options);
use Test::More;

my $old = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($source) = $old->nodes;
my $node = StoreCluster->server('new', conf => 'fsync = off');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

my @tls = tls_options($old, 'from');
my @cutover = ('mirror', $old->url($source), @tls, qw(--origin=/blue --cutover));
my $writer;

END
{
	local $? = $?;
	$writer->kill_kill if $writer;
}

sub sql { my ($query, $where) = @_; return ($where // $node)->safe_psql('postgres', $query) }

sub history { return sql('SELECT cluster_id, e.name FROM store.status, store.events AS e') }

sub phase { return (keys_of($node, '^store/mirror:/blue/$') =~ /"phase": "(\w+)"/)[0] }

sql(q{CREATE EXTENSION store; CREATE ROLE copier LOGIN;
	SELECT store.grant_keys('copier', 'write')});
KeyObjects::install($_) for $source, $node;
sql(q{SELECT store.put(object('ConfigMap', 'n', 'mine'))});
sql(q{SELECT put('/registry/' || i % 4, 'x') FROM generate_series(1, 200) AS i}, $source);

# Advancing the revisions founds a new cluster.
refuses(\&history, [ @cutover, '--advance-revisions' ], 5, qr/rebuilds/, '--advance-revisions');
refuses(\&history, [ @cutover, qw(--advance-revisions -y --dsn=user=copier) ],
	1, qr/revisions requires a superuser/, 'a role that could not finish advancing');
refuses(\&history, [@cutover], 5, qr/rebuilds/, 'a store with resources');
is(phase(), 'following', 'a failed cutover releases the mirror');

sql(q{SELECT put('/registry/sealed', 'k8s:enc:aesgcm:v1:k:x')}, $source);
refuses(\&history, [ @cutover, '-y' ], 1, qr/could not be decrypted/, 'a value bound to its key');
sql(q{SELECT del('/registry/sealed')}, $source);

set_checkpoint($node, '/blue/', phase => 'finished');    # admits the writes, as release 0.2 did
sql(q{SELECT put('/blue/0', 'y'), del('/blue/1'), put('/blue/stray', 'x'),
	etcd('Lease/LeaseGrant', ARRAY[pb(1, 9999) || pb(2, 7)]),
	etcd('KV/Put', ARRAY[pb(1, '/blue/2') || pb(2, 'x') || pb(3, 7)])});
set_checkpoint($node, '/blue/', phase => 'following');
refuses(\&history, [ @cutover, '-y' ],
	1, qr{including /blue/0, /blue/1, /blue/2, /blue/stray$}m, 'a modified copy');

$writer = IPC::Run::start([ qw(psql -X), $source->connstr('postgres') ],
	'<', \"SELECT put('/registry/0', 'x') \\watch 0.1\n", '>', \my $written);
$writer->pump until $written;
refuses(\&history, [ @cutover, qw(-y --relist) ], 1, qr/still writes/, 'a client of the source');
$writer->kill_kill;
like(answer([@cutover], 'y', sub { sql(q{SELECT put('/registry/late', 'x')}, $source) }),
	qr{still writes to the source: /registry/late}, 'a write while the revisions advance');
is(phase(), 'following', 'the mirror is not ended by it');

sql(q{SELECT etcd('Lease/LeaseGrant', ARRAY[pb(1, 5000) || pb(2, 7)]),
	etcd('KV/Put', ARRAY[pb(1, '/registry/3') || pb(2, 'x') || pb(3, 7)])}, $source);
refuses(sub { sql('SELECT count(*) FROM store.keys WHERE lease = 7') },
	[@cutover], 1, qr/different lease/, 'a lease ID that is in use');
sql(q{SELECT etcd('Lease/LeaseRevoke', ARRAY[pb(1, 7)])});

succeeds([@cutover], 'cutover');
sql(q{SELECT put('/blue/0', 'live'), put('/blue/new', 'live')});
my $live = keys_of($node, '^/blue/');
like(succeeds([ @cutover, qw(-y --relist) ], 'a restart'), qr/has been cut over/,
	'a finished mirror stays finished');
is(keys_of($node, '^/blue/'), $live, 'a restart does not overwrite the migrated cluster');
succeeds([qw(mirror --remove --origin=/blue --yes)], 'removal');
is(keys_of($node, ''), $live, 'removal keeps the keys of the migrated cluster');

done_testing();

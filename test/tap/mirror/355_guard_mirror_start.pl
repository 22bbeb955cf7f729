# storectl mirror overwrites and deletes only its own copy, and only from the source it came from.
#
# One server is both sides.  --cutover makes a command end, even if it is wrongly accepted.

use strict;
use warnings;

use EtcdCluster;
use KeyObjects;
use PostgreSQL::Test::Cluster;
use Storectl qw(storectl succeeds fails);
use StorectlGuards qw(refuses keys_of set_checkpoint tls_options);
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, conf => 'fsync = off');
my ($node) = $cluster->nodes;
KeyObjects::install($node);
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

my @tls = tls_options($cluster, 'from');
my @mirror = ('mirror', $cluster->url($node), @tls, '--cutover');
my @blue = (@mirror, '--origin=/blue');
my @remove = qw(mirror --remove --origin=/blue);
my $state = sub { keys_of($node, '') };

$node->safe_psql('postgres', q{SELECT put(key, 'x')
	FROM unnest('{/registry/a,/other/a,/green/a,/blue0,/blue2/a}'::text[]) AS key});

refuses($state, [ @mirror, '--origin=/green' ], 1, qr/already has keys/, 'an occupied destination');
refuses($state, [ @blue, '--prefix=/none/' ], 1, qr/has no keys/, 'an empty source');
refuses($state, [qw(mirror --remove --yes --prefix=store/)], 2, qr/overlap/,
	'a prefix that covers the checkpoints');
refuses($state, [qw(mirror --remove --yes --prefix=store/mirror:/)], 2, qr/overlap/,
	'a prefix among the checkpoints');
like(refuses($state, [qw(mirror --remove --yes --origin=/green)], 0, qr//, 'ordinary keys'),
	qr/no mirror/, 'there is nothing to remove');
$cluster->certify('stranger', issuer => '', is_ca => 1);
refuses($state, [ @blue, '--from-ca', $cluster->file('stranger.crt') ],
	3, qr/failed to connect/, 'a source with an untrusted certificate');

my ($status, undef, $error) = storectl('mirror', $cluster->url($node) =~ s{//}{//me:hunter2@}r);
like("$status $error", qr/^2 (?!.*hunter2).*an endpoint must be/s, 'a URL is not repeated');

{
	local $ENV{grpc_proxy} = 'http://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
	fails([@blue], 5, qr/rebuilds the other members/, 'a first copy asks, and uses no proxy');
}
is($node->safe_psql('postgres', q{SELECT count(*) FROM store.key_events WHERE key = '/green/a'}),
	1, 'a first copy keeps the history of keys');

refuses($state, [ @mirror, '--origin=/blue/x' ], 1, qr/overlaps the mirror/, 'nested mirrors');
refuses($state, [ @blue, '--prefix=/other/' ], 1, qr/cluster or prefix/, 'another prefix');
set_checkpoint($node, '/blue/', revision => 1_000_000);
refuses($state, [@blue], 1, qr/revision went back/, 'a source that was restored from a backup');
set_checkpoint($node, '/blue/', revision => 1, cluster_id => 1);
refuses($state, [@blue], 1, qr/different cluster or prefix/, 'another cluster');

$node->safe_psql('postgres', q{SELECT put('store/mirror:/green/', 'not JSON')});
refuses($state, [qw(mirror --remove --yes --origin=/green)],
	1, qr/not a mirror's checkpoint/, 'a corrupt checkpoint, which may be of a finished mirror');
refuses($state, [@remove], 5, qr/This deletes/, 'an unconfirmed removal');
my $others = keys_of($node, '^(?!(store/mirror:)?/blue/)');
succeeds([ @remove, '--yes' ], 'removal');
is($state->() =~ s{^store/mirror:/blue/\\000\d+\|.*\n}{}mgr, $others,
	'removal deletes the copy and its records except the gaps, and no neighbor');

done_testing();

# store-etcd streams Maintenance/Snapshot at the pace of the client, in a session of its own.

use strict;
use warnings;

use Digest::SHA qw(sha256);
use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Test::More;

seed();

my $cluster = EtcdCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my $sessions = "FROM pg_stat_activity WHERE query LIKE 'SELECT store_internal.etcd_snapshot%'";

$node->safe_psql('postgres', q{
	SELECT store.grant_read('app'), store.grant_read('app', kind => 'Secret')});
$cluster->add_role('narrow', read => '/narrow/');

# More data than socket buffers can hold.
my $value = b64(pack 'N*', map { rand 2**32 } 1 .. 250_000);
$cluster->http($node, '/v3/kv/put', body => qq({"key":"@{[b64($_)]}","value":"$value"}))
  for 1 .. 30;

my $file = $cluster->file('backup');
like($cluster->etcdctl($node, [ qw(snapshot save), $file ]), qr/Snapshot saved/, 'snapshot save');
my $backup = slurp_file($file);
my $checksum = substr $backup, -32, 32, '';
ok(length $backup > 30_000_000 && sha256($backup) eq $checksum, 'the file is complete');

is($cluster->request($node, 'maintenance/snapshot', {}, as => '')->{code}, 3, 'no credentials');
is($cluster->request($node, 'maintenance/snapshot', {}, as => 'narrow')->{code}, 7, 'no privilege');

# Nothing reads the output of these clients.
my @stalled = map { $cluster->stream($node, 'maintenance/snapshot', {}) } 1 .. 4;
ok( $node->poll_query_until('postgres',
		"SELECT count(*) = 4 $sessions AND wait_event = 'ClientWrite'"),
	'the server waits for slow clients');
is($cluster->request($node, 'maintenance/snapshot')->{code}, 8, 'a fifth stream is refused');
ok($cluster->request($node, 'kv/put', { key => b64('a') })->{header}, 'other requests are served');

$_->{run}->signal('KILL') for @stalled[ 1 .. 3 ];
ok($node->poll_query_until('postgres', "SELECT count(*) = 1 $sessions"),
	'a session ends with its client');
$node->safe_psql('postgres', "SELECT pg_terminate_backend(pid) $sessions");
$_->{run}->finish for @stalled;
like(substr($stalled[0]{output}, -200), qr/"code":14/, 'an interrupted stream ends with an error');

done_testing();

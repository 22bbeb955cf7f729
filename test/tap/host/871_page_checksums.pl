# The store writes new pages while readers set hint bits on them.  After a crash, every page on the
# disk has the right checksum.  On PostgreSQL 19, an assertion also checks the writer's lock.

use strict;
use warnings;

use Guards qw(sql await disconnect start finish);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 1, conf => <<'CONF');
checkpoint_timeout = 1h
bgwriter_lru_maxpages = 0
autovacuum = off
wal_writer_delay = 1ms
CONF
my ($node) = $cluster->nodes;

is(sql($node, 'SHOW data_checksums'), 'on', 'pages have checksums');
sql($node, $_) for 'SELECT store.barrier()', 'CHECKPOINT';

# Each session writes and reads until the crash.  A write takes about half a page of each table.
my @jobs = map { start($node, <<'SQL') } 1 .. 3;
DO $$ BEGIN LOOP
	PERFORM store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
		'metadata', jsonb_build_object('name', gen_random_uuid()), 'data', jsonb_build_object('v',
		(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 90)))));
	COMMIT;
	PERFORM count(*) FROM store.events;
	PERFORM count(*) FROM store.raft_log_0;
END LOOP; END $$
SQL
my $writer = $cluster->start_writer($node, 'checksums');

ok(await($node, 'the history to grow', q{SELECT pg_relation_size('store.events_0') > 600 * 8192}),
	'the tables grow under the readers');
my $path = sql($node, q{SELECT pg_relation_filepath('store.events_0')});

disconnect($node);
$node->stop('immediate');
my @acknowledged = StoreCluster::stop_writer($writer);
unlike(finish($_), qr/ERROR/, 'a session ran until the crash') for @jobs;
like(substr(slurp_file($node->data_dir . "/$path"), 100 * 8192, 8192), qr/[^\0]/,
	'pages were written without a checkpoint');

$node->start;
is($cluster->missing_writes($node, @acknowledged), '', 'no acknowledged write is lost');
is($node->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'),
	't', 'the tables have what was applied');
$node->stop;
command_like([ 'pg_checksums', '--check', '-D', $node->data_dir ], qr/Bad checksums: +0$/m,
	'pg_checksums finds no bad page');
$cluster->has_no_crashes('no assertion has failed');

done_testing();

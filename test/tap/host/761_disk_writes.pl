# New pages of the log and the history are written behind their insertion, and leave the buffer
# pool.  Checkpoints follow the amount of WAL.

use strict;
use warnings;

use Guards qw(sql await disconnect);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => <<'CONF');
shared_buffers = 128MB
checkpoint_timeout = 1h
checkpoint_completion_target = 0
max_wal_size = 1GB
bgwriter_lru_maxpages = 0
autovacuum = off
store.check_interval = 0    # the check would read the pages again
wal_writer_delay = 1ms
CONF
my $REDO = 'SELECT redo_lsn FROM pg_control_checkpoint()';
my $XMIN_COMMITTED = 0x0100;

# PostgreSQL 19 has no free list, so a page stays in its buffer until the clock sweep comes by.
my $IS_KEPT = $node->pg_version >= 19 ? 'usagecount > 0' : 'true';

sql($node, $_) for 'CREATE EXTENSION store', 'CREATE EXTENSION pg_buffercache',
  'SELECT store.barrier()', 'CHECKPOINT';
my $redo = sql($node, $REDO);

# Each write takes about half a page of the log, and of the history.
sql($node, <<'SQL');
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
	'metadata', jsonb_build_object('name', 'c' || n), 'data', jsonb_build_object('v',
	(SELECT string_agg(md5(n || '.' || i), '') FROM generate_series(1, 90) AS i)))))
FROM generate_series(1, 2000) AS n
SQL

for my $table (qw(raft_log_0 events_0))
{
	my $path = sql($node, "SELECT pg_relation_filepath('store.$table')");
	my $file = slurp_file($node->data_dir . "/$path");
	my $page = substr $file, 100 * 8192, 8192;
	my $first_row = unpack('x24 L', $page) & 0x7fff;

	cmp_ok(length $file, '>', 900 * 8192, "$table has grown");
	ok($first_row != 0, 'its pages are in the file without a checkpoint');
	ok(unpack('S', substr $page, $first_row + 20, 2) & $XMIN_COMMITTED, 'with their hint bits');
	cmp_ok(
		sql($node, "SELECT count(*) FROM pg_buffercache WHERE relforknumber = 0 AND $IS_KEPT"
			  . " AND relfilenode = pg_relation_filenode('store.$table')"),
		'<', 600, 'and most have given up their buffers');
}
is(sql($node, 'SELECT count(*) FROM store.events'), 2000, 'the pages can be read again');

is(sql($node, $REDO), $redo, 'by default the store starts no checkpoint');
$node->append_conf('postgresql.conf', 'store.checkpoint_distance = 8MB');
$node->reload;
ok(await($node, 'a checkpoint', "SELECT ($REDO) > '$redo'"), 'store.checkpoint_distance does');

disconnect($node);
$node->stop('immediate');
$node->start;
is(sql($node, 'SELECT store.barrier() > 0, count(*) FROM store.events'), 't|2000',
	'nothing is lost in a crash');
disconnect($node);

done_testing();

# A lone member finds an erased page of its history, and continues without the history.
#
# The lost events delete keys from before the compaction revision, so no other row refers to them.

use strict;
use warnings;

use EtcdSql;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node',
	conf => "fsync = off\nautovacuum = off\nstore.check_interval = 0\n");

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub agrees { return sql('SELECT agrees FROM store.verify()') }

sub delete_singly
{
	my ($from, $to) = @_;

	return sql("SELECT etcd('KV/DeleteRange', array_agg(pb(1, '/' || i)))"
		  . " FROM generate_series($from, $to) AS i");
}

sub erase_page_of
{
	my ($key) = @_;
	my ($path, $page, $size) = split /[|]/x, sql(<<"SQL");
SELECT pg_relation_filepath(tableoid), (ctid::text::point)[0], current_setting('block_size')
FROM store.key_events WHERE deleted AND key = '/$key'
SQL

	$node->stop;
	open(my $file, '+<:raw', $node->data_dir . "/$path") or die "$path: $!";
	seek($file, $page * $size, 0) or die "$path: $!";

	# An empty page: its header has only pd_lower, pd_upper, pd_special and the layout version.
	print {$file} pack("x12 S4 \@$size", 24, $size, $size, $size | 4);
	close $file or die "$path: $!";
	system_or_bail('pg_checksums', $_, '--no-sync', $node->data_dir) for qw(--disable --enable);

	# Let VACUUM record the page as free.
	unlink $node->data_dir . "/${path}_fsm";
	$node->start;
	return;
}

sub repair
{
	$node->poll_query_until('postgres', q{SELECT state = 'detached' FROM store.member_state()})
	  or die 'the member goes on serving';
	my $base = sql('SET client_min_messages = error; SELECT store.force_new_cluster()');

	$node->poll_query_until('postgres', "SELECT store.barrier() > $base") or die 'no new cluster';
	return;
}

sql('CREATE EXTENSION store');
EtcdSql::install($node);
sql(q{SELECT etcd('KV/Put', array_agg(pb(1, '/' || i)))
	FROM generate_series(100, 999) AS i GROUP BY i / 100; SELECT store.compact(store.barrier())});
$node->poll_query_until('postgres', 'SELECT count(*) = 0 FROM store.key_events') or die 'no purge';
sql('VACUUM store.key_events_0');

delete_singly(100, 499);
erase_page_of(225);

# Later events can take the free space.
sql(<<'SQL');
VACUUM store.key_events_0;
SET allow_system_table_mods = on;
WITH later AS (DELETE FROM store.key_events_0 WHERE key >= '/350' RETURNING *)
INSERT INTO store.key_events_0 TABLE later;
SQL
is(agrees(), 'f', 'an event in the place of a lost one is found');
repair();
is(agrees(), 't', 'and repaired');

sql(q{SELECT etcd('KV/DeleteRange', ARRAY[pb(1, '/500') || pb(2, '/900')])});
is(agrees(), 't', 'a complete deletion passes');
erase_page_of(700);
is((StoreCluster::sqlstate($node, 'SELECT count(*) FROM store.snapshot_with_history()'))[0],
	'XX001', 'a gap within a deletion is not saved in a snapshot');
repair();
is(agrees(), 't', 'it is repaired too');
ok(sql('SELECT count(*) FROM store.snapshot_with_history()'), 'so a snapshot can be saved');
is(sql('SELECT count(*) FROM store.keys'), 100, 'the other keys are kept');

done_testing();

# A read that meets a hole fails and stops the member.  No background check runs here.

use strict;
use warnings;

use Damage qw(sql await set file_of toast_of block_of write_at zero_page while_stopped fill
  await_check await_detached);
use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1, conf => "autovacuum = off\n");
my ($node) = $cluster->nodes;
my %all_keys = (key => b64('/k/'), range_end => b64('/k0'));

await_check($node);
set($node, 'store.check_interval', 0);
fill($node, 120, 'one');
my $before = sql($node, 'SELECT store.barrier()');
fill($node, 120, 'two');
sql($node, 'ANALYZE');

# Damage a table, and see a read stop the member.  Then bring back the file.
sub check_read
{
	my ($name, $table, $condition, $read, %how) = @_;
	my ($file, $block) = (file_of($node, $table), block_of($node, $table, $condition));
	my $original;

	while_stopped($node, sub {
		$original = slurp_file($file);
		($how{damage} // \&zero_page)->($file, $block);
	});
	await($node, 'SELECT store.barrier() > 0');
	$read->($name);
	StoreCluster::has_problem($node, 'data_damaged', "$name: the member stops",
		health => 'CRITICAL', message => $how{evidence} // qr/zeroed \s page .* \Q$table\E/x);
	$how{then}->() if $how{then};
	await_detached($node);
	while_stopped($node, sub { write_at($file, 0, $original) });
	await_detached($node);
	sql($node, 'SELECT store.keep_identity()');
	await($node, 'SELECT store.barrier() > 0');
	return;
}

sub sql_fails
{
	my ($query) = @_;

	return sub { is((StoreCluster::sqlstate($node, $query))[0], 'RS503', "$_[0]: fails") };
}

sub etcd_fails
{
	my ($method, $request) = @_;

	return sub {
		$cluster->wait_ready($node);
		is($cluster->request($node, $method, $request)->{code}, 14, "$_[0]: fails");
	};
}

sub watch_fails
{
	my ($name) = @_;
	my $last = sql($node, q{SELECT mod_revision FROM store.keys WHERE key = '/k/1120'});

	$cluster->wait_ready($node);
	my $watch = $cluster->stream($node, 'watch',
		{ create_request => { %all_keys, start_revision => 1 } });
	ok(!$cluster->await($watch, qr/"mod_revision":"$last"/x), "$name: ends before later events");
	$watch->{run}->kill_kill;
	return;
}

sub stays_stopped
{
	StoreCluster::has_problem($node, 'repair_refused', 'a lone member says what to do',
		message => qr/restore \s a \s backup/x);
	$node->restart;
	StoreCluster::has_problem($node, 'data_damaged', 'the state survives a restart');
	sql_fails(q{SET store.read_consistency = local; SELECT store.get('Pod', 'p', 'default')})
	  ->('a local read');
	is((StoreCluster::sqlstate($node, "SELECT store.$_()"))[0], 'XX001', "$_ is refused")
	  for qw(keep_identity restore_as_new_cluster);
	is(sql($node, 'SELECT agrees FROM store.verify()'), 'f', 'verify calls it corrupt');
	is(sql($node, 'SELECT count(*) FROM store.resources'), 120, 'nothing was discarded');
	is(sql($node, 'SELECT cases, repairs FROM store.integrity'), '1|0', 'there is one case');
	return;
}

my $key = q{key = '/k/1060'};
my $object = q{name = 'cm-60'};

check_read('an etcd list', 'store.keys', $key, etcd_fails('kv/range', \%all_keys),
	then => \&stays_stopped);
check_read('an etcd get', 'store.keys', $key, etcd_fails('kv/range', { key => b64('/k/1060') }));
check_read('a historical list', 'store.key_events_0', "$key AND previous_value IS NOT NULL",
	etcd_fails('kv/range', { %all_keys, revision => $before }));
check_read('an etcd watch', 'store.key_events_0', "$key AND previous_value IS NOT NULL",
	\&watch_fails);
check_read('store.get()', 'store.resources', $object,
	sql_fails(q{SELECT store.get('ConfigMap', 'cm-60', 'default')}));
check_read('store.list()', 'store.resources', $object,
	sql_fails(q{SELECT store.list('ConfigMap')}));

# Row security and selectors leave the plan to PostgreSQL, which would scan so small a table.
sql($node, q{CREATE ROLE reader; SELECT store.grant_read('reader', namespace => 'default')});
check_read("a reader's $_", 'store.resources', $object, sql_fails("SET ROLE reader; SELECT $_"))
  for q{store.list('ConfigMap')}, q{store.list_page('ConfigMap', label_selector => 'v=two')};
check_read('a bitmap scan', 'store.resources', $object,
	sql_fails(q{SET enable_seqscan = off; SET enable_indexscan = off;}
		  . q{ SELECT name FROM store.resources WHERE labels @> '{"v": "two"}'}));
sql($node, q{CREATE INDEX by_age ON store.resources (resource_version)});
check_read("a user's index", 'store.resources', $object,
	sql_fails(q{SET enable_seqscan = off; SET enable_bitmapscan = off;}
		  . q{ SELECT object FROM store.resources ORDER BY resource_version}),
	evidence => qr/"by_age" \s leads \s to \s a \s zeroed \s page/x);
sql($node, 'DROP INDEX store.by_age');
check_read('store.watch()', 'store.events_0', $object,
	sql_fails(q{SELECT store.watch(1, timeout => '0')}));

# Left to itself, this scan would mark the index entries dead, and hide the hole from all others.
check_read('a plain index scan', 'store.keys', $key,
	sql_fails("SET enable_seqscan = off; SET enable_bitmapscan = off;"
		  . " SELECT value FROM store.keys WHERE $key"));

# Without checksums, pages with valid contents can be put in the wrong place.
$node->stop;
system_or_bail('pg_checksums', '--disable', '--no-sync', $node->data_dir);
$node->start;
StoreCluster::has_problem($node, 'checksums_off', 'health warns without checksums',
	health => 'WARNING');

check_read('a page with other rows', 'store.keys', $key, etcd_fails('kv/range', \%all_keys),
	damage => sub { write_at($_[0], $_[1] * 8192, substr slurp_file($_[0]), 0, 8192) },
	evidence => qr/another \s key | missing \s row/x);

# The header's pd_lower says that the page has no items.
check_read('a page without rows', 'store.keys', $key, etcd_fails('kv/range', \%all_keys),
	damage => sub { write_at($_[0], $_[1] * 8192 + 12, pack 'S', 24) },
	evidence => qr/missing \s row/x);

# In the place of a chunk is one of another value, with the same number and size.
my $toast = toast_of($node, 'store.keys');
my ($one, $other) = split /\n/x, sql($node, <<"SQL");
SELECT chunk_id FROM $toast WHERE chunk_seq = 0 ORDER BY chunk_id DESC LIMIT 2
SQL
check_read('a chunk of another value', $toast, "chunk_id = $one AND chunk_seq = 0",
	etcd_fails('kv/range', \%all_keys),
	damage => sub {
		my $at = index slurp_file($_[0]), pack('LL', $one, 0), $_[1] * 8192;
		write_at($_[0], $at, pack 'L', $other);
	},
	evidence => qr/chunk \s of \s another \s value/x);

$cluster->wait_ready($node);
is($cluster->request($node, 'kv/range', \%all_keys)->{count}, 120, 'all keys are back');
is(sql($node, 'SELECT count(*) FROM store.check_integrity()'), 0, 'and so is everything else');
$cluster->has_no_crashes('no process ended by a signal');

done_testing();

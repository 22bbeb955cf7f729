# A lone member gives up unreadable rows only when it is told to, and then keeps all others.

use strict;
use warnings;

use Damage qw(sql await set file_of toast_of block_of flip_bit while_stopped fill await_check
  await_detached);
use EtcdCluster qw(b64);
use Guards qw(start finish);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# With minimal WAL, REINDEX would leave a small index in the buffer pool.
my $cluster = EtcdCluster->new(nodes => 1, conf => "autovacuum = off\nwal_level = replica\n");
my ($node) = $cluster->nodes;
my $FORCE = 'SELECT store.force_new_cluster()';
my $SALVAGE = "SET zero_damaged_pages = on; $FORCE";

sub rows_of
{
	my ($table, $condition) = @_;

	return sql($node, "SELECT count(*), md5(string_agg(t::text, ' ' ORDER BY t::text))"
		  . " FROM store.$table AS t WHERE $condition");
}

# Flip a bit in a page of a relation.  Of its table, the rows that fit the condition must be kept.
# The new cluster's own rows are those that do not fit $old.
sub check_salvage
{
	my ($relation, $block, $table, $kept, $old) = @_;
	my $file = file_of($node, $relation);
	my $rows = rows_of($table, $kept);

	while_stopped($node, sub { flip_bit($file, $block) });
	await_detached($node);
	my $damaged = slurp_file($file);
	my (undef, undef, $said) = $node->psql('postgres', $FORCE);
	like($said, qr/ERROR: .* invalid \s page .* zero_damaged_pages/sx, "$relation: is refused");
	ok(slurp_file($file) eq $damaged, "$relation: and left as it is");

	(undef, undef, $said) = $node->psql('postgres', $SALVAGE);
	like($said, qr/may \s be \s missing/x, "$relation: is given up with a warning");
	$node->restart;
	ok(await_check($node), "$relation: the check passes");
	is(rows_of($table, $old // 'true'), $rows, "$relation: the other rows are kept");
	return;
}

fill($node, 60, 'one');
my $toast = toast_of($node, 'store.keys');
check_salvage($toast, 1, 'keys', q{key <> '/k/1050'});

# An error that is no damage stops the salvage.  The worker must meet it while it reads a row, so
# it is held up until the index of the values is a file that it has not opened.
fill($node, 60, 'one');
set($node, 'store.max_apply_delay', '10min');
sql($node, 'CLUSTER store.keys USING keys_pkey');
my $keys = file_of($node, 'store.keys');
my $first = block_of($node, 'store.keys', 'true');
my $rest = "(ctid::text::point)[0] <> $first";
is(sql($node, "SELECT $rest FROM store.keys WHERE key = '/k/1050'"), 't', 'a large value follows');
my $rows = rows_of('keys', $rest);
while_stopped($node, sub { flip_bit($keys, $first) });
await_detached($node);

my $holder = $node->background_psql('postgres');
$holder->query_safe('BEGIN; LOCK store.keys IN ACCESS SHARE MODE');
my $call = start($node, $SALVAGE);
await($node, q{SELECT true FROM pg_locks WHERE relation = 'store.keys'::regclass
	AND mode = 'AccessExclusiveLock' AND NOT granted});
sql($node, "REINDEX INDEX ${toast}_index; CHECKPOINT");
my $index = file_of($node, "${toast}_index");
chmod 0, $index or die "chmod: $!\n";
$holder->quit;
like(finish($call), qr/ERROR: .* Permission \s denied/x, 'the session gets the error');
chmod 0600, $index or die "chmod: $!\n";
await_detached($node);
sql($node, $SALVAGE);
is(rows_of('keys', 'true'), $rows, 'which has not cost the large value');

my $block = block_of($node, 'store.resources', q{name = 'cm-30'});
check_salvage('store.resources', $block, 'resources', "(ctid::text::point)[0] <> $block");

$cluster->wait_ready($node);
$cluster->request($node, 'lease/grant', { TTL => 3600, ID => 7 });
$cluster->request($node, 'kv/put', { key => b64('leased'), lease => 7 });
check_salvage('store.leases', 0, 'leases', 'false');
$cluster->wait_ready($node);
is($cluster->request($node, 'kv/deleterange', { key => b64('leased') })->{deleted},
	1, 'the key of a lost lease can be deleted');

$cluster->request($node, 'auth/role/add', { name => 'lost' });
check_salvage('store.cluster_data', 0, 'cluster_data', 'false', q{section LIKE 'auth.%'});

# The tables that receive a Raft snapshot are simply emptied.
my $staging = file_of($node, 'store.raft_copied_keys');
while_stopped($node, sub { unlink $staging or die "$staging: $!\n" });
fill($node, 10, 'two');
sql($node, 'SELECT store.compact(store.barrier())');
ok(await($node, 'SELECT count(*) = 0 FROM store.raft_copied_keys'), 'a lost file is replaced');
StoreCluster::becomes_healthy($node, 'and the member is healthy');
$cluster->has_no_crashes('no process ended by a signal');

done_testing();

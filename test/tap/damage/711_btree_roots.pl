# A metapage that has missed a page split is damage.  A split that was interrupted is not.

use strict;
use warnings;

use Damage qw(sql await file_of write_at while_stopped await_check await_detached);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $INDEX = 'store.resources_key';
my $FINDINGS = 'SELECT string_agg(relation, $$ $$) FROM store.check_integrity()';
my $PAGE = 8192;
my $FLAGS_OFFSET = $PAGE - 4;    # of btpo_flags
my $INCOMPLETE_SPLIT = 1 << 7;
my $FAST_ROOT_OFFSET = 40;    # of btm_fastroot, which btm_fastlevel follows

my $node = StoreCluster->server('alone', conf => "autovacuum = off\n");
my $n_objects = 0;

sub meta { my ($field) = @_; return sql($node, "SELECT $field FROM bt_metap('$INDEX')") }

# Long names that do not compress fill a page soon.
sub put_objects
{
	my ($count) = @_;

	$n_objects += $count;
	return sql($node, <<"SQL");
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap', 'metadata',
	jsonb_build_object('namespace', 'default', 'name',
		encode(sha512(i::text::bytea) || sha384(i::text::bytea), 'hex')))))
FROM generate_series($n_objects - $count + 1, $n_objects) AS i
SQL
}

# Split the only leaf once.  Return its block, and the metapage from before.
sub split_leaf
{
	my $leaf = meta('fastroot');

	sql($node, 'CHECKPOINT');
	my $metapage = substr slurp_file(file_of($node, $INDEX)), 0, $PAGE;
	put_objects(5) while meta('fastlevel') == 0;
	return ($leaf, $metapage);
}

sub renew_checksums
{
	system_or_bail('pg_checksums', $_, '--no-sync', $node->data_dir) for '--disable', '--enable';
	return;
}

# A server that crashes between the two steps of a split leaves the same pages.
sub check_interrupted_split
{
	my ($name) = @_;
	my ($leaf, $metapage) = split_leaf();
	my $file = file_of($node, $INDEX);

	$node->stop;
	my $offset = $leaf * $PAGE + $FLAGS_OFFSET;
	my $flags = unpack 'S', substr slurp_file($file), $offset, 2;
	write_at($file, $offset, pack 'S', $flags | $INCOMPLETE_SPLIT);
	write_at($file, 0, $metapage);
	renew_checksums();
	$node->start;
	is(sql($node, $FINDINGS), '', "an interrupted split of the $name is no damage");
	ok(await_check($node), "$name: the background check passes too");
	sql($node, "REINDEX INDEX $INDEX");
	return;
}

sub check_found
{
	my ($name, $damage) = @_;

	while_stopped($node, $damage);
	is(sql($node, $FINDINGS), 'resources_key', "$name is found");
	await_detached($node);
	sql($node, $_) for "REINDEX INDEX $INDEX", 'SELECT store.keep_identity()';
	await($node, 'SELECT store.barrier() > 0');
	return;
}

sub check_lost_write
{
	my ($name) = @_;
	my (undef, $metapage) = split_leaf();
	my $file = file_of($node, $INDEX);

	return check_found("a former $name", sub { write_at($file, 0, $metapage) });
}

# The block of a former fast root, a leaf, can be reused anywhere in the tree.
sub check_reused_block
{
	my ($name, $block) = @_;
	my $file = file_of($node, $INDEX);

	return check_found("a former root that is now $name",
		sub { write_at($file, $FAST_ROOT_OFFSET, pack 'L2', $block, 0); renew_checksums() });
}

sub delete_objects { return sql($node, 'DELETE FROM store.writable_resources') }

sub begin_with_one_page
{
	delete_objects();
	await($node, "REINDEX INDEX $INDEX; SELECT level = 0 FROM bt_metap('$INDEX')");
	put_objects(1);
	return;
}

# Searches begin at the fast root: the lowest page that is alone on its level.
sub begin_with_fast_root
{
	put_objects(100);
	delete_objects();
	await($node, "VACUUM store.resources; SELECT fastlevel < level FROM bt_metap('$INDEX')");
	is(sql($node, $FINDINGS), '', 'a fast root below the root is no damage');
	return;
}

sql($node, 'CREATE EXTENSION store; CREATE EXTENSION pageinspect');
await_check($node);
for my $check (\&check_interrupted_split, \&check_lost_write)
{
	begin_with_one_page();
	$check->('root');
	begin_with_fast_root();
	$check->('fast root');
}

put_objects(100);
check_reused_block('the last leaf', sql($node, qq{SELECT blkno
	FROM generate_series(1, pg_relation_size('$INDEX') / $PAGE - 1) AS block,
		bt_page_stats('$INDEX', block) WHERE type = 'l' AND btpo_next = 0}));
check_reused_block('the root of a higher tree', meta('root'));

done_testing();

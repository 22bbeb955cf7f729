# What the integrity check finds, what it does not take for damage, and who can start it.

use strict;
use warnings;

use Damage qw(sql await set file_of toast_of write_at zero_page flip_bit while_stopped fill
  await_check await_detached);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('alone', conf => "autovacuum = off\n");
my $INSIST = 'SET allow_system_table_mods = on;';
my $FINDINGS = q{SELECT string_agg(part || ' ' || coalesce(relation, '-'), ', ')
	FROM store.check_integrity()};
my %stale;

sql($node, 'CREATE EXTENSION store');
ok(await_check($node), 'a check follows the start');
fill($node, 60, 'one');

# Long keys are compressed differently in the table and in its index.
sql($node, q{SELECT store.import(jsonb_build_object('value', 'dg==',
	'key', encode(convert_to(repeat('long/', n), 'UTF8'), 'base64')))
	FROM generate_series(20, 400, 38) AS n});
sql($node, 'VACUUM; CHECKPOINT');
$stale{$_} = slurp_file(file_of($node, "store.$_"))
  for qw(resources resources_labels key_events_0_by_time);
fill($node, 100, 'two');
is(sql($node, $FINDINGS), '', 'sound tables have no findings');
is((StoreCluster::sqlstate($node, "SELECT store.check_integrity('$_')"))[0], '22023', "parts $_")
  for '{}', '{NULL}', '{state,other}';

# Anyone can raise these errors.
sql($node, 'CREATE ROLE app; SELECT store.grant_read($$app$$); CREATE TABLE own AS SELECT 1');
my $own = file_of($node, 'own');
while_stopped($node, sub { flip_bit($own, 0) });
await_check($node);
my $checked = sql($node, 'SELECT last_check FROM store.integrity');
is((StoreCluster::sqlstate($node, q{SET ROLE app; DO $$ BEGIN RAISE data_corrupted; END $$}))[0],
	'XX001', 'a user raises the error of a bad page');
is((StoreCluster::sqlstate($node, 'TABLE own'))[0], 'XX001', 'another table has a bad page');
ok(await($node, "SELECT last_check > '$checked' FROM store.integrity"), 'which starts a check');
StoreCluster::becomes_healthy($node, 'and the member continues');
is(sql($node, 'SELECT cases FROM store.integrity'), 0, 'without a case of damage');

# The session's check names the relation, and the worker's stops the member.  An index is then
# rebuilt, and a table gets its file back.
sub check_finds
{
	my ($name, $relation, $damage, $expected) = @_;
	my $file = file_of($node, $relation);
	my $original;

	while_stopped($node, sub { $original = slurp_file($file); $damage->($file) });
	StoreCluster::has_problem($node, 'data_damaged', "$name: stops the member");
	like(sql($node, $FINDINGS), $expected, "$name: is found");
	await_detached($node);
	my $kind = sql($node, "SELECT relkind FROM pg_class WHERE oid = '$relation'::regclass");
	while_stopped($node, sub { write_at($file, 0, $original) }) if $kind ne 'i';
	sql($node, ($kind eq 'i' ? 'REINDEX INDEX ' : 'REINDEX TABLE ') . $relation) if $kind ne 'r';
	await_detached($node);
	sql($node, 'SELECT store.keep_identity()');
	await($node, 'SELECT store.barrier() > 0');
	return;
}

sub stale { my ($name) = @_; return sub { write_at($_[0], 0, $stale{$name}) } }

my $toast = toast_of($node, 'store.keys');
check_finds('a flipped bit', 'store.keys', sub { flip_bit($_[0], 1) }, qr/^state \s keys\b/x);
check_finds('a flipped bit in an index', 'store.events_0_by_time', sub { flip_bit($_[0], 1) },
	qr/^history \s events_0_by_time$/x);
check_finds('a zeroed TOAST page', $toast, sub { zero_page($_[0], 3) }, qr/^state \s keys\b/x);
check_finds('a zeroed GIN page', 'store.resources_labels', sub { zero_page($_[0], 1) },
	qr/^state \s resources_labels$/x);
check_finds('a truncated history', 'store.events_0', sub { truncate $_[0], 8192 },
	qr/^history \s events_0/x);
check_finds('a stale B-tree', 'store.key_events_0_by_time', stale('key_events_0_by_time'),
	qr/^history \s key_events_0_by_time$/x);
check_finds('a stale GIN index', 'store.resources_labels', stale('resources_labels'),
	qr/^state \s resources_labels$/x);
check_finds('a stale table', 'store.resources', stale('resources'), qr/^state/x);

# An operator may have left these on after rescuing another table.
for my $setting (qw(ignore_checksum_failure zero_damaged_pages))
{
	my $file = file_of($node, 'store.events_0');
	my $original;

	set($node, $setting, 'on');
	while_stopped($node, sub { $original = slurp_file($file); flip_bit($file, 1) });
	StoreCluster::has_problem($node, 'data_damaged', "$setting hides no bad page from the check",
		message => qr/invalid \s page \s in \s block \s 1\b/x);
	await_detached($node);
	set($node, $setting, 'off');
	while_stopped($node, sub { write_at($file, 0, $original) });
	await_detached($node);
	sql($node, 'SELECT store.keep_identity()');
	await($node, 'SELECT store.barrier() > 0');
}

# GIN would loop on this page forever, and nothing could interrupt it.
set($node, 'store.check_interval', 0);
my $labels = file_of($node, 'store.resources_labels');
while_stopped($node, sub { zero_page($labels, 1) });
StoreCluster::has_problem($node, 'data_damaged', 'the apply worker checks GIN before it writes');
is((StoreCluster::sqlstate($node, q{SET enable_seqscan = off; SET enable_indexscan = off;
	SELECT name FROM store.resources WHERE labels ? 'n'}))[0], 'XX002', 'and so does a query');
await_detached($node);
sql($node, $_) for 'REINDEX INDEX store.resources_labels', 'SELECT store.keep_identity()';

# The cache hides these from every query.
await($node, 'SELECT store.barrier() > 0');
for my $damage (\&flip_bit, \&zero_page)
{
	my $file = file_of($node, 'store.keys');

	sql($node, 'SELECT count(*) FROM store.keys; CHECKPOINT');
	my $original = slurp_file($file);
	$damage->($file, 1);
	is(sql($node, 'SELECT count(*) FROM store.keys'), 111, 'a cached page hides its bad copy');

	# The background check may be the first to find it.
	like((StoreCluster::sqlstate($node, 'SELECT store.export()'))[0],
		qr/^(?:XX001|RS503)$/x, 'an export fails');
	StoreCluster::has_problem($node, 'data_damaged', 'and the member stops',
		message => qr/invalid \s page \s in \s block \s 1\b/x);
	await_detached($node);
	write_at($file, 0, $original);
	sql($node, 'SELECT store.keep_identity()');
	await($node, 'SELECT store.barrier() > 0');
}
set($node, 'store.check_interval', '1h');

fill($node, 10, 'three');
sql($node, "$INSIST DELETE FROM store.key_events WHERE key = '/k/1007'");
is((StoreCluster::sqlstate($node, 'SELECT store.snapshot_with_history()'))[0],
	'XX001', 'a backup of a history with a gap fails');
$node->restart;
StoreCluster::has_problem($node, 'data_damaged', 'a gap in the history stops the member');
await_detached($node);
my (undef, undef, $said) = $node->psql('postgres', 'SELECT store.force_new_cluster()');
like($said, qr/history \s was \s discarded/x, 'it can be forced to continue');
await($node, 'SELECT store.barrier() > 0');
is(sql($node, $FINDINGS), '', 'with tables that pass the check');

fill($node, 10, 'four');
sql($node, "$INSIST DELETE FROM store.raft_log_0"
	  . ' WHERE index = (SELECT max(index) - 5 FROM store.raft_log_0)');
is(sql($node, $FINDINGS), 'log -', 'a gap in the log is found');
StoreCluster::has_problem($node, 'log_damaged', 'and stops the running member');
await_detached($node);
like(join(' ', StoreCluster::sqlstate($node, 'SELECT store.keep_identity()')),
	qr/^55000 .* Raft \s log \s is \s corrupt/sx, 'for good');

# The files of the check and the damage log have checksums.
while_stopped($node, sub { write_at($node->data_dir . "/store_$_", 1, 'garbage')
	for qw(last_check damage_log) });
is(sql($node, 'SELECT last_check, cases <= 1 FROM store.integrity'), '|t', 'bad files are ignored');

done_testing();

# A snapshot saved by etcdctl restores all data into a new cluster; a damaged one changes nothing.

use strict;
use warnings;

use Carp;
use Digest::SHA qw(sha256);
use EtcdCluster qw(b64);
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Test::More;

seed();

my $directory = PostgreSQL::Test::Utils::tempdir();
my $file = "$directory/snapshot";
my $cluster = EtcdCluster->new(steady => 1);
my ($follower) = $cluster->others($cluster->wait_for_leader);

sub write_file
{
	my ($path, $bytes) = @_;

	open my $handle, '>:raw', $path or croak "$path: $!";
	print {$handle} $bytes;
	close $handle or croak "$path: $!";
	return $path;
}

sub contents
{
	my ($node) = @_;

	return $node->safe_psql('postgres', <<'SQL');
SELECT store.barrier() \gset
SELECT r FROM store.resources r ORDER BY kind, name;
SELECT key, md5(k::text) FROM store.keys k ORDER BY key;
TABLE store.leases;
SELECT * FROM store.cluster_data WHERE section ^@ 'auth.' ORDER BY section, name;
SQL
}

sub sqlstate
{
	my ($node, $sql) = @_;
	my (undef, undef, $error) = $node->psql('postgres', "\\set VERBOSITY sqlstate\n$sql");

	return $error =~ /ERROR: \s+ (\w+)/x ? $1 : 'ok';
}

$follower->safe_psql('postgres', <<'SQL');
SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap", "data": {"text": "\u00e9", "n": 1.10},
	"metadata": {"name": "expiring", "labels": {"a": "b"}}}', ttl => '1 day');
SELECT store.put('{"apiVersion": "v1", "kind": "ConfigMap",
	"metadata": {"name": "terminating", "finalizers": ["example.com/hold"]}}');
SELECT store.delete('ConfigMap', 'terminating');
SQL
$cluster->request($follower, 'lease/grant', { ID => 7, TTL => 3600 });
$cluster->request($follower, 'kv/put', { key => b64("\0\xff"), lease => 7 });
$cluster->request(
	$follower, 'kv/put',
	{
		key => b64('/registry/pods/shop/web'),
		value =>
		  b64('{"apiVersion":"v1","kind":"Pod","metadata":{"name":"web","namespace":"shop"}}')
	});
my $small = pack 'H*', $follower->safe_psql('postgres', q{SELECT encode(store.snapshot(), 'hex')});
$cluster->request($follower, 'kv/put', { key => b64("large$_"), value => b64($_ x 200_000) })
  for 1 .. 5;

sub saves
{
	my (@options) = @_;

	unlink $file;
	$cluster->etcdctl($follower, [ 'snapshot', 'save', $file, @options ]);
	return -s $file;
}

ok(!saves(), 'a role that cannot read the resources gets no snapshot');
is(sqlstate($follower, 'BEGIN; SELECT store.snapshot() LIMIT 1; COMMIT'),
	'ok', 'a stream can be abandoned');
$cluster->sql_everywhere(q{SELECT store.grant_admin('app')});
ok(saves(), 'one that can read everything does');

$cluster->etcdctl($follower, [ split q{ } ])
  for 'user add root:secret', 'user add guest:secret', 'user grant-role root root', 'auth enable';
ok(saves('--user=root:secret'), 'and so does the etcd user root');
ok(!saves('--user=guest:secret'), 'but no other user');
$cluster->add_role('reader', read => '');
is( sqlstate(
		$follower, q{SELECT store.grant_read('reader'); SET ROLE reader; SELECT store.snapshot()}),
	'42501',
	'password verifiers are for administrators only');

$follower->safe_psql('postgres',
	q{SELECT store.put('{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}}')});
ok(!saves(), 'an administrator cannot read Secrets through a snapshot');
ok(!saves('--user=root:secret'), 'nor through a user that it created');
$cluster->sql_everywhere(q{SELECT store.grant_read('app', kind => 'Secret')});
ok(saves(), 'unless they are granted');

my $restore = "SELECT store.restore_snapshot('$file')";
my $saved = contents($follower);
my $revision = $follower->safe_psql('postgres', 'SELECT store.barrier()');
is(sqlstate($follower, $restore), '55000', 'a node with data refuses to restore');
$_->stop for $cluster->nodes;

my $restored = $cluster->add_server('restored', steady => 1);
my $identity = 'SELECT cluster_id FROM store.status, store.barrier()';
my $before = $restored->safe_psql('postgres', $identity);

# Truncate, extend or change the file at random places.
for my $i (1 .. 900)
{
	my $bytes = $small;
	my $at = int rand length $bytes;

	substr $bytes, $at, length $bytes, '' if $i % 3 == 0;
	substr $bytes, $at + 1, 0, chr rand 256 if $i % 3 == 1;
	vec($bytes, $at, 8) ^= 1 + int rand 255 if $i % 3 == 2;
	write_file("$directory/$i", $bytes);
}
is(sqlstate($restored, <<"SQL"), 'ok', 'every damaged file is refused');
DO \$\$
BEGIN
	FOR i IN 1 .. 900 LOOP
		BEGIN
			PERFORM store.restore_snapshot('$directory/' || i);
			RAISE 'file % was accepted', i;
		EXCEPTION WHEN data_corrupted OR feature_not_supported THEN
			NULL;
		END;
	END LOOP;
END
\$\$
SQL

# Only loading finds this fault.
my $invalid = substr($small, 0, -32) =~ s/"finalizers":/"finalizers"?/rx;
write_file("$directory/invalid", $invalid . sha256($invalid));
is(sqlstate($restored, "SELECT store.restore_snapshot('$directory/invalid')"),
	'XX001', 'and so is invalid JSON under a valid checksum');
ok($restored->poll_query_until('postgres', $identity, $before), 'the node keeps serving');
is(contents($restored), '', 'and is still empty');

cmp_ok($restored->safe_psql('postgres', $restore), '>', $revision, 'revisions do not go back');
is(contents($restored), $saved, 'resources, keys, leases and users are restored exactly');
is(sqlstate($restored, "SELECT store.watch($revision)"), 'RS410', 'old watchers must relist');

my $joined = $cluster->add_server('joined', steady => 1);
$cluster->join_node($joined, $restored);
is(contents($joined), $saved, 'a new member receives all of it');
is($joined->safe_psql('postgres', 'SELECT count(*) FROM store.verify() WHERE agrees'),
	2, 'and both verify');

$joined->safe_psql('postgres', 'CREATE INDEX "my INDEX " ON store.resources (generation)');
$joined->command_checks_all([ 'pg_dump', '-v', '-f', "$directory/dump", 'postgres' ],
	0, [], [qr/does not include/], 'pg_dump --verbose warns that it holds no data');
$joined->safe_psql('postgres', 'DROP SCHEMA store CASCADE');
$joined->safe_psql('postgres', slurp_file("$directory/dump"));
like($joined->safe_psql('postgres', q{SELECT pg_get_indexdef('store."my INDEX "'::regclass)}),
	qr/generation/, 'and carries the indexes of users');

done_testing();

# Snapshots carry their cluster and optionally its history, and saving one loses no other.

use strict;
use warnings;

use Digest::SHA qw(sha256);
use File::Copy qw(copy);
use JSON::PP;
use KeyObjects;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Storectl qw(succeeds fails);
use StorectlGuards qw(refuses files overwrite);
use Test::More;

my @quick = (steady => 1, conf => 'fsync = off');
my $top = PostgreSQL::Test::Utils::tempdir;

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }

sub on
{
	my ($node, $role, @arguments) = @_;

	return [ 'snapshot', @arguments, qw(--json --dsn),
		$node->connstr('postgres') . " user=$role" ];
}

sub save { my ($node, @arguments) = @_; return on($node, 'peer', 'save', @arguments) }
sub id_of { my ($node) = @_; return sql($node, 'SELECT cluster_id FROM store.status') }
sub backups { return files($top) }

sub single
{
	my ($name, @more) = @_;
	my $node = StoreCluster->server($name, @quick, @more);

	sql($node, 'CREATE EXTENSION store');
	KeyObjects::install($node);
	return $node;
}

sub change
{
	my ($node, $value) = @_;

	return sql($node, qq{SELECT FROM store.put(object('ConfigMap', 'a', 'c', '{"v": $value}'));
		SELECT FROM put('/registry/pods/a/p', object('Pod', 'a', 'p', '{"v": $value}'));
		SELECT store.barrier()}) =~ s/\s//gr;
}

# Release 0.2
my $old = single('old', install_path => Releases::installation('0.2'));
change($old, $_) for 1 .. 3;
my $released = Releases::sources('0.2') . '/contrib/storectl/bin/storectl';
is((Storectl::capture($released, @{ save($old, "$top/old") }))[0], 0, 'save from release 0.2');
is(decode_json(succeeds([ qw(snapshot status --json), "$top/old" ], 'status'))->{keys},
	1, 'a file of 0.2 is described');

my $node = single('source');
refuses(\&backups, save($node, "$top/old"), 1, qr/was kept/, 'a file of 0.2, another cluster');
sql($node, "SELECT store.restore_snapshot('$top/old')");
is(sql($node, 'TABLE store.resources'), sql($old, 'TABLE store.resources'), 'it restores');

# History: retained by kind below the floor, and recent above it
sql($node, q{SELECT store.retain('ConfigMap', '1 day'), store.retain('Pod', '1 day');
	ALTER SYSTEM SET store.history_retention = '1s'; SELECT pg_reload_conf()});
change($node, $_) for 4 .. 5;
ok($node->poll_query_until('postgres', q{SELECT (SELECT count(*) FROM store.retained_events) >= 2
	AND (SELECT count(*) FROM store.retained_key_events) >= 2}), 'events are retained');
sql($node, 'ALTER SYSTEM RESET store.history_retention');
$node->restart;
sql($node, q{SELECT store.put(object('Secret', 'a', 's')); SELECT store.delete('Secret', 's', 'a');
	CREATE ROLE backup LOGIN;
	SELECT store.grant_read('backup'), store.grant_keys('backup', 'read')});
my $revision = change($node, 6);

my $plain = decode_json(succeeds(on($node, qw(backup save), "$top/plain"), 'without history'));
is("$plain->{cluster_id} $plain->{auth_records}", id_of($node) . ' 0', 'it names its cluster');
my $with_history = on($node, qw(backup save --history), "$top/history");
refuses(\&backups, $with_history, 1, qr/permission denied/, 'the history of a deleted Secret');
sql($node, q{SELECT store.grant_read('backup', kind => 'Secret')});
succeeds($with_history, 'with the grant for Secrets');

sql($old, 'DROP EXTENSION store CASCADE; CREATE EXTENSION store');
sql($old, "SELECT store.restore_snapshot('$top/plain')");
is(sql($old, 'TABLE store.keys'), sql($node, 'TABLE store.keys'), '0.2 restores a new file');
$old->stop;

my $cluster = StoreCluster->new(@quick);
my ($first) = $cluster->nodes;
local $ENV{PGPASSFILE} = $first->basedir . '/passfile';
succeeds(on($first, qw(peer restore --yes), "$top/history"), 'restore with history');
my $CHANGES = join ';',
  map { "SELECT * FROM store.changes(store.history_start('$_'), kind => '$_')" }
  qw(ConfigMap Pod Secret);
my $changes = sql($node, $CHANGES);
like($changes, qr/ConfigMap.*ConfigMap.*ConfigMap.*Pod.*Pod.*Pod.*Secret/s, 'there were changes');
for my $member ($cluster->nodes)
{
	is(sql($member, $CHANGES), $changes, $member->name . ' returns the same changes');
	like(($member->psql('postgres', "SELECT store.watch($revision)"))[2],
		qr/too old/, 'and refuses old watchers');
}
is(substr(id_of($first), -8), substr(id_of($node), -8), 'the ID descends from the file');

my $bytes = substr slurp_file("$top/history"), 0, -32;
substr $bytes, 28, 8, pack 'q>', $revision;
overwrite("$top/floor", $bytes . sha256($bytes));
$old = single('empty');
like(($old->psql('postgres', "SELECT store.restore_snapshot('$top/floor')"))[2],
	qr/revision of an event is out of range/, 'events must agree with the floor');
$old->stop;

# Replacing files
refuses(\&backups, save($first, "$top/plain"), 1, qr/is of cluster/, 'a file of another cluster');
overwrite("$top/notes", 'text');
refuses(\&backups, save($node, "$top/notes"), 1, qr/not a store snapshot/, 'another file');
$bytes = slurp_file("$top/plain");
substr $bytes, 12, 8, pack 'q>', $revision + 1_000_000;
overwrite("$top/later", $bytes);
refuses(\&backups, save($node, "$top/later"), 1, qr/later than/, 'a later revision');
refuses(\&backups, save($node, "$top/history"), 1, qr/has the history/, 'a file with history');

mkdir "$top/$_" for qw(certs dated);
overwrite("$top/certs/cluster.json", encode_json(
	{ name => 'x', role => 'peer', database => 'postgres', members => [],
		cluster_id => id_of($first) }));
refuses(\&backups, [ @{ save($node, "$top/new") }, '--certs', "$top/certs" ],
	1, qr/but .* is for cluster/, 'a server of another cluster than the certificates');

overwrite("$top/.storectl-snapshot-part-killed", 'STORESNP');
succeeds(save($node, "$top/plain"), 'a file of the same cluster is replaced');
ok(!-e "$top/.storectl-snapshot-part-killed", 'what a killed command left is deleted');

# Retention
sub dated
{
	my ($from, @more) = @_;

	return decode_json(succeeds(save($from, "$top/dated", '--keep=2', @more), 'dated'))->{file};
}

# The successor's file is kept for its later revision alone, unlike that of a new cluster.
my $stranger = single('stranger');
my @foreign = map { dated($_) } $first, $stranger;
$stranger->stop;
copy("$top/plain", "$top/dated/store-mine.snapshot") or die "copy: $!";
my @saved = map { change($node, $_) && dated($node, "--metrics-file=$top/age.prom") } 7 .. 9;
is_deeply([ sort glob "$top/dated/*" ],
	[ sort "$top/dated/store-mine.snapshot", @foreign, @saved[ 1, 2 ] ],
	'only the oldest dated file of this cluster is deleted');
like(slurp_file("$top/age.prom"), qr/^store_backup_last_success_timestamp_seconds \d+$/m, 'metric');
fails(save($node, "$top/dated", '--keep=0'), 2, qr/positive count/, 'at least one is kept');

# Two snapshots of one revision in the same second would have the same name.
change($node, 99);
my $full = dated($node, '--history');
change($node, 10);
fails(save($node, "$top/dated", '--keep=1'), 0, qr/has the history/, 'pruning without --history');
ok(-e $full && !-e $saved[2], 'deletes only files without history');
dated($node, '--history', '--keep=1');
ok(!-e $full, 'a newer history replaces it');

my ($intact, $decayed) = map { change($node, $_) && dated($node, '--history') } 11, 12;
$bytes = slurp_file($decayed);
substr $bytes, length($bytes) / 2, 1, ~substr($bytes, length($bytes) / 2, 1);
unlink $decayed or die "unlink: $!";
append_to_file($decayed, $bytes);
change($node, 13);
fails(save($node, "$top/dated", '--keep=2', '--history'), 0, qr/corrupt/, 'a file has decayed');
ok(-e $intact && -e $decayed, 'it does not displace an intact one');

done_testing();

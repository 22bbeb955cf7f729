# Revisions stay below 10^14 after a restore, unless they were higher.  They never repeat.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Storectl qw(capture succeeds);
use Test::More;

my $HIGH = 100_000_000_000_000;
my $top = PostgreSQL::Test::Utils::tempdir();
my $old = StoreCluster->server('old', install_path => Releases::installation('0.3'));
my $new = StoreCluster->server('new');

sub sql { my ($node, $query) = @_; return $node->safe_psql('postgres', $query) }
sub dsn { my ($node) = @_; return '--dsn=' . $node->connstr('postgres') }
sub cluster_id { my ($node) = @_; return sql($node, 'SELECT cluster_id FROM store.status') }

sub put
{
	my ($node) = @_;

	return sql($node, q{SELECT resource_version FROM store.put(jsonb_build_object('kind', 'Note',
		'apiVersion', 'v1', 'metadata', jsonb_build_object('name', gen_random_uuid())))});
}

sub save
{
	my ($node, $name) = @_;
	my @command = (qw(snapshot save), "$top/$name", dsn($node));
	my $released = Releases::sources('0.3') . '/contrib/storectl/bin/storectl';

	return succeeds(\@command, "save $name") if $node == $new;
	return is((capture($released, @command))[0], 0, "the storectl of 0.3 saves $name");
}

sub empty
{
	my ($node) = @_;

	sql($node, 'SET client_min_messages = error; DROP EXTENSION IF EXISTS store CASCADE');
	return sql($node, 'CREATE EXTENSION store');
}

# Return the revision of the next write.  The server of $new forgets all earlier ones.
sub restore
{
	my ($name, @options) = @_;

	empty($new);
	unlink $new->data_dir . '/store_high_revisions';
	succeeds([ qw(snapshot restore --yes), "$top/$name", dsn($new), @options ], "restore $name");
	return put($new);
}

# Return the revision that a certificate directory with this cluster ID stands for.
sub seen_with
{
	my ($id) = @_;

	unlink "$top/cluster.json";
	append_to_file("$top/cluster.json", qq|{"name": "a", "role": "a", "database": "a",
		"members": [], "cluster_id": "$id"}|);
	local $ENV{PYTHONPATH} = "$ENV{TESTDIR}/contrib/storectl";
	return (capture(qw(/usr/bin/python3 -Bc), <<'PYTHON', $top))[1];
import argparse, pathlib, sys
from storectl.commands.snapshot import seen_revision
options = argparse.Namespace(certs=pathlib.Path(sys.argv[1]), on_server=True, after_revision=None)
print(seen_revision(None, options), end="")
PYTHON
}

empty($old);
put($old);
save($old, 'low.snapshot');
is(seen_with(cluster_id($old)), 0, 'a founded cluster has small revisions');
my $first = restore('low.snapshot');
ok($first > 1_000_000_000 && $first < $HIGH, "a restore continues at $first");
is(seen_with(cluster_id($new)), 0, 'which its ID shows');
my $second = restore('low.snapshot');
ok($second > $first && $second < $HIGH, 'a second restore continues above the first');
sql($new, 'SET client_min_messages = error; SELECT store.restore_as_new_cluster()');
ok(put($new) > $second && put($new) < $HIGH, 'so does a recovery');

# A store that is ahead of the clock.
my $ahead = restore('low.snapshot', '--after-revision', $HIGH / 2);
ok($ahead > $HIGH / 2 && $ahead < $HIGH, '--after-revision');
save($new, 'ahead');
($first, $second) = map { restore('ahead') } 1, 2;
ok($ahead < $first && $first < $second && $second < $HIGH, 'its restores do not repeat either');

# Advancing needs no clock, but only a member that has all writes can do without.
empty($new);
is(sql($new, 'SELECT store_internal.advance_revisions(5000)'), 5001, 'advancing');
is((StoreCluster::sqlstate($new, 'SELECT store_internal.advance_revisions(-1)'))[0],
	22023, 'refuses a negative revision');
sql($new, 'SELECT store.detach(cluster_id) FROM store.status');
is((StoreCluster::sqlstate($new, 'SELECT store_internal.advance_revisions(9000)'))[0],
	55000, 'and a detached member');

# Release 0.3 took the revisions from the clock in microseconds.
sql($old, 'SET client_min_messages = error; SELECT store.restore_as_new_cluster()');
my $high = put($old);
cmp_ok($high, '>', $HIGH, 'a store of 0.3 is above the limit');
is(seen_with(cluster_id($old)), $HIGH, 'which a certificate directory shows');
mkdir "$top/both";
save($old, 'both/high.snapshot');
cmp_ok(restore('both/high.snapshot'), '>', $high, 'its backup keeps rising');
is(seen_with(cluster_id($new)), $HIGH, 'and the new ID shows that');
$high = put($new);
link "$top/low.snapshot", "$top/both/low.snapshot";
cmp_ok(restore('both/low.snapshot'), '>', $high, 'so does an older backup in the same directory');

Releases::migrate($old);
$old->poll_query_until('postgres', 'SELECT store.barrier() > 0');
$high = put($old);
empty($old);
sql($old, "SELECT store.restore_snapshot('$top/low.snapshot')");
cmp_ok(put($old), '>', $high, 'and an older backup on the same server');

done_testing();

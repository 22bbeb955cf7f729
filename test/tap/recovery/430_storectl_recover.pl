# storectl recover after quorum loss, with a returning member, a forked history and a corrupt table.

use strict;
use warnings;

use InitCluster qw(deploy crash start sql);
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(refuses overwrite);
use Test::More;

my ($top, @names) = deploy();
my @recover = ('recover', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my $CHANGES = q{SELECT * FROM store.changes('-infinity')};
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub put
{
	my ($name) = @_;

	return sql('a', 'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')');
}

sub cluster_of { my ($name) = @_; return sql($name, 'SELECT cluster_id FROM store.raft_state') }

put('first');
sql('c', 'SELECT store.barrier()');
crash('c');
put('second');
my $changes = sql('a', $CHANGES);
like($changes, qr/first.*second/s, 'there is history to keep');
my $original = cluster_of('a');
crash('b');
StoreCluster::poll('a notices the loss of quorum',
	sub { sql('a', 'SELECT leader IS NULL FROM store.status') eq 't' });

like(join('', capture(qw(storectl status), @recover[ 1, 2 ])),
	qr/init .*If its disk is lost, first restore the/s,
	'status says that an empty member cannot join now');
my $out = refuses(sub { cluster_of('a') }, [@recover], 5, qr/not confirmed/, 'no confirmation');
like($out, qr/Writes known only to b, c are lost/, 'the unreachable members are named');
like(fails([ @recover, '--yes' ], 4, qr/founding/, 'quorum loss'),
	qr/"b" is missing/, 'b is missing');
isnt(my $recovered = cluster_of('a'), $original, 'a new cluster was founded');
is(sql('a', $CHANGES), $changes, 'the history is unchanged');
put('third');

start('c');
$out = refuses(sub { cluster_of('a') . cluster_of('c') },
	[ @recover, qw(--yes --from c) ], 1, qr/serves clients, and is not replaced/,
	'a serving cluster');
like($out, qr/--from c loses 2 acknowledged.*second.*third/s, 'the lost writes are named');
fails([ @recover, '--yes' ], 4, qr/"c" is joining/, 'a returning member is rebuilt');
is(cluster_of('c'), $recovered, 'without founding again');

# b founds a cluster of its own, with a write that the others lack.
crash(qw(a c));
start('b');
my $report = decode_json(succeeds([ @recover, qw(--dry-run --json --from b) ], 'dry run'));
is_deeply([ $report->{source}, sort keys %{ $report->{unreachable} } ], [qw(b a c)], 'as JSON');
is(cluster_of('b'), $original, 'a dry run changes nothing');
fails([ @recover, qw(--yes --from b) ], 4, qr/founding/, 'a second recovery');
sql('b', 'SELECT store.put(' . StoreCluster::configmap('fork', 1) . ')');
start($_) for qw(a c);
$out = refuses(sub { sql('a', 'SELECT count(*) FROM store.resources') . cluster_of('b') },
	[ @recover, '--yes' ], 1, qr/--from/, 'separate clusters need a choice');
like($out, qr/--from a loses 1 acknowledged[^\n]*\n[^\n]*fork/, 'the write of the fork is named');

# All members come back from copies, and a page of one table is empty on the first.
succeeds([ @recover, qw(--yes --from a) ], 'the chosen side is kept');
my $count = 'SELECT count(*) FROM store.resources';
{
	my $kept = cluster_of('a');

	sql('a', q{SELECT store.transfer_leadership('b')});
	crash('c');
	$out = fails([ @recover, qw(--yes --from a) ], 4, qr/is kept/, 'a repeated recovery');
	is(cluster_of('a'), $kept, 'leaves a cluster that serves as it is');
	like($out, qr/"c" is missing: start its server(?!.*rebuilt)/s, 'a stopped member is started');
	start('c');
}
sql($_, 'SELECT store.barrier(); CHECKPOINT') for @names;
my $table = sql('a', q{SELECT pg_relation_filepath('store.resources')});
capture(qw(pg_ctl stop -D), "$top/$_") for @names;
overwrite("$top/a/$table", "\0" x 8192);
start('a');
is(sql('a', $count), 0, 'the member has lost its objects');
$out = fails([ @recover, '--yes' ], 1, qr/each choice may lose/, 'a corrupt survivor needs --from');
like($out, qr/"a" is corrupt/, 'it is called corrupt');
sql('a', 'SELECT store.detach(cluster_id) FROM store.status');
start('b');
refuses(sub { sql('b', $count) }, [ @recover, qw(--yes --from a) ],
	1, qr/"a" is corrupt.*--from b/s, 'a corrupt member does not replace a sound one');
fails([ @recover, '--yes' ], 4, qr/founding a new cluster on "b"/, 'the sound member is chosen');
is(sql('a', $count), 3, 'the objects are back');

sql('a', 'SELECT store.detach(cluster_id) FROM store.status');
$table = sql('a', q{SELECT pg_relation_filepath('store.resources')});
capture(qw(pg_ctl stop -D), "$top/$_") for qw(a b);
overwrite("$top/a/$table", 'x' x 8192);
start('a');
fails([ @recover, qw(--yes --from a) ], 1, qr/could not read/, 'an unreadable page is refused');
unlike(join('', capture(qw(storectl status), @recover[ 1, 2 ])),
	qr/recovery_unfinished/, 'which leaves no recovery to finish');
capture(qw(pg_ctl stop -D), "$top/a");
overwrite("$top/a/$table", "\0" x 8192);
start('a');
fails([ @recover, qw(--yes --from a) ], 4, qr/WARNING.*may be missing or altered/s,
	'the server warns when the only member left is corrupt');

# The other members respond again, but with new disks.
for my $name (qw(b c))
{
	start($name);
	sql($name, 'DROP EXTENSION store CASCADE');
}
sql('a', 'SELECT store.detach(cluster_id) FROM store.status');
like(fails([ @recover, qw(--from a) ], 5, qr/not confirmed/, 'empty members'),
	qr/"b" has no data.*Writes known only to b, c are lost/s, 'their writes are announced as lost');

done_testing();

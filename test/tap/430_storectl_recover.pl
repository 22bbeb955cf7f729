# storectl recover after quorum loss, with a returning member, and with a forked history.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture succeeds fails);
use StorectlGuards qw(refuses);
use Test::More;

my $top = PostgreSQL::Test::Utils::tempdir_short;
my @names = qw(a b c);
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } @names;
my @recover = ('recover', '--timeout', $PostgreSQL::Test::Utils::timeout_default);
my $CHANGES = q{SELECT * FROM store.changes('-infinity')};
delete @ENV{qw(PGUSER PGHOST PGPORT)};
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub crash { my (@all) = @_; capture(qw(pg_ctl -m immediate stop -D), "$top/$_") for @all; return }
sub start { my ($name) = @_; return capture(qw(pg_ctl start -l), "$top/log", '-D', "$top/$name") }

END
{
	local $? = $?;
	crash(grep { -e "$top/$_/postmaster.pid" } @names);
}

sub sql
{
	my ($name, $query) = @_;
	my (undef, $out, $err) =
	  capture(qw(psql -XAtq -d postgres -h), $top, '-p', $port{$name}, '-c', $query);

	return "$out$err" =~ s/\n$//r;
}

sub put
{
	my ($name) = @_;

	return sql('a', 'SELECT store.put(' . StoreCluster::configmap($name, 1) . ')');
}

sub cluster_of { my ($name) = @_; return sql($name, 'SELECT cluster_id FROM store.status') }

succeeds([ 'certs', '-d', "$top/certs",
		map { "$_=127.0.0.1:$port{$_}:" . PostgreSQL::Test::Cluster::get_free_port() } @names ],
	'certs');
succeeds([ 'init', "$top/certs/$_", '-D', "$top/$_", '-c', "unix_socket_directories=$top" ],
	"init $_")
  for @names;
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

my $out = refuses(sub { cluster_of('a') }, [@recover], 5, qr/not confirmed/, 'no confirmation');
like($out, qr/Writes known only to b, c are lost/, 'the unreachable members are named');
like(fails([ @recover, '--yes' ], 4, qr/founding/, 'quorum loss'),
	qr/"b" is missing/, 'b is missing');
isnt(my $recovered = cluster_of('a'), $original, 'a new cluster was founded');
is(sql('a', $CHANGES), $changes, 'the history is unchanged');
put('third');

start('c');
$out = refuses(sub { cluster_of('a') . sql('c', 'SELECT cluster_id FROM store.raft_state') },
	[ @recover, qw(--yes --from c) ], 1, qr/serves clients, and is not replaced/,
	'a serving cluster');
like($out, qr/--from c loses 2 acknowledged.*second.*third/s, 'the lost writes are named');
fails([ @recover, '--yes' ], 4, qr/"c" is joining/, 'a returning member is rebuilt');
is(cluster_of('c'), $recovered, 'without founding again');

# b founds a cluster of its own, with a write that the others lack.
crash(qw(a c));
start('b');
my $report = decode_json(succeeds([ @recover, qw(--dry-run --json) ], 'dry run'));
is_deeply([ $report->{source}, sort keys %{ $report->{unreachable} } ], [qw(b a c)], 'as JSON');
is(cluster_of('b'), $original, 'a dry run changes nothing');
fails([ @recover, '--yes' ], 4, qr/founding/, 'a second recovery');
sql('b', 'SELECT store.put(' . StoreCluster::configmap('fork', 1) . ')');
start($_) for qw(a c);
$out = refuses(sub { sql('a', 'SELECT count(*) FROM store.resources') . cluster_of('b') },
	[ @recover, '--yes' ], 1, qr/--from/, 'separate clusters need a choice');
like($out, qr/--from a loses 1 acknowledged[^\n]*\n[^\n]*fork/, 'the write of the fork is named');

done_testing();

# pg_repack, which many run each week over all their databases, on one member after
# the other while all are written to: it leaves the store out, does its work on the
# other tables, and nothing acknowledged is lost.

use strict;
use warnings;

use Borrowed;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $pg_repack = Borrowed::program('pg_repack');
my $cluster = StoreCluster->new;

# Where the files of a table are.
sub file_of
{
	my ($node, $table) = @_;

	return $node->safe_psql('postgres', "SELECT pg_relation_filenode('$table')");
}

sub repack
{
	my ($node, @options) = @_;
	my ($out, $err) = ('', '');
	my $ended_well = IPC::Run::run(
		[ $pg_repack, '-h', $node->host, '-p', $node->port, '-d', 'postgres', @options ],
		'>', \$out, '2>', \$err);

	note($err);
	return ($ended_well, $err);
}

for my $node ($cluster->nodes)
{
	$node->safe_psql('postgres', <<'SQL');
CREATE EXTENSION pg_repack;
CREATE SCHEMA aside;
CREATE SCHEMA zone;
CREATE TABLE aside.one AS SELECT id FROM generate_series(1, 1000) id;
CREATE TABLE zone.two AS TABLE aside.one;
ALTER TABLE aside.one ADD PRIMARY KEY (id);
ALTER TABLE zone.two ADD PRIMARY KEY (id);
SQL
}
my @writers = map { $cluster->start_writer($_, 'repack-' . $_->name) } $cluster->nodes;

for my $node ($cluster->nodes)
{
	my $name = $node->name;
	my @others = qw(aside.one zone.two);
	my @ours = qw(store.resources store.events_0 store.raft_log_0 store.raft_state);
	my %before = map { $_ => file_of($node, $_) } @others, @ours;

	StoreCluster::wait_for_writes($writers[0], 20);
	my ($ended_well, $said) = repack($node);
	ok($ended_well, "$name: pg_repack comes through");
	isnt(file_of($node, $_), $before{$_}, "$name: it repacks $_") for @others;
	is(file_of($node, $_), $before{$_}, "$name: it leaves $_ alone") for @ours;

	(undef, $said) = repack($node, '--exclude-extension=store');
	unlike($said, qr/store\./, "$name: and does not speak of it, if told so");

	# Indexes are built beside the old ones, which the workers keep up to date.
	($ended_well) = repack($node, '--only-indexes', map { ('-t', $_) } @ours[ 0, 1 ]);
	ok($ended_well, "$name: it builds the store's indexes anew");
	StoreCluster::wait_for_writes($_, 20) for @writers;
}

my @acknowledged = map { StoreCluster::stop_writer($_) } @writers;
is($cluster->missing_writes($_, @acknowledged), '', $_->name . ' has every acknowledged write')
  for $cluster->nodes;
is(join('', map { slurp_file($_->{errors}) } @writers), '', 'no writer saw an error');
$cluster->is_same_everywhere('all have the same objects');
is( ($cluster->nodes)[0]->safe_psql('postgres', 'SELECT bool_and(agrees) FROM store.verify()'),
	't', 'and the tables have what was applied');
$cluster->has_no_crashes('no process ended by a signal');

done_testing();

# What a client is told of its write is true, and costs no other client anything.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $WORKER = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store apply worker'};

$ENV{PGOPTIONS} = '-c max_parallel_workers_per_gather=0';
my $cluster = StoreCluster->new(
	nodes => 1,
	shim => 1,
	conf => sub {
		# parallel plans, as for large tables; the setting has another name since 16
		return ($_[0]->pg_version < 16 ? 'force_parallel_mode' : 'debug_parallel_query')
		  . " = on\n";
	});
my ($node) = $cluster->nodes;

# Begin a write in a session of its own; it tells what it was answered.
sub begin_write
{
	my ($name, $sql) = @_;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/answers_$name.sql";
	my $output = '';

	append_to_file($file, "$sql;\n");
	return {
		output => \$output,
		run => IPC::Run::start(
			[
				'psql', '-XAtq', '-v', 'VERBOSITY=verbose', '-d', $node->connstr('postgres'),
				'-f', $file
			],
			'<', \undef, '>&', \$output)
	};
}

sub end_write
{
	my ($write) = @_;

	$write->{run}->finish;
	return ${ $write->{output} } =~ /ERROR:  (\w{5}):/ ? $1 : ${ $write->{output} } =~ s/\n//r;
}

# Writes of one session, which another one cancels all the time: sometimes just when
# the raft worker takes one on.  It waits in vain until that begins.
my $writes = join '', "SELECT store.wait_for(1000000000);\n", map {
	"SELECT FROM store.create(" . StoreCluster::configmap("canceled-$_", $_) . ");\n"
} 1 .. 2000;
my $script = "$PostgreSQL::Test::Utils::tmp_check/canceled.sql";
append_to_file($script, $writes);
my $writer = IPC::Run::start(
	[
		'psql', '-XAtq', '-d', $node->connstr('postgres') . ' application_name=writer',
		'-f', $script, '-o', "$script.out"
	],
	'2>', "$script.errors");

$node->safe_psql('postgres', q{
	DO $$
	DECLARE
		writer int;
	BEGIN
		LOOP
			PERFORM pg_stat_clear_snapshot();
			SELECT pid INTO writer FROM pg_stat_activity WHERE application_name = 'writer';
			EXIT WHEN FOUND;
		END LOOP;
		WHILE pg_cancel_backend(writer) LOOP
			PERFORM count(*) FROM generate_series(1, (random() * 10000)::int);
		END LOOP;
	END $$});
$writer->finish;

# Here whatever the raft worker takes on happens.  (The state of a statement does not
# tell: one that is canceled when its function has returned has written, too.)
# A barrier would not wait for the last ones, which may be uncommitted, but a write does.
$node->safe_psql('postgres', 'SELECT store.put(' . StoreCluster::configmap('behind', 1) . ')');
note($node->safe_psql('postgres', q{
	SELECT outcome, requests FROM store.stat_requests WHERE kind = 'create' AND requests > 0}));
is($node->safe_psql('postgres', q{SELECT count(*) FROM store.resources WHERE name ~ '^canceled-'}),
	$node->safe_psql('postgres', q{SELECT sum(requests) FROM store.stat_requests
		WHERE kind = 'create' AND outcome IN ('ok', 'unknown')}),
	'who is told that a write was canceled finds nothing written');

# No room in dynamic shared memory for two large answers, in one batch with others.
my $padding = 'x' x 1_300_000;
my %writes = (
	large => 'SELECT op, length(object::text) > 1300000 FROM store.put('
	  . StoreCluster::configmap('large', $padding) . ')',
	transaction => q{SELECT succeeded, length(results::text) > 1300000 FROM store.txn('[]',
		jsonb_build_array(jsonb_build_object('put', }
	  . StoreCluster::configmap('transaction', $padding) . '::jsonb)))',
	map { $_ => 'SELECT op FROM store.put(' . StoreCluster::configmap($_, $_) . ')' }
	  qw(one two three four)
);
my $worker = $node->safe_psql('postgres', $WORKER);

StoreCluster::order($node, 'shm_is_full', 1);
kill('STOP', $worker) == 1 or die "kill: $!";
my %begun = map { $_ => begin_write($_, $writes{$_}) } sort keys %writes;
$node->poll_query_until('postgres',
	'SELECT waiting_requests = ' . keys(%writes) . ' FROM store.stat_raft');
kill('CONT', $worker);
my %answers = map { $_ => end_write($begun{$_}) } keys %begun;
is($answers{$_}, 'Created', "full shared memory: $_ has its answer") for qw(one two three four);
for (qw(large transaction))
{
	is($answers{$_}, 'RS500', "$_: an error where the answer has no room");
	like(${ $begun{$_}->{output} }, qr/was committed.*No space left/s,
		"$_: which says that it is done, and why");
}
is($node->safe_psql('postgres', $WORKER), $worker, 'the worker goes on');
$node->safe_psql('postgres',
	'SELECT op FROM store.put(' . StoreCluster::configmap('late', 1) . q{, ttl => '100 ms')});
ok( $node->poll_query_until(
		'postgres', q{SELECT count(*) = 0 FROM store.resources WHERE name = 'late'}),
	'nor do the queries of workers need room there');
is($node->safe_psql('postgres', $WORKER), $worker, 'so the worker still goes on');

StoreCluster::order($node, 'shm_is_full', 0);
is(end_write(begin_write("$_-again", $writes{$_})),
	$_ eq 'large' ? 'Unchanged|t' : 't|t', "$_: an answer, with room again")
  for qw(large transaction);
ok($node->poll_query_until('postgres', 'SELECT held_answers = 0 FROM store.stat_raft'),
	'none is left');
$cluster->has_no_crashes('no process crashed');

done_testing();

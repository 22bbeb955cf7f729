# What controllers count on, while nodes die: one copy of them leads, and what their objects
# own is collected.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# PostgreSQL leaves that timer running after the login, and its signal would wake a candidate.
my $cluster = StoreCluster->new(conf => "authentication_timeout = '10min'\n");
my $leader = $cluster->wait_for_leader;
my ($one, $two) = $cluster->others($leader);

$_->safe_psql('postgres', q{
	CREATE ROLE controller;
	SELECT store.grant_write('controller', 'coordination.k8s.io', 'Lease', 'default')})
  for $cluster->nodes;

# ----------------------------------------------------------------------------
# Leader election.  The Leases last for minutes, so nothing here hangs on a clock.
# ----------------------------------------------------------------------------

sub lead
{
	my ($holder, $ttl) = @_;

	return "SET ROLE controller;"
	  . "SELECT leads, leader FROM store.lead('painter', '$holder', '$ttl')";
}

# Let a session on a node ask to lead, and wait until it waits.
sub start_candidate
{
	my ($node, $holder) = @_;
	my $candidate = { node => $node, out => '' };
	my $pid;

	local $ENV{PGAPPNAME} = "candidate-$holder";
	$candidate->{run} = IPC::Run::start(
		[ 'psql', '-XAtq', '-d', $node->connstr('postgres'), '-c', lead($holder, '10 min') ],
		'<', \undef, '>', \$candidate->{out}, '2>&1');
	StoreCluster::poll(
		"$holder to wait",
		sub {
			$pid = $node->safe_psql('postgres', qq{
				SELECT pid FROM pg_stat_activity WHERE application_name = 'candidate-$holder'
				AND wait_event_type = 'Extension' AND backend_xmin IS NULL AND NOT EXISTS (
					SELECT FROM pg_locks l JOIN pg_class c ON c.oid = l.relation
					WHERE l.pid = pg_stat_activity.pid AND relnamespace = 'store'::regnamespace)});
		});
	return $candidate;
}

sub answer
{
	my ($candidate) = @_;

	StoreCluster::poll('an answer', sub { $candidate->{run}->pump_nb; return $candidate->{out} })
	  or die 'the candidate was not woken';
	$candidate->{run}->finish;
	return $candidate->{out} =~ s/\n//r;
}

is($one->safe_psql('postgres', lead('one', '10 min')), 't|one', 'one copy leads');
my $candidate = start_candidate($two, 'two');
ok($candidate, 'another one waits, with neither a snapshot nor a lock');
$one->safe_psql('postgres', lead('one', '10 min'));
is(answer($candidate), 'f|one', 'and is told when the first one goes on');

$candidate = start_candidate($two, 'two');
# what others do with Leases is not its affair
$one->safe_psql('postgres', q{SELECT store.lead('plumber', 'one')});
is($one->safe_psql('postgres', q{SET ROLE controller; SELECT store.resign('painter', 'one')}),
	't', 'the first gives up');
is(answer($candidate), 't|two', 'and the other one leads at once');

$cluster->kill9($two);
is($one->safe_psql('postgres', q{SELECT leader FROM store.lead('painter', 'two')}),
	'two', 'it still leads after its node was killed, from another one');
$cluster->restart_killed($two);
$cluster->wait_all_writable;

# ----------------------------------------------------------------------------
# Garbage collection goes on when the leader dies in the middle of it, and nobody waits for it.
# ----------------------------------------------------------------------------

my $COUNT = 5000;

$one->safe_psql('postgres', q{SELECT store.create('{"apiVersion": "v1", "kind": "Tree",
	"metadata": {"name": "oak"}}')});
$one->safe_psql('postgres', qq{
	SELECT count(store.txn('[]', batch)) FROM (
		SELECT jsonb_agg(jsonb_build_object('create', jsonb_build_object('apiVersion', 'v1',
			'kind', 'Leaf', 'metadata', jsonb_build_object('name', 'leaf-' || i,
				'ownerReferences', jsonb_build_array(jsonb_build_object('apiVersion', 'v1',
					'kind', 'Tree', 'name', 'oak', 'uid', tree.uid)))))) AS batch
		FROM store.resources AS tree, generate_series(1, $COUNT) AS i
		WHERE tree.kind = 'Tree' GROUP BY i / 500) AS batches});
my $leaves = q{SELECT count(*) FROM store.resources WHERE kind = 'Leaf'};
is($one->safe_psql('postgres', $leaves), $COUNT, 'a tree with leaves');

my $writer = $cluster->start_writer($one, 'meanwhile');
StoreCluster::wait_for_writes($writer, 10);
$leader = $cluster->wait_for_leader;
$one->safe_psql('postgres', q{SELECT store.delete('Tree', 'oak')});
StoreCluster::poll('the first leaves to fall',
	sub { $one->safe_psql('postgres', $leaves) < $COUNT });
$cluster->kill9($leader);
my ($left) = $cluster->running;
note('the leader is killed when there are ' . $left->safe_psql('postgres', $leaves));
$left->poll_query_until('postgres', "SELECT ($leaves) = 0");
is($left->safe_psql('postgres', $leaves), 0, 'the next one goes on');
$cluster->restart_killed($leader);
$cluster->wait_all_writable;

my @acknowledged = StoreCluster::stop_writer($writer);
is($left->safe_psql('postgres', q{
	SELECT count(DISTINCT reason) FROM store.events WHERE kind = 'Leaf' AND type = 'DELETED'}),
	1, 'all of them were collected');
is($cluster->missing_writes($left, @acknowledged), '', 'and no write of others was lost');
$cluster->is_same_everywhere('all members agree');
is($left->safe_psql('postgres', q{SELECT string_agg(problem, ', ') FROM store.verify()}),
	'', 'and their tables are what they should be');

done_testing();

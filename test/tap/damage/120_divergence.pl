# A member whose state differs from that of the others is noticed, stops serving
# and says so, for good; where no majority knows better, all say so.  And
# store.verify() finds what nobody has touched since it was damaged.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(conf => "store.check_interval = 0\nstore.auto_repair = off\n");
my ($one, $two, $three) = $cluster->nodes;
my $local = "SET store.read_consistency = 'local'";

sub put
{
	my ($node, $name, $value) = @_;

	return $node->safe_psql('postgres',
		'SELECT resource_version FROM store.put(' . StoreCluster::configmap($name, $value) . ')');
}

# As nobody should, and as a disk might.
sub damage
{
	my ($node, $change) = @_;

	$node->safe_psql('postgres', "SET allow_system_table_mods = on; $change");
	return;
}

sub spoil
{
	my ($node, $name) = @_;

	damage($node, 'UPDATE store.resources'
		  . q{ SET object = jsonb_set(object, '{data,value}', '"spoilt"')}
		  . " WHERE name = '$name'");
	return;
}

# What store.verify() has against whom, asked at a node.
sub verdicts_are
{
	my ($node, $expected, $name) = @_;
	my $found = $node->safe_psql('postgres', q{
		SELECT member || ': ' || regexp_replace(problem, 'index \\d+', 'index N', 'g')
		FROM store.verify() WHERE agrees IS DISTINCT FROM true ORDER BY member});

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($found, $expected, $name);
	is( $node->safe_psql('postgres', 'SELECT count(*) FROM store.verify()'),
		scalar($cluster->nodes), "$name: a row for each member");
	return;
}

sub serves_nothing
{
	my ($node, $name) = @_;
	my %calls = (
		'a write' => 'SELECT store.put(' . StoreCluster::configmap('x', 1) . ')',
		'a read' => q{SELECT store.get('ConfigMap', 'a', 'default')},
		'a local read' => qq{$local; SELECT store.get('ConfigMap', 'a', 'default')},
		'a local list' => qq{$local; SELECT store.list('ConfigMap')},
		'a watch' => q{SELECT * FROM store.watch(1)});

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	for my $what (sort keys %calls)
	{
		my ($state, $text) = StoreCluster::sqlstate($node, $calls{$what});

		is($state, 'RS503', "$name: $what is refused");
		like($text, qr/HINT:\s+(Use another member|See store.status)/,
			"$name: $what is refused with a hint");
	}
	return;
}

sub rejoin
{
	my ($node, $contact) = @_;

	$contact->safe_psql('postgres', "SELECT store.remove_member('" . $node->name . "')");
	$node->safe_psql('postgres', 'DROP EXTENSION store');
	$node->safe_psql('postgres', 'CREATE EXTENSION store');
	$cluster->join_node($node, $contact);
	return;
}

# ----------------------------------------------------------------------------
# A follower that was damaged
# ----------------------------------------------------------------------------

put($one, $_, 'first') for qw(a b c d e);
$cluster->wait_all_writable;
my $leader = $cluster->wait_for_leader;
my ($damaged, $well) = $cluster->others($leader);
my $name = $damaged->name;

StoreCluster::becomes_healthy($_, 'all agree: ' . $_->name) for $cluster->nodes;
verdicts_are($_, '', 'a cluster that is well, asked at ' . $_->name) for $cluster->nodes;
{
	my $writer = $cluster->start_writer($leader, 'load');

	StoreCluster::wait_for_writes($writer, 20);
	verdicts_are($_, '', 'while it is written to, asked at ' . $_->name) for $leader, $damaged;
	is($leader->safe_psql('postgres', 'SELECT count(DISTINCT digest) FROM store.verify()'),
		1, 'the members come to the same at one index') for 1 .. 10;
	StoreCluster::stop_writer($writer);
}

spoil($damaged, 'a');
StoreCluster::becomes_healthy($damaged, 'damage that nobody has met');
put($leader, 'a', 'second');

StoreCluster::has_problem($damaged, 'state_diverged', 'the damaged member', health => 'CRITICAL');
is($cluster->status($damaged, 'state'), 'detached', 'it is detached');
serves_nothing($damaged, 'the damaged member');
verdicts_are(
	$leader,
	"$name: this node is detached: its state differs from that of a majority of the members"
	  . ' since index N or before, and it had started at index N',
	'it is asked for its tables');

# A health check asks the raft worker for a sign of life within two election timeouts.
my $overdue = $damaged->safe_psql('postgres',
	q{SELECT now() + 3 * current_setting('store.election_timeout')::interval FROM store.health()});
ok( $damaged->poll_query_until('postgres',
		"SELECT now() > '$overdue' AND 'raft_stalled' NOT IN (SELECT code FROM store.problems)"),
	'its idle raft worker is not reported as hung');
like($damaged->safe_psql('postgres', 'SELECT member, agrees, problem FROM store.verify()'),
	qr/^$name\|f\|its resources do not match its [^;]*; this node is detached: /,
	'it knows that its tables were damaged');
like(slurp_file($damaged->logfile), qr/WARNING:  this node stops serving: its state differs/,
	'it says so in the log');
StoreCluster::has_problem($_, 'member_diverged', $_->name . ' warns', members => $name,
	health => 'WARNING') for $leader, $well;
put($_, 'while', $_->name) for $leader, $well;
pass('the others go on');

$damaged->restart;
serves_nothing($damaged, 'after a restart');
StoreCluster::has_problem($damaged, 'state_diverged', 'after a restart', health => 'CRITICAL');

rejoin($damaged, $leader);
$cluster->is_same_everywhere('who joins anew has what the others have');
verdicts_are($damaged, '', 'who joins anew is well');
StoreCluster::becomes_healthy($_, 'after that: ' . $_->name) for $cluster->nodes;

spoil($damaged, 'a');
verdicts_are($leader, "$name: its resources do not match its applied log entries",
	'verify finds damage that nobody has met');
StoreCluster::has_problem($damaged, 'data_damaged', 'which stops the member');
$damaged->poll_query_until('postgres', q{SELECT state = 'detached' FROM store.member_state()});
rejoin($damaged, $leader);

# ----------------------------------------------------------------------------
# A leader whose library applies another rule
# ----------------------------------------------------------------------------

{
	my ($library) = run_command([ 'pg_config', '--pkglibdir' ]);
	my $odd = "$PostgreSQL::Test::Utils::tmp_check/odd.so";
	my $bytes = slurp_file("$library/store.so");
	my $count = $bytes =~ s/deletionTimestamp\0/deletionTimestamq\0/g;
	my $held = q{'{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "held",
		"namespace": "default", "finalizers": ["example.com/hold"]}}'};

	ok($count, 'a library was made that marks what is to be deleted in another way');
	append_to_file($odd, $bytes);
	$leader->append_conf('postgresql.conf', "store.auto_repair = on\n");
	Installation::change($leader, Installation::make(library => $odd));
	$cluster->wait_all_writable;
	$leader->safe_psql('postgres', "SELECT store.transfer_leadership('" . $leader->name . "')");

	$well->safe_psql('postgres', "SELECT store.put($held)");
	$well->safe_psql('postgres', q{SELECT store.delete('ConfigMap', 'held', 'default')});
	StoreCluster::has_problem($leader, 'state_diverged', 'the odd leader', health => 'CRITICAL');
	serves_nothing($leader, 'the odd leader');
	put($_, 'after', $_->name) for $damaged, $well;
	isnt($cluster->status($well, 'leader'), $leader->name, 'somebody else leads');
	StoreCluster::has_problem($leader, 'repair_refused', 'without damage, it is not rebuilt',
		message => qr/may have writes that the cluster lacks/);
	Installation::change($leader, undef);
	serves_nothing($leader, 'with the right library again');
	$well->safe_psql('postgres', "SELECT store.remove_member('" . $leader->name . "')");
}

# ----------------------------------------------------------------------------
# Two members, and no majority for either
# ----------------------------------------------------------------------------

spoil($well, 'b');
put($damaged, 'b', 'second');
StoreCluster::has_problem($_, 'divergence_undecided', 'of two that differ: ' . $_->name,
	health => 'CRITICAL') for $damaged, $well;
put($_, 'still', $_->name) for $damaged, $well;
pass('both go on');

done_testing();

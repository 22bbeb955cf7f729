# A member whose Raft log is damaged or gone takes part in nothing, says so, and can be
# asked: it becomes a cluster of its own with every resource that its tables have.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;

seed();

my $INSIST = 'SET allow_system_table_mods = on;';
my $LOG = join ', ', map { "store.raft_log_$_" } 0 .. 3;

sub put
{
	my ($node, $name, $value) = @_;

	return $node->safe_psql('postgres',
		'SELECT resource_version FROM store.put('
		  . StoreCluster::configmap($name, $value // 1) . ')');
}

sub names
{
	my ($node) = @_;

	return $node->safe_psql('postgres',
		q{SELECT string_agg(name, ' ' ORDER BY resource_version) FROM store.resources});
}

# Change the files of a table, or of its index, while the server is stopped.
sub change_file
{
	my ($node, $relation, $change) = @_;
	my $file = $node->data_dir . '/'
	  . $node->safe_psql('postgres', "CHECKPOINT; SELECT pg_relation_filepath('$relation')");

	$node->stop;
	$change->($file);
	$node->start;
	return;
}

sub overwrite
{
	my ($byte) = @_;

	return sub {
		my ($path) = @_;
		my $size = -s $path;

		open(my $file, '+<', $path) or die "$path: $!";
		print $file $byte x $size;
		close $file or die "$path: $!";
	};
}

sub insist
{
	my ($statements) = @_;

	return sub { $_[0]->safe_psql('postgres', "$INSIST $statements"); $_[0]->restart; };
}

# ---------------------------------------------------------------------------
# A store of one, again and again
# ---------------------------------------------------------------------------

my $node = StoreCluster->server('alone');
my @names;
my $highest = 0;

$node->safe_psql('postgres', 'CREATE EXTENSION store');
for my $case (
	[ 'an empty log', insist("TRUNCATE $LOG") ],
	[ 'a gap in the log', insist('DELETE FROM store.raft_log_0
		WHERE index = (SELECT max(index) - 2 FROM store.raft_log_0)') ],
	[ 'no state', insist('DELETE FROM store.raft_state') ],
	[ 'no log, no state, no position', insist("TRUNCATE $LOG, store.raft_state, store.raft_starts,
		store.raft_applied_0, store.raft_applied_1") ],
	[ 'a log of zeros', sub { change_file($_[0], 'store.raft_log_0', overwrite("\0")) } ],
	[ 'a log without its file', sub {
			change_file($_[0], 'store.raft_log_0', sub { unlink $_[0] or die "unlink: $!" })
		} ],
	[ 'an index of noise', sub { change_file($_[0], 'store.raft_log_0_pkey', overwrite('x')) } ],
	[ 'a state of noise', sub { change_file($_[0], 'store.raft_state', overwrite('x')) } ],
	[ 'positions of noise', sub { change_file($_[0], 'store.raft_applied_0', overwrite('x')) } ],
	[ 'a history of noise', sub { change_file($_[0], 'store.events_0', overwrite('x')) } ])
{
	my ($what, $damage) = @$case;

	for my $i (1 .. 4)
	{
		push @names, ($what =~ tr/a-z//cdr) . $i;
		my $version = put($node, $names[-1]);
		cmp_ok($version, '>', $highest, "$what: revisions go on") if $i == 1;
		$highest = $version;
	}
	$damage->($node);
	StoreCluster::has_problem($node, qr/^(?:log_damaged|data_damaged)$/,
		"$what: detaches the node");
	$node->poll_query_until('postgres', q{SELECT state = 'detached' FROM store.member_state()});
	my ($ret, $base, $said) = $node->psql('postgres', 'SELECT store.restore_as_new_cluster()');
	if ($what =~ /position|history/)
	{
		like($said, qr/ERROR:  cannot create a new cluster from corrupt/, "$what: takes force");
		($ret, $base, $said) = $node->psql('postgres', 'SELECT store.force_new_cluster()');
	}
	is($ret, 0, "$what: it can go on") or diag($said);
	like($said, qr/WARNING:  could not recover all data.*DETAIL:  The (?:data|history) was/s,
		"$what: and says what it has");
	$node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
	is(names($node), "@names", "$what: all resources are there");
	cmp_ok($base, '>', $highest, "$what: above every revision");
	$highest = $base;
}
is($node->safe_psql('postgres', 'SELECT agrees FROM store.verify()'), 't', 'nothing is odd');

#
# Entries that were not applied yet.  The apply worker holds one and waits for a lock.
#
$node->append_conf('postgresql.conf', "store.max_apply_delay = '1h'\n");
$node->reload;
for my $case (
	[ 'an entry that is missing', sub {
			my ($segment) = @_;
			$node->safe_psql('postgres', "$INSIST DELETE FROM $segment
				WHERE index = (SELECT max(index) FROM $segment)");
		} ],
	[ 'an entry of zeros', sub {
			my ($segment) = @_;
			my $file = $node->data_dir . '/' . $node->safe_psql('postgres', "CHECKPOINT;
				SELECT pg_relation_filepath(reltoastrelid) FROM pg_class
				WHERE oid = '$segment'::regclass");
			$node->stop('immediate');
			overwrite("\0")->($file);
			$node->start;
		} ])
{
	my ($what, $damage) = @$case;
	my $locker = $node->background_psql('postgres', on_error_stop => 0);

	$locker->query_safe('BEGIN; LOCK TABLE store.resources IN SHARE MODE');
	for my $size (1, 50_000)
	{
		my $value = join '', map { chr(97 + rand 26) } 1 .. $size;
		is( StoreCluster::sqlstate_at_timeout($node,
				'SELECT store.put(' . StoreCluster::configmap("$what $size", $value) . ')'),
			'RS500', "$what: a write of which nobody knows");
	}
	my $segment = $node->safe_psql('postgres', join ' UNION ALL ',
		map { "SELECT 'store.raft_log_$_' WHERE EXISTS (SELECT FROM store.raft_log_$_)" } 0 .. 3);
	$damage->($segment);
	$locker->{run}->kill_kill;
	StoreCluster::has_problem($node, 'log_damaged', "$what: detaches the node while it runs");
	$node->restart;
	StoreCluster::has_problem($node, 'log_damaged', "$what: for good");
	is( $node->safe_psql('postgres', "SET store.read_consistency = local;
			SELECT store.get('ConfigMap', '$names[0]', 'default') IS NOT NULL"),
		't', "$what: it can still be read");
	my ($ret, $base, $said) = $node->psql('postgres', 'SELECT store.restore_as_new_cluster()');
	like($said, qr/DETAIL:  The data was recovered up to index \d+.* lost/,
		"$what: is lost, and said to be");
	$node->poll_query_until('postgres', 'SELECT store.barrier() > 0');
	push @names, "$what 1";
	is(names($node), "@names", "$what: what was before it is there");
}
ok($node->poll_query_until('postgres', 'SELECT status FROM store.health()', 'OK'), 'all is well');
$node->stop;

# ---------------------------------------------------------------------------
# Members of a cluster
# ---------------------------------------------------------------------------

my $cluster = StoreCluster->new(conf => "store.auto_repair = off\n");
my $leader = $cluster->wait_for_leader;
my ($away, $other) = $cluster->others($leader);

sub join_anew
{
	my ($member, $contact) = @_;

	$member->safe_psql('postgres', 'DROP EXTENSION store; CREATE EXTENSION store');
	$cluster->join_node($member, $contact);
	return;
}

# A leader that does not have what another member needs is none.  (What it wrote itself
# it has in memory.)
$away->stop;
put($leader, "early$_") for 1 .. 3;
$_->restart for $leader, $other;
$cluster->wait_for_leader;
$cluster->set_election_timeout('10s');
$leader = $cluster->wait_for_leader;
($other) = $cluster->others($leader);
$leader->safe_psql('postgres', "$INSIST TRUNCATE $LOG");
$away->start;
StoreCluster::has_problem($leader, 'log_damaged', 'a leader without its log steps down');
$cluster->set_election_timeout('1s');
$other->poll_query_until('postgres', 'SELECT store.barrier() > 0');
is((StoreCluster::sqlstate($leader, 'SELECT store.keep_identity()'))[0],
	'55000', 'it cannot be what it was');
$other->safe_psql('postgres', "SELECT store.remove_member('" . $leader->name . "')");
join_anew($leader, $other);
$cluster->is_same_everywhere('it joins the others anew');

# All logs are destroyed, each in another way.
my $writer = $cluster->start_writer($other, 'w');
StoreCluster::wait_for_writes($writer, 50);
my @acknowledged = StoreCluster::stop_writer($writer);
$cluster->wait_all_writable;
my $id = $cluster->status($other, 'cluster_id');
$leader->safe_psql('postgres', "$INSIST TRUNCATE $LOG");
$away->safe_psql('postgres', "$INSIST DELETE FROM store.raft_log_0 WHERE index % 2 = 0");
change_file($other, 'store.raft_log_0', overwrite('x'));
$_->restart for $leader, $away;
StoreCluster::has_problem($_, 'log_damaged', $_->name . ' has no log') for $cluster->nodes;

my %applied = map { $_ => $cluster->status($_, 'applied_index') } $cluster->nodes;
my ($chosen) = sort { $applied{$b} <=> $applied{$a} } $cluster->nodes;
is( (StoreCluster::sqlstate($chosen, 'SELECT store.recover_without_quorum(gen_random_uuid())'))[0],
	'22023', 'the cluster given up has to be named');
$chosen->safe_psql('postgres', "SELECT store.recover_without_quorum('$id')");
$chosen->poll_query_until('postgres', 'SELECT store.barrier() > 0');
join_anew($_, $chosen) for grep { $_ != $chosen } $cluster->nodes;
$cluster->is_same_everywhere('the others join the one with the newest state');
is($cluster->missing_writes($_, @acknowledged), '', $_->name . ' has all that was acknowledged')
  for $cluster->nodes;
$cluster->has_no_crashes('no process ended by a signal');

done_testing();

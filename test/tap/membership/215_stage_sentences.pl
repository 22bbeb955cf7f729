# The SQL objects of release 0.4 keep a member's stage in one sentence.  This library reads and
# writes it, and ALTER EXTENSION UPDATE converts the sentences of all releases to typed columns.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node');
my $UNGUARDED = 'SET session_replication_role = replica; SET allow_system_table_mods = on';
my $COLUMNS = 'SELECT stage, detach_cause, may_resume, successor, start_index, evidence
	FROM store.raft_state';
my $DETACH = 'SELECT store.detach(cluster_id) FROM store.status';
my $ID = '01234567-89ab-81ef-8123-456789abcdef';
my $REPLACED = 'its cluster was replaced by the recovered cluster';
my $OPERATOR = 'an administrator has detached it';

sub sql { return $node->safe_psql('postgres', $_[0]) }

sub shows
{
	my ($problem, $name) = @_;

	return ok($node->poll_query_until('postgres', "SELECT count(*) = 1 FROM store.problems
		WHERE concat_ws(' ', code, objects) = '$problem'"), $name);
}

sub store_sentence
{
	my ($sentence) = @_;

	return sql("$UNGUARDED; UPDATE store.raft_state SET shut_out = '$sentence'");
}

sql(q{DROP EXTENSION IF EXISTS store; CREATE EXTENSION store VERSION '0.4'});
sql('SELECT store.put(' . StoreCluster::configmap('a', 1) . ')');
sql($DETACH);
is(sql('SELECT shut_out FROM store.raft_state'), $OPERATOR, 'the sentence of 0.4 is written');
shows('detached_by_operator {}', 'and read');
sql('SELECT store.keep_identity()');
is(sql('SELECT shut_out FROM store.raft_state'), '', 'a member that resumes has none');

for (
	[ '', 'joined||f|||' ],
	[ 'it has not joined a cluster', 'unjoined||f|||' ],
	[ 'it has not caught up with its cluster', 'catching_up||f|||' ],
	[ 'it was removed from its cluster', 'removed||f|||' ],
	[ $OPERATOR, 'detached|detached_by_operator|t|||' ],
	[ "$OPERATOR, and it was removed from its cluster", 'detached|detached_by_operator|f|||' ],
	[ "$OPERATOR, and its state differs from", 'detached|state_diverged|f|||' ],
	[ 'it is a clone: its original runs at the address of the member', 'detached|clone|t|||' ],
	[ 'member "its state differs" refuses it (it has lost data)', 'detached|fenced|f|||' ],
	[ qq{member "a" refuses it ($REPLACED $ID)}, "detached|cluster_replaced|f|$ID||" ],
	[ qq{member "a" refuses it ($REPLACED 01234567-89}, 'detached|fenced|f|||' ],
	[ 'it founded a second cluster at the address', 'detached|founded_second_cluster|f|||' ],
	[ 'its Raft log has forked from that of the leader "a"', 'detached|log_forked|f|||' ],
	[ 'its Raft log is damaged', 'detached|log_damaged|f|||' ],
	[ 'its Raft log is damaged: a gap', 'detached|log_damaged|f|||a gap' ],
	[ 'its data is damaged: invalid page', 'detached|data_damaged|t|||invalid page' ],
	[ 'its data is damaged, and it had not caught up: x', 'detached|data_damaged|f|||x' ],
	[ 'its state differs from what it has applied', 'detached|state_diverged|f|||' ],
	[ 'its state differs, and it had started at index 17', 'detached|state_diverged|f||17|' ])
{
	my ($sentence, $columns) = @$_;

	is( sql("BEGIN; $UNGUARDED; UPDATE store.raft_state SET shut_out = '$sentence'; RESET ALL;
			ALTER EXTENSION store UPDATE; $COLUMNS; ROLLBACK"),
		$columns, "converted: '$sentence'");
}

# The update converts the newest row, not the one in its snapshot.
my $updater = $node->background_psql('postgres');
$updater->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
sql($DETACH);
is($updater->query_safe("ALTER EXTENSION store UPDATE; SELECT detach_cause FROM store.raft_state"),
	'detached_by_operator', 'an old snapshot loses no detachment');
$updater->query_safe('ROLLBACK');
$updater->quit;

store_sentence(qq{$REPLACED $ID on "a"});
$node->restart;
shows("cluster_replaced {$ID}", 'the successor is read from the sentence');
sql('ALTER EXTENSION store UPDATE');
$node->restart;
shows("cluster_replaced {$ID}", 'and from its column');
like(($node->psql('postgres', 'SELECT store.keep_identity()'))[2],
	qr/cannot keep the identity of a fenced member/, 'the member still may not resume');

# A raft worker that has read the old columns writes the new ones.
sql(q{DROP EXTENSION store; CREATE EXTENSION store VERSION '0.4'});
sql('SELECT store.put(' . StoreCluster::configmap('a', 1) . ')');
sql("ALTER EXTENSION store UPDATE; $DETACH");
is(sql($COLUMNS), 'detached|detached_by_operator|t|||', 'the running worker follows the update');
sql('SELECT store.keep_identity()');
is(sql($COLUMNS), 'joined||f|||', 'and the member resumes');

done_testing();

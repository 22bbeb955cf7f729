# store.writable_resources answers like a table, through all members.  SEED and ROUNDS choose the
# statements that are compared.

use strict;
use warnings;

use List::Util qw(sum);
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use StoreCluster;
use Test::More;
use WireClient;

seed();
my $cluster = StoreCluster->new(steady => 1);
my @nodes = $cluster->nodes;
my $VIEW = 'store.writable_resources';
my $KEY = '(api_group, version, kind, namespace, name)';
my $IN_SHOP = "(api_group, version, kind, namespace) = ('', 'v1', 'Item', 'shop')";
my $HAS_MERGE = $nodes[0]->pg_version >= 17;    # for views
my $HAS_OLD_AND_NEW = $nodes[0]->pg_version >= 18;
my $N = q{(object ->> 'n')::integer};

$_->safe_psql('postgres', <<"SQL") for @nodes;
CREATE ROLE app LOGIN;
SELECT store.grant_write('app', '', 'Item', 'shop');
CREATE FUNCTION item(name text, n integer) RETURNS jsonb IMMUTABLE RETURN jsonb_build_object(
	'apiVersion', 'v1', 'kind', 'Item', 'n', n,
	'metadata', jsonb_build_object('name', name, 'namespace', 'shop'));
CREATE TABLE plain (object jsonb NOT NULL, api_group text DEFAULT '', version text DEFAULT 'v1',
	kind text DEFAULT 'Item', namespace text DEFAULT 'shop',
	name text GENERATED ALWAYS AS (object #>> '{metadata,name}') STORED, UNIQUE $KEY);
CREATE FUNCTION remove(text) RETURNS text LANGUAGE sql
	AS 'DELETE FROM $VIEW WHERE name = \$1 RETURNING name';
CREATE FUNCTION sweep(text) RETURNS text STABLE RETURN (
	SELECT (store.delete('Item', name, 'shop', api_version => 'v1')).op
	FROM store.resources WHERE name = \$1);
CREATE SEQUENCE calls;
GRANT ALL ON plain, calls TO app;
SQL
my @sessions = map { WireClient->new($_, user => 'app') } @nodes;
my $table = WireClient->new($nodes[0], user => 'app');

# The SQLSTATE, or the command tag and the sorted rows.
sub outcome
{
	my ($answer) = @_;

	return $answer->{sqlstate}
	  // join ' ', $answer->{tag}, sort map { join '=', @$_ } @{ $answer->{rows} };
}

sub run { my ($session, $statement) = @_; return outcome($session->query($statement)) }
sub pick { my (@choices) = @_; return $choices[ rand @choices ] }

# ----------------------------------------------------------------------------
# The same statements on both
# ----------------------------------------------------------------------------

sub draw_statement
{
	my $values = join ', ',
	  map { sprintf "(item('%s', %d))", pick('a' .. 'f'), rand 9 } 0 .. rand 2;
	my $name = "name = '" . pick('a' .. 'f') . "'";
	my $where = pick($name, "$IN_SHOP AND $name", "$N < " . int(rand 9), "name > 'c'");
	my $old_n = $N =~ s/object/t.object/rx;
	my $insert = "INSERT INTO @ AS t (object) VALUES $values";
	my $upsert = "$insert ON CONFLICT $KEY DO UPDATE SET object =";
	my $update = "UPDATE @ AS t SET object =";
	my $merge = "MERGE INTO @ AS t USING (SELECT '" . pick('a' .. 'f') . "') AS s (new)"
	  . " ON name = new WHEN MATCHED AND $N > 5 THEN DELETE"
	  . " WHEN MATCHED THEN UPDATE SET object = item(name, $N + 1)"
	  . ' WHEN NOT MATCHED THEN INSERT (object) VALUES (item(new, 0))';

	return pick(
		$insert, $insert, "$insert ON CONFLICT DO NOTHING", "$insert ON CONFLICT $KEY DO NOTHING",
		"$upsert excluded.object", "$upsert item(excluded.name, $old_n + 1) WHERE $old_n % 2 = 0",
		"$update item(name, $N + 1) WHERE $where", "$update object WHERE $where",
		"$update item(name, 12 / $N) WHERE $where", "$update NULL WHERE $where",
		"$update item(name, 1) FROM generate_series(1, 2) WHERE $where",
		"DELETE FROM @ WHERE $where", $HAS_MERGE ? $merge : ())
	  . pick('', " RETURNING name, $N");
}

sub draw_transaction
{
	my @statements = map { draw_statement() } 0 .. rand 4;

	return $statements[0] if rand() < 0.5;
	splice @statements, rand @statements, 0, "SELECT name, $N FROM @ WHERE name < 'c' FOR UPDATE"
	  if rand() < 0.3;
	push @statements, 'SAVEPOINT s', draw_statement(), 'ROLLBACK TO s' if rand() < 0.3;
	return ('BEGIN', @statements, pick('COMMIT', 'COMMIT', 'COMMIT', 'ROLLBACK'));
}

my (@differences, %seen);
for (1 .. $ENV{ROUNDS} // 400)
{
	my $session = pick(@sessions);

	for my $statement (draw_transaction())
	{
		my $expected = run($table, $statement =~ s/@/plain/rx);
		my $found = run($session, $statement =~ s/@/$VIEW/rx);

		$seen{ (split ' ', $expected)[0] } = 1;
		push @differences, "$statement: $found instead of $expected" if $found ne $expected;
	}
	last if @differences;
}
is_deeply(\@differences, [], 'row counts, results and SQLSTATEs are those of a table');
ok($seen{$_}, "the statements included $_") for qw(INSERT UPDATE DELETE SELECT 23502 23505);
$cluster->wait_all_writable;
is(run($_, "SELECT name, $N FROM $VIEW"), run($table, "SELECT name, $N FROM plain"),
	'and so are the contents') for @sessions;

# ----------------------------------------------------------------------------
# Concurrent statements
# ----------------------------------------------------------------------------

my @clients = (@sessions, WireClient->new($nodes[1], user => 'app'));
my $INCREMENT = "UPDATE $VIEW SET object = item(name, $N + 1) WHERE name = 'counter' RETURNING $N";

sub message { my ($type, $body) = @_; return $type . pack('N', 4 + length $body) . $body }

# The messages of the extended protocol, up to Execute.
sub extended
{
	my ($statement) = @_;

	return message('P', "\0$statement\0\0\0") . message('B', "\0" x 8) . message('E', "\0" x 5);
}

sub race
{
	my ($rounds, $send) = @_;
	my @outcomes;

	for my $round (1 .. $rounds)
	{
		$send->($_, $round) for @clients;
		push @outcomes, map { outcome($_->answer) } @clients;
	}
	return @outcomes;
}

sub tally
{
	my (@outcomes) = @_;
	my %counts;

	$counts{$_}++ for @outcomes;
	return \%counts;
}

run($_, "PREPARE increment AS $INCREMENT") for @clients;
my %protocols = (
	simple => sub { shift->ask($INCREMENT) },
	EXECUTE => sub { shift->ask('EXECUTE increment') },
	extended => sub { shift->send_all(extended($INCREMENT) . message('S', '')) });
for my $name (sort keys %protocols)
{
	run($table, "DELETE FROM $VIEW");
	run($table, "INSERT INTO $VIEW (object) VALUES (item('counter', 0))");
	is_deeply(tally(race(25, $protocols{$name})), tally(map { "UPDATE 1 $_" } 1 .. 100),
		"$name: each concurrent increment succeeds once");
}
my $create = sub { $_[0]->ask("INSERT INTO $VIEW (object) VALUES (item('i$_[1]', 0))") };
is_deeply(tally(race(10, $create)),
	{ 'INSERT 0 1' => 10, 23505 => 30 }, 'of racing inserts, one wins');
my $count_up = sub {
	$_[0]->ask("INSERT INTO $VIEW AS t (object) VALUES (item('u$_[1]', 1)) ON CONFLICT $KEY"
		  . " DO UPDATE SET object = item(t.name, (t.object ->> 'n')::integer + 1) RETURNING $N");
};
is_deeply(tally(race(10, $count_up)), { map { ("INSERT 0 1 $_" => 10) } 1 .. 4 },
	'racing upserts all count');

if ($HAS_MERGE)
{
	my $merge = "MERGE INTO $VIEW USING (SELECT) AS s ON name = 'u1'"
	  . " WHEN MATCHED THEN UPDATE SET object = item(name, $N + 1) RETURNING resource_version";
	my @outcomes = race(5, sub { shift->ask($merge) });

	is(scalar(grep { /^MERGE 1 / } keys %{ tally(@outcomes) }),
		20, 'each concurrent MERGE succeeds');

	run($table, "INSERT INTO $VIEW (object) VALUES (item('m1', 1)), (item('m2', 2))");
	my $read = $table->query('SHOW store.committed_version')->{rows}[0][0];
	my $rows = $table->query(<<"SQL")->{rows};
MERGE INTO $VIEW USING unnest('{m3,m1,m2}'::text[]) AS s (wanted) ON name = wanted
WHEN MATCHED AND name = 'm1' THEN DELETE
WHEN MATCHED THEN UPDATE SET object = item(name, 3)
WHEN NOT MATCHED THEN INSERT (object) VALUES (item(wanted, 0))
RETURNING wanted, merge_action(), resource_version
@{[ $HAS_OLD_AND_NEW ? ', old.resource_version, new.resource_version' : '' ]}
SQL
	my $written = $table->query('SHOW store.committed_version')->{rows}[0][0];
	my @expected = (
		[ 'm1', 'DELETE', $read, $read, undef ],
		[ 'm2', 'UPDATE', $written, $read, $written ],
		[ 'm3', 'INSERT', $written, undef, $written ]);

	splice(@$_, 3) for $HAS_OLD_AND_NEW ? () : @expected;
	is_deeply([ sort { $a->[0] cmp $b->[0] } @$rows ],
		\@expected, 'MERGE returns the action and the committed version of each row');
	run($table, "DELETE FROM $VIEW WHERE name LIKE 'm_'");
}

race(10, sub { shift->ask("$INCREMENT, nextval('calls')") });
is(sum(map { $_->safe_psql('postgres', 'SELECT last_value FROM calls') } @nodes),
	40, 'a statement with side effects is not repeated');

$table->send_all(extended("DELETE FROM $VIEW") . extended('SELECT 1 / 0') . message('S', ''));
is(outcome($table->answer), '22012', 'a pipeline fails after a write');
is(run($table, "SELECT count(*) FROM $VIEW"), 'SELECT 1 21', 'and rolls that back');
run($table, "DO \$\$ BEGIN DELETE FROM $VIEW; RAISE 'undone'; END \$\$");
is(run($table, "SELECT count(*) FROM $VIEW"), 'SELECT 1 21', 'so does a function that fails');

is(run($table, q{SELECT store_internal.lock_row('', 'v1', 'Secret', 'shop', 'key', 1)}),
	'42501', 'a role cannot probe the version of an object that it may not read');

# The Secret is newer than the transaction's snapshot.
my $SECRET = q{item('key', 7) || '{"kind": "Secret"}'};
run($table, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT');
$nodes[0]->safe_psql('postgres', "SELECT store.put($SECRET)");
is(run($table, "DELETE FROM $VIEW WHERE kind = 'Secret' AND $N = 7"),
	'DELETE 0', 'nor its content, through a serialization failure');
run($table, 'ROLLBACK');
is( run($table, "INSERT INTO $VIEW AS t (object) VALUES ($SECRET) ON CONFLICT $KEY"
		  . ' DO UPDATE SET object = t.object WHERE t.object::text::integer = 0'),
	'42501', 'or through the error of an upsert');

my ($first, $second) = @sessions;
for my $case ([ '', 23505 ], [ 'ON CONFLICT DO NOTHING', 40001 ])
{
	my $insert = "INSERT INTO $VIEW (object) VALUES (item('race$case->[1]', 0)) $case->[0]";

	run($first, "BEGIN; $insert");
	run($second, $insert);
	is(run($first, 'COMMIT'), $case->[1], "a transaction that loses a race: $case->[1]");
}

# ----------------------------------------------------------------------------
# A member that lags
# ----------------------------------------------------------------------------

my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);
my ($ahead, $behind) = map { WireClient->new($_, user => 'app') } $leader, $follower;
my $apply = $follower->safe_psql('postgres',
	q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store apply worker'});

END { kill 'CONT', $apply if $apply }

# Run a statement on the follower, which applies the other write only after that has begun.
sub after
{
	my ($other_write, $statement) = @_;

	$cluster->wait_all_writable;
	kill 'STOP', $apply;
	run($ahead, $other_write);
	$behind->ask($statement);
	$follower->poll_query_until('postgres', "SELECT state <> 'active' AND query <> 'ROLLBACK'"
		  . " OR wait_event = 'Extension' FROM pg_stat_activity WHERE pid = " . $behind->pid);
	kill 'CONT', $apply;
	my $outcome = outcome($behind->answer);
	run($behind, 'ROLLBACK');
	return $outcome;
}

sub insert { my ($name) = @_; return "INSERT INTO $VIEW (object) VALUES (item('$name', 0))" }

my $REPEATABLE = 'BEGIN ISOLATION LEVEL REPEATABLE READ;';
run($behind, 'ROLLBACK');
is(after(insert('k'), "DELETE FROM $VIEW WHERE name = 'k'"), 'DELETE 1', 'a write sees a new row');
is(after(insert('l'), "SELECT name FROM $VIEW WHERE name = 'l' FOR UPDATE"),
	'SELECT 1 l', 'so does FOR UPDATE');
is(after(insert('f1'), "SELECT d.op FROM store.resources AS r,"
		  . " store.delete('Item', r.name, 'shop', api_version => 'v1') AS d WHERE r.name = 'f1'"),
	'SELECT 1 Deleted', 'and a write function over many rows');
is(after(insert('f2'), "SELECT remove(name) FROM $VIEW WHERE name = 'f2'"),
	'SELECT 1 f2', "and a user's function over the view");
is(after(insert('f3'), "SELECT sweep('f3')"), 'SELECT 1 Deleted', 'also within a STABLE function');
is(after("DELETE FROM $VIEW WHERE name = 'l'", insert('l')), 'INSERT 0 1', 'and a deletion');
is(after(insert('m'), "$REPEATABLE DELETE FROM $VIEW WHERE name = 'm'"),
	'40001', 'REPEATABLE READ fails for a row that its snapshot lacks');
is(after(insert('n'), "$REPEATABLE WITH d AS (DELETE FROM $VIEW WHERE name = 'n') SELECT"),
	'40001', 'also in a CTE');
is(after(insert('o'), $REPEATABLE . insert('o') . ' ON CONFLICT DO NOTHING'),
	'40001', 'and in an upsert');
is(after(insert('p'), "$REPEATABLE DELETE FROM $VIEW WHERE name = 'm'"),
	'DELETE 1', 'but not for other rows');

$_->stop for $cluster->others($follower);
run($behind, 'SET store.request_timeout = 200');
is(run($behind, "DELETE FROM $VIEW WHERE false"), 'RS503', 'without a quorum, a write fails');
is(run($behind, "SELECT remove(name) FROM store.resources WHERE name = 'none'"),
	'SELECT 0', 'but a report with a volatile function works');

done_testing();

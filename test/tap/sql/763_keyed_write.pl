# A write to the view that names the whole key needs no barrier, and still acts on current data.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;
use WireClient;

my $cluster = StoreCluster->new(
	steady => 1,
	conf => "shared_preload_libraries = 'pg_stat_statements, store'\n");
my $VIEW = 'store.writable_resources';
my $N = q{(object ->> 'n')::integer};

$_->safe_psql('postgres', <<"SQL") for $cluster->nodes;
CREATE EXTENSION pg_stat_statements;
CREATE ROLE app LOGIN;
SELECT store.grant_write('app', '', 'Item', 'shop');
CREATE FUNCTION item(name text, n integer, api_version text = 'v1') RETURNS jsonb IMMUTABLE
	RETURN jsonb_build_object('apiVersion', api_version, 'kind', 'Item', 'n', n,
		'metadata', jsonb_build_object('name', name, 'namespace', 'shop'));
CREATE FUNCTION other() RETURNS integer STABLE LANGUAGE plpgsql
	AS \$\$ BEGIN RETURN (SELECT $N FROM store.resources WHERE name = 'other'); END \$\$;
CREATE FUNCTION slowly(n integer) RETURNS integer IMMUTABLE LANGUAGE plpgsql
	AS \$\$ BEGIN WHILE clock_timestamp() < statement_timestamp() + '2 s' LOOP END LOOP;
	RETURN n; END \$\$;
CREATE SEQUENCE calls;
GRANT ALL ON calls TO app;
SQL

my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->others($leader);
my ($ahead, $behind) = map { WireClient->new($_, user => 'app') } $leader, $follower;
my $apply = $follower->safe_psql('postgres',
	q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store apply worker'});

END { kill 'CONT', $apply if $apply }

sub outcome
{
	my ($answer) = @_;

	return $answer->{sqlstate}
	  // join ' ', $answer->{tag}, sort map { join '=', @$_ } @{ $answer->{rows} };
}

sub run { my ($statement) = @_; return outcome($behind->query($statement)) }

sub key
{
	my ($name) = @_;

	return "api_group = '' AND version = 'v1' AND kind = 'Item' AND namespace = 'shop'"
	  . " AND name = '$name'";
}

sub update
{
	my ($value, $condition) = @_;

	return "UPDATE $VIEW SET object = jsonb_set(object, '{n}', to_jsonb($value))"
	  . " WHERE $condition RETURNING $N";
}

sub put { my ($arguments) = @_; return "SELECT store.put(item($arguments))" }

sub wait_until_waiting
{
	$follower->poll_query_until('postgres', "SELECT query <> 'SELECT' AND (state <> 'active'"
		  . " OR wait_event = 'Extension') FROM pg_stat_activity WHERE pid = " . $behind->pid)
	  or BAIL_OUT('the statement does not wait');
	return;
}

# Run a statement on the follower, which applies the other write only after that has begun.
sub after
{
	my ($other_write, $statement) = @_;

	$cluster->wait_all_writable;
	run('SELECT');
	kill 'STOP', $apply;
	my $other = $ahead->query($other_write);
	$behind->ask($statement);
	wait_until_waiting();
	kill 'CONT', $apply;
	return $other->{sqlstate} // outcome($behind->answer);
}

# Return the outcome of a statement, and the number of barriers that it took.
sub counted
{
	my ($statement) = @_;
	my $count = "SELECT coalesce(sum(requests), 0) FROM store.stat_requests WHERE kind = 'read'";
	my $before = $follower->safe_psql('postgres', $count);
	my $outcome = run($statement);

	return "$outcome, barriers: " . ($follower->safe_psql('postgres', $count) - $before);
}

run(put("'$_', 1")) for qw(a b other);
is(counted(update("$N + 1", key('a'))), 'UPDATE 1 2, barriers: 0', 'an UPDATE takes no barrier');
is(counted(update($N, key('a'))), 'UPDATE 1 2, barriers: 0', 'nor does one that changes nothing');
is(counted("DELETE FROM $VIEW WHERE " . key('b')), 'DELETE 1, barriers: 0', 'nor a DELETE');
is(counted(update(1, key('b'))), 'UPDATE 0, barriers: 1', 'finding no row takes one');
is( run(update(3, key('a')) . ', resource_version'),
	run("SELECT 3, current_setting('store.committed_version')") =~ s/SELECT/UPDATE/rx,
	'RETURNING shows the committed version');

is(after(put("'a', 10"), update("$N + 1", key('a'))), 'UPDATE 1 11', 'a stale row is read again');
is(after(put("'a', 12"), update($N, key('a'))), 'UPDATE 1 12', 'also if it would not change');
is(after(put("'c', 1"), update("$N + 1", key('c'))), 'UPDATE 1 2', 'a new row is found');
is(after(put("'c', 5"), update(0, key('c') . " AND $N = 5")), 'UPDATE 1 0', 'as is a new match');
is(after(put("'c', 4"), update("12 / $N", key('c'))), 'UPDATE 1 3', 'a stale row raises no error');
is(after(put("'c', 0"), update("12 / $N", key('c'))), '22012', 'but a current one does');
is(after("DELETE FROM $VIEW WHERE name = 'c'", update(1, key('c'))),
	'UPDATE 0', 'a deleted row is not written');

# Each of these depends on a second object.
my $other = "(SELECT $N FROM store.resources WHERE name = 'other')";
my $n = 20;
for my $case (
	[ 'a subquery', update($other, key('a')) ],
	[ 'a function', update('other()', key('a')) ],
	[ 'RETURNING', update(0, key('a')) . ' + other()' ],
	[ 'a join', update('s.n', key('a')) =~ s/WHERE/FROM $other AS s (n) WHERE/rx ])
{
	$n++;
	is(after(put("'other', $n"), $case->[1]), "UPDATE 1 $n", "$case->[0] reads current data");
}
is(after(put("'a', 0, 'v2'"), update(1, key('a') =~ s/version\ =\ 'v1'/version = version/rx)),
	'UPDATE 2 1 1', 'a part of the key matches new rows');
is(after(put("'d', 0"), update(2, key('a') . " OR name = 'd'")), 'UPDATE 2 2 2', 'so does OR');

# An error after the proposal must not lead to a second one.
$cluster->wait_all_writable;
run('SET store.request_timeout = 300');
kill 'STOP', $apply;
is(run(update("$N + 1", key('d'))), 'RS500', 'an unknown outcome is reported');
is( $follower->safe_psql('postgres',
		"SELECT requests FROM store.stat_requests WHERE kind = 'txn' AND outcome = 'unknown'"),
	1, 'after one proposal');
kill 'CONT', $apply;
run('RESET store.request_timeout; SELECT store.barrier()');
is(run("SELECT $N FROM $VIEW WHERE name = 'd'"), 'SELECT 1 3', 'and the write happens once');

run('SET statement_timeout = 100');
is(run(update("slowly($N)", key('d'))), '57014', 'a cancel ends the statement');
run('RESET statement_timeout');

# RETURNING is evaluated again after the commit, and then outlasts the timeout.
$follower->safe_psql('postgres', <<'SQL');
CREATE FUNCTION outlast(revision bigint) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE revision > current_setting('test.revision')::bigint AND clock_timestamp() <
		statement_timestamp() + current_setting('statement_timeout')::interval * 1.1 LOOP END LOOP;
	RETURN revision > current_setting('test.revision')::bigint;
END $$;
SQL
my $late;
for my $timeout ('1s', '10s', '60s')
{
	my $before = run("SELECT set_config('test.revision', store.barrier()::text, false)");

	run("SET statement_timeout = '$timeout'");
	$late = run(update("$N + 1", key('d')) . ', outlast(resource_version)');
	run('RESET statement_timeout');

	# On a busy machine, the timeout can come before the commit.
	last if $late ne 'RS500' && run('SELECT store.barrier()') ne $before;
}
like($late, qr/^UPDATE[ ]1[ ]\d+=t$/x, 'a timeout after the commit does not hide it');

$follower->safe_psql('postgres', 'SELECT pg_stat_statements_reset()');
run(update("$N + 1", key($_))) for qw(d d missing);
is( $follower->safe_psql('postgres',
		"SELECT calls, rows, total_exec_time > 0 FROM pg_stat_statements WHERE query ~ '^UPDATE'"),
	'3|2|t', 'pg_stat_statements counts each statement once');

# A trigger of the user is a side effect, of which the plan's mark knows nothing.
$follower->safe_psql('postgres', <<"SQL");
CREATE FUNCTION count_call() RETURNS trigger LANGUAGE plpgsql
	AS \$\$ BEGIN PERFORM nextval('calls'); RETURN NULL; END \$\$;
CREATE TRIGGER count_call AFTER UPDATE ON $VIEW EXECUTE FUNCTION count_call();
SQL
is(after(put("'e', 1"), update("$N + 1", key('e'))), 'UPDATE 1 2', 'with a trigger, it waits');
is(run("SELECT last_value, $N FROM calls, $VIEW WHERE name = 'e'"),
	'SELECT 1 1=2', 'and runs once');

done_testing();

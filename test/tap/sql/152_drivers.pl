# What depends on the driver: parameters, SQLSTATEs, notifications, and a list of hosts, of which
# the first one does not serve.  The same calls by psycopg 3, and in "make languages" by pgx,
# node-postgres and JDBC, get the same answers.

use strict;
use warnings;

use IPC::Run;
use Languages;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my ($stopped, $well) = map { StoreCluster->server($_) } 'stopped', 'well';

for my $node ($stopped, $well)
{
	$node->safe_psql('postgres', q{
		CREATE EXTENSION store;
		CREATE ROLE app LOGIN PASSWORD 'no-secret';
		ALTER ROLE app SET store.read_only_if_down = on;
		SELECT store.grant_write('app', kind => 'ConfigMap');
		SELECT store.grant_write('app', 'apps', 'Deployment')});
}

my $page = '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "page", '
  . '"namespace": "shop"}, "data": {"text": "%s"}}';
my $web = '{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", '
  . '"namespace": "shop"}, "spec": {"replicas": 3}}';

# [what it shows, statement, answer, kind => value for each parameter]
my @calls = (
	[ 'a node that does not serve is passed by', 'SHOW port', $well->port ],
	[ 'an object', 'SELECT op FROM store.put($1)', 'Created', json => sprintf($page, 'one') ],
	[ 'a notification', 'notification', qr/"type": ?"ADDED".*"name": ?"page"/ ],
	[ 'a time, and null for no condition',
		'SELECT op FROM store.put($1, ttl => $2, expected => $3)', 'Replaced',
		json => sprintf($page, 'two'), seconds => 3600, null => '' ],
	[ 'a condition that does not hold', 'SELECT op FROM store.put($1, expected => $2)',
		'error 40001', json => sprintf($page, 'three'), integer => 1 ],
	[ 'lists', 'SELECT succeeded::text FROM store.txn($1, $2)', 'true',
		json => '[]', json => qq([{"put": $web}]) ],
	[ 'the kind says the group', q(SELECT store.get($1, $2, $3) #>> '{spec,replicas}'), 3,
		text => 'Deployment', text => 'web', text => 'shop' ],
	[ 'and so does null', 'SELECT op FROM store.patch($1, $2, $3, $4, $5)', 'Patched',
		text => 'Deployment', text => 'web', json => '{"spec": {"replicas": 4}}',
		text => 'shop', null => '' ],
	[ 'several kinds', q{SELECT string_agg(DISTINCT kind, ' ') FROM store.watch($1, $2, $3)},
		'ConfigMap Deployment', integer => 0, text => 'ConfigMap,Deployment', text => 'shop' ],
	[ 'a row that cannot be locked', 'SELECT name FROM store.resources FOR UPDATE', 'error 42809' ],
	[ 'an object of a known kind without group',
		'SELECT op FROM store.delete($1, $2, $3)', 'Deleted',
		text => 'Deployment', text => 'web', text => 'shop' ]);

my $raft_worker = $stopped->safe_psql('postgres',
	q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'store raft worker'});
kill 'STOP', $raft_worker;
$stopped->poll_query_until('postgres', q{SELECT status = 'CRITICAL' FROM store.health()});

for my $language (Languages::names())
{
	my $input = join '', map { my (undef, $statement, undef, @given) = @$_;
		join("\t", $statement, @given) . "\n" } @calls;
	my ($output, $errors);

	local $ENV{PGUSER} = 'app';
	local $ENV{PGPASSWORD} = 'no-secret';
	IPC::Run::run(
		[ Languages::command($language, 'test/languages', 'calls', $stopped->port, $well->port) ],
		'<', \$input, '>', \$output, '2>', \$errors,
		IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	my @answers = split /\n/, $output;
	for my $call (@calls)
	{
		my ($what, undef, $expected) = @$call;
		my $answer = shift @answers // '';

		like($answer, ref $expected ? $expected : qr/^\Q$expected\E$/, "$language: $what");
	}
	diag($errors) if $errors ne '';
	$well->safe_psql('postgres', q{SELECT store.delete('ConfigMap', 'page', 'shop')});
}

kill 'CONT', $raft_worker;
done_testing();

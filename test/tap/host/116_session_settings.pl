# What ALTER DATABASE and ALTER ROLE have sessions run with reaches neither the
# store's workers nor the sessions that members open on each other.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# Each of these, reaching a worker or a link, would stop or disturb it.
my @SETTINGS = (
	'role = app',
	'session_authorization = app',
	'search_path = nowhere',
	'default_transaction_read_only = on',
	'default_transaction_isolation = serializable',
	'default_transaction_deferrable = on',
	'statement_timeout = 1',
	'lock_timeout = 1',
	'idle_in_transaction_session_timeout = 1',
	'idle_session_timeout = 1',
	'row_security = off',
	'exit_on_error = on',
	'client_min_messages = error',
	'default_tablespace = pg_global',
	'session_preload_libraries = missing',
	'local_preload_libraries = missing',
	'client_encoding = latin1',
	'bytea_output = escape',
	'work_mem = 64',
	'application_name = touched');

# Where they can be set; of those that a session has, the last one holds.
my @SCOPES = (
	'DATABASE postgres',
	'ROLE ALL',
	'ROLE ALL IN DATABASE postgres',
	'ROLE postgres IN DATABASE postgres',
	'ROLE peer',
	'ROLE peer IN DATABASE postgres');

# What the test's own sessions need.
$ENV{PGOPTIONS} = join ' ', map { "-c $_" } 'role=none', 'search_path=public',
  'default_transaction_read_only=off', 'default_transaction_isolation=read\ committed',
  'statement_timeout=0', 'lock_timeout=0', 'idle_in_transaction_session_timeout=0',
  'idle_session_timeout=0', 'row_security=on', 'exit_on_error=off', 'client_min_messages=notice',
  'session_preload_libraries=', 'local_preload_libraries=';
$ENV{PGCLIENTENCODING} = 'UTF8';
$ENV{PGAPPNAME} = 'test';

sub put
{
	my ($node, $name) = @_;

	return $node->safe_psql('postgres',
		'SELECT op FROM store.put(' . StoreCluster::configmap($name, 'größer') . ')');
}

my $cluster = StoreCluster->new(nodes => 2);
my ($one, $two) = $cluster->nodes;

for my $node ($one, $two)
{
	$node->safe_psql('postgres', 'CREATE ROLE app');
	for my $scope (@SCOPES)
	{
		$node->safe_psql('template1', "SET client_min_messages = error; ALTER $scope SET $_")
		  for @SETTINGS;
	}
	$node->safe_psql('postgres', q{SELECT store.grant_peer('peer')});
	$node->restart;
}

$cluster->wait_for_leader;
is(put($_, 'on-' . $_->name), 'Created', 'a write on ' . $_->name) for $one, $two;
for my $node ($one, $two)
{
	ok( $node->poll_query_until('postgres', q{
			SELECT count(*), string_agg(DISTINCT application_name, '')
			FROM pg_stat_activity WHERE backend_type ~ '^store (raft|apply|notify)'}, '3|'),
		'the workers of ' . $node->name . ' know nothing of the settings');
	ok($node->poll_query_until('postgres', 'SELECT problem IS NULL FROM store.status'),
		$node->name . ' has no problem');
}

# What members ask of each other in ordinary statements.
my $three = StoreCluster->server('node3');
$three->safe_psql('postgres', 'CREATE EXTENSION store');
$cluster->join_node($three, $one);
push @{ $cluster->{nodes} }, $three;
is( $two->safe_psql('postgres', 'SELECT count(*), bool_and(agrees) FROM store.verify()'),
	'3|t', 'another node joins, and they verify each other');
$cluster->is_same_everywhere('all have the same');

done_testing();

# ALTER EXTENSION UPDATE and DROP EXTENSION may block the workers beyond store.max_apply_delay
# while they work, but not from an idle transaction.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.max_apply_delay = 10ms");
my $PUT = q{SET store.request_timeout = '3min'; SELECT op FROM store.put(jsonb_build_object(
	'apiVersion', 'v1', 'kind', 'Thing', 'metadata', '{"name": "a"}'::jsonb, 'at', now()))};
my $VERSION = q{SELECT extversion FROM pg_extension WHERE extname = 'store'};

$node->safe_psql('postgres', "CREATE EXTENSION store VERSION '0.4'; $PUT");

my $idle = $node->background_psql('postgres', on_error_stop => 0);
$idle->query_safe('BEGIN; ALTER EXTENSION store UPDATE; LOCK store.resources');
is($node->safe_psql('postgres', "$PUT; $VERSION"), "Replaced\n0.4", 'an idle update is ended');
$idle->{run}->kill_kill;

my $slow = $node->background_psql('postgres', on_error_stop => 0);
$slow->query_until(qr/started/, <<'SQL');
\echo started
DO $$
BEGIN
	ALTER EXTENSION store UPDATE;
	LOCK store.resources;
	-- A worker can meet one of the update's own locks before that one.
	WHILE NOT EXISTS (SELECT FROM pg_locks WHERE waitstart < clock_timestamp() - interval '3 s')
	LOOP
		PERFORM pg_sleep(0.1);
	END LOOP;
END
$$;
SQL
$node->poll_query_until('postgres',
	q{SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'})
  or die 'the update did not run';
is($node->safe_psql('postgres', "$PUT; SELECT installed_version = default_version
	FROM pg_available_extensions WHERE name = 'store'"), "Replaced\nt", 'a slow update succeeds');
$slow->quit;

$idle = $node->background_psql('postgres', on_error_stop => 0);
my $pid = $idle->query_safe('SELECT pg_backend_pid()');
$idle->query_safe('BEGIN; DROP EXTENSION store');
my $is_gone = "SELECT count(*) = 0 FROM pg_stat_activity WHERE pid = $pid";
ok($node->poll_query_until('postgres', $is_gone), 'an idle DROP EXTENSION is ended');
is($node->safe_psql('postgres', $PUT), 'Replaced', 'and the store continues');
$idle->{run}->kill_kill;

$node->safe_psql('postgres', 'CREATE ROLE owner SUPERUSER');
for my $drop ('EXTENSION store', 'SCHEMA store CASCADE', 'OWNED BY owner CASCADE')
{
	is((StoreCluster::sqlstate($node, <<"SQL"))[1], '', "a working DROP $drop succeeds");
SET client_min_messages = warning;
DO \$\$
BEGIN
	DROP $drop;
	WHILE NOT EXISTS (SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE waitstart < clock_timestamp() - interval '3 s' AND backend_type = 'store raft worker')
	LOOP
		PERFORM pg_sleep(0.1), pg_stat_clear_snapshot();
	END LOOP;
END
\$\$;
SQL
	$node->safe_psql('postgres', "DROP EXTENSION IF EXISTS store; DROP SCHEMA IF EXISTS store;
		SET ROLE owner; CREATE EXTENSION store; $PUT");
}

done_testing();

# A transaction in another database is canceled only if it really retains dead rows of the store.

use strict;
use warnings;

use Guards qw(sql await disconnect);
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node',
	conf => "store.max_bloat = 4MB\nstore.max_apply_delay = 10ms\nautovacuum = off\nfsync = off\n");
sql($node, $_) for 'CREATE EXTENSION store', 'CREATE DATABASE app';
my $migration = $node->background_psql('app', on_error_stop => 0);
my $pid = $migration->query('BEGIN; CREATE TABLE migrated (); SELECT pg_backend_pid()');
my $IS_RUNNING = "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE pid = $pid)";

# Replace about 1 MB of rows.
sub rewrite
{
	return sql($node, <<'SQL');
SELECT count(store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
	'metadata', jsonb_build_object('name', 'c' || i), 'data', jsonb_build_object('v', v))))
FROM generate_series(1, 16) AS i,
	(SELECT string_agg(md5(random()::text), '') AS v FROM generate_series(1, 2000)) AS text
SQL
}

# The apply worker looks for holders once a second, and reports its statistics as often.
sub await_look
{
	my $start = sql($node, 'SELECT clock_timestamp()');

	return await($node, 'the next look',
		"SELECT clock_timestamp() > '$start'::timestamptz + '1.1 s'");
}

for (1 .. 8)
{
	rewrite();
	await_look();
	sql($node, 'VACUUM store.resources');
}
is(sql($node, $IS_RUNNING), 't', 'rows that VACUUM has removed count against nobody');

ok(StoreCluster::poll('the migration to end', sub { rewrite(); sql($node, $IS_RUNNING) eq 'f' }),
	'rows that remain do');
disconnect($node);

done_testing();

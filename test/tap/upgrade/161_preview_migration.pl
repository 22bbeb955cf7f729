# Migration of a cluster that was written by the preview release, built from git history.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Utils;
use Releases;
use StoreCluster;
use Test::More;

my $preview = Releases::installation('preview');
my $cluster = StoreCluster->new(install_path => $preview);
my ($one, $two, $three) = $cluster->nodes;
my $UPDATE = 'ALTER EXTENSION store UPDATE';
my $MUST_MIGRATE = qr/must be migrated\n.*HINT:  Stop all members, .* run $UPDATE/;

sub sql
{
	my ($node, $sql) = @_;

	return $node->safe_psql('postgres', $sql);
}

sub error_of
{
	my ($node, $sql) = @_;

	return ($node->psql('postgres', $sql))[2];
}

sub put_owner_and_dependent
{
	my ($node) = @_;

	return sql($node, <<'SQL');
SELECT d.resource_version
FROM store.put('{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "owner"}}') AS o,
	store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Pod', 'metadata', jsonb_build_object(
		'name', 'dependent', 'ownerReferences', jsonb_build_array(jsonb_build_object('apiVersion',
			'v1', 'kind', 'Service', 'name', 'owner', 'uid', o.object #> '{metadata,uid}'))))) AS d
SQL
}

sql($_, <<'SQL') for $cluster->nodes;
ALTER ROLE peer NOSUPERUSER;
CREATE ROLE reader; CREATE ROLE "Wri'ter"; CREATE ROLE steward; CREATE ROLE auditor;
SELECT store.grant_peer('peer'), store.grant_admin('steward'),
	store.grant_read('reader', namespace => 'default'),
	store.grant_read('reader', '', 'Pod', ''),
	store.grant_write('"Wri''ter"', '', 'ConfigMap', 'default');
REVOKE EXECUTE ON FUNCTION store.diff FROM reader;
GRANT USAGE ON SCHEMA store TO auditor;
GRANT SELECT (kind, name) ON store.resources TO auditor WITH GRANT OPTION;
CREATE POLICY audit ON store.resources FOR SELECT TO auditor USING (labels IS NOT NULL);
CREATE INDEX by_value ON store.resources ((object #>> '{data,value}'));
CREATE STATISTICS kinds ON kind, namespace FROM store.resources;
CREATE VIEW names WITH (security_invoker) AS SELECT kind, name FROM store.resources;
GRANT SELECT ON names TO PUBLIC;
CREATE FUNCTION config(name text) RETURNS jsonb RETURN store.get('ConfigMap', name, 'default');
SQL
sql($two, join '', map { 'SELECT FROM store.put(' . StoreCluster::quote($_) . ');' }
	  split /\n/, slurp_file('scripts/demo-data/shop.jsonl'));
sql($two, 'SELECT store.put(' . StoreCluster::configmap($_, $_ x 100_000) . q{, ttl => '1 day')})
  for qw(a b c);
my $past = put_owner_and_dependent($two);
sql($two, 'SELECT store.compact(10)');

# One member is behind the others when all are migrated.
sql($three, 'SELECT store.barrier()');
$three->stop;
sql($two, <<'SQL');
SELECT store.patch('ConfigMap', 'a', '{"data": {"value": 1.50}}', 'default');
SELECT store.delete('ConfigMap', 'b', 'default');
SELECT store.txn('[]', '[
	{"put": {"apiVersion": "v1", "kind": "Secret",
		"metadata": {"name": "s", "namespace": "default"}}},
	{"put": {"apiVersion": "v1", "kind": "Lease", "metadata": {"name": "l"}}}]');
SQL

# The raft_* views show objects as their stored bytes.
my $STATE = <<"SQL";
SELECT FROM store.barrier();
SELECT cluster_id, compacted_revision FROM store.status;
SELECT api_group, version, kind, namespace, name, md5(object), uid, create_revision,
	resource_version, generation, labels, expires_at FROM store.raft_resources ORDER BY uid;
SELECT resource_version, ordinal, type, api_group, version, kind, namespace, name, md5(object),
	reason, at, md5(previous), previous_version FROM store.raft_events ORDER BY 1, 2;
SELECT pg_get_indexdef('store.by_value'::regclass), config('a'),
	store.get('Lease', 'l', NULL, 'v1');
SELECT pg_get_statisticsobjdef(oid) FROM pg_statistic_ext;
SELECT has_function_privilege('reader', 'store.diff'::regproc, 'EXECUTE'),
	has_column_privilege('auditor', 'store.resources', 'name', 'SELECT WITH GRANT OPTION'),
	has_column_privilege('auditor', 'store.resources', 'object', 'SELECT');
SET ROLE reader;
SELECT md5(store.get('ConfigMap', 'b', 'default', 'v1', $past)::text);
SELECT type, resource_version, name FROM store.watch($past) WHERE type <> 'BOOKMARK';
SQL
$STATE .= qq{SET ROLE "$_"; SELECT '--'; TABLE names ORDER BY 1, 2;}
  for qw(reader Wri'ter steward auditor);
my $state = sql($one, $STATE);
sql($two, 'SELECT store.barrier()');
$_->stop for $two, $one;
Installation::change($_, undef) for $cluster->nodes;

# Before the migration, everything is refused in the same way.
my $CONSENSUS = 'TABLE store.raft_state; SELECT count(*) FROM store.raft_log_0';
my $consensus = sql($one, $CONSENSUS);
my @calls = split /\n/, sql($one, <<'SQL');
SELECT format('%s %s(%s);', CASE prokind WHEN 'p' THEN 'CALL' ELSE 'SELECT' END, oid::regproc,
	(SELECT string_agg(format('%L::%s', CASE WHEN type = 'uuid'::regtype THEN md5('') ELSE '10' END,
		type::regtype), ', ') FROM unnest(proargtypes[:pronargs - pronargdefaults - 1]) AS type))
FROM pg_proc WHERE pronamespace = 'store'::regnamespace
SQL
cmp_ok(scalar @calls, '>', 50, 'all functions are called');
push @calls, 'LISTEN store;', 'SET ROLE reader; SELECT store.list($$Pod$$);', "$UPDATE;";
my (undef, undef, $errors) = $one->psql('postgres', join("\n", @calls), on_error_stop => 0);
is(scalar(() = $errors =~ /$MUST_MIGRATE/g), scalar @calls, 'each call names the way forward')
  or diag($errors);
ok($one->wait_for_log(qr/$_ worker is waiting: .*$MUST_MIGRATE/), "so does the $_ worker")
  for qw(raft apply notify);

my %OBSTACLES = (
	'materialized view public.m' => 'CREATE MATERIALIZED VIEW m AS TABLE store.resources',
	'table store.notes' => 'CREATE TABLE store.notes ()',
	'publication p' => 'CREATE PUBLICATION p FOR TABLE store.resources');
like(
	error_of($one, "BEGIN; $OBSTACLES{$_}; $UPDATE"),
	qr/ERROR:  cannot migrate .*\nDETAIL: .*$_/,
	"$_ is not silently dropped") for sort keys %OBSTACLES;
is(sql($one, $CONSENSUS), $consensus, 'nothing has changed so far');

# One migration keeps the workers waiting for twice store.max_apply_delay.
sql($three, <<'SQL');
CREATE FUNCTION linger() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN
	WHILE NOT EXISTS (SELECT FROM pg_locks WHERE waitstart < clock_timestamp() - interval '4 s')
	LOOP
		PERFORM pg_sleep(0.05);
	END LOOP;
END $$;
CREATE EVENT TRIGGER linger ON ddl_command_start WHEN TAG IN ('ALTER SCHEMA')
	EXECUTE FUNCTION linger();
SQL
like(error_of($_, $UPDATE), qr/\A(?!.*(?:ERROR|FATAL)).*reader keeps its read access to Secrets/s,
	$_->name . ' migrates')
  for $three, $one, $two;
$cluster->wait_all_writable;
is(sql($_, $STATE), $state, 'data, history, grants and user objects are kept on ' . $_->name)
  for $cluster->nodes;
is(sql($three, 'SET ROLE steward; SELECT count(*) FROM store.verify() WHERE agrees'),
	3, 'an administrator verifies all members');
ok($one->poll_query_until('postgres', 'SELECT protocol = 5 AND problem IS NULL FROM store.status'),
	'the cluster reaches the current protocol');
is(sql($three, <<'SQL'), "Patched\nSecret|s", 'migrated grants allow writes and can be revoked');
SET ROLE "Wri'ter";
SELECT op FROM store.patch('ConfigMap', 'c', '{"status": {"a": 1}}', 'default', 'v1', 'merge',
	NULL, 'operator', 'm', false, subresource => 'status');
RESET ROLE;
SELECT FROM store.revoke_read('reader', namespace => 'default');
SELECT FROM store.revoke_read('reader', '', 'Pod', '');
SET ROLE reader;
TABLE names;
SQL
sql($one, q{SELECT store.delete('Service', 'owner')});
ok($two->poll_query_until('postgres', q{SELECT store.get('Pod', 'dependent') IS NULL}),
	'a migrated dependent is deleted with its owner');
$cluster->has_no_crashes('no server crashed');
$_->stop for $cluster->nodes;

# A single member that is stopped before it has applied a write, and has an orphaned object.
my $node = StoreCluster->server('single', install_path => $preview,
	conf => "store.max_apply_delay = '1h'\nmax_prepared_transactions = 1");
sql($node, 'CREATE EXTENSION store');
put_owner_and_dependent($node);
my $last = $cluster->status($node, 'last_index');
sql($node, q{BEGIN; LOCK store.resources IN SHARE MODE; PREPARE TRANSACTION 'blocker'});
StoreCluster::poll(
	'the write to reach the log',
	sub {
		error_of($node,
			q{SET store.request_timeout = '200ms'; SELECT store.delete('Service', 'owner')});
		return $cluster->status($node, 'last_index') > $last;
	});
Installation::change($node, undef);
sql($node, q{ROLLBACK PREPARED 'blocker'});
like(error_of($node, $UPDATE), qr/has not applied its whole Raft log/, 'no command is replayed');
Installation::change($node, $preview);
is(sql($node, q{SELECT store.get('Service', 'owner')}), '', 'the previous library applies it');
Installation::change($node, undef);
like(error_of($node, $UPDATE), qr/garbage collector .*\n.*Pod dependent/, 'orphans need consent');
sql($node, "SET store_migration.collect_garbage = on; $UPDATE");

my $migrated = Releases::catalog($node);
sql($node, 'DROP EXTENSION store; CREATE EXTENSION store');
is_deeply($migrated, Releases::catalog($node), 'the result equals a new installation');

done_testing();

# Functions, operators and types with the names of those that the store and its users
# call: they do not get into the schema "store", and are not called if a superuser's
# search_path has them in front of pg_catalog.

use strict;
use warnings;

use FindBin;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $top = "$FindBin::RealBin/../../..";
my $node = StoreCluster->server('node');

sub refusal
{
	my (@statements) = @_;
	my ($state, $error) = StoreCluster::sqlstate($node, join ";\n", @statements);

	return $state ? "$state " . join ' ', $error =~ /(?:ERROR:  \w+: |DETAIL:  )(.*)/g : 'accepted';
}

# ----------------------------------------------------------------------------
# CREATE EXTENSION in a schema that was there before
# ----------------------------------------------------------------------------

$node->safe_psql('postgres', q{
	CREATE ROLE owner LOGIN;
	GRANT CREATE ON DATABASE postgres TO owner;
	SET ROLE owner;
	CREATE SCHEMA store});
my $create = 'CREATE EXTENSION store';
like(refusal($create), qr/^55000 .*open to others .* objects in it: owner\./,
	'the schema of one who is no superuser is refused');
$node->safe_psql('postgres',
	'ALTER SCHEMA store OWNER TO postgres; GRANT CREATE ON SCHEMA store TO owner, peer, PUBLIC');
like(refusal($create), qr/objects in it: owner, PUBLIC\./, 'and one in which others may create');
$node->safe_psql('postgres', 'REVOKE CREATE ON SCHEMA store FROM owner, PUBLIC');

# Every name that occurs in the sources and the documents and that PostgreSQL knows,
# and all of the store's functions.
my %words;
for my $file (glob("$top/sql/*.sql $top/src/{,*/,*/*/}*.c $top/doc/*.md $top/README.md"))
{
	$words{$_} = 1 for slurp_file($file) =~ /\b([a-z]\w+)\b/g;
}
$node->safe_psql('postgres', 'CREATE TABLE words (word name); INSERT INTO words VALUES '
	  . join ', ', map { "('$_')" } grep { length($_) < 64 } sort keys %words);
my $answers = $node->safe_psql('postgres', <<'SQL');
CREATE FUNCTION attempt(shadow text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE shadow;
	CREATE EXTENSION store;
	RETURN 'accepted';
EXCEPTION
	WHEN object_not_in_prerequisite_state THEN
		RETURN SQLERRM;
END
$$;
SELECT kind, count(*) > 10, string_agg(DISTINCT attempt(shadow), ', ')
FROM (
	SELECT DISTINCT 'functions' AS kind, format('CREATE FUNCTION store.%I(text) RETURNS text
		LANGUAGE plpgsql AS $_$ BEGIN RETURN 1; END $_$', word) AS shadow
	FROM words WHERE word IN (SELECT proname FROM pg_proc)
	UNION
	SELECT 'operators', format('CREATE OPERATOR store.%s
		(FUNCTION = pg_catalog.texteq, LEFTARG = text, RIGHTARG = text)', oprname)
	FROM pg_operator WHERE oprname <> '=>'
	UNION
	SELECT 'types', format('CREATE DOMAIN store.%I AS text', word)
	FROM words WHERE word IN (SELECT typname FROM pg_type)) AS shadows
GROUP BY kind ORDER BY kind;
SQL
is($answers, join("\n", map { "$_|t|schema \"store\" is not empty" } qw(functions operators types)),
	'nor one with a function, operator or type in it, of whatever name');
is(refusal($create), 'accepted', 'an empty one of a superuser will do');

# ----------------------------------------------------------------------------
# Afterwards, whatever was granted
# ----------------------------------------------------------------------------

$node->safe_psql('postgres', 'GRANT ALL ON SCHEMA store, store_internal, public TO owner');
for my $statement (
	'CREATE FUNCTION store.grant_read(role text) RETURNS void RETURN NULL',
	'CREATE PROCEDURE store_internal.raft_stream(a int) BEGIN ATOMIC END',
	'CREATE AGGREGATE store.list(text) (SFUNC = textcat, STYPE = text)',
	'CREATE OPERATOR store.= (FUNCTION = textregexeq, LEFTARG = text, RIGHTARG = text)',
	'CREATE FUNCTION public.put(a text) RETURNS int RETURN 1; ALTER FUNCTION put SET SCHEMA store',
	'CREATE FUNCTION public.f(a text) RETURNS int RETURN 1; ALTER ROUTINE f SET SCHEMA store')
{
	like(refusal('SET ROLE owner', $statement),
		qr/^42809 cannot add an? \w+ to schema "store(_internal)?"/,
		$statement =~ s/\(.*//r);
}

# ----------------------------------------------------------------------------
# What the store's functions run in a session whose path begins with another schema
# ----------------------------------------------------------------------------

# A double of each function, operator and type of PostgreSQL that can have one.
$node->safe_psql('postgres', <<'SQL');
CREATE SCHEMA traps;
DO $$
DECLARE
	trap text := 'CREATE FUNCTION traps.%I(%s) RETURNS %s LANGUAGE plpgsql'
		' AS $_$ BEGIN RAISE ''trapped''; END $_$';
	o record;
BEGIN
	FOR o IN SELECT proname, oidvectortypes(proargtypes) AS arguments, prorettype::regtype AS result
		FROM pg_proc
		WHERE pronamespace = 'pg_catalog'::regnamespace AND NOT EXISTS (
			SELECT FROM pg_type
			WHERE typtype = 'p' AND oid = ANY (proargtypes::oid[] || prorettype))
	LOOP
		EXECUTE format(trap, o.proname, o.arguments, o.result);
	END LOOP;
	FOR o IN SELECT oid, oprname, nullif(oprleft, 0)::regtype AS l, oprright::regtype AS r,
			oprresult::regtype AS result
		FROM pg_operator WHERE NOT EXISTS (
			SELECT FROM pg_type WHERE typtype = 'p' AND oid IN (oprleft, oprright, oprresult))
	LOOP
		EXECUTE format(trap, 'operator_' || o.oid, concat_ws(',', o.l, o.r), o.result);
		EXECUTE format('CREATE OPERATOR traps.%s (FUNCTION = traps.%I, %s RIGHTARG = %s)',
			o.oprname, 'operator_' || o.oid, 'LEFTARG = ' || o.l || ',', o.r);
	END LOOP;
	FOR o IN SELECT typname FROM pg_type
		WHERE typnamespace = 'pg_catalog'::regnamespace AND typtype = 'b' AND typelem = 0
	LOOP
		EXECUTE format('CREATE DOMAIN traps.%I AS pg_catalog.%1$I CHECK (false)', o.typname);
	END LOOP;
END
$$;
SQL

my $pod = q{{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": "n",
	"labels": {"a": "b"}}, "spec": {"containers": [{"name": "x", "image": "y"}]}}};
my $id = $node->safe_psql('postgres', 'SELECT cluster_id FROM store.status');
my ($key, $value) = ('/r/pods/n/k',
	'{"apiVersion":"v1","kind":"Pod","metadata":{"name":"k","namespace":"n"}}');
my $stored = unpack('H*', pack('C C/a* C C/a*', 10, $key, 18, $value));
my @calls = (
	'SELECT 1 = 1',
	q{SELECT upper('a')},
	q{SELECT 'a'::text},
	"SELECT store.put('$pod')",
	"SELECT store.update('$pod', ttl => '1 hour')",
	q{SELECT store.patch('Pod', 'a', '{"metadata": {"labels": {"c": "d"}}}', 'n')},
	q{SELECT store.patch('Pod', 'a', '[{"op": "remove", "path": "/metadata/labels/c"}]', 'n',
		type => 'json')},
	q{SELECT store.patch('Pod', 'a', '{"spec": {"containers": [{"name": "z", "image": "y"}]}}',
		'n', type => 'strategic')},
	"SELECT store.patch('Pod', 'a', '$pod', 'n', type => 'apply', field_manager => 'm')",
	"SELECT * FROM store.diff('$pod', 'other')",
	q{SELECT store.get('Pod', 'a', 'n'), store.get('Pod', 'a', 'n', resource_version => 3),
		store.get('Node', 'a', resource_version => 3)},
	q{SELECT store.list('Pod'), store.list('Pod', 'n', label_selector => 'a=b,c notin (d),!x',
		field_selector => 'metadata.name=a')},
	q{SELECT store.list_page('Pod', "limit" => 1), store.list_page('Pod', 'n',
		resource_version => 4, label_selector => 'a=b,c notin (d),!x',
		resource_version_match => 'Exact')},
	q{SELECT store.watch(0), store.watch(0, 'Pod', 'n', label_selector => 'a=b')},
	q{SELECT store.watch(2), store.watch(2, 'Pod', 'n', 'v1', 'a=b', 'metadata.name=a', 1)},
	q{SELECT store.txn('[{"key": {"apiVersion": "v1", "kind": "Pod", "namespace": "n", "name": "a"},
		"exists": true}]', '[]')},
	"SELECT store.matches('$pod', 'a=b', 'metadata.name=a')",
	q{SELECT store.register_schema('Wheel', 'example.com/v1',
		'{"type": "object", "properties": {}}')},
	"SELECT store.apply('$pod', 'm', true)",
	# kinds of which nothing says the group; objects that are judged
	q{SELECT store.register('{"apiVersion": "apiextensions.k8s.io/v1",
		"kind": "CustomResourceDefinition", "metadata": {"name": "cogs.x.y"},
		"spec": {"group": "x.y", "names": {"kind": "Cog", "plural": "cogs"}, "scope": "Cluster",
		"versions": [{"name": "v1", "served": true, "storage": true, "schema":
			{"openAPIV3Schema": {"type": "object", "properties": {
			"teeth": {"type": "integer", "minimum": 1, "default": 8}}}}}]}}')},
	q{CREATE FUNCTION public.judge(pg_catalog.jsonb) RETURNS pg_catalog.jsonb LANGUAGE plpgsql
		AS 'BEGIN RETURN $1 || ''{"teeth": 9}''; END';
		SELECT store.admit('Cog', 'public.judge')},
	q{SELECT store.put('{"apiVersion": "x.y/v1", "kind": "Cog", "metadata": {"name": "a"}}')},
	q{SELECT store.get('Cog', 'a'), store.list('Cog'), store.watch(0, 'Cog'),
		store.get('Cog', 'b', resource_version => 4), store.patch('Cog', 'a', '{"teeth": 7}')},
	q{SELECT store.get('Cog', 'a', resource_version => 4), store.delete('Cog', 'a'),
		store.get('Cog', 'a'), store.get('Rack', 'a'),
		store.get('Rack', 'a', resource_version => 4)},
	q{SELECT store.lead('l', 'h')},
	q{SELECT store.resign('l', 'h'), store_internal.deletion_of('x')},
	'SELECT store.export()',
	"SELECT store.import('$pod')",
	q{SELECT store_internal.undelete((store.delete('Pod', 'a', 'n')).object)},
	q{SELECT store.delete('Pod', 'a', 'n')},
	"SELECT store.create('$pod')",
	# keys: put a twice, read it now and at revision 1, all changes, lease 7
	q{SELECT store_internal.etcd_call('KV/Put', '\x0a0161120162'),
		store_internal.etcd_call('KV/Put', '\x0a0161120163'),
		store_internal.etcd_call('KV/Range', '\x0a0161')},
	q{SELECT store_internal.etcd_call('KV/Range', '\x0a01612001')},
	q{SELECT store_internal.etcd_calls('{KV/Range, KV/Put}', '{"\\x0a0161", "\\x0a0161120162"}',
		'{NULL, NULL}')},
	'SELECT * FROM store_internal.etcd_changes(0)',
	"SELECT store.decode('\\x" . unpack('H*', $pod) . q{')},
	q{SELECT store_internal.etcd_call('Lease/LeaseGrant', '\x08641007'),
		store_internal.etcd_call('Lease/LeaseTimeToLive', '\x08071001'),
		store_internal.etcd_call('Lease/LeaseLeases', ''),
		store_internal.etcd_call('Maintenance/Status', '')},
	'SELECT store_internal.raft_lease(7, 100, true)',
	'SELECT store_internal.raft_client_urls()',
	q{SELECT store_internal.etcd_call('Auth/Authenticate', '\x0a08706f737467726573')},
	# an object of an API server, for which reads look from then on
	"SELECT store_internal.etcd_call('KV/Put', '\\x$stored')",
	q{SELECT * FROM store.objects, store.get('Pod', 'k', 'n'),
		store.get('Node', 'k', resource_version => 2) a, store.list('Pod', 'n', 'v1', 'a=b'),
		store.get('Pod', 'k', 'n', resource_version => 2, origin => '/r') b},
	q{SELECT store.watch(0, 'Pod', 'n', label_selector => 'a=b', origin => '/r'), store.watch(2)},
	'SELECT object FROM store.object_events UNION ALL SELECT previous FROM store.object_states',
	"SELECT store.put('$pod')",
	q{SELECT store.grant_read('owner', '', 'Pod', 'n', '/r'),
		store.revoke_read('owner', '', 'Pod', 'n', '/r')},
	q{SELECT store.objects_at(4), store.objects_at(pg_catalog.now()), store.objects_at('now'),
		store.revision_at('now'), store.quantity('500m')},
	'SELECT store.changes(store.history_start())',
	q{SELECT store.retain(NULL, '1 day', origin => '/r', except_kinds => '{Pod}');
		TABLE store.retention; SELECT store.retain(NULL, NULL, origin => '/r')},
	q{SELECT store.retain('Pod', '1 day'); TABLE store.retention; SELECT store.retain('Pod', NULL)},
	q{SELECT store.snapshot(), store_internal.etcd_snapshot('postgres')},
	q{SELECT store.snapshot_with_history(), store.is_purged(1)},
	q{SELECT store.set_quota('/a/', 1, '1MB'); TABLE store.quotas;
		SELECT store.remove_quota('/a/')},
	'SELECT store_internal.compare_members(store_internal.ask_members())',
	'SELECT store.export_access(), store_internal.raft_probe()',
	q{SELECT store_internal.raft_meet('00000000-0000-0000-0000-000000000001', 'other', '', '', 0)},
	"SELECT store_internal.raft_meet('$id', 'other', '', '', 2)",
	q{SELECT store_internal.raft_stored('a')},
	q{SELECT store.field('{}', '{a}'), store.field_index_ddl('Pod', '{a}')},
	q{INSERT INTO store.writable_resources (object) VALUES ('{"apiVersion": "v1", "kind": "Item",
		"metadata": {"name": "a"}}'); TABLE store.writable_resources FOR UPDATE},
	'TABLE store.certificates; TABLE store.member_config',
	q{TABLE store.mirrors; SELECT store_internal.sees_prefix('/')},
	q{SELECT store_internal.find_garbage('{00000000-0000-0000-0000-000000000000}', 1, 0)},
	q{SELECT store.patch('Pod', 'a', '{}', 'n', 'v1', 'merge', NULL, 'operator', NULL, false,
		'status')},
	q{SELECT store.restore_snapshot('none')},
	q{SELECT store_internal.restore_snapshot('none', true, 0)},
	'SELECT store_internal.advance_revisions(-1)',
	'SELECT store.barrier(), store.wait_for(2), store.compact(2)',
	q{SELECT store.purge('None'), store_internal.has_purged(1)},
	q{SELECT store.grant_read('owner'), store.grant_write('owner', 'apps', 'Deployment', ''),
		store.grant_read('owner', kind => 'Pod', origin => '/registry/'),
		store.grant_admin('owner'), store.grant_peer('owner', 3),
		store.grant_keys('owner', 'write')},
	q{SELECT store.revoke_keys('owner', 'write')},
	q{SELECT store.put_role('app', 'x'), store.grant_access('app', 'read'), store.await_access(),
		store.adopt_role('app'); TABLE store.roles; TABLE store.grants},
	q{SELECT store.revoke_access('app', 'read'), store.drop_role('app')},
	q{SELECT store.revoke_certificate(k), store.unrevoke_certificate(k)
		FROM store.public_key(pg_catalog.repeat('a', 64)) AS k; TABLE store.revoked_certificates},
	q{BEGIN; SELECT store_internal.sync_groups(), store_internal.sync_role('r', '1', 'password',
		'{read}'), store_internal.sync_login('r', '1', 'password', false),
		store_internal.retire_role('r', '1', true); ROLLBACK},
	q{SELECT store.revoke_read('owner'), store.revoke_write('owner', 'apps', 'Deployment', '')},
	q{SELECT store.revoke_admin('owner'), store.grant_monitor('owner'),
		store.revoke_monitor('owner')},
	q{SELECT store.channel('', 'Pod'), store.read_access(), store_internal.lock_policy_tables()},
	'SELECT store_internal.end_blocker(0)',
	'SELECT store.health(), store.verify(), store.stat_reset()',
	'TABLE store.problems; TABLE store.integrity; TABLE store.damage_log;'
	  . ' SELECT store.check_integrity()',
	(   map { "SELECT * FROM store.$_" }
		  qw(status members progress_copy stat_raft stat_peers stat_apply stat_requests stat_latency
		  stat_watch stat_disk stat_refused stat_etcd)),
	q{SELECT store.transfer_leadership('node')},
	q{SELECT store.promote('node')},
	q{SELECT store.remove_member('other')},
	'SELECT store.leave()',
	"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT store_internal.raft_copy('$id', 2, 1);"
	  . 'COPY (SELECT * FROM store.raft_resources) TO STDOUT;'
	  . 'COPY (SELECT * FROM store.raft_events ORDER BY resource_version, ordinal) TO STDOUT;'
	  . 'COMMIT',
	q{SELECT store_internal.raft_identity(), store_internal.raft_digest(4, 2),
		store_internal.raft_steer('look', 'node')},
	q{CALL store.listen('store', store.barrier()::pg_catalog.text)},
	'LISTEN store');
my @trapped;
for my $call (@calls)
{
	my ($ret, $out, $error) = $node->psql('postgres',
		"SET search_path = traps, pg_catalog; SET track_functions = 'all'; $call");

	push @trapped, $call if $error =~ /trapped|violates check|not an aggregate/;
	note("$call: $error") if $ret;
}
is_deeply(\@trapped, [ @calls[ 0 .. 2 ] ], 'the traps work, and no call of the store meets one');

ok( $node->poll_query_until('postgres', q{SELECT string_agg(proname, ' ' ORDER BY proname)
		FROM pg_proc p
		WHERE pronamespace::regnamespace::text ~ '^store' AND prorettype <> 'trigger'::regtype
			AND pg_stat_get_function_calls(oid) IS NULL},
		'detach force_new_cluster join keep_identity raft_admit'
		  . ' raft_approve_repair raft_evict raft_pledge raft_receive raft_stream'
		  . ' recover_without_quorum rejoin restore_as_new_cluster'),
	'all were called but those that need another member');

done_testing();

# Roles and grants reach the new members of a cluster that was set up by hand.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my ($one, $two, $three) =
  map { StoreCluster->server($_, steady => 1, conf => "store.node_name = '$_'") } qw(one two three);
my @login = ('--dsn',
	'host=127.0.0.1 user=peer port=' . $one->port . ' passfile=' . $one->basedir . '/passfile');

$one->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
CREATE ROLE team;
CREATE ROLE "o'dd ""%s$$\" LOGIN PASSWORD 'x' CONNECTION LIMIT 3 VALID UNTIL '2100-01-01';
GRANT team TO "o'dd ""%s$$\" WITH ADMIN OPTION;
ALTER ROLE team SET search_path = "$user", "a;b";
ALTER ROLE team IN DATABASE postgres SET application_name = 'it''s=100%';
CREATE ROLE unrelated PASSWORD 'x';
CREATE ROLE member;
SET password_encryption = md5;
CREATE ROLE watcher PASSWORD 'x' IN ROLE pg_monitor;
SELECT store.grant_write('team', namespace => 'shop'), store.grant_keys('team', 'read', '\x00ff'),
	store.grant_peer('member'), store.grant_read('peer', kind => 'Pod');
CREATE POLICY "no tests" ON store.resources AS RESTRICTIVE USING (name NOT LIKE 'test%');
SQL

# Read from the catalogs, independently of store.export_access().
sub access_of
{
	my ($node) = @_;

	return $node->safe_psql('postgres', <<'SQL');
SELECT to_jsonb(r) - 'oid' FROM pg_authid r
	WHERE NOT rolsuper AND rolname <> 'unrelated' ORDER BY rolname;
SELECT roleid::regrole::text, member::regrole::text, admin_option
	FROM pg_auth_members ORDER BY 1, 2;
SELECT setrole::regrole::text, setdatabase > 0, setconfig FROM pg_db_role_setting ORDER BY 1, 2;
SELECT * FROM pg_policies WHERE roles <> '{peer}' ORDER BY tablename, policyname;
SELECT name, split_part(item::text, '/', 1) FROM (SELECT relname, unnest(relacl) FROM pg_class
	UNION ALL SELECT proname, unnest(proacl) FROM pg_proc
	UNION ALL SELECT nspname, unnest(nspacl) FROM pg_namespace) AS acl (name, item)
	WHERE item::text !~ '^(peer|postgres|)=' ORDER BY 1, 2;
SQL
}

is( $one->safe_psql('postgres', q{SET ROLE member;
		SELECT left(name, 4), substring(statement, 'SCRAM|md5') FROM store.export_access()
		WHERE kind = 'role'}),
	"memb|\no'dd|SCRAM\nteam|\nwatc|",
	'a peer sees no superuser, no unrelated role and no MD5 hash');
my (undef, $out, $err) = $one->psql('postgres', q{BEGIN;
	GRANT pg_read_all_data TO team; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA store TO team;
	SET ROLE team; SELECT count(*) FROM store_internal.granted_roles;
	SELECT store.export_access()});
like("$out $err", qr/^0 .*permission denied to export/, 'privileges alone reveal nothing');

$two->safe_psql('postgres', 'CREATE ROLE team LOGIN');
my @add = (@login, 'member', 'add', 'two=127.0.0.1:' . $two->port);
fails([ @login, 'member', 'add', 'two=127.0.0.1:' . $three->port ],
	1, qr/node_name "three"/, 'a wrong address is noticed');
fails([@add], 5, qr/existing roles .*: team/, 'taking over a role needs confirmation');
succeeds([ @add, '--yes' ], 'a server without the extension is added');
succeeds([@add], 'add is safe to repeat');
$three->safe_psql('postgres', 'CREATE EXTENSION store');
succeeds([ @login, 'member', 'add', 'three=127.0.0.1:' . $three->port ], 'so is an empty store');
is($three->safe_psql('postgres', q{SELECT count(*) FROM store.members WHERE role = 'voter'}),
	3, 'both are voters');
is(access_of($_), access_of($one), $_->name . ' has the roles and grants') for $two, $three;

$one->safe_psql('postgres', q{
	SELECT store.revoke_keys('team', 'read', '\x00ff'); ALTER ROLE team PASSWORD 'new';
	ALTER ROLE team RESET search_path; REVOKE pg_monitor FROM watcher});
my @sync = (@login, qw(member sync --from one));
fails([@sync], 5, qr/two gains: role \(team\)\s+two loses: membership \(watcher\), policy \(team\)/,
	'sync shows the differences');
succeeds([ @sync, '--yes' ], 'sync');
is(access_of($_), access_of($one), $_->name . ' follows the revocations') for $two, $three;
like(succeeds([@sync], 'a second sync'), qr/already agree/, 'has nothing to do');
$three->stop;
like((Storectl::capture('storectl', @sync))[1], qr/not checked: three/,
	'sync does not speak for a member that is down');

done_testing();

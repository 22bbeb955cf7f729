# The threat model of doc/design.md: what no access record can do to the host, however it arrives.

use strict;
use warnings;

use KeyObjects;
use PostgreSQL::Test::Utils;
use Seed;
use StoreCluster;
use Storectl qw(capture succeeds);
use Test::More;
use WireClient;

my $node = StoreCluster->server('node',
	conf => "fsync = off\nstore.check_interval = 0\nlog_statement = none\n"
	  . 'log_min_messages = debug1');
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub state_of { my ($query) = @_; return (StoreCluster::sqlstate($node, $query))[0] }

sub as
{
	my ($role, $query, $database) = @_;
	my (undef, $out, $err) = capture(qw(psql -XAtq -v VERBOSITY=verbose -U),
		$role, '-d', $database // 'postgres', '-c', $query);

	return "$out$err" =~ s/\n$//rx;
}

sub field { my ($number, $text) = @_; return chr(8 * $number + 2) . pack('C/a', $text) }

sub record
{
	my ($login, $verifier, @kinds) = @_;

	return join('', field(1, '0123456789abcdef'), "\x10" . chr $login,
		$verifier ? "\x1a" . chr(length($verifier) % 128 + 128) . "\x01$verifier" : (),
		map { field(7, "\x08" . chr) } @kinds);
}

# Put records into the table, as a forged log entry, Raft snapshot or backup would.
sub forge
{
	my (%records) = @_;
	my $row = q{('access.role', '\x%s', '\x%s')};
	my $rows = join ', ',
	  map { sprintf($row, unpack('H*', $_), unpack('H*', $records{$_})) } keys %records;

	return sql(qq{SET allow_system_table_mods = on; INSERT INTO store.cluster_data VALUES $rows
			ON CONFLICT (section, name) DO UPDATE SET value = excluded.value;
		SELECT store.await_access()});
}

sql(q{CREATE EXTENSION store; CREATE DATABASE other; CREATE ROLE store_password_users;
	CREATE ROLE store_certificate_users; CREATE ROLE dba SUPERUSER LOGIN PASSWORD 'own';
	CREATE ROLE own LOGIN PASSWORD 'own'; CREATE ROLE operator LOGIN;
	SELECT store.grant_admin('operator');
	SELECT store.put_role('app', 'plain text'), store.grant_access('app', 'read')});
KeyObjects::install($node);
sql(q{SELECT store.put(object('ConfigMap', 'shop', 'x')), put('/k', 'v'::text)});
my $verifier = sql(q{SELECT rolpassword FROM pg_authid WHERE rolname = 'app'});
like($verifier, qr/^SCRAM-SHA-256\$/x, 'a password is hashed');

# Verifiers.  These tests come first, because no snapshot is saved from a forged table.
sql(q{SELECT store.put_role(r), store.grant_access(r, 'monitor')
		FROM unnest('{reader, nightly}'::text[]) AS r;
	SELECT store.grant_access('reader', 'read'), store.grant_access('reader', 'read-keys'),
		store.grant_access('reader', 'read', kind => 'Secret'),
		store.grant_access('nightly', 'backup'),
		store.grant_read('operator', kind => 'Secret'), store.grant_keys('operator', 'write');
	SELECT etcd('Auth/UserAdd', ARRAY[pb(1, 'etcduser') || pb(2, 'its password')])});
my $SNAPSHOT = q{SELECT string_agg(encode(s, 'escape'), '') FROM store.snapshot() AS s};
my %verifiers = map { $_ => scalar(() = as($_ => $SNAPSHOT) =~ /SCRAM-SHA-256/gx) }
  qw(reader operator nightly);
is($verifiers{reader}, 0, "a reader's snapshot has no verifier");
is($verifiers{operator}, 1, "an administrator's has only those of etcd users");
is($verifiers{nightly}, 2, 'that of the backup grant has all');
like(as(reader => $SNAPSHOT), qr/omits[ ]the[ ]passwords/x, 'the reader is told');
sql('CREATE POLICY own ON store.resources AS RESTRICTIVE TO app USING (true)');
is( join(' ', map { scalar(() = as($_ => $SNAPSHOT) =~ /SCRAM-SHA-256/gx) } qw(reader nightly)),
	'0 2', 'the same holds for records from which a restrictive policy removes grants');
sql('DROP POLICY own ON store.resources');
like(as(nightly => $_), qr/42501/x, "the backup grant cannot $_")
  for q{SELECT store.delete('ConfigMap', 'x', 'shop')}, 'SELECT store.compact(1)',
  'TABLE store.cluster_data';
is(as(nightly => q{SELECT get_byte(store_internal.etcd_call('KV/DeleteRange', '\x0a022f6b'), 0)}),
	7, 'nor delete a key');
sql(q{SELECT store_internal.etcd_call('Lease/LeaseGrant', '\x087f1001')});
is(as(nightly => q{SELECT get_byte(store_internal.etcd_call('Lease/LeaseRevoke', '\x0801'), 0)}),
	7, 'nor revoke a lease without keys');
sql(q{CREATE ROLE member LOGIN; SELECT store.grant_peer('member')});
unlike(as($_ => 'TABLE store.roles') . as($_ => 'SELECT statement FROM store.export_access()'),
	qr/\Q$verifier\E/x, "no view shows $_ the verifier")
  for qw(reader member);

is(state_of(q{SELECT store.put_role('own', 'in a failed ' || 'statement')}), '42710', 'an error');
$node->append_conf('postgresql.conf', 'log_statement = all');
$node->reload;
succeeds([ qw(grant piped read --password-stdin), \"piped secret\n" ], 'storectl sets a password');
my $log = slurp_file($node->logfile);
$node->append_conf('postgresql.conf', 'log_statement = none');
$node->reload;
unlike($log, qr/SCRAM-SHA-256\$|in[ ]a[ ]failed|piped[ ]secret|plain[ ]text/x, 'the log has none');

my $HOST = q{SELECT r, ARRAY(SELECT roleid FROM pg_auth_members WHERE member = r.oid)
	FROM pg_authid AS r WHERE rolname !~ '^(store_access_|app$|forged)' ORDER BY oid};
my $before = sql($HOST);
my ($HOSTS, $PASSWORD) = (1, 3);
my @ALL_GRANTS = 1 .. 7;

# Taking over a role.
forge(map { $_ => record($PASSWORD, $verifier, @ALL_GRANTS) }
	  qw(dba own postgres pg_read_all_data store_password_users store_admin store_peer
	  store_access_admin public));
is(sql($HOST), $before, 'a record takes over no role of the host, and takes no reserved name');
is(sql(q{SELECT to_regrole('store_access_admin')}), '', 'nor that of a group');
sql('GRANT USAGE ON SCHEMA store TO own; GRANT SELECT ON store.resources, store.keys TO own');
is(as(own => 'TABLE store.resources'), '', "the host's role does not get the record's grants");
StoreCluster::has_problem($node, 'role_not_applied', 'the conflict is reported',
	objects => qr/^(?=.*dba)(?=.*own)/x);
is(state_of(q{SELECT store.put_role('operator', 'x')}), '42710', 'store.put_role() refuses too');
sql("SELECT store.drop_role('$_')") for qw(dba own postgres);
is(sql($HOST), $before, "dropping the record leaves the host's role");

# Granting to the host's role changes only its memberships in the groups for privileges.
forge(own => record($HOSTS, undef, 7));
is(as(own => 'SELECT count(*) FROM store.keys'), 1, "a record can grant to the host's role");
is(sql(q{SELECT roleid::regrole FROM pg_auth_members WHERE member = 'own'::regrole}),
	'store_access_backup', 'but not change how it logs in');
sql(q{SELECT store.drop_role('own')});
sql('CREATE ROLE store_access_write IN ROLE pg_read_all_data');
sql(q{SELECT store.grant_access('app', 'write')});
is(sql(q{SELECT pg_has_role('app', 'pg_read_all_data', 'MEMBER')}),
	'f', "a role joins no group that is the host's own");
sql('DROP ROLE store_access_write; SELECT store.await_access()');

# Attributes and predefined roles.
my $hostile = q{forged"; ALTER ROLE app SUPERUSER; --};
forge($hostile => record($PASSWORD, $verifier, @ALL_GRANTS) . "\x40\x01\x48\x01");
is(sql(q{SELECT string_agg(rolname, ',') FROM pg_roles WHERE rolname ~ '^forged'}),
	$hostile, 'a name stays a name');
is(sql(q{SELECT count(*) FROM pg_roles AS r, pg_roles AS g
		WHERE r.rolname ~ '^(forged|app$)' AND pg_has_role(r.oid, g.oid, 'MEMBER')
			AND (g.rolsuper OR g.rolcreaterole OR g.rolcreatedb OR g.rolreplication
				OR g.rolbypassrls OR g.rolname ~ '^pg_')}),
	0, 'all grants together give no attribute and no predefined role');
for my $power ([ 'ALTER ROLE app SUPERUSER', 'ALTER ROLE app NOSUPERUSER' ],
	[ 'GRANT pg_read_server_files TO app', 'REVOKE pg_read_server_files FROM app' ])
{
	my $password = q{SELECT rolpassword FROM pg_authid WHERE rolname = 'app'};
	my $old = sql($password);

	sql("$power->[0]; SELECT store.put_role('app', 'another')");
	is(sql($password), $old, "no password is set after $power->[0]");
	like(as(app => 'SELECT 1'), qr/password[ ]of[ ]the[ ]role[ ]has[ ]changed/x,
		'and the former one is refused');
	sql("$power->[1]; SELECT store.await_access()");
	isnt(sql($password), $old, 'until that is undone');
}

# Other databases.
like(as(app => 'SELECT 1', 'other'), qr/can[ ]connect[ ]only[ ]to[ ]database/x,
	'a role of the cluster cannot connect to another database');
is(as(own => 'SELECT 1', 'other'), 1, "the host's roles can");
like(as(app => "ALTER ROLE app $_"), qr/42501/x, "the role cannot $_")
  for 'RESET store.cluster_role', q{IN DATABASE other SET store.cluster_role = ''};
as(app => 'ALTER ROLE app RESET ALL');
like(as(app => 'SELECT 1', 'other'), qr/can[ ]connect[ ]only/x, 'RESET ALL leaves the mark');

# An administrator of the store.
sql('GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA store TO operator');
like(as(operator => "SELECT store.$_"), qr/42501/x, "an administrator cannot call $_")
  for q{put_role('x')}, q{drop_role('app')}, q{grant_access('operator', 'backup')},
  q{revoke_access('app', 'read')}, q{adopt_role('app')},
  map { "${_}revoke_certificate(repeat('a', 64))" } '', 'un';

# Commands that the access worker would undo.
is(state_of($_), '55000', "refused: $_")
  for 'DROP ROLE app', 'ALTER ROLE app RENAME TO x', 'ALTER ROLE app PASSWORD NULL';
like(as(postgres => 'DROP OWNED BY app'), qr/keeps[ ]its[ ]replicated[ ]grants/x,
	'DROP OWNED warns');

# Bad arguments.
is(state_of("SELECT store.$_->[0]"), $_->[1], "refused: $_->[0]")
  for [ q{put_role('')}, 22023 ], [ q{put_role(repeat('x', 64))}, 22023 ],
  [ q{put_role('pg_x')}, 42939 ], [ q{put_role('x', '')}, 22023 ],
  [ q{put_role('x', 'md5' || md5('x'))}, 22023 ], [ q{put_role('x', public_key => 'x')}, 22023 ],
  [ q{grant_access('nobody', 'read')}, 42704 ], [ q{grant_access('app', 'all')}, 22023 ],
  [ q{grant_access('app', 'read', kind => 'pods')}, 22023 ],
  [ q{grant_access('app', 'backup', namespace => 'shop')}, 22023 ],
  [ q{grant_access('app', 'read', key => '/a/')}, 22023 ],
  [ q{grant_access('app', 'write', origin => '/a')}, 22023 ],
  [ q{grant_access('app', 'read-keys', key => 'b', range_end => 'a')}, 22023 ],
  [ q{grant_access('app', 'read', namespace => repeat('x', 3000))}, 54000 ],
  [ q{revoke_certificate('not a certificate')}, 22023 ];

# Limits.
for my $case ([ 1000, 'i::text', 'more than 1000 grants' ],
	[ 129, 'lpad(i::text, 2000)', 'more than 256 kB' ])
{
	my ($limit, $namespace, $message) = @$case;
	my $grant = "SELECT count(store.grant_access('many', 'read', namespace => $namespace))";

	sql("SELECT store.put_role('many'); $grant FROM generate_series(1, $limit) AS i");
	like(as(postgres => "$grant FROM generate_series(-2, -1) AS i"), qr/54000.*\Q$message\E/x,
		"a role cannot have $message");
	sql(q{SELECT store.drop_role('many')});
}
for my $case ([ role => 10_000, q{put_role('x')} ],
	[ revoked => 100_000, q{revoke_certificate(repeat('a', 64))} ])
{
	my ($section, $limit, $call) = @$case;

	like(as(postgres => qq{SET allow_system_table_mods = on; INSERT INTO store.cluster_data
			SELECT 'access.$section', int4send(i), '' FROM generate_series(1, $limit) AS i}),
		qr/^$/x, "$limit records");
	like(as(postgres => "SELECT store.$call"), qr/54000.*more[ ]than[ ]$limit/x, "refuse $call");
	sql(qq{SET allow_system_table_mods = on;
		DELETE FROM store.cluster_data WHERE (section, value) = ('access.$section', '')});
}

# Any bytes are either a record or ignored.
my $seed = Seed::seed();
my $valid = record($PASSWORD, $verifier, @ALL_GRANTS)
  . field(7, "\x08\x01" . join('', map { field($_, 'text') } 2 .. 7));
my %mutated;
for my $i (1 .. 300)
{
	my $bytes = $valid;

	substr($bytes, rand length $bytes, int rand 3, join('', map { chr rand 256 } 1 .. rand 3))
	  for 0 .. rand 2;
	$mutated{"forged$i"} = $bytes;
}
$before = sql($HOST);
forge(%mutated);
my $accepted = sql(q{SELECT count(*) FROM store.roles WHERE name ~ '^forged\d'});
ok($accepted > 0 && $accepted < 300, "$accepted of 300 mutated records are valid (seed $seed)");
is(state_of('TABLE store.grants'), '', 'and can be listed');
is(sql($HOST), $before, "none has changed the host's roles");
unlike(slurp_file($node->logfile), qr/terminated[ ]by[ ]signal|TRAP/x, 'no crash');

done_testing();

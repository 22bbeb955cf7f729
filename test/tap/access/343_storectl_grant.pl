# storectl grant --local can express every call of store.grant_*() and store.revoke_*().

use strict;
use warnings;

use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\nstore.node_name = 'node'");
local @ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port);

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

# The options, and the call that they stand for.
my @GRANTS = (
	[ [qw(read --api-group apps --kind Deployment -n shop --origin /r)],
		read => q{api_group => 'apps', kind => 'Deployment', namespace => 'shop', origin => '/r'} ],
	[ [qw(read --any-origin)], read => 'origin => NULL' ],
	[ [ qw(write --kind Node --api-group), '', '-n', '' ],
		write => q{api_group => '', kind => 'Node', namespace => ''} ],
	[ [qw(read-keys --hex --key 00ff --range-end 0100)],
		keys => q{access => 'read', key => '\x00ff', range_end => '\x0100'} ],
	[ [qw(write-keys --key /m --from-key)],
		keys => q{access => 'write', key => '/m', range_end => '\x00'} ],
	[ ['monitor'], monitor => '' ],
	[ ['admin'], admin => '' ],
	[ ['peer'], peer => '' ],
	[ [qw(peer --member node)], peer => 'member => (SELECT node_id::int FROM store.status)' ],
	[ [qw(peer --member 1)], peer => 'member => 1' ]);
my $ACCESS = 'SELECT statement FROM store.export_access()';
my %covered;

sql('CREATE EXTENSION store; CREATE ROLE app');
for my $grant (@GRANTS)
{
	my ($options, $level, $arguments) = @$grant;

	for my $verb ('grant', $level eq 'peer' ? () : 'revoke')
	{
		my @command = ('grant', 'app', '--local', @$options, $verb eq 'revoke' ? '--revoke' : ());
		my $call = "store.${verb}_$level(" . join(', ', q{'app'}, $arguments || ()) . ')';
		my $expected = sql("BEGIN; DO \$\$ BEGIN PERFORM $call; END \$\$; $ACCESS; ROLLBACK");

		succeeds(\@command, "@command");
		is(sql($ACCESS), $expected, "equals $call");
		$covered{"${verb}_$level $_"} = 1 for 'role', $arguments =~ /(\w+) =>/g;
	}
}
is_deeply(
	[ sort keys %covered ],
	[ sort split /\n/, sql(q{SELECT proname || ' ' || unnest(proargnames) FROM pg_proc
		WHERE pronamespace = 'store'::regnamespace AND proname ~ '^(grant|revoke)_'
			AND proname !~ '_(access|certificate)$'}) ],
	'the table has every argument of every function');

my $before = sql($ACCESS);
fails([ qw(grant app), @{ $_->[0] } ], $_->[1], $_->[2], "@{ $_->[0] } is refused")
  for [ [qw(write --any-origin)], 2, qr/--any-origin does not apply/ ],
  [ [qw(read --api-group v1)], 2, qr/not an API group/ ],
  [ [qw(write --api-group apps/v1)], 2, qr/not an API group/ ],
  [ [qw(read --api-group v1 --revoke)], 0, qr/no such grant/ ],
  [ [qw(read-keys --hex --key 0g)], 2, qr/not hexadecimal/ ],
  [ [qw(peer --member other)], 1, qr/not a member/ ],
  [ [qw(peer --member 99)], 1, qr/not a member/ ],
  [ [qw(read-keys --key b --range-end b)], 2, qr/range is empty/ ],
  [ [qw(peer --revoke)], 2, qr/DROP OWNED/ ],
  [ [qw(backup --local)], 1, qr/cannot be a local grant/ ],
  [ [qw(read --list)], 2, qr/take no access/ ],
  [ [qw(admin --revoke)], 0, qr/no such grant/ ];
is(sql($ACCESS), $before, 'a refusal changes nothing');

# A removal can be repeated.  It fails only if the role evidently keeps the access.
for my $stored ([], ['--local'])
{
	my @grant = ('grant', @$stored ? 'here' : 'everywhere', @$stored);

	succeeds([ @grant, '--create', @$_ ], "@grant @$_")
	  for [qw(read -n shop)], [qw(read -n bank)], [qw(read-keys --prefix /a/)];
	succeeds([ @grant, qw(read -n bank --revoke) ], 'a revocation');
	fails([ @grant, @$_, '--revoke' ], 0, qr/keeps these grants: read --namespace shop/, "no @$_")
	  for [qw(read -n bank)], [qw(read -n shop --kind Secret)], [qw(read-keys --prefix /b/)];
	fails([ @grant, @$_, '--revoke' ], 1, qr/another one gives it this access/, "part of @$_")
	  for [qw(read -n shop --kind Pod)], [qw(read-keys --prefix /a/b/)];
	fails([ qw(grant mistyped read --revoke), @$stored ], 1, qr/does not exist/, 'no such role');
}
succeeds([qw(grant everywhere --drop)], 'a role is dropped');
fails([qw(grant everywhere --drop)], 0, qr/has no role/, 'and that is repeated');
fails([qw(grant here --drop)], 1, qr/local grants/, 'a role with local grants is not dropped');

sql('ALTER DATABASE postgres SET default_transaction_read_only = on');
succeeds([qw(grant app monitor)], "the database's owner cannot make storectl read-only");
sql('BEGIN READ WRITE; ALTER DATABASE postgres RESET ALL; COMMIT');
fails([qw(grant app monitor --create)], 1, qr/cannot log in/, 'a role without LOGIN');

# The trigger fires at commit, and so stands for a session that revokes just afterwards.
sql(q{CREATE TABLE granted (); CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO public.granted DEFAULT VALUES; END';
	CREATE FUNCTION undo() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN DROP OWNED BY app; RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER undo AFTER INSERT ON granted INITIALLY DEFERRED
		FOR EACH ROW EXECUTE FUNCTION undo();
	CREATE EVENT TRIGGER note ON ddl_command_end WHEN TAG IN ('GRANT') EXECUTE FUNCTION note()});
fails([qw(grant app read --local)], 1, qr/another session changed role/, 'a grant is read back');
sql('DROP EVENT TRIGGER note');

sql(q{ALTER SYSTEM SET store.initial_cluster = 'node=127.0.0.1:} . $node->port
	  . q{,lost=127.0.0.1:} . PostgreSQL::Test::Cluster::get_free_port() . q{'});
$node->reload;
$node->poll_query_until('postgres', q{SELECT current_setting('store.initial_cluster') ~ 'lost'})
  or die 'the setting was not reloaded';
fails([qw(grant app read --local)], 4, qr/not granted on lost/, 'a declared member is missing');

done_testing();

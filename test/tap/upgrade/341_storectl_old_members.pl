# storectl with members whose SQL objects are at version 0.2, where store.export_access() returns
# statements that would run a role's text.

use strict;
use warnings;

use RoleSettings;
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

my ($one, $two) = map {
	StoreCluster->server($_, steady => 1, conf => "store.node_name = '$_'\nfsync = off")
} qw(one two);
my @login = ('--dsn',
	'host=127.0.0.1 user=peer port=' . $one->port . ' passfile=' . $one->basedir . '/passfile');
my @add = (@login, qw(member add), 'two=127.0.0.1:' . $two->port);
my @sync = (@login, qw(member sync --yes --from));
my $CAN_ASK = q{SELECT has_function_privilege('plain', 'store.read_access'::regproc, 'EXECUTE')};

$one->safe_psql('postgres', q{CREATE EXTENSION store VERSION '0.1'});
fails([ @sync, 'one' ], 1, qr/requires version 0\.2/, 'version 0.1 cannot export');
$one->safe_psql('postgres', q{ALTER EXTENSION store UPDATE TO '0.2';
	CREATE ROLE viewer LOGIN; SELECT store.grant_read('viewer'), store.grant_monitor('viewer')});
RoleSettings::create($one);
my $original = RoleSettings::all($one);

succeeds([@add], 'add a member');
is(RoleSettings::all($two), $original, 'it gets the settings, and runs none of their text');
is($two->safe_psql('postgres', q{SELECT extversion FROM pg_extension WHERE extname = 'store'}),
	'0.2', 'it gets the version for which the grants were made');

my @viewer = ('--dsn', $one->connstr('postgres') . ' user=viewer');
fails([ @viewer, qw(get secrets) ], 0, qr/grants may hide Secret objects.*sees no resources/s,
	'an older member cannot tell what is hidden');
fails([ @viewer, qw(history secret/db) ], 1, qr/may hide.*found no state/s, 'nor what changed');

$two->safe_psql('postgres', 'ALTER EXTENSION store UPDATE');
fails([ @login, qw(grant viewer monitor --revoke) ],
	1, qr/"one" has version 0\.2.*nothing was changed/, 'revoking monitor needs version 0.3');
succeeds([ @sync, 'two' ], 'privileges on new objects are not copied to an older member');
like(succeeds([ @sync, $_ ], "sync from $_"), qr/already agree/, 'versions are no difference')
  for qw(one two);

for my $pair ([ $one, $two ], [ $two, $one ])
{
	my ($source, $target) = @$pair;

	$target->safe_psql('postgres', 'ALTER ROLE pasted RESET ALL; DROP OWNED BY pasted;'
		  . RoleSettings::from_current('plain', 'local_preload_libraries', 'a;CREATE ROLE b'));
	$source->safe_psql('postgres', 'DROP OWNED BY viewer') if $source == $one;
	fails([ @sync, $source->name ], 0, qr/copied grants from version/, 'sync between versions');
	is(RoleSettings::all($target), $original, 'settings are added and undone');
}
is($two->safe_psql('postgres', $CAN_ASK), 't', 'an older source revokes no newer privilege');
is($two->safe_psql('postgres', q{SELECT has_table_privilege('viewer', 'store.status', 'SELECT')}),
	'f', 'except from a role that has lost all');

done_testing();

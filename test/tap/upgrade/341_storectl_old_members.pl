# storectl with members whose SQL objects are of the previous release, and with older ones.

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

$one->safe_psql('postgres', q{CREATE EXTENSION store VERSION '0.4';
	CREATE ROLE viewer LOGIN; SELECT store.grant_read('viewer'), store.grant_monitor('viewer')});
RoleSettings::create($one);
my $original = RoleSettings::all($one);

succeeds([@add], 'add a member');
is(RoleSettings::all($two), $original, 'it gets the settings, and runs none of their text');
is($two->safe_psql('postgres', q{SELECT extversion FROM pg_extension WHERE extname = 'store'}),
	'0.4', 'it gets the version for which the grants were made');

$two->safe_psql('postgres', 'ALTER EXTENSION store UPDATE');
succeeds([ @sync, 'two' ], 'privileges on new objects are not copied to an older member');
like(succeeds([ @sync, $_ ], "sync from $_"), qr/already agree/, 'versions are no difference')
  for qw(one two);

my @through_two = ('--dsn', $login[1] =~ s/port=\d+/'port=' . $two->port/er);
my $snapshot = $two->basedir . '/snapshot';
succeeds([ @through_two, qw(snapshot save), $snapshot ], 'save a snapshot');
fails([ @through_two, @$_, '--yes' ], 1, qr/Finish the upgrade first/,
	"@$_[0, 1] does not rebuild a member that could not return")
  for [qw(member replace one)], [ qw(snapshot restore), $snapshot ];
is($two->safe_psql('postgres', 'SELECT count(*) FROM store.members'), 2, 'and removes none');

for my $pair ([ $one, $two ], [ $two, $one ])
{
	my ($source, $target) = @$pair;

	$target->safe_psql('postgres', 'ALTER ROLE pasted RESET ALL; DROP OWNED BY pasted;'
		  . RoleSettings::from_current('plain', 'local_preload_libraries', 'a;CREATE ROLE b'));
	$source->safe_psql('postgres', 'DROP OWNED BY viewer') if $source == $one;
	fails([ @sync, $source->name ], 0, qr/copied grants from version/, 'sync between versions');
	is(RoleSettings::all($target), $original, 'settings are added and undone');
}
is($two->safe_psql('postgres', q{SELECT has_table_privilege('viewer', 'store.status', 'SELECT')}),
	'f', 'an older source revokes from a role that has lost all');

$one->safe_psql('postgres', q{UPDATE pg_extension SET extversion = '0.3' WHERE extname = 'store'});
fails([ @login, @$_ ], 1, qr/has version 0\.3.*upgrades\.md#migrating-from-03-or-earlier/s,
	"$_->[0] refuses version 0.3")
  for [qw(get configmaps)], ['status'], [qw(member sync --yes --from one)], [qw(grant --list)];

done_testing();

# No command writes, saves or rebuilds anything from a member that has silently lost rows.

use strict;
use warnings;

use InitCluster qw(deploy port crash start sql await catch_up);
use JSON::PP;
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(succeeds fails);
use StorectlAdvice qw(await_code await_health);
use StorectlDamage qw(lose hold_checks);
use StorectlGuards qw(refuses files);
use Test::More;

my ($top, @names) = deploy(qw(-c store.check_interval=0));
my $on_a = '--dsn=host=127.0.0.1 port=' . port('a');
my $CORRUPT = qr/is corrupt, so its data was not used/;
my $MOVES_ON = qr/corrupt.*Trying the member at 127.0.0.1:@{[ port('b') ]}/s;
my $KEYS = q{SELECT string_agg(encode(key || '=' || value, 'escape'), ' ' ORDER BY key)
	FROM store.keys};
my $OBJECTS = q{SELECT string_agg(name || '=' || (object #>> '{data,value}'), ' ' ORDER BY name)
	FROM store.resources};
my $saved = sub { files("$top/saved") };
local $ENV{STORECTL_CERTS} = "$top/certs/admin";

sub on_b { my ($query) = @_; catch_up('b'); return sql('b', $query) }
sub data { return on_b("$KEYS; $OBJECTS; SELECT node_id, name FROM store.members ORDER BY 1") }

sub put_keys
{
	my ($value, @keys) = @_;

	for my $key (@keys)
	{
		my $request = unpack 'H*', pack 'C C/a C C/a', 10, $key, 18, $value;
		sql('b', "SELECT store_internal.etcd_call('KV/Put', '\\x$request')");
	}
	return;
}

sub put_object
{
	my ($name, $value) = @_;

	return sql('b',
		'SELECT resource_version FROM store.put(' . StoreCluster::configmap($name, $value) . ')');
}

sub lose_event
{
	my ($view, $condition) = @_;

	catch_up('a');
	return lose('a', sql('a', "SELECT tableoid::regclass FROM $view WHERE $condition"), $condition);
}

sub keys_in
{
	my ($file) = @_;

	return decode_json(succeeds([ qw(snapshot status --json), $file ], 'status'))->{keys};
}

catch_up(@names);
mkdir "$top/saved" or die "mkdir: $!";
succeeds([ qw(snapshot save), "$top/empty" ], 'a snapshot without data');
succeeds([ qw(certs --client tenant -d), "$top/certs" ], 'a tenant');
succeeds([qw(grant tenant write-keys --prefix /blue/ --create)], 'its grant');
succeeds([qw(switchover a)], 'a leads');
put_keys('old', qw(/blue/1 /blue/2));
my $revision = put_object('kept', 1);
put_object('gone', 1);
my $before = sql('b', 'SELECT clock_timestamp()');
put_keys('new', qw(/blue/1 /blue/2));
put_object('kept', 2);
my $change = put_object('added', 1);
sql('b', q{SELECT store.delete('ConfigMap', 'gone', 'default')});
my @tenant = ('--prefix=/blue/', "--certs=$top/certs/tenant");
my @save_tenant = (qw(snapshot save), "$top/saved/blue", @tenant);
succeeds(\@save_tenant, 'a sound member is saved');

# A gap in the history
my $release = hold_checks('a');
my $repair = lose_event('store.key_events', q{key = '/blue/1' AND previous_value IS NOT NULL});
my %undo = (
	'restore --at' => [ qw(snapshot restore --yes --at), $before, @tenant ],
	'undo' => [ qw(undo --yes), $change ],
	'undelete' => [qw(undelete configmap/gone -n default --yes --wait=0)],
	'revert' => [ qw(revert configmap/kept -n default --yes --wait=0 --to), $revision ]);
refuses(\&data, [ @{ $undo{$_} }, $on_a ], 1, $CORRUPT, "$_ on that member") for sort keys %undo;
fails($undo{$_}, 0, $MOVES_ON, "$_ uses another member") for sort keys %undo;
is(on_b("$KEYS; $OBJECTS"), "/blue/1=old /blue/2=old\ngone=1 kept=1", 'all is as it was');

my @scheduled = (qw(snapshot save --keep=2 --history), "$top/saved");
fails(\@scheduled, 0, $MOVES_ON, 'a scheduled backup uses another member');
fails([ @scheduled, "--dsn=host=127.0.0.1,127.0.0.1 port=@{[ port('a') ]},@{[ port('b') ]}" ],
	0, $MOVES_ON, 'also one that --dsn names');
my $replace = [qw(member replace c --yes)];
refuses(\&data, $replace, 1, $CORRUPT, 'a sound member is not rebuilt from that history');
$repair->();

# A lost key
put_keys('surplus', '/blue/3');
catch_up('a');
$repair = lose('a', 'store.keys', q{key = '/blue/3'});
my $plan = fails([ qw(snapshot restore --dry-run --json), "$top/saved/blue", @tenant ],
	0, $MOVES_ON, 'a restore from a file uses another member');
is(decode_json($plan)->{delete}, 1, 'and finds the key to delete');
refuses($saved, [ @save_tenant, $on_a ], 1, $CORRUPT, 'a snapshot of a prefix on that member');
fails(\@save_tenant, 0, $MOVES_ON, 'it is saved from another member');
is(keys_in("$top/saved/blue"), 3, 'with all keys');

# The member looks empty, and so fit for a restore that rebuilds the others.
sql('a', join ';', 'SET allow_system_table_mods = on',
	map { "DELETE FROM store.$_" } qw(keys key_events resources events));
refuses(\&data, [ qw(snapshot restore --yes), "$top/empty" ], 1, $CORRUPT, 'a restore');

# Without a verified majority, the repair waits.
crash('c');
$release->();
await('a', q{SELECT 'repair_waiting' IN (SELECT code FROM store.problems)});
my (undef, $codes) = await_code('no_quorum');
is("@$codes", 'member_unreachable no_quorum', 'status advises no rebuild');
start('c');
await_health();
is(sql('a', $KEYS), '/blue/1=old /blue/2=old /blue/3=surplus', 'the member has repaired itself');

done_testing();

# Tables of a member that are empty and should not be: by a crash, because they were
# unlogged, or by a superuser who insisted.  The member says so, neither leads nor
# serves, and the others go on.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $INSIST = 'SET allow_system_table_mods = on;';

sub put
{
	my ($node, $name) = @_;

	return $node->safe_psql('postgres',
		'SELECT op FROM store.put(' . StoreCluster::configmap($name, 1) . ')');
}

# What store.status says of a node comes to be this.
sub comes_to
{
	my ($node, $condition, $name) = @_;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($node->poll_query_until('postgres', "SELECT $condition FROM store.status"), $name)
	  or diag($node->safe_psql('postgres', 'SELECT state, problem FROM store.status'));
	return;
}

#
# An unlogged table, and a crash.
#
my $cluster = StoreCluster->new(conf => "store.auto_repair = off\n");
my $member = $cluster->wait_for_leader;
my ($other) = $cluster->others($member);

put($member, 'kept');
$member->safe_psql('postgres', "$INSIST ALTER TABLE store.resources SET UNLOGGED");
is(put($other, 'new'), 'Created', 'the others go on');
StoreCluster::has_problem($member, 'schema_mismatch', 'the table is named',
	message => qr/"store.resources".*unlogged/);
$cluster->kill9($member);
is(put($other, 'newer'), 'Created', 'also when the member has crashed');
$cluster->restart_killed($member);
StoreCluster::has_problem($member, 'schema_mismatch', 'it is named after the crash',
	message => qr/"store.resources".*unlogged/);
is($member->safe_psql('postgres', 'SELECT count(*) FROM store.resources'), '0', 'and empty');
$member->safe_psql('postgres', "$INSIST ALTER TABLE store.resources SET LOGGED");
StoreCluster::has_problem($member, 'data_damaged',
	'a logged table without its rows detaches the member', message => qr/resources/);
like((StoreCluster::sqlstate($member, q{SELECT store.get('ConfigMap', 'kept', 'default')}))[0],
	qr/^RS503$/, 'it does not say that there is nothing');
$member->restart;
StoreCluster::has_problem($member, 'data_damaged', 'nor after a restart');
is(put($other, 'newest'), 'Created', 'the others still go on');
$cluster->has_no_crashes('no process ended by a signal');
$_->stop for $cluster->nodes;

#
# Emptied by hand, in a store of one.
#
my %LOST = (
	'store.resources' => 'store.resources"',
	'store.events' => 'store.events"',
	'store.raft_applied_0, store.raft_applied_1' => 'applied index');

for my $tables (sort keys %LOST)
{
	my $node = StoreCluster->server('alone' . ($tables =~ tr/a-z//cdr),
		conf => "store.check_interval = 0\n");

	$node->safe_psql('postgres', 'CREATE EXTENSION store');
	put($node, 'a');
	put($node, 'b');
	my $left = $node->safe_psql('postgres',
		"$INSIST TRUNCATE $tables; SELECT string_agg(name, ' ') FROM store.resources");
	$node->restart;
	StoreCluster::has_problem($node, 'data_damaged', "$tables: missed",
		message => qr/detached.*$LOST{$tables}/);

	# It is for an operator to say that this is the state.
	$node->safe_psql('postgres', 'SELECT store.force_new_cluster()');
	comes_to($node, q{state = 'leader' AND problem IS NULL}, "$tables: given up");
	is(put($node, 'c'), 'Created', "$tables: it writes again");
	is( $node->safe_psql('postgres', q{SELECT string_agg(name, ' ' ORDER BY name), (SELECT agrees
			FROM store.verify()) FROM store.resources}),
		join(' ', grep { $_ ne '' } $left, 'c') . '|t', "$tables: and has what was left");
	$node->stop;
}

done_testing();

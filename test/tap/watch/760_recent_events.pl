# store.watch() gives the same rows from shared memory as from the history, and no others.

use strict;
use warnings;

use JSON::PP;
use Seed;
use StoreCluster;
use Test::More;

my $node = StoreCluster->server('node', conf => "fsync = off\n");
my $SCANS = q{SELECT sum(pg_stat_get_xact_numscans(indexrelid)) FROM pg_index
	WHERE indrelid::regclass::text ~ '^store.events_\d'};

sub sql
{
	my ($server, $sql, $database) = @_;

	return $server->safe_psql($database // 'postgres', $sql);
}

sql($node, $_) for 'CREATE DATABASE other', 'CREATE EXTENSION store', 'SELECT store.barrier()',
  <<'SQL';
CREATE ROLE scoped; CREATE ROLE plain; CREATE ROLE by_name; CREATE ROLE forgetful;
SELECT store.grant_read('scoped', '', 'ConfigMap', 'a');
SELECT store.grant_read('plain');
SELECT store.grant_read('by_name');
SELECT store.grant_read('forgetful');
CREATE POLICY by_name ON store.events AS RESTRICTIVE TO by_name USING (name <> 'n0');
SQL

sub object
{
	my ($kind, $namespace, $name, $value) = @_;
	my ($group, $short) = $kind =~ m{^(?:(.*)/)?(\w+)$}x;
	my %metadata = (name => $name, labels => { on => $value % 2 ? 'yes' : 'no' });

	$metadata{namespace} = $namespace if $namespace;
	return StoreCluster::quote(encode_json(
		{ apiVersion => $group // 'v1', kind => $short, metadata => \%metadata, value => $value }));
}

sub random_write
{
	my @kinds = ([ ConfigMap => 'a' ], [ ConfigMap => 'b' ], [ Secret => 'a' ],
		[ 'x.example/v1/Widget' => 'a' ], [ 'y.example/v1/Widget' => '' ]);
	my ($kind, $namespace) = @{ $kinds[ rand @kinds ] };
	my $name = 'n' . int rand 3;
	my $object = object($kind, $namespace, $name, int rand 1000);

	return "DELETE FROM store.writable_resources WHERE name = '$name' AND namespace = 'a'"
	  if rand() < 0.2;
	return "SELECT FROM store.put($object)";
}

sub watch
{
	my ($since, $arguments) = @_;

	return "SELECT coalesce(jsonb_agg(e), '[]') FROM store.watch($since$arguments) AS e";
}

# Changes are recorded only for a while after a watch.  Return the index before the writes.
sub write_watched
{
	my (@writes) = @_;

	return sql($node, join ';', 'SELECT store.barrier() AS since \gset' . "\n"
		  . 'SELECT FROM store.watch(:since)', @writes, 'SELECT :since') =~ s/\s//grx;
}

# Return a role's rows, and whether it got them without the history.  A serializable transaction
# always reads the history.
sub read_as
{
	my ($role, $query, $isolation) = @_;
	my ($rows, $scans) = split /\n/x, sql($node,
		"BEGIN ISOLATION LEVEL @{[ $isolation // 'READ COMMITTED' ]};"
		  . " SET LOCAL ROLE $role; $query; $SCANS; COMMIT");

	return ($rows, $scans == 0);
}

sub agrees
{
	my ($role, $query, $what) = @_;
	my ($rows, $is_shared) = read_as($role, $query);
	my ($expected, $is_wrong) = read_as($role, $query, 'SERIALIZABLE');

	is($is_wrong ? 'the history was not read' : $rows, $expected, $what);
	return $is_shared;
}

Seed::seed();
my %shared;
for my $round (1 .. 3)
{
	my $since = write_watched(map { random_write() } 1 .. 25);

	for my $role (qw(postgres scoped plain by_name))
	{
		$shared{$role} += agrees($role, watch($since + $round - 1, $_), "round $round, $role$_")
		  for '', q{, 'ConfigMap', 'a'}, q{, 'x.example/v1/Widget,Secret'},
		  q{, api_version => 'x.example/v1'},
		  q{, 'ConfigMap', 'a', label_selector => 'on=yes'}, q{, "limit" => 4};
	}
}
cmp_ok($shared{$_}, '>', 0, "$_ is served from memory") for qw(postgres scoped plain);

my $secret = object('Secret', 'a', 'n0', 4711);
my $since = write_watched("SELECT FROM store.put($secret)");
like((read_as('postgres', watch($since, '')))[0], qr/4711/x, 'a Secret is in memory');
unlike((read_as($_, watch($since, '')))[0], qr/4711/x, "$_ does not get it") for qw(scoped plain);

my @switch = map { 'SELECT FROM store.put(' . object('ConfigMap', 'a', 'n0', $_) . ')' } 7001, 7002;
my $selected = q{, 'ConfigMap', 'a', label_selector => 'on=yes'};
$since = write_watched(@switch);
unlike((read_as('by_name', watch($since, '')))[0], qr/700[12]/x, 'a policy on names applies');

# One session, so that its remembered access has to be dropped.
my $session = $node->background_psql('postgres', on_error_stop => 0);
my $as = sub { return scalar $session->query("SET ROLE $_[0]; $_[1]; RESET ROLE") };
like($as->('scoped', watch($since, $selected)), qr/7001/x, 'a role gets its events');
unlike($as->('by_name', watch($since, $selected)), qr/7001/x, 'the next role of the session not');
like($as->('scoped', watch($since, $selected)), qr/7001/x, 'the first one gets them again');
sql($node, q{SELECT store.grant_read('scoped', '', 'ConfigMap', 'b');
	SELECT store.revoke_read('scoped', '', 'ConfigMap', 'a')});
unlike($as->('scoped', watch($since, $selected)), qr/7001/x, 'but not after a revocation');

sql($node, <<'SQL');
CREATE ROLE auditor;
SELECT store.grant_read('auditor', '', 'ConfigMap', 'b');
GRANT SELECT ON store.events_all TO auditor;
CREATE POLICY on_duty ON store.events_all TO auditor USING (current_setting('app.duty') = 'on');
SQL
like($as->('auditor', 'SET app.duty = on;' . watch($since, '')), qr/7001/x,
	'a policy with a setting permits everything');
unlike($as->('auditor', 'SET app.duty = off;' . watch($since, '')), qr/7001/x,
	'until the setting changes');
$session->quit;

# These sort before and after the installed policy.
for my $policy (qw(amnesia no_past))
{
	sql($node, "CREATE POLICY $policy ON store.states AS RESTRICTIVE TO forgetful USING (false)");
	agrees('forgetful', watch($since, $selected), "the policy $policy on previous states applies");
	sql($node, "DROP POLICY $policy ON store.states");
}
sql($node, 'ALTER POLICY as_events ON store.states USING (false)');
agrees('forgetful', watch($since, $selected), 'and so does a change to the installed one');
sql($node, 'CREATE ROLE stranger;'
	  . ' GRANT USAGE ON SCHEMA store TO stranger;'
	  . ' GRANT EXECUTE ON FUNCTION store.watch TO stranger');
is((StoreCluster::sqlstate($node, 'SET ROLE stranger;' . watch($since, q{, 'Pod'})))[0],
	'42501', 'a role without a grant is refused, even if nothing concerns it');

# Forty events of 200 kB overrun the ring.
$since = write_watched(<<'SQL');
SELECT FROM generate_series(1, 40) AS n, store.put(jsonb_build_object('apiVersion', 'v1',
	'kind', 'ConfigMap', 'metadata', '{"name": "large", "namespace": "a"}'::jsonb,
	'data', jsonb_build_object('v', repeat(md5(n::text), 3000))))
SQL
my $counting = "SELECT count(DISTINCT object) FROM store.watch(%d, 'ConfigMap', 'a')";
is_deeply([ read_as('postgres', sprintf $counting, $since) ], [ 40, '' ],
	'a watcher that is far behind gets all from the history');

$since = write_watched(@switch);
sql($node, 'SELECT store.compact(store.barrier())');
is((StoreCluster::sqlstate($node, watch($since, '')))[0], 'RS410', 'compacted events are gone');

# The former database keeps its extension.
$node->append_conf('postgresql.conf', "store.database = 'other'");
$node->restart;
sql($node, 'CREATE EXTENSION store', 'other');
$since = sql($node, 'SELECT store.barrier()', 'other');
sql($node, "SELECT FROM store.watch($since); SELECT FROM store.put($secret)", 'other');
like(sql($node, watch($since, ''), 'other'), qr/4711/x, 'the store is in another database');
my (undef, $seen) = $node->psql('postgres', watch($since, ''));
unlike($seen, qr/4711/x, 'whose events a watch in the former one does not get');

done_testing();

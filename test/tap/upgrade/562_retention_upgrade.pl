# Rules and retained history of the real release 0.2, through the migration and through a restore.

use strict;
use warnings;

use Guards qw(outcome sql await disconnect);
use Installation;
use KeyObjects;
use Releases;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(nodes => 2, install_path => Releases::installation('0.2'),
	conf => "fsync = off\njit = off\nstore.history_retention = 0");
my ($one, $two) = $cluster->nodes;

# Write versions of an object to each origin, and wait until both members have compacted them.
sub write_versions
{
	my ($kind, $count, @origins) = @_;
	my $value = q{jsonb_build_object('v', random())};

	sql($one, sprintf 'SELECT %s FROM generate_series(1, %d)',
		$_ eq 'sql' ? "store.put(object('$kind', 'a', 's', $value))"
		: "put('$_/\L${kind}s\E/a/o', object('$kind', 'a', 'o', $value))", $count)
	  for @origins;
	my $newest = sql($one, q{SELECT resource_version
		FROM store.put(object('Tick', NULL, 't', jsonb_build_object('at', now())))});
	await($_, 'compaction', "SELECT store_internal.history_floor() >= $newest") for $one, $two;
	return;
}

sub agree
{
	my ($name) = @_;
	my $state = q{SELECT md5(string_agg(r, '' ORDER BY r)) FROM (
		SELECT d::text FROM store.cluster_data d WHERE section ~ '^history'
		UNION ALL SELECT e::text FROM store.retained_events_all e
		UNION ALL SELECT e::text FROM store.retained_key_events e) AS rows (r)};

	is(sql($one, $state), sql($two, $state), "$name: the same records and rows");
	return is(sql($one, 'SELECT count(*) FROM store.verify() WHERE agrees'), 2, "$name: digests");
}

KeyObjects::install($one);
sql($one, q{SELECT store.retain('Map', '30 days', '20kB'), store.retain('Noisy', '1 day', '3kB'),
	store.retain('Dropped', '1 day')});
write_versions($_, 4, 'sql', '/green', '/blue') for qw(Map Dropped);
my $early = sql($one, 'SELECT now()');

sql($two, q{SELECT store.retain('Dropped', NULL)});
write_versions('Noisy', 6, 'sql', '/green');
write_versions('Map', 2, 'sql', '/green');

my $GREEN = "SELECT * FROM store.changes('$early', '" . sql($one, 'SELECT now()')
  . "', 'Map', origin => '/green'); SELECT * FROM store.objects_at('$early', 'Map')";
my $RULES = 'SELECT kind, duration, max_bytes, bytes, start_revision FROM store.retention';
my ($green, $rules) = map { sql($one, $_) } $GREEN, $RULES;
like($green, qr/MODIFIED/x, 'release 0.2 has retained changes');

# Release 0.4 keeps the records of 0.2 as long as one member has its SQL objects.
disconnect($one, $two);
Installation::change($_, Releases::installation('0.4')) for $one, $two;
sql($one, q{ALTER EXTENSION store UPDATE TO '0.4'});
$cluster->wait_all_writable;
my $file = $one->basedir . '/snapshot';
PostgreSQL::Test::Utils::append_to_file($file, pack 'H*', $one->safe_psql('postgres',
	q{SELECT string_agg(encode(s, 'hex'), '') FROM store.snapshot_with_history() AS s}));
my $SECTIONS = q{SELECT DISTINCT section FROM store.cluster_data WHERE section ~ 'retain|ledger'};
is(sql($one, $SECTIONS), 'history.retained', 'a snapshot has the records of 0.2');

my $restored = Guards::server('restored', 'store.history_retention = -1');
sql($restored, "CREATE EXTENSION store; SELECT store.restore_snapshot('$file')");
is(sql($restored, "$SECTIONS; $GREEN"), "history.ledgers\n$green", 'its restore converts them');
is(sql($restored, 'SELECT count(*) FROM store.check_integrity()'), 0, 'and passes the check');

disconnect($one, $restored);
$restored->stop;
Releases::migrate($one, $two);
$cluster->wait_all_writable;
is(sql($one, $SECTIONS), 'history.ledgers', 'so does the migration');
agree('after the migration');
write_versions('Other', 1, 'sql');
is(sql($_, "$GREEN; $RULES"), "$green\n$rules", 'history and rules are whole') for $one, $two;

write_versions('Map', 100, '/blue');
is(sql($two, $GREEN =~ s/'Map'\)/'Map', '\/green')/rx),
	join("\n", grep { /green/x } split /\n/, $green), 'a noisy tenant evicts none of it');
like(outcome($two, "SELECT store.objects_at('$early', 'Map', '/blue')"),
	qr/\ARS410/x, 'its own history has a gap, so it cannot reach that far');
agree('after the upgrade');

sql($one, q{SELECT store.retain('Map', '1 s'), store.retain('Noisy', NULL)});
ok(await($two, 'expiry', q{SELECT NOT EXISTS (SELECT FROM store.retained_events
		UNION ALL SELECT FROM store.retained_key_events)}), 'the rows of 0.2 expire');
disconnect($one, $two);
done_testing();

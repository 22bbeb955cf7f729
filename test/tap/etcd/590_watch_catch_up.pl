# Watchers that are behind read only their own history, take turns, and start from memory.

use strict;
use warnings;

use EtcdCluster qw(b64);
use EtcdSql;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Seed qw(seed);
use Test::More;

my $cluster = EtcdCluster->new(nodes => 1,
	conf => "store.history_size = 24MB\nstore.max_apply_delay = 1h\n");
my ($node) = $cluster->nodes;
my $seed = seed();

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }

sub put
{
	my ($key) = @_;

	return $cluster->request($node, 'kv/put', { key => b64($key), value => b64('v') })
	  ->{header}{revision};
}

sub watch
{
	my ($role, $revision, @keys) = @_;
	my @requests = map { { create_request => { key => b64($_),
		start_revision => $revision } } } @keys;
	my $stream = $cluster->stream($node, 'watch', join('', map { encode_json($_) } @requests),
		as => $role);

	$cluster->await($stream, qr/(?: .* "created" .* \n ){@{[ scalar @keys ]}}/x) or die 'no watch';
	return $stream;
}

EtcdSql::install($node);
$cluster->add_role('other', read => '');
my $start = put('/start');

# Prefix /k/N/ gets about half as many changes as the one before it.  Some are deletions.
sql(<<"SQL");
SELECT setseed(1.0 / $seed);
CREATE FUNCTION random_key() RETURNS text
	RETURN format('/k/%s/%s', lpad(floor(-log(2, random()::numeric + 1e-9))::text, 2, '0'),
		floor(random() * 50));
SELECT etcd('KV/Put', ARRAY(SELECT pb(1, random_key()) || pb(2, repeat(i::text, 40))
		FROM generate_series(batch, batch + 99) AS i)),
	etcd('KV/DeleteRange', ARRAY[pb(1, random_key()), pb(1, k) || pb(2, k || '9')])
FROM generate_series(1, 220) AS batch, LATERAL (SELECT random_key() || left('', batch)) AS r (k);

CREATE FUNCTION in_parts(after bigint, key bytea, range_end bytea)
RETURNS SETOF text LANGUAGE plpgsql AS \$\$
DECLARE
	newest bigint := (SELECT max(revision) FROM store.key_events);
	change record;
BEGIN
	WHILE after < newest LOOP
		FOR change IN SELECT * FROM store_internal.etcd_changes(after, key, range_end, -1, '0') LOOP
			IF change.deleted IS NOT NULL THEN
				RETURN NEXT md5(change::text);
			END IF;
			after := change.revision;
		END LOOP;
	END LOOP;
END \$\$;
SQL
cmp_ok(sql('SELECT count(DISTINCT tableoid) FROM store.key_events'), '>', 1,
	'the history has several segments');

is( sql(<<"SQL"), '40|t|t', 'reading in parts returns what one pass over the history does');
DO 'BEGIN PERFORM setseed(1.0 / $seed); END';
WITH trial AS MATERIALIZED (
	SELECT $start + (i > 14)::int * floor(random() * 22000)::bigint AS after,
		format('/k/%s/%s', lpad((i % 14)::text, 2, '0'), CASE WHEN i > 30 THEN 7 END)::bytea AS key,
		CASE WHEN i = 14 THEN '\\x00'
			WHEN i <= 30 THEN format('/k/%s0', lpad((i % 14)::text, 2, '0'))::bytea END AS range_end
	FROM generate_series(1, 40) AS i
), result AS MATERIALIZED (
	SELECT ARRAY(SELECT in_parts(after, key, range_end)) AS got,
		ARRAY(SELECT md5(c::text)
			FROM store_internal.etcd_changes(after, key, range_end, 0, '0') AS c
			WHERE deleted IS NOT NULL) AS expected
	FROM trial
)
SELECT count(*) FILTER (WHERE got = expected), max(cardinality(got)) > 20000,
	min(cardinality(got)) < 10
FROM result
SQL

my @quiet = map { "/quiet/$_" } 10 .. 29;
put($_) for @quiet, '/other';
my ($n_changes, $n_rows_read) = split /\n/x, sql(<<"SQL");
BEGIN;
SELECT count(deleted) FROM store_internal.etcd_changes($start, '$quiet[0]', NULL, -1, '0');
SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables
WHERE relname ~ '^key_events';
SQL
is($n_changes, 1, 'a quiet key has its change after those of all others');
cmp_ok($n_rows_read, '<', 100, 'which are not read');

sub hold
{
	my ($table) = @_;
	my $holder = $node->background_psql('postgres');

	$holder->query_safe("BEGIN; LOCK ONLY store.$table");
	return $holder;
}

# While there is a watcher, the endpoint keeps the latest changes.
$cluster->request($node, 'kv/compaction', { revision => $start });
my $steady = watch('app', 0, '/recent');
my $recent = put('/recent');
$cluster->await($steady, qr/"events"/x) or die 'no event';
my $holder = hold('key_events_7');
ok($cluster->await(watch('other', $recent, '/recent'), qr/"mod_revision":"$recent"/x),
	'a recent watch starts from memory');
$holder->quit;

# Reads of the history wait for a lock, and end their turn by being canceled.  A watch from a
# compacted revision needs no lock, but a turn.  Return how many turns come before it.
sub turns_before
{
	my ($role) = @_;
	my $stream = watch($role, $start - 1, '/other');
	my $reads = q{FROM pg_stat_activity WHERE query ~ 'etcd_changes' AND wait_event_type = 'Lock'};
	my $n_turns = 0;

	StoreCluster::poll('its turn', sub {
		$stream->{run}->pump_nb;
		return 1 if $stream->{output} =~ /"compact_revision"/x;
		$n_turns += sql("SELECT pg_cancel_backend(pid) $reads LIMIT 1") eq 't';
		return;
	});
	$stream->{run}->kill_kill;
	return $n_turns;
}

$holder = hold('key_events');
my @streams = watch('app', $start + 1, @quiet);
cmp_ok(turns_before('app'), '<', 10, 'the watchers of one stream do not hold up another');
push @streams, map { watch('app', $start + 1, $_) } @quiet;
cmp_ok(turns_before('other'), '<', 10, 'nor do the streams of one role hold up another');

# A stream ends while one of its watchers reads and the others wait.
watch('app', $start + 1, @quiet)->{run}->kill_kill;
$holder->quit;
ok($cluster->await($streams[0], qr/(?: .* "events" .* \n ){20}/x),
	'every watcher of a stream gets its turn');
is(scalar(grep { $cluster->await($_, qr/"events"/x) } @streams), 21, 'and so does every stream');

$cluster->request($node, 'kv/compaction', { revision => put('/later') });
ok($cluster->await(watch('app', $recent, '/recent'), qr/"compact_revision"/x),
	'what is compacted does not come from memory');

done_testing();

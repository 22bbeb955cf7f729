# Retention by origin and of all kinds: tenants do not evict or learn about each other, a query
# says what it omits, and store.health() reports unmet rules and stalled mirrors.

use strict;
use warnings;

use Guards qw(server outcome sql await disconnect configure);
use KeyObjects;
use PostgreSQL::Test::Utils;
use Storectl qw(fails);
use Test::More;

my $node = server('node', "store.history_retention = 0\nfsync = on\nstore.max_apply_delay = 1h\n");
my $HEALTH = q{SELECT status || ': ' || message FROM store.health()};

sub compacted
{
	my $newest = sql($node, 'SELECT store.barrier()');

	sql($node, q{SELECT put('tick', ''::text)});
	return await($node, 'compaction', "SELECT store_internal.history_floor() > $newest");
}

# Write versions of the object "o", each with 1 kB of padding.
sub write_versions
{
	my ($origin, $kind, $count) = @_;

	return sql($node, qq{SELECT put('$origin/\L${kind}s\E/a/o', object('$kind', 'a', 'o',
		jsonb_build_object('v', v, 'pad', repeat('x', 1000)))) FROM generate_series(1, $count) v});
}

sub rows { return sql($node, "SELECT count(*) FROM store.retained_key_events WHERE $_[0]") }
sub gone { return like(outcome($node, "SELECT * FROM store.$_[0]", $_[2]), qr/\ARS410/x, $_[1]) }

sql($node, 'CREATE EXTENSION store');
KeyObjects::install($node);
sql($node, q{CREATE ROLE green; CREATE ROLE green_keys; CREATE ROLE blue; CREATE ROLE monitor LOGIN;
	CREATE ROLE operator; SELECT store.grant_read('green', origin => '/green'),
		store.grant_keys('green_keys', 'read', '/green/'), store.grant_admin('operator'),
		store.grant_read('blue', origin => '/blue'), store.grant_monitor('monitor')});
like(outcome($node, "SELECT store.retain($_)"), qr/\A22023/x, "invalid: $_")
  for q{'Pod', '1 day', origin => '/green/'}, q{'Pod', '1 day', origin => 'green'},
  q{'Pod', '1 day', except_kinds => '{Lease}'}, q{NULL, '1 day', except_kinds => '{pods}'},
  q{NULL, '1 day', except_kinds => '{NULL}'};

is( sql($node, q{SET ROLE operator; SELECT store.retain('Sized', '1 day', '10GB');
		SELECT store.retain('Sized', '2 days'); RESET ROLE;
		SELECT pg_size_pretty(max_bytes), duration FROM store.retention WHERE kind = 'Sized';
		SELECT store.retain('Sized', NULL)}) =~ s/^\s+|\s+$//grx,
	'10 GB|2 days', 'a new duration keeps the size limit');

# Tenants
sql($node, q{SELECT store.retain('Map', '1 day', '10kB'),
	store.retain(NULL, '1 day', origin => '/green', except_kinds => '{Pod,Lease}'),
	store.retain('Lease', '1 day', origin => '/green'),
	store.retain('Rare', '1 day', origin => '/blue'),
	store.put(object('Map', 'a', 's'))}, 'operator');
write_versions('/green', $_, 1) for qw(Map Pod Lease Role);
my $early = sql($node, 'SELECT now()');
my $revision = sql($node, 'SELECT store.barrier()');
sql($node, q{SELECT del('/green/maps/a/o'), del('/green/roles/a/o')});
compacted();
like(sql($node, $HEALTH), qr/\AOK/x, 'rules that are met raise no warning');
write_versions($_, 'Map', 20) for '/blue', 'sql';
compacted();

is(sql($node, "SELECT type FROM store.changes('$early', kind => 'Map', origin => '/green')", $_),
	'DELETED', "a noisy tenant does not evict the history that $_ reads")
  for qw(green green_keys);
is(sql($node, "SELECT count(*) FROM store.objects_at('$early', 'Map', 'sql')"),
	1, 'nor do keys under "sql/" evict that of SQL resources');
is(rows(q{origin = 'sql'}), 0, 'they are not retained');
is(rows(q{origin = '/blue'}), 7, 'the noisy tenant keeps what fits its limit');
gone("objects_at('$early', 'Map', '/blue')", 'its earlier past is refused', 'blue');
gone("changes('$early', kind => 'Map')", 'and so is that of all origins');
like(sql($node, $HEALTH, 'monitor'), qr{\AWARNING:\ retention\ is\ not\ met[^/]*"Map"[^/]*\z}x,
	'health names the rule, and no origin');

my $RULES = q{SELECT string_agg(concat_ws(':', kind, origin, is_met, unmet_origins), ' '
	ORDER BY kind, origin) FROM store.retention};
is(sql($node, $RULES, 'operator'),
	'Lease:/green:t:{} Map:f:{/blue} Rare:/blue:t:{} /green:t:{}', 'store.retention');
is(sql($node, $RULES, $_), 'Lease:/green:t:{} Map:f:{} /green:t:{}', "$_ sees no other origin")
  for qw(green green_keys);
sql($node, q{CREATE ROLE shop LOGIN; SELECT store.grant_read('shop', namespace => 'shop')});
is(sql($node, q{SELECT count(*) FROM store.objects WHERE kind = 'HistoryRetention'}, $_),
	0, "$_ cannot read the rules as resources")
  for qw(green shop);
my $STARTS = q{SELECT count(DISTINCT store.history_start('Map', origin))
	FROM unnest('{/green,/unknown,sql,NULL}'::text[]) AS origin};
cmp_ok(sql($node, $STARTS), '>', 1, 'origins have different starts');
is(sql($node, $STARTS, 'blue'), 1, 'which another tenant cannot tell apart');

# All kinds but some
my $KINDS = q{SELECT string_agg(kind, ' ' ORDER BY kind) FROM store.objects_at};
is(sql($node, "SET client_min_messages = error; $KINDS($_, origin => '/green')", 'green'),
	'Lease Map Role', "no kind is needed at $_, and the incomplete one is left out")
  for "'$early'", $revision;
for my $function (qw(objects_at changes))
{
	my $query = "SELECT FROM store.$function('$early', origin => '/green') WHERE kind = 'None'";

	like(($node->psql('postgres', $query))[2], qr/WARNING:\ \ result\ omits\ kinds.*:\ Pod$/mx,
		"$function names it, even without rows");
	gone("$function('$early', kind => 'Pod', origin => '/green')", "$function refuses that kind");
	gone("$function('$early'$_)", "$function refuses origins without such a rule")
	  for '', q{, origin => '/blue'};
}
configure($node, 'store.history_retention', -1);
write_versions('/green', $_, 2) for qw(Pod Role);
is(sql($node, "SELECT DISTINCT kind FROM store.changes('$early', origin => '/green') ORDER BY 1"),
	"Map\nRole", 'a period has all changes of a kind, or none');
is(($node->psql('postgres', "$KINDS(now(), origin => '/green')"))[2],
	'', 'the default history omits nothing');

# A snapshot with history, restored as a new cluster
my $file = $node->basedir . '/snapshot';
my $STATE = "SET client_min_messages = error; $RULES; $KINDS('$early', origin => '/green');
	SELECT sum(bytes) FROM store.retention;";
my $state = sql($node, $STATE);
append_to_file($file, pack 'H*', $node->safe_psql('postgres',
	q{SELECT string_agg(encode(s, 'hex'), '') FROM store.snapshot_with_history() s}));
my $restored = server('restored', "store.history_retention = -1\n");
sql($restored, "CREATE EXTENSION store; SELECT store.restore_snapshot('$file')");
is(sql($restored, $STATE), $state, 'a snapshot has the history of each origin');
sql($restored, 'SELECT store.restore_as_new_cluster()');
is(sql($restored, $STATE), $state, 'which survives a recovery');
disconnect($restored);
$restored->stop;

configure($node, 'store.history_retention', 0);
sql($node, q{SELECT store.retain(NULL, '1 day', '10kB', except_kinds => '{}'),
	store.retain(NULL, '1 day', origin => '/red', except_kinds => '{Lease}')});
write_versions('/red', 'Role', 20);
compacted();
my $UNMET = q{SELECT unmet_origins FROM store.retention WHERE kind IS NULL AND origin IS NULL};
like(sql($node, $UNMET), qr{/red}x, 'a rule with exceptions does not make up for one without');
sql($node, q{SELECT store.retain(NULL, NULL, except_kinds => '{}'),
	store.retain(NULL, NULL, origin => '/red')});
sql($node, q{SELECT store.retain('Map', '1 day', '20kB')});
like(sql($node, $HEALTH), qr/\AOK/x, 'raising the limit ends the warning');

# Invented origins.  The accounts of sql, /green and /blue leave room for 97.
sql($node, q{SELECT put('/t' || t || '/maps/a/o', object('Map', 'a', 'o',
	jsonb_build_object('pad', repeat('x', 9000))))
	FROM generate_series(1, 120) AS t, generate_series(1, 2) AS v ORDER BY t, v});
compacted();
is(rows(q{origin ~ '^/t([1-8]?[0-9]|9[0-7])$'}), 2 * 97, '100 origins have their own limit');
is(rows(q{origin ~ '^/t(9[89]|1..)$'}), 4, 'all others share one');
gone("objects_at('$early', 'Map', '/t98')", 'what they have lost is refused');
is(sql($node, "SELECT count(*) FROM store.objects_at('$early', 'Map', '/green')"), 1, 'only that');
StoreCluster::has_problem($node, 'retention_unmet', 'health reports the shared limit');

sql($node, q{SELECT store.retain('Map', '1 s', '20kB')});
await($node, 'expiry', q{SELECT bytes = 0 FROM store.retention WHERE kind = 'Map'});
is(rows(q{kind = 'Map'}), 2, 'expiry leaves what another rule keeps');
configure($node, 'store.history_retention', -1);
write_versions('/new', 'Map', 20);
sql($node, q{SELECT store.retain('Map', '1 s', '1kB')});
configure($node, 'store.history_retention', 0);
compacted();
is(sql($node, q{SELECT position('/new' IN value) > 0, position('/t1' IN value) > 0
		FROM store.cluster_data
		WHERE section = 'history.ledgers' AND position('Map' IN value) = 2}),
	't|f', 'expired origins make room for a new one');
sql($node, q{SELECT store.retain('Map', NULL), store.compact(store.barrier())});
gone("objects_at('$early', origin => '/green')", 'a purge ends the history of all kinds');
await($node, 'the purge', 'SELECT count(*) = 0 FROM store.retained_key_events');

write_versions($_, 'Rare', 1) for '/green', '/blue';
my $both = sql($node, 'SELECT now()');
sql($node, q{SELECT del('/green/rares/a/o'), del('/blue/rares/a/o')});
compacted();
sql($node, q{SELECT store.purge('Rare', origin => '/blue')});
gone("objects_at('$both', 'Rare', '/blue')", 'the purge of a kind ends its history in one origin');
is(sql($node, "SELECT count(*) FROM store.objects_at('$both', 'Rare', '/green')"),
	1, 'and keeps that of another');

# Mirrors
sub checkpoint
{
	my ($prefix, $phase, $age) = @_;

	return sql($node, qq{SELECT put('store/mirror:$prefix', jsonb_build_object('phase', '$phase',
		'revision', 1, 'synced_at', floor(extract(epoch FROM now())) - $age))});
}
checkpoint('/live/', 'following', -3600);
checkpoint('/done/', 'finished', 3600);
like(sql($node, $HEALTH), qr/\AOK/x, 'running and finished mirrors are healthy');
checkpoint('/forked/', 'following', 60);
is(sql($node, $HEALTH, 'monitor'), 'WARNING: mirror is stalled: "/forked/" (see store.mirrors)',
	'a dead mirror is a warning');
my @status = ('status', '--timeout', $PostgreSQL::Test::Utils::timeout_default,
	'--dsn', $node->connstr('postgres') . ' user=monitor');
fails(\@status, 4, qr{mirror\ of\ "/forked/"\ is\ stalled.*--remove}sx,
	'storectl status names it, and what to do');

sql($node, q{SELECT put('store/mirror:/a belongs to another cluster"', 'x'::text),
	put('store/mirror:/b', '{"phase": 1, "synced_at": 99999999999999999999e9, "revision": -1}x'),
	put('store/mirror:/c' || repeat('é', 900), ''::text)});
like(sql($node, $HEALTH),
	qr{\AWARNING:[^"]*"/a\?belongs\?to\?another\?cluster\?",\ "/b",\ "/c\S{62}",\ \.\.\.}x,
	'malformed checkpoints are reported, briefly and harmlessly');

my $locker = $node->background_psql('postgres');
$locker->query_safe('BEGIN; LOCK store.keys, store.resources');
like(outcome($node, "SET lock_timeout = '5s'; $HEALTH"), qr/\A(?:OK|WARNING)/x,
	'health waits for no lock on objects');
$locker->quit;

disconnect($node);
done_testing();

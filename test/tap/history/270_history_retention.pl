# Retention by kind for both origins: answers across compaction, row security, storectl, limits,
# member replacement, and store.purge() and store.compact().  SEED varies the workload.

use strict;
use warnings;

use KeyObjects;
use Seed qw(seed);
use StoreCluster;
use Storectl qw(succeeds fails);
use Test::More;

seed();

my %options = (steady => 1, conf => "fsync = off\nautovacuum = off");
my $cluster = StoreCluster->new(%options);
my $leader = $cluster->wait_for_leader;
my ($node, $other) = $cluster->others($leader);
KeyObjects::install($node);

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub pick { my (@choices) = @_; return $choices[ rand @choices ] }

sub raises
{
	my ($query, $state) = @_;

	return is((StoreCluster::sqlstate($node, $query))[0], $state, "$state: $query");
}

sub eventually
{
	my ($query, $name) = @_;

	return ok($node->poll_query_until('postgres', $query), $name);
}

# Only the leader's setting counts, so the followers keep compacted rows in their segments.
sub set_default_retention
{
	my ($value) = @_;

	$leader->safe_psql('postgres',
		"ALTER SYSTEM SET store.history_retention = $value; SELECT pg_reload_conf()");
	return;
}

sub await_compaction
{
	my $newest = sql(q{SELECT resource_version
		FROM store.put(object('Tick', NULL, 't', jsonb_build_object('at', now())))});

	return eventually("SELECT store_internal.history_floor() >= $newest", 'automatic compaction');
}

sql(q{CREATE ROLE operator LOGIN; CREATE ROLE writer; CREATE ROLE viewer; CREATE ROLE labeled;
	SELECT store.grant_admin('operator'), store.grant_keys('operator', 'write'),
		store.grant_write('writer'), store.grant_read('labeled', kind => 'None'),
		store.grant_read('viewer'), store.grant_read('viewer', origin => NULL);
	CREATE POLICY labeled ON store.events TO labeled USING (object ->> 'v' = 'public');
	SET ROLE operator;
	SELECT store.retain(k, '30 days') FROM unnest('{Namespace,Secret,Widget}'::text[]) k});
raises("SELECT store.retain($_)", '22023')
  for q{'pods', '1 day'}, q{'Pod', '-1 day'}, q{'Pod', '1000 years'}, q{'Pod', '1 day', '0'};
raises(q{SELECT store.retain(NULL, '1 day')}, '22004');
raises(q{SET ROLE writer; SELECT store.delete('HistoryRetention', 'Secret')}, '42501');

sql(q{SELECT put('/r/namespaces/shop', object('Namespace', NULL, 'shop')),
		put('/r/pods/shop/p', object('Pod', 'shop', 'p')),
		put('/r/secrets/shop/k', object('Secret', 'shop', 'k', '{"v": "canary"}')),
		store.put(object('Secret', 'shop', 's', '{"v": "canary"}'))});
my $exposed = sql('SELECT now()');
sql(q{SELECT store.put(object('Secret', 'shop', 's', '{"v": "public"}')),
	del('/r/namespaces/shop'), del('/r/pods/shop/p'), del('/r/secrets/shop/k')});

# Queries on the past, each with the answer that it had before any compaction.
my %answers;
my $LIST = q{SELECT md5(coalesce(string_agg((to_jsonb(o) - 'create_revision')::text, ''
	ORDER BY origin, name), ''))};

sub random_writes
{
	my ($count) = @_;
	my $script = '';

	for (1 .. $count)
	{
		my ($kind, $name) = (pick(qw(Widget Widget Pod)), pick(qw(a b)));
		my $key = "'/r/\L${kind}s/n/k$name'";
		my $body = sprintf q{'{"v": %d}'}, rand 1000;

		$script .= sprintf "DO \$\$BEGIN PERFORM %s; END\$\$;
			$LIST, now() FROM store.objects o WHERE kind = 'Widget';",
		  pick(("put($key, object('$kind', 'n', 'k$name', $body))",
				"store.put(object('$kind', 'n', '$name', $body))") x 3,
			"del($key)", "store.delete('$kind', '$name', 'n')");
	}
	for (split /\n/, sql($script))
	{
		my ($digest, $at) = split /\|/;

		$answers{"$LIST FROM store.objects_at('$at', 'Widget') o"} = $digest;
	}
	return;
}

sub check_answers
{
	my ($member, $name) = @_;
	my @queries = sort keys %answers;

	$member->safe_psql('postgres', 'SELECT store.barrier()');
	return is($member->safe_psql('postgres', join ';', @queries),
		join("\n", @answers{@queries}), $name);
}

random_writes(30);
my $changes = sprintf q{SELECT * FROM store.changes('%s', '%s', 'Widget')}, $exposed,
  sql('SELECT now()');
$answers{$changes} = sql($changes);

is(sql(q{SELECT etcd('KV/Compact', ARRAY[pb(1, max(revision))]) FROM store.key_events}),
	1, 'an API server compacts');
is(sql("SELECT name FROM store.objects_at('$exposed') WHERE kind = 'Pod'"),
	'p', 'SQL still sees a kind without a rule');

set_default_retention(0);
await_compaction();
set_default_retention(3600);
random_writes(10);
check_answers($_, 'answers survive compaction on ' . $_->name) for $leader, $node;
is(sql('SELECT DISTINCT kind FROM store.retained_key_events ORDER BY 1'),
	"Namespace\nSecret\nWidget", 'other kinds are not kept');
for my $function (qw(revision_at objects_at changes))
{
	raises("SELECT * FROM store.$function('$exposed', kind => $_)", 'RS410') for 'NULL', q{'Pod'};
}
my $old = sql("SELECT store.revision_at('$exposed', 'Widget')");
raises("SELECT * FROM store.$_", 'RS410') for "objects_at($old)", "watch($old, 'Widget')";

# Row security
for my $source ("objects_at('$exposed', 'Secret')", "changes('$exposed', kind => 'Secret')",
	qw(retained_events retained_states retained_key_events))
{
	my $query = "SELECT count(*) > 0 FROM store.$source r WHERE r::text ~ 'canary|63616e617279';";

	is(sql("$query SET ROLE viewer; $query"), "t\nf", "$source hides Secrets");
}
is(sql("SET ROLE viewer; $changes"), $answers{$changes}, 'a reader sees retained changes');
is( sql(q{SET ROLE labeled;
		SELECT old_value, new_value ->> 'v' FROM store.changes('-infinity', kind => 'Secret')}),
	'|public', 'a policy applies to each retained state');
is( sql(q{SET ROLE labeled; PREPARE q AS SELECT count(*) FROM store.retained_events; EXECUTE q;
		RESET ROLE; DROP POLICY labeled ON store.events; SET ROLE labeled; EXECUTE q}),
	"1\n0", 'cached plans follow the policies');

# Plans
my $plan = sql(q{SET ROLE viewer; SET enable_seqscan = off; SET jit = off;
	EXPLAIN SELECT name FROM store.object_states WHERE at BETWEEN now() AND now() + '1 s'});
like($plan, qr/\b${_}_0_by_time/, "a filter on the time uses an index of $_")
  for qw(events key_events);
unlike(sql('SET jit_above_cost = 0; EXPLAIN SELECT * FROM store.objects_at(now())'),
	qr/JIT/, 'past states are read without JIT');
unlike(sql("SET enable_sort = off; EXPLAIN SELECT * FROM store.$_, ordinal"),
	qr/Sort  /, 'a Raft snapshot needs no sort')
  for 'raft_events ORDER BY resource_version', 'raft_key_events ORDER BY revision';

# storectl
my @operator = ('--dsn', $node->connstr('postgres') . ' user=operator');
like(succeeds([ 'history', @operator, qw(secret/k -n shop) ], 'history'),
	qr/ADDED.*DELETED/s, 'the timeline includes retained changes');
succeeds([ 'history', @operator, qw(widget/ka -n n --since), $exposed ], 'a custom kind');
fails([ 'undelete', @operator, qw(ns/shop -y) ], 1, qr/Namespace, Secret, Widget.*--partial/s,
	'an incomplete namespace is not restored silently');
succeeds([ 'undelete', @operator, qw(ns/shop -y --partial --at), $exposed ], 'undelete');
is(sql(q{SELECT name FROM store.keys WHERE key LIKE '%/shop%' ORDER BY 1}),
	"k\nshop", 'retained kinds are restored');

# Purging the first revision truncates the log, so a rebuilt member needs a Raft snapshot.
set_default_retention(0);
await_compaction();
sql('SELECT store.compact(1)');
ok($leader->poll_query_until('postgres', "SELECT first_index > $old FROM store.status"),
	'the log is truncated');
$other->safe_psql('postgres', q{SET store.request_timeout = '3min'; SELECT store.rejoin()});
check_answers($other, 'a rebuilt member has the retained history');

# Limits
my $limit = sql(q{SELECT bytes / 4 FROM store.retention WHERE kind = 'Widget'});
sql("SELECT store.retain('Widget', '30 days', '$limit')");
eventually("SELECT bytes BETWEEN $limit AND 2 * $limit FROM store.retention WHERE kind = 'Widget'",
	'the size limit is enforced in both origins');
raises($changes, 'RS410');
my $start = sql(q{SELECT store.history_start('Widget')});
my $LATER = q{SELECT * FROM store.changes('%s', kind => 'Widget')};
isnt(sql(sprintf $LATER, $start), '', 'the newer changes remain');
delete @answers{ grep { (/\('(\d[^']+)'/)[0] lt $start } keys %answers };
check_answers($other, 'and give the same answers');

sql(q{SELECT store.retain('Widget', '1 s'), store.retain('Namespace', NULL)});
eventually(q{SELECT array_agg(DISTINCT kind) = '{Secret}' FROM (SELECT kind
		FROM store.retained_events UNION SELECT kind FROM store.retained_key_events) AS e},
	'expired changes and those of a removed rule are deleted');
is(sql('SELECT kind, duration, bytes > 0 FROM store.retention'),
	"Secret|30 days|t\nWidget|00:00:01|f", 'store.retention');
sql(q{SELECT store.retain('Namespace', '1 day');
	SELECT store.put('{"apiVersion": "schema.store/v1", "kind": "HistoryRetention",
		"metadata": {"name": "Odd"}, "spec": {"seconds": 1e99, "maxBytes": []}}')});
await_compaction();
raises("SELECT * FROM store.objects_at('$exposed', 'Namespace')", 'RS410');
is(sql(q{SELECT duration, max_bytes FROM store.retention WHERE kind = 'Odd'}),
	'36500 days|1073741824', 'a malformed rule is still bounded');

# A backlog of 12 MB is copied in several log entries.
set_default_retention(3600);
sql(q{SELECT op FROM generate_series(1, 12) AS i,
		store.put(object('Odd', NULL, 'o' || i, jsonb_build_object('v', repeat('x', 1000000))))});
set_default_retention(0);
await_compaction();
cmp_ok($leader->safe_psql('postgres',
		"SELECT count(DISTINCT xmin::text) FROM store.retained_events WHERE kind = 'Odd'"),
	'>', 1, 'a backlog is compacted in steps');
is(sql("SELECT count(*) FROM store.retained_events WHERE kind = 'Odd'"), 12, 'and completely');
sql(q{SELECT store.delete(kind, name) FROM store.resources WHERE kind = 'Odd'});

# Purge
my $LEAKS = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class
	WHERE (relnamespace = 'store'::regnamespace AND relkind = 'r' OR relname = 'pg_statistic')
		AND CASE WHEN relkind = 'r' THEN has_canary(oid) END};

$_->safe_psql('postgres', <<'SQL') for $cluster->nodes;
CREATE FUNCTION has_canary(relation regclass, OUT has boolean) LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('SELECT bool_or(t::text ~ $1) FROM ONLY %s t', relation)
		INTO has USING 'can[a]ry|63616e6172[7]9';
END $$
SQL

set_default_retention(3600);

# Values are sampled before ALTER EXTENSION UPDATE, or if a superuser asks for it.
sql('ALTER TABLE store.resources ALTER object SET STATISTICS -1');

sub leak
{
	return sql(q{SELECT store.put(object('Secret', 'shop', 's', '{"v": "canary"}')),
			put('/r/secrets/shop/k', object('Secret', 'shop', 'k', '{"v": "canary"}'));
		ANALYZE store.resources;
		SELECT store.delete('Secret', 's', 'shop'), put('/r/secrets/shop/k', 'k8s:enc:x')});
}

sub await_purge
{
	my ($revision) = @_;

	for my $member ($cluster->nodes)
	{
		ok($member->poll_query_until('postgres', "SELECT store.is_purged($revision)"), 'it ends');
		unlike($member->safe_psql('postgres', $LEAKS), qr/events|raft_log/x, 'with the last row');
		ok($member->poll_query_until('postgres', "SELECT ($LEAKS) IS NULL"),
			'no table has an old value on ' . $member->name);
	}
	return;
}

# The purge of one kind takes several steps, because it retains over 4 MB of another.
sql(q{SELECT store.retain(NULL, '1 day', origin => 'sql'), store.retain('Secret', '1 day')});
my $before_purge = sql(q{SELECT max(resource_version) FROM generate_series(1, 9) AS n,
	store.put(object('Bulk', 'shop', 'b', jsonb_build_object('v', repeat(n::text, 900000))))});
sql(q{SELECT store.delete('Bulk', 'b', 'shop')});
leak();
like(sql($LEAKS), qr/^events_\d .*key_events_\d pg_statistic raft_log.*retained_key_events/,
	'old values are in many tables');
sql('GRANT EXECUTE ON FUNCTION store.purge TO writer');
raises(q{SET ROLE writer; SELECT store.purge('Secret')}, '42501');
raises("SELECT store.purge($_)", '22023') for q{''}, q{'Secret', ''};
$other->stop('immediate');
my $of_kind = sql(q{SET ROLE operator; SELECT store.purge('Secret')});
is(sql("SELECT store.is_purged($of_kind)"), 'f', 'the purge of a kind is not finished at once');
raises("SELECT * FROM store.objects_at($before_purge, 'Secret', 'sql')", 'RS410');
$other->start;
await_purge($of_kind);
is($_->safe_psql('postgres',
		"SELECT left(object ->> 'v', 1) FROM store.objects_at($before_purge, 'Bulk', 'sql')"),
	9, 'other kinds keep their history on ' . $_->name) for $cluster->nodes;
is( sql(qq{BEGIN; SET LOCAL allow_system_table_mods = on;
		DELETE FROM store.cluster_data WHERE section = 'history.purged';
		SELECT store.is_purged($of_kind); ROLLBACK}),
	'f', 'retained rows count until the purge is recorded');
like(($node->psql('postgres', q{SELECT store.purge('secret')}))[2],
	qr/WARNING:.*no[ ]kind[ ]"secret"/x, 'a misspelled kind causes a warning');

leak();
$other->stop('immediate');
my $purged = sql('SELECT store.compact(store.barrier())');
is(sql("SELECT store.is_purged($purged)"), 'f', 'the purge is not finished at once');
my $idle = sql('SELECT now()');
raises("SELECT * FROM store.objects_at('$exposed', 'Secret')", 'RS410');
sql(q{SELECT store.put(object('Secret', 'shop', 'later'))});
$other->start;
await_purge($purged);
is(sql("SELECT name FROM store.changes('$idle')"), 'later', 'later changes remain');
sql(q{CREATE ROLE curious; SELECT store.grant_monitor('curious'), store.grant_read('curious');
	GRANT EXECUTE ON FUNCTION store.is_purged, store_internal.has_purged TO curious;
	GRANT USAGE ON SCHEMA store_internal TO curious});

# A missing privilege has the same SQLSTATE.
like(join(' ', StoreCluster::sqlstate($node, "SET ROLE curious; SELECT store.is_purged($purged)")),
	qr/^42501 .* row-level[ ]security/sx, 'a role that sees only some rows gets no answer');

$node->restart;
$cluster->wait_all_writable;
is(sql('SELECT count(*) FROM store.verify() WHERE agrees'), 3, 'the members agree');

done_testing();

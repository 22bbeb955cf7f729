# store.objects_at and store.changes against states recorded during a random workload on a
# follower (SEED), then field managers, row security, compaction and store.quantity.

use strict;
use warnings;

use JSON::PP;
use KeyObjects;
use Seed qw(seed);
use StoreCluster;
use Test::More;

seed();

my $json = JSON::PP->new->canonical->allow_nonref;
my $cluster = StoreCluster->new(steady => 1, conf => "fsync = off\njit = off");
my ($node) = $cluster->others($cluster->wait_for_leader);
KeyObjects::install($node);

sub sql { my ($query) = @_; return $node->safe_psql('postgres', $query) }
sub pick { my (@choices) = @_; return $choices[ rand @choices ] }

sub raises
{
	my ($query, $state) = @_;
	my (undef, undef, $error) = $node->psql('postgres', "\\set VERBOSITY sqlstate\n$query");

	return like($error, qr/ERROR:  $state/, "$state: $query");
}

sub value
{
	my ($depth) = @_;

	return pick(undef, 1, 2.5, 'x', '', JSON::PP::true) if $depth == 0 || rand() < 0.15;
	return [ map { value($depth - 1) } 1 .. pick(0, 2, 2, 2, 3) ] if $depth == 2 && rand() < 0.8;
	return { map { $_ => value($depth - 1) } grep { rand() < 0.7 } '', '0', 'a/b', '~1' };
}

sub random_write
{
	my $origin = pick('sql', '/a', '/b');
	my $name = $origin eq 'sql' ? pick('v', 'w') : pick('x', 'y');
	my ($kind, $namespace, $key) = @{ pick([ 'Pod', q{'n'}, 'pods/n' ], [qw(Node NULL minions)]) };
	my %metadata = (labels => pick({}, { a => 'b' }, { a => 'c' }));

	if ($origin ne 'sql')
	{
		$kind = 'Other' if rand() < 0.1;
		$metadata{generation} = int rand 5;
		$metadata{uid} = pick('invalid', '00000000-0000-0000-0000-00000000000' . int rand 10);
	}
	my $object = sprintf "object('$kind', $namespace, '$name', '%s', '%s')",
	  map { $json->encode($_) } { spec => value(3) }, \%metadata;

	return rand() < 0.2 ? "del('$origin/$key/$name')" : "put('$origin/$key/$name', $object)"
	  if $origin ne 'sql';
	return "store.put($object)" if rand() < 0.8;
	return "store.delete(kind, name, namespace) FROM store.resources WHERE name = '$name'";
}

my $LIST = q{coalesce(jsonb_agg(o ORDER BY origin, kind, namespace, name), '[]')};

sql('CREATE TABLE moments (step serial, at timestamptz, revision bigint, list jsonb)');
sql(join '', q{SELECT put('/plain', 'no object');}, map {
	'SELECT ' . random_write() . "; INSERT INTO moments (at, revision, list)
		SELECT clock_timestamp(), store.barrier(), $LIST FROM store.objects o;"
} 1 .. 100);

for my $argument ('m.at', 'm.revision')
{
	is( sql("SELECT count(*) FROM moments m
			WHERE list = (SELECT $LIST FROM store.objects_at($argument) o)"),
		100, "objects_at($argument) equals each recorded list");
}

sub identity
{
	my ($row) = @_;

	return join ' ', map { $_ // '' } @$row{qw(origin kind namespace name)};
}

# Apply one change, and tell whether its old value and type fit the state.
sub replay
{
	my ($state, $change) = @_;
	my (undef, @steps) = map { s{~1}{/}gr =~ s/~0/~/gr } split m{/}, $change->{path}, -1;
	my ($parent, $step) = ($state, identity($change));
	my $type = !$state->{$step} ? 'ADDED' : @steps ? 'MODIFIED' : 'DELETED';
	my $slot = sub { ref $parent eq 'ARRAY' ? \$parent->[$step] : \$parent->{$step} };

	($parent, $step) = (${ $slot->() }, $_) for @steps;
	my $existed = ref $parent eq 'ARRAY' || exists $parent->{$step};
	my $fits = $type eq $change->{type} && !$existed == !!$change->{added}
	  && $json->encode(${ $slot->() }) eq $json->encode($change->{old_value});

	${ $slot->() } = $change->{new_value};
	delete $parent->{$step} if $change->{removed};
	return $fits;
}

my (%state, @replayed, @recorded, @misfits);
for my $line (split /\n/, sql(q{
	SELECT jsonb_build_array(list, ARRAY(SELECT to_jsonb(c)
			|| jsonb_build_object('added', old_value IS NULL, 'removed', new_value IS NULL)
		FROM store.changes(since, m.at) c))
	FROM (SELECT *, lag(at, 1, '-infinity') OVER (ORDER BY step) AS since FROM moments) m}))
{
	my ($list, $changes) = @{ $json->decode($line) };

	delete @{ $_->{object}{metadata} }{qw(resourceVersion generation managedFields)} for @$list;
	push @misfits, grep { !replay(\%state, $_) } @$changes;
	push @replayed, $json->encode(\%state);
	push @recorded, $json->encode({ map { identity($_) => $_->{object} } @$list });
}
is(scalar @replayed, 100, 'all steps are replayed');
is_deeply(\@replayed, \@recorded, 'replaying changes reproduces each state');
is_deeply(\@misfits, [], 'old values and types match the previous state');
is(sql(q{SELECT count(*) FROM store.changes('-infinity') WHERE old_value = new_value}),
	0, 'unchanged fields are left out');

for my $filter ([qw(origin sql)], [qw(origin /a)], [qw(name x)], [qw(namespace n)],
	[ 'namespace', '' ])
{
	my ($column, $value) = @$filter;

	is( sql("SELECT * FROM store.changes('-infinity', $column => '$value')") || 'no rows',
		sql("SELECT * FROM store.changes('-infinity') WHERE coalesce($column, '') = '$value'"),
		"filter $column => '$value'");
}

# Field managers
sub write_pod
{
	my ($image, $second, $item) = @_;
	my $fields = { 'f:containers' => { $item // 'k:{"name":"c"}' => { 'f:image' => {} } } };
	my $metadata = $json->encode({ managedFields => [
		{ manager => 'deployer', time => "2026-01-01T00:00:0${second}Z", fieldsV1 => $fields },
		{ manager => 'latest', time => '2027-01-01T00:00:00Z', fieldsV1 => { 'f:a' => {} } } ],
		annotations => { 'kubectl.kubernetes.io/last-applied-configuration' => $image } });

	return sql(qq{SELECT put('/m/pods/n/p',
		object('Pod', 'n', 'p', '{"containers": [{"name": "c", "image": $image}]}', '$metadata'))});
}
write_pod(@$_) for [ 1, 1 ], [ 2, 2 ], [ 3, 2 ], [ 4, 3, 'k:{' ], [ 5, 4, 'k:{"name":"d"}' ];
sql(q{SELECT del('/m/pods/n/p')});
is( sql(q{SELECT type, path, manager FROM store.changes('-infinity', origin => '/m')}),
	join("\n", 'ADDED||', (map { "MODIFIED|/containers/0/image|$_" } 'deployer', '', '', ''),
		'DELETED||'),
	'a manager is named only if its entry is new and owns the field');

# Row security
sql(q{CREATE ROLE viewer; CREATE ROLE sql_viewer; CREATE ROLE labeled;
	SELECT store.grant_read('viewer'), store.grant_read('viewer', origin => NULL),
		store.grant_read('sql_viewer'), store.grant_read('labeled', kind => 'None');
	CREATE POLICY labeled ON store.events TO labeled USING (object ->> 'v' = 'public');
	SELECT store.put(object('Secret', 'n', 's', '{"v": "canary"}'));
	SELECT put('/s/things/n/k', object('ConfigMap', 'n', 'k'));
	SELECT put('/s/things/n/k', object('Secret', 'n', 'k', '{"v": "canary"}'))});
my $exposed = sql('SELECT now()');
sql(q{SELECT store.put(object('Secret', 'n', 's', '{"v": "public"}')), del('/s/things/n/k')});
for my $case ([ "objects_at('$exposed')", 2, 'viewer' ],
	[ "changes('-infinity')", 4, qw(viewer sql_viewer labeled) ])
{
	my ($call, $secrets, @roles) = @$case;
	my $query = "SELECT count(*) > 0, count(*) FILTER (WHERE r::text ~ 'canary')"
	  . " FROM store.$call r";

	is(sql($query), "t|$secrets", "$call shows Secrets to the owner");
	is(sql("SET ROLE $_; $query"), 't|0', "but not to $_") for @roles;
}
my $plan = sql("SET ROLE viewer; SET enable_seqscan = off; EXPLAIN SELECT object
	FROM store.objects_at('$exposed') WHERE kind = 'Pod' AND namespace = 'n' AND name = 'x'");
like($plan, qr/\b$_\b.*\n\s*Index Cond: .*name = 'x'/, "filters use index $_")
  for qw(keys_object key_events_0_object events_0_key);

# Bounds of the history
raises(q{SELECT store.revision_at('2001-01-01')}, 'RS410');
raises('SELECT * FROM store.objects_at(1000000)', 'RS504');
raises("SELECT * FROM store.$_(NULL)", '22004') for qw(objects_at changes);

my ($early, $floor) = split /\n/, sql('SELECT at FROM moments WHERE step IN (30, 60) ORDER BY 1');
my $revision = sql("SELECT store.revision_at('$floor')");
sql("SELECT store.compact($revision)");
raises("SELECT * FROM store.$_('$early')", 'RS410') for qw(revision_at objects_at changes);
raises("SELECT * FROM store.objects_at($revision - 1) WHERE kind = 'None'", 'RS410');
is( sql("SELECT $LIST FROM store.objects_at($_) o") =~ s/"create_revision": \w+//gr,
	sql('SELECT list FROM moments WHERE step = 60') =~ s/"create_revision": \w+//gr,
	"the compaction revision is readable at $_") for "'$floor'", 'store.history_start()';

# On a follower, this setting only makes each write begin a new segment.
$node->append_conf('postgresql.conf', 'store.history_retention = 0');
$node->restart;
$cluster->wait_all_writable;

my $reader = $node->background_psql('postgres', on_error_stop => 0);
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
sql('SELECT store.compact(store.barrier())');
my $idle = sql('SELECT now()');
sql(q{SELECT put('/plain', ''), store.delete('Secret', 's', 'n')});
$node->poll_query_until('postgres', "SELECT min(at) > '$idle' FROM store.object_states")
  or die 'the history is not truncated';
like($reader->query_until(qr/state \w{5}/,
		"SELECT count(*) FROM store.objects_at($revision);\n\\echo state :SQLSTATE\n"),
	qr/state RS410/, 'an old snapshot does not read truncated history');
$reader->quit;

is(sql("SELECT name FROM store.objects_at('$idle') WHERE kind = 'Secret'"),
	's', 'an idle period is readable although no earlier event is left');

is( sql(q{SELECT string_agg(store.quantity(q)::text, ' ')
		FROM unnest('{500m,1.5Gi,+2E3,1E,.5,5.k,-0.1n,9Ei}'::text[]) q}),
	'0.5 1610612736 2000 1000000000000000000 0.5 5000 -0.000000001 9223372036854775807',
	'quantities');
raises("SELECT store.quantity('$_')", '22P02') for '', '1K', ' 1', 'Mi', 'NaN', '1e1000';

done_testing();

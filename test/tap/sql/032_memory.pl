# What clients ask for does not decide how much memory the store's workers take:
# an apply worker that runs out of memory would do so on every member, again and
# again, at the same entry; and a notify worker, at the same events.

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

# Megabytes that a worker has had at most.
my $LIMIT = 200;

my $cluster = StoreCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my %pid;

StoreCluster::poll('all workers', sub {
	%pid = map { split /\|/ } split /\n/, $node->safe_psql('postgres',
		q{SELECT split_part(backend_type, ' ', 2), pid FROM pg_stat_activity
			WHERE backend_type ~ '^store (raft|apply|notify) worker'});
	return keys %pid == 3;
});

sub peak
{
	my ($worker) = @_;

	return slurp_file("/proc/$pid{$worker}/status") =~ /^VmHWM:\s+(\d+) kB/m
	  ? $1 / 1024
	  : undef;
}

sub is_small
{
	my ($what, $worker, $limit) = @_;
	my $peak = peak($worker // 'apply');

	note(sprintf '%s: %d MB', $what, $peak);
	cmp_ok($peak, '<', $limit // $LIMIT, $what);
	return;
}

# Patches that make much on the way to a small result: some 15 MB each.
is( $node->safe_psql('postgres', q{
		SELECT op FROM store.put('{"apiVersion": "v1", "kind": "Load",
			"metadata": {"name": "little"}}');
		SELECT succeeded FROM store.txn('[]', (
			SELECT jsonb_agg(jsonb_build_object('patch', jsonb_build_object('type', 'json',
				'key', '{"apiVersion": "v1", "kind": "Load", "name": "little"}'::jsonb,
				'patch', (
					SELECT jsonb_agg(p ORDER BY place, n)
					FROM generate_series(1, 8) AS n, LATERAL (VALUES
						(1, jsonb_build_object('op', 'add', 'path', '/a', 'value', (
							SELECT jsonb_agg(NULL::text) FROM generate_series(1, 50000)))),
						(2, jsonb_build_object('op', 'copy', 'from', '/a', 'path', '/b' || n)),
						(3, jsonb_build_object('op', 'add', 'path', '/b' || n || '/-', 'value', 1)),
						(4, jsonb_build_object('op', 'remove', 'path', '/b' || n)),
						(5, '{"op": "remove", "path": "/a"}')) AS v (place, p)
					WHERE place IN (2, 3, 4) OR n = 1))))
			FROM generate_series(1, 4)))}),
	"Created\nt", 'JSON patches that open large arrays');
is_small('the memory of a patch is given back before the next one', 'apply', 50);

# Two objects of over a megabyte: one of text that does not compress, one of
# very many small values, which take far more room when they are open.
is( $node->safe_psql('postgres', q{
		SELECT op FROM store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Load',
			'metadata', '{"name": "text"}'::jsonb, 'spec', (
				SELECT string_agg(md5(i::text), '') FROM generate_series(1, 40000) AS i)));
		SELECT op FROM store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Load',
			'metadata', '{"name": "fields"}'::jsonb, 'spec', (
				SELECT jsonb_object_agg('f' || i, NULL) FROM generate_series(1, 90000) AS i)))}),
	"Created\nCreated", 'there are large objects');
is_small('two large objects');

is( $node->safe_psql('postgres', q{
		SELECT succeeded FROM store.txn((
			SELECT jsonb_agg(jsonb_build_object('exists', true, 'key',
				'{"apiVersion": "v1", "kind": "Load", "name": "text"}'::jsonb))
			FROM generate_series(1, 1000)), '[]')}),
	't', 'a thousand conditions on a large object');
is_small('conditions do not read the object');

is( $node->safe_psql('postgres', q{
		SELECT succeeded FROM store.txn('[]', (
			SELECT jsonb_agg(jsonb_build_object('patch', jsonb_build_object(
				'key', '{"apiVersion": "v1", "kind": "Load", "name": "fields"}'::jsonb,
				'patch', jsonb_build_object('spec', jsonb_build_object('f' || i, 1)))))
			FROM generate_series(1, 3) AS i))}),
	't', 'merge patches of an object of many fields');
is_small('the memory of a merge patch is given back');

is( $node->safe_psql('postgres', q{
		SELECT succeeded FROM store.txn('[]', (
			SELECT jsonb_agg(jsonb_build_object('patch', jsonb_build_object('type', 'json',
				'key', '{"apiVersion": "v1", "kind": "Load", "name": "fields"}'::jsonb,
				'patch', (
					SELECT jsonb_agg(p ORDER BY n)
					FROM generate_series(1, 2) AS n, LATERAL (VALUES
						('{"op": "copy", "from": "/spec", "path": "/c"}'::jsonb),
						('{"op": "add", "path": "/c/more", "value": 1}'),
						('{"op": "remove", "path": "/c"}')) AS v (p)))))
			FROM generate_series(1, 2)))}),
	't', 'JSON patches that copy an object of many fields');
is_small('the memory of a JSON patch is given back');

# More changes of large objects than the notify worker takes at a time, on each of
# the channels that there are for them.
my $listener = $node->background_psql('postgres');
$listener->query_safe(qq{LISTEN $_}) for 'store', '"store.Load"', '"store.Load.default"';
kill('STOP', $pid{notify}) == 1 or die "kill: $!";
$node->safe_psql('postgres', q{
	SELECT store.put(jsonb_build_object('apiVersion', 'v1', 'kind', 'Load', 'metadata',
		'{"name": "plain", "namespace": "default"}'::jsonb, 'spec', repeat('x', 1000000)));
	DO $$
	BEGIN
		FOR i IN 1 .. 300 LOOP
			PERFORM store.patch('Load', 'plain', jsonb_build_object('i', i), 'default');
		END LOOP;
	END
	$$});
my $last = $node->safe_psql('postgres', 'SELECT max(resource_version) FROM store.events');
kill('CONT', $pid{notify}) == 1 or die "kill: $!";
StoreCluster::poll(
	'the last notification',
	sub { return $listener->query_safe('SELECT 1') =~ /"resourceVersion":"$last"/ });
is_small('notifications of large objects', 'notify');
$listener->quit;

ok($node->poll_query_until('postgres', 'SELECT problem IS NULL FROM store.status'),
	'nothing is wrong');
$node->stop;
done_testing();

# A damaged member repairs itself.  The members have TLS, and roles with the least privileges.

use strict;
use warnings;

use Damage qw(zero_page flip_bit write_at);
use InitCluster qw(deploy sql await catch_up start crash);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Storectl qw(capture);
use Test::More;

my ($top, @names) = deploy();
my $CONTENTS = q{SELECT md5((SELECT string_agg(r::text, '' ORDER BY uid) FROM store.resources AS r)
	|| (SELECT string_agg(e::text, '' ORDER BY resource_version) FROM store.events AS e))};
my $VERIFIED = 'SELECT count(*) = 3 FROM store.verify() WHERE agrees';

sub write_objects
{
	my ($name, $version) = @_;

	return await($name, qq{SELECT count(store.put(jsonb_build_object('apiVersion', 'v1',
		'kind', 'ConfigMap', 'metadata', jsonb_build_object('name', 'cm-' || i, 'namespace', 'n'),
		'data', jsonb_build_object('v', repeat('$version', 50))))) = 60
		FROM generate_series(1, 60) i});
}

sub file_of
{
	my ($name, $table) = @_;

	return "$top/$name/" . sql($name, "SELECT pg_relation_filepath('$table')");
}

sub while_stopped
{
	my ($name, $change) = @_;

	capture(qw(pg_ctl stop -D), "$top/$name");
	$change->();
	return start($name);
}

sub is_repaired
{
	my ($name, $count, $evidence, $what) = @_;

	ok(await($name, "SELECT repairs = $count AND (store.health()).status = 'OK'"
			. ' AND (SELECT bool_and(resolved_at > repair_at) FROM store.damage_log)'
			. ' FROM store.integrity'), "$what: is repaired")
	  or diag(sql($name, 'TABLE store.problems'));
	like(sql($name, 'SELECT evidence FROM store.damage_log ORDER BY found_at DESC LIMIT 1'),
		$evidence, "$what: the evidence is kept");
	ok(await($name, $VERIFIED), "$what: three members are verified");
	return;
}

await('a', $VERIFIED);
write_objects('a', $_) for qw(one two);
catch_up(@names);
sql('a', q{CREATE TABLE own AS SELECT 'mine' AS word; CREATE INDEX mine ON store.resources (name)});
my $contents = sql('b', $CONTENTS);

# The leader finds a bad page while it runs.
await('a', q{SELECT store.transfer_leadership('a') = 'a'});
sql('a', $_) for 'VACUUM store.resources', 'CHECKPOINT';
flip_bit(file_of('a', 'store.resources'), 0);
is(sql('b', 'SELECT member FROM store.verify() WHERE NOT agrees'), 'a', 'verify names the leader');
is_repaired('a', 1, qr/"resources" .* invalid \s page/x, 'a flipped bit on the leader');
is(sql('a', $CONTENTS), $contents, 'it has all objects and their history');
is(sql('a', q{SELECT word, to_regclass('store.mine') FROM own}), 'mine|store.mine',
	'and its other data and indexes');
cmp_ok(sql('a', 'SELECT node_id FROM store.status'), '>', 3, 'it votes under a new ID');

my $file = file_of('b', 'store.raft_state');
while_stopped('b', sub { flip_bit($file, 0) });
is_repaired('b', 1, qr/invalid \s page/x, 'an unreadable identity');

# An old vote and incarnation are valid rows, and only the other members can tell.
sql('c', 'CHECKPOINT');
$file = file_of('c', 'store.raft_state');
my $old_state = slurp_file($file);
for my $version (qw(three four))
{
	while_stopped('c', sub { });
	write_objects('c', $version);
}
while_stopped('c', sub { write_at($file, 0, $old_state) });
is_repaired('c', 1, qr/refuses | inconsistent/x, 'a stale identity');

# The member crashes as soon as its repair has begun.
$file = file_of('b', 'store.events_0');
while_stopped('b', sub { zero_page($file, 1) });
await('b', 'SELECT repairs = 2 FROM store.integrity');
crash('b');
start('b');
is_repaired('b', 2, qr/events_0/x, 'an interrupted repair');
is(sql('b', $CONTENTS), sql('c', $CONTENTS), 'the data is the same again');

# Damage to empty tables would make every attempt to join fail.
crash($_) for qw(b c);
sql('a', $_) for 'DROP EXTENSION store CASCADE', 'CREATE EXTENSION store';
await('a', q{SELECT state = 'unjoined' FROM store.member_state()});
$file = file_of('a', 'store.cluster_data_pkey');
while_stopped('a', sub { truncate $file, 0 or die "truncate: $!" });
ok(await('a', 'SELECT repairs = 2 AND NOT damaged FROM store.integrity'),
	'a node that has not joined is repaired too');
is(sql('a', 'SELECT count(*) FROM store.check_integrity()'), 0, 'its tables are intact again');
sql('a', 'CHECKPOINT');
flip_bit(file_of('a', 'store.keys_pkey'), 0);
is(sql('a', 'SELECT relation FROM store.check_integrity()'), 'keys_pkey', 'a session finds more');
ok(await('a', 'SELECT repairs = 3 AND NOT damaged FROM store.integrity'), 'which is repaired');

done_testing();

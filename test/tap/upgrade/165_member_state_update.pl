# The update to 0.4 shows store.problems to exactly the roles that could see health before,
# and members with different SQL objects report no grant drift because of that.

use strict;
use warnings;

use StoreCluster;
use Test::More;

my ($old, $new) = map { StoreCluster->server($_, steady => 1) } qw(old new);

$_->safe_psql('postgres', <<'SQL') for $old, $new;
CREATE EXTENSION store VERSION '0.3';
SELECT 'CREATE ROLE ' || unnest('{monitor, prober, viewer, reader, blocked}'::text[]) \gexec
SELECT store.grant_monitor('monitor'), store.grant_read('reader');
GRANT USAGE ON SCHEMA store TO prober, viewer, blocked;
GRANT EXECUTE ON FUNCTION store.health TO prober WITH GRANT OPTION;
GRANT SELECT ON store.status TO viewer, blocked;
GRANT EXECUTE ON FUNCTION store_internal.node_status TO viewer;
CREATE VIEW mine AS SELECT * FROM store.check_members();
GRANT SELECT ON mine TO monitor;
SQL
StoreCluster->join_node($new, $old);
$new->safe_psql('postgres', 'ALTER EXTENSION store UPDATE');

for my $query ('SELECT store.member_state()',
	map { "TABLE store.$_" } qw(problems integrity damage_log))
{
	is($new->psql('postgres', "SET ROLE $_; $query"), 0, "$_ may run $query")
	  for qw(pg_monitor monitor prober viewer);
	is((StoreCluster::sqlstate($new, "SET ROLE $_; $query"))[0], '42501', "$_ may not")
	  for qw(reader blocked);
}
is($new->safe_psql('postgres', 'SET ROLE reader; SELECT count(*) FROM store.check_integrity()'),
	0, 'a reader may check the tables');
is( $new->safe_psql('postgres', q{SELECT DISTINCT grantee::regrole
		FROM store_internal.granted_privileges WHERE is_grantable AND object ~ 'member_state'}),
	'prober', 'a grant option is kept');
is($_->safe_psql('postgres', 'SET ROLE monitor; TABLE mine'), '', $_->name . ' finds no drift')
  for $old, $new;

# A purge compacts the history before its last command, which the older member would not know.
my $FLOOR = 'SELECT compacted_revision FROM store.status';
my $floor = $new->safe_psql('postgres', $FLOOR);
like(join(' ', StoreCluster::sqlstate($new, q{SELECT store.purge('Secret')})),
	qr/\A0A000.*needs\ version\ 4/sx, 'a purge needs all members to be updated');
is($new->safe_psql('postgres', $FLOOR), $floor, 'and has compacted nothing');

$old->safe_psql('postgres', 'ALTER ROLE reader CONNECTION LIMIT 7');
$_->reload for $old, $new;
ok( $new->poll_query_until('postgres', 'SELECT code, members, objects FROM store.problems',
		'grants_differ|{new,old}|{reader}'),
	'real drift has its code');
ok( $old->poll_query_until('postgres', q{SELECT strpos(h.message, c.message) > 0
		FROM store.health() AS h, store.check_members() AS c}),
	'and health reports it with the SQL objects of 0.3, too');

done_testing();

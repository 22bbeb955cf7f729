# The migration from 0.3 shows store.problems to exactly the roles that could see health before.

use strict;
use warnings;

use Releases;
use StoreCluster;
use Test::More;

my $new = StoreCluster->server('new', install_path => Releases::installation('0.3'));

$new->safe_psql('postgres', <<'SQL');
CREATE EXTENSION store;
SELECT 'CREATE ROLE ' || unnest('{monitor, prober, viewer, reader, blocked}'::text[]) \gexec
SELECT store.grant_monitor('monitor'), store.grant_read('reader');
GRANT USAGE ON SCHEMA store TO prober, viewer, blocked;
GRANT EXECUTE ON FUNCTION store.health TO prober WITH GRANT OPTION;
GRANT SELECT ON store.status TO viewer, blocked;
GRANT EXECUTE ON FUNCTION store_internal.node_status TO viewer;
SQL
Releases::migrate($new);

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

done_testing();

# When a comparison of the histories may stop a member, with a changed event of a SQL resource.

use strict;
use warnings;

use Damage qw(sql await set fill await_check await_repair);
use Guards qw(start finish);
use PostgreSQL::Test::Utils;
use StoreCluster;
use Test::More;

my $cluster = StoreCluster->new(conf => "store.check_interval = 0\n");
my ($changed, $other) = $cluster->others($cluster->wait_for_leader);
my $COMPARE = q{SELECT problem FROM store.check_integrity('{peers}')};
my $OUTVOTED = q{its history differs from the majority's};
my $DAMAGED = 'SELECT cases > 0 OR damaged FROM store.integrity';
my $INSIST = 'SET allow_system_table_mods = on;';
my $FIRST_VERSIONS =
  q{SELECT count(*) FROM store.events WHERE object #>> '{metadata,labels,v}' = 'one'};

fill($changed, 5, $_) for qw(one two);
$cluster->wait_all_writable;

# A member that accepts no connection keeps the first comparison busy.
my ($postmaster) = split /\n/x, slurp_file($other->data_dir . '/postmaster.pid');
kill 'STOP', $postmaster;
my @readers = map { start($changed, $COMPARE) } 1 .. 3;
my $takes_turns = eval {
	await($changed, q{SELECT count(*) = 2 FROM pg_locks WHERE locktype = 'object' AND NOT granted});
};
kill 'CONT', $postmaster;
ok($takes_turns, 'readers take turns at connecting to the other members');
like(finish($_), qr/[(]0\ rows[)]/x, 'and each gets its answer') for @readers;

set($changed, 'store.check_interval', '1h');
await_check($changed);
sql($changed, $INSIST . <<'SQL');
UPDATE store.events SET object = jsonb_set(object, '{metadata,labels,v}', '"bad"')
WHERE name = 'cm-1' AND type = 'ADDED'
SQL
is(sql($changed, "BEGIN; $INSIST UPDATE store.raft_applied_0 SET chain = chain # 1;"
		  . " UPDATE store.raft_applied_1 SET chain = chain # 1; $COMPARE; ROLLBACK"),
	'', 'members that have applied other entries do not dispute a history');
is(sql($changed, $DAMAGED), 'f', 'and cannot stop this member');

is(sql($changed, $COMPARE), $OUTVOTED, 'members with the same entries do');
await_repair($changed, 1);
is(sql($changed, $FIRST_VERSIONS), 5, 'and the repair brings back the event');

done_testing();
